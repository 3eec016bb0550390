# Images: convolutions, batch normalization per microbatch, spatial dropout,
# all kinds of pooling, branches.
name: cnn
seed: 12
data: {synthetic: {samples: 110, test_samples: 20, features: 108, classes: 3}}
model:
  - reshape: {target_shape: [6, 6, 3]}
  - conv2d: {filters: 18, kernel_size: 3, padding: same, use_bias: false, kernel_initializer: he_normal}
  - batch_normalization: {momentum: 0.9}
  - activation: {kind: relu}
  - spatial_dropout2d: {rate: 0.1}
  - residual:
      layers:
        - conv2d: {filters: 18, kernel_size: 3, padding: same, activation: relu}
        - batch_normalization: {momentum: 0.9}
  - max_pooling2d
  - concat:
      branches:
        - [{conv2d: {filters: 9, kernel_size: 1, activation: elu}}]
        - [{conv2d: {filters: 5, kernel_size: [2, 3], padding: same}}]
        - [{average_pooling2d: {pool_size: 2, strides: 1, padding: same}}]
  - concat:
      branches: [[global_average_pooling2d], [global_max_pooling2d]]
  - dropout: {rate: 0.3}
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
metrics: [accuracy]
optimizer:
  sgd: {learning_rate: {schedule: exponential, initial: 0.05, decay_steps: 10, decay_rate: 0.8}, momentum: 0.9, nesterov: true}
batch: {global: 24, microbatch: 5}
epochs: 3
validation: {split: 0.2}
checkpoint: {every_steps: 4}
