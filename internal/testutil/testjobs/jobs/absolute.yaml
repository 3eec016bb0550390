# Mean absolute error.
name: absolute
seed: 17
data: {synthetic: {samples: 70, test_samples: 20, features: 9, classes: 0}}
model:
  - dense: {units: 18, activation: tanh}
  - dense: {units: 1}
loss: mean_absolute_error
optimizer: {sgd: {learning_rate: 0.05, momentum: 0.8}}
batch: {global: 16, microbatch: 4}
epochs: 4
checkpoint: {every_steps: 6}
