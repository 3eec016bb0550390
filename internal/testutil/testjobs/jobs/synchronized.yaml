# Synchronized batch normalization: on the input, where it has no backward exchange; fused with convolutions; in
# branches; frozen; and beside a layer that normalizes each microbatch. The last step of an epoch has a microbatch of
# one sample, and less work than nodes.
name: synchronized
numerics: 13
seed: 21
data: {synthetic: {samples: 85, test_samples: 20, features: 32, classes: 3}}
model:
  - reshape: {target_shape: [4, 4, 2]}
  - batch_normalization: {synchronized: true, momentum: 0.9}
  - conv2d: {filters: 4, kernel_size: 3, padding: same, use_bias: false}
  - batch_normalization: {synchronized: true, momentum: 0.9}
  - activation: {kind: relu}
  - conv2d: {filters: 3, kernel_size: 1}
  - residual:
      layers:
        - conv2d: {filters: 3, kernel_size: 1, activation: tanh}
        - batch_normalization: {synchronized: true, center: false, scale: false}
      shortcut:
        - batch_normalization: {synchronized: true, trainable: false}
  - batch_normalization
  - global_average_pooling2d
  - dropout: {rate: 0.1}
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
metrics: [accuracy]
optimizer: {adam: {learning_rate: 0.02}}
batch: {global: 16, microbatch: 3}
epochs: 8
validation: {split: 0.2}
checkpoint: {every_steps: 4}
