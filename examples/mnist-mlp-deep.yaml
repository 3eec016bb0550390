# Two hidden layers of 512 with dropout on handwritten digits, as in Keras'
# example. Test accuracy 0.98.
name: mnist-mlp-deep
seed: 1
data: mnist
model:
  - flatten
  - dense: {units: 512, activation: relu}
  - dropout: {rate: 0.2}
  - dense: {units: 512, activation: relu}
  - dropout: {rate: 0.2}
  - dense: {units: 10, activation: softmax}
loss: sparse_categorical_crossentropy
metrics: [accuracy]
optimizer:
  adam: {learning_rate: 0.001}
batch:
  global: 128
  microbatch: 32 # enough microbatches for four nodes
epochs: 20
validation: {split: 0.1}
reduce_on_plateau:
  monitor: val_loss
  factor: 0.3
  patience: 2
early_stopping:
  monitor: val_accuracy
  patience: 6
  restore_best: true
