# The network of the Keras tutorial: 784-128-10 on handwritten digits.
name: mnist-mlp
seed: 1
data: mnist
model:
  - flatten
  - dense: {units: 128, activation: relu}
  - dropout: {rate: 0.2}
  - dense: {units: 10, activation: softmax}
loss: sparse_categorical_crossentropy
metrics: [accuracy]
optimizer:
  adam: {learning_rate: 0.001}
batch:
  global: 128 # samples per step
  microbatch: 32 # samples per forward and backward pass; enough microbatches for four nodes
epochs: 5
validation: {split: 0.1}
early_stopping:
  monitor: val_loss
  patience: 2
  restore_best: true
