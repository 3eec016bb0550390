# The stored order, one zoom factor for both axes, and Keras' epochs of 3, 1, 3 and 1 steps.
name: unshuffled
seed: 23
definitions: keras
data: {synthetic: {samples: 90, test_samples: 10, features: 60, classes: 3, shape: [5, 4, 3]}}
augment: {zoom_range: 0.2, zoom_keeps_aspect_ratio: true}
model:
  - flatten
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: {sgd: {learning_rate: 0.05}}
batch: {global: 20, microbatch: 6}
shuffle: none
epochs: 4
steps_per_epoch: 3
validation: {split: 0.2}
checkpoint: {every_steps: 3}
