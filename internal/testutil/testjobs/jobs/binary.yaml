# Binary classification with one output.
name: binary
seed: 18
data: {synthetic: {samples: 90, test_samples: 20, features: 11, classes: 2}}
model:
  - dense: {units: 19, activation: tanh}
  - layer_normalization
  - dense: {units: 1, activation: sigmoid}
loss: binary_crossentropy
label_smoothing: 0.05
metrics: [binary_accuracy]
optimizer: {adam: {learning_rate: 0.02}}
on_nonfinite: skip
batch: {global: 18, microbatch: 5}
epochs: 4
validation: {split: 0.2}
checkpoint: {every_steps: 5}
