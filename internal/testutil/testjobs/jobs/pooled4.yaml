# Pooled batches whose gradients are quantized to 4 bits.
name: pooled4
numerics: 14
seed: 42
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
sync: {local_steps: 1}
epochs: 3
validation: {split: 0.2}
checkpoint: {every_steps: 7}
