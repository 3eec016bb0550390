# A chosen positive class and regression metrics, one of which is undefined; early stopping starts late.
name: scores
seed: 23
data: {synthetic: {samples: 60, test_samples: 10, features: 7, classes: 2}}
model:
  - dense: {units: 9, activation: tanh}
  - dense: {units: 1, activation: sigmoid}
loss: binary_crossentropy
class_weight: {0: 2}
positive_class: 0
metrics: [pr_auc, r2_score, root_mean_squared_error, mean_absolute_percentage_error]
optimizer: {sgd: {learning_rate: 0.1}}
batch: {global: 24, microbatch: 7}
epochs: 3
validation: {split: 0.2}
early_stopping: {monitor: val_pr_auc, start_from_epoch: 1, restore_best: true}
checkpoint: {every_steps: 3}
