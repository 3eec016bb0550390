# Regression, where errors have their own scale; the learning rate is reduced on a plateau.
name: regression
seed: 15
data: {synthetic: {samples: 120, test_samples: 20, features: 13, classes: 0}}
model:
  - dense: {units: 24, activation: swish, kernel_initializer: lecun_normal}
  - dense: {units: 12, activation: elu}
  - dense: {units: 1}
loss: mean_squared_error
metrics: [mean_absolute_error]
optimizer: {lamb: {learning_rate: 0.02, weight_decay: 0.01}}
batch: {global: 30, microbatch: 8}
epochs: 8
validation: {split: 0.2}
reduce_on_plateau: {monitor: val_loss, factor: 0.5, patience: 1, min_delta: 0.01}
checkpoint: {every_steps: 6}
