# The network of mnist-mlp.yaml with twelve microbatches per step, enough for
# twelve nodes.
name: mnist-mlp-wide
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
  global: 192
  microbatch: 16
epochs: 5
validation: {split: 0.1}
early_stopping:
  monitor: val_loss
  patience: 2
  restore_best: true
