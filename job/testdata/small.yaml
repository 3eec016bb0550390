name: small
seed: 1
data: mnist
augment: none
model:
  - flatten
  - dense: {units: 128, activation: relu, use_bias: true}
  - dropout: {rate: 0.2}
  - dense: {units: 10, activation: softmax, use_bias: true}
loss: sparse_categorical_crossentropy
label_smoothing: 0
class_weight: []
balance_classes: false
metrics: [accuracy]
optimizer:
  adam: {learning_rate: 0.001, beta_1: 0.9}
clip_norm: 0
batch:
  global: 128
  microbatch: 32
epochs: 1
validation:
  split: 0.1
early_stopping:
  monitor: val_loss
  patience: 2
  min_delta: 0
  mode: auto
  restore_best: true
reduce_on_plateau: none
on_nonfinite: stop
numerics: 15
# The result does not depend on the fields below: they may differ
# between nodes and change at a restart.
checkpoint:
  dir: checkpoints
  every_steps: 100
  every_minutes: 5
  keep: 3
  replicas: 2
min_nodes: 1
