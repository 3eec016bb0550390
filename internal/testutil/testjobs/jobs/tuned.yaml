# Typical fine-tuning: a schedule as long as the run, weight decay of matrices only, gradient clipping.
name: tuned
seed: 5
data: {synthetic: {samples: 100, test_samples: 10, features: 8, classes: 3}}
model:
  - dense: {units: 12, activation: gelu}
  - layer_normalization
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
metrics: [accuracy]
optimizer:
  adamw: {learning_rate: {schedule: linear, initial: 0.02, warmup_ratio: 0.1}, weight_decay: 0.1, exclude_from_weight_decay: [vectors]}
clip_norm: 0.5
batch: {global: 16, microbatch: 4}
epochs: 3
