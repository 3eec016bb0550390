data: {synthetic: {samples: 12800, features: 784, shape: [28, 28, 1], classes: 10}}
model:
  - conv2d: {filters: 32, kernel_size: 3, activation: relu}
  - conv2d: {filters: 64, kernel_size: 3, activation: relu}
  - max_pooling2d
  - flatten
  - dense: {units: 128, activation: relu}
  - dense: {units: 10, activation: softmax}
loss: sparse_categorical_crossentropy
