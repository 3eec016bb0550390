# Two convolutions on handwritten digits, as in Keras' example. Test accuracy 0.99.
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
  adam: {learning_rate: 0.001}
batch:
  global: 128
  microbatch: 32 # enough microbatches for four nodes
epochs: 12
validation: {split: 0.1}
early_stopping:
  monitor: val_loss
  patience: 2
  restore_best: true
