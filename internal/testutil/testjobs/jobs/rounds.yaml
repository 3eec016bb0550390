# Rounds of local steps that span epochs, with a frozen layer, batch statistics, clipping, a penalty and a schedule.
name: rounds
numerics: 4
seed: 22
data: {synthetic: {samples: 46, test_samples: 10, features: 20, classes: 3}}
model:
  - dense: {units: 19, activation: relu, kernel_regularizer: {l2: 0.001}}
  - batch_normalization: {momentum: 0.9}
  - dropout: {rate: 0.2}
  - dense: {units: 7, activation: tanh, trainable: false}
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
metrics: [accuracy]
optimizer:
  adamw: {learning_rate: {schedule: cosine, initial: 0.02, warmup_steps: 3}, weight_decay: 0.1}
clip_norm: 1
batch: {global: 24, microbatch: 4}
sync: {virtual_workers: 3, local_steps: 5}
epochs: 7
validation: {split: 0.2}
