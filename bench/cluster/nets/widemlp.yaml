data: {synthetic: {samples: 12800, features: 784, classes: 10}}
model:
  - dense: {units: 1024, activation: relu}
  - dense: {units: 1024, activation: relu}
  - dense: {units: 10, activation: softmax}
loss: sparse_categorical_crossentropy
