# Pooled batches in rounds with 4 bits. The virtual workers have different numbers of local steps.
name: pooledrounds4
numerics: 14
seed: 44
definitions: keras
data: {synthetic: {samples: 75, test_samples: 4, features: 20, classes: 3}}
model:
  - dense: {units: 19, activation: relu}
  - batch_normalization: {momentum: 0.9}
  - dropout: {rate: 0.2}
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: {schedule: cosine, initial: 0.02, warmup_steps: 3}}}
batch: {global: 3, pooled: 3}
sync: {virtual_workers: 3, local_steps: 4}
epochs: 4
validation: {split: 0.2}
checkpoint: {every_steps: 7}
