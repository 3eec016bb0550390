# mnist-cnn.yaml for eight machines: twice the batch and the learning rate, and rounds of local steps.
name: mnist-cnn
seed: 1
data: mnist
model:
  - reshape: {target_shape: [28, 28, 1]}
  - conv2d: {filters: 32, kernel_size: 3, activation: relu}
  - conv2d: {filters: 64, kernel_size: 3, activation: relu}
  - max_pooling2d
  - dropout: {rate: 0.25}
  - flatten
  - dense: {units: 128, activation: relu}
  - dropout: {rate: 0.5}
  - dense: {units: 10, activation: softmax}
loss: sparse_categorical_crossentropy
metrics: [accuracy]
optimizer:
  adam: {learning_rate: 0.002}
batch: {global: 256, microbatch: 32}
sync: {virtual_workers: 8, local_steps: 25}
epochs: 12
validation: {split: 0.1}
early_stopping:
  monitor: val_loss
  patience: 2
  restore_best: true
