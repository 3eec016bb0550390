# Metrics that count by class and by threshold; early stopping monitors one of them.
name: counts
seed: 20
data: {synthetic: {samples: 130, test_samples: 20, features: 8, classes: 4}}
model:
  - dense: {units: 15, activation: relu, kernel_regularizer: {l1: 0.0001, l2: 0.001}}
  - dense: {units: 4, activation: softmax}
loss: sparse_categorical_crossentropy
metrics: [confusion_matrix, auc, precision, recall_macro, accuracy, precision_macro, f1_score_macro, f1_score_micro, f1_score_weighted]
optimizer: {adam: {learning_rate: 0.02}}
batch: {global: 30, microbatch: 7}
epochs: 25
validation: {split: 0.25}
early_stopping: {monitor: val_auc, mode: max, patience: 2, min_delta: 0.02, restore_best: true}
checkpoint: {every_steps: 3}
