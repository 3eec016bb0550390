# Pooled batches whose gradients are quantized to 8 bits.
name: pooled8
numerics: 14
seed: 43
definitions: keras
data: {synthetic: {samples: 75, test_samples: 4, features: 20, classes: 3}}
model:
  - dense: {units: 19, activation: relu}
  - batch_normalization: {momentum: 0.9}
  - dropout: {rate: 0.2}
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: {schedule: cosine, initial: 0.02, warmup_steps: 3}}}
batch: {global: 8, pooled: 3}
sync: {local_steps: 1, bits: 8}
epochs: 3
validation: {split: 0.2}
checkpoint: {every_steps: 7}
