# Training images are augmented differently in each epoch; validation images are not augmented.
name: augment
seed: 21
data: {synthetic: {samples: 90, test_samples: 10, features: 60, classes: 3, shape: [5, 4, 3]}}
augment:
  rotation_range: 40
  width_shift_range: 0.2
  height_shift_range: 1
  shear_range: 10
  zoom_range: 0.2
  horizontal_flip: true
  random_crop: 1
  fill_mode: reflect
  brightness_range: [0.7, 1.2]
  cutout: 2
model:
  - conv2d: {filters: 6, kernel_size: 3, padding: same, activation: relu}
  - flatten
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
metrics: [accuracy]
optimizer: {adam: {learning_rate: 0.01}}
batch: {global: 25, microbatch: 6}
epochs: 4
validation: {split: 0.2}
checkpoint: {every_steps: 3}
