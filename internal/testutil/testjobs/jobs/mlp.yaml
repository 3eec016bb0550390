# Dense layers with many training options: schedule with warm-up, weight decay, gradient
# clipping, label smoothing, validation, early stopping that restores the best weights.
name: mlp
seed: 11
data: {synthetic: {samples: 230, test_samples: 20, features: 22, classes: 4}}
model:
  - dense: {units: 40, activation: relu, kernel_regularizer: {l2: 0.001}}
  - dropout: {rate: 0.2}
  - dense: {units: 21, activation: gelu}
  - dense: {units: 4, activation: softmax}
loss: sparse_categorical_crossentropy
label_smoothing: 0.1
metrics: [accuracy, sparse_top_k_categorical_accuracy]
optimizer:
  adamw: {learning_rate: {schedule: cosine, initial: 0.02, warmup_steps: 5, decay_epochs: 8, alpha: 0.1}, weight_decay: 0.01}
clip_norm: 1
batch: {global: 40, microbatch: 7}
epochs: 8
validation: {split: 0.2}
early_stopping: {monitor: val_accuracy, patience: 2, restore_best: true}
checkpoint: {every_steps: 7}
