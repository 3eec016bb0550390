# One-hot labels.
name: onehot
seed: 19
data: {synthetic: {samples: 80, test_samples: 20, features: 10, classes: 6}}
model:
  - dense: {units: 17, activation: relu}
  - dense: {units: 6, activation: softmax}
loss: categorical_crossentropy
metrics: [top_k_categorical_accuracy, accuracy]
optimizer: {adam: {learning_rate: 0.02}}
batch: {global: 16, microbatch: 5}
epochs: 3
checkpoint: {every_steps: 5}
