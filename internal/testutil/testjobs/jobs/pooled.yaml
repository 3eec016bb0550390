# Pooled batches with exact sums. The last update of an epoch has two batches, of which one is short.
name: pooled
numerics: 14
seed: 41
definitions: keras
data: {synthetic: {samples: 75, test_samples: 4, features: 20, classes: 3}}
model:
  - dense: {units: 19, activation: relu}
  - batch_normalization: {momentum: 0.9}
  - dropout: {rate: 0.2}
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: {schedule: cosine, initial: 0.02, warmup_steps: 3}}}
batch: {global: 8, pooled: 3, rate_factor: 2, rate_warmup: 4}
epochs: 3
validation: {split: 0.2}
checkpoint: {every_steps: 7}
