# A loss that is robust to outliers, with plain SGD.
name: robust
seed: 16
data: {synthetic: {samples: 70, test_samples: 20, features: 9, classes: 0}}
model:
  - dense: {units: 18, activation: leaky_relu}
  - dense: {units: 9, activation: sigmoid}
  - dense: {units: 1}
loss: huber
metrics: [mean_squared_error]
optimizer: {sgd: {learning_rate: 0.05}}
batch: {global: 16, microbatch: 4}
epochs: 4
checkpoint: {every_steps: 6}
