# A moving average of the weights, beside a sparse table and batch statistics, which have none. The best is restored.
name: ema
numerics: 11
seed: 23
data: {synthetic: {samples: 90, test_samples: 4, features: 6, classes: 3, vocabulary: 50}}
model:
  - embedding: {input_dim: 50, output_dim: 5, sparse: true}
  - flatten
  - dense: {units: 19, activation: relu, kernel_regularizer: {l2: 0.001}}
  - batch_normalization: {momentum: 0.9}
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: {adamw: {learning_rate: 0.03, use_ema: true, ema_momentum: 0.75}}
batch: {global: 16, microbatch: 4}
epochs: 9
validation: {split: 0.2}
early_stopping: {monitor: val_loss, patience: 9, restore_best: true}
checkpoint: {every_steps: 4}
