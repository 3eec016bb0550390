# Convolutions that use Winograd's form: with tiles beyond the image, between normalizations, and fused with pooling.
name: winograd
numerics: 4
seed: 13
data: {synthetic: {samples: 14, test_samples: 2, features: 110, classes: 3}}
model:
  - reshape: {target_shape: [10, 11, 1]}
  - conv2d: {filters: 16, kernel_size: 1}
  - batch_normalization
  - activation: {kind: relu}
  - conv2d: {filters: 32, kernel_size: 3, padding: same, use_bias: false}
  - batch_normalization
  - conv2d: {filters: 16, kernel_size: 3, activation: relu}
  - max_pooling2d
  - flatten
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
batch: {global: 10, microbatch: 5}
epochs: 2
checkpoint: {every_steps: 2}
