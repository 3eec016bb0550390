# Products of 8-bit integers, with blocks that end within a row and within a microbatch of packed texts.
name: int8
numerics: 5
seed: 31
data: {synthetic: {samples: 24, test_samples: 4, features: 30, classes: 3, vocabulary: 20}}
model:
  - embedding: {input_dim: 20, output_dim: 66, mask_zero: true}
  - dense: {units: 64, activation: relu}
  - global_average_pooling1d
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
precision: int8
batch: {global: 12, microbatch: 4}
epochs: 2
checkpoint: {every_steps: 3}
