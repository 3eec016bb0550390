# Binary classification that targets the rarer class, with a learning rate that is reduced on a plateau.
name: rare
seed: 21
data: {synthetic: {samples: 100, test_samples: 20, features: 9, classes: 2}}
model:
  - dense: {units: 14, activation: tanh}
  - dense: {units: 1, activation: sigmoid}
loss: binary_crossentropy
class_weight: [1, 3]
metrics: [recall, precision, f1_score, auc, confusion_matrix]
optimizer: {sgd: {learning_rate: 0.1}}
batch: {global: 25, microbatch: 6}
epochs: 5
validation: {split: 0.2}
reduce_on_plateau: {monitor: val_f1_score, factor: 0.5, patience: 1}
checkpoint: {every_steps: 5}
