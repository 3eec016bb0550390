# Pooled batches in rounds with 8 bits.
name: pooledrounds8
numerics: 14
seed: 45
definitions: keras
data: {synthetic: {samples: 75, test_samples: 4, features: 20, classes: 3}}
model:
  - dense: {units: 19, activation: relu}
  - batch_normalization: {momentum: 0.9}
  - dropout: {rate: 0.2}
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: {schedule: cosine, initial: 0.02, warmup_steps: 3}}}
batch: {global: 7, pooled: 2}
sync: {virtual_workers: 2, local_steps: 3, bits: 8}
epochs: 4
validation: {split: 0.2}
checkpoint: {every_steps: 7}
