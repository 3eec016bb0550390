# The network of cats-vs-dogs.yaml with data augmentation and dropout to reduce
# overfitting.
name: cats-vs-dogs-augmented
seed: 1
data: cats_vs_dogs
augment:
  rotation_range: 40
  width_shift_range: 0.2
  height_shift_range: 0.2
  shear_range: 0.2
  zoom_range: 0.2
  horizontal_flip: true
  fill_mode: nearest
model:
  - conv2d: {filters: 32, kernel_size: 3, activation: relu}
  - max_pooling2d
  - conv2d: {filters: 64, kernel_size: 3, activation: relu}
  - max_pooling2d
  - conv2d: {filters: 128, kernel_size: 3, activation: relu}
  - max_pooling2d
  - conv2d: {filters: 128, kernel_size: 3, activation: relu}
  - max_pooling2d
  - flatten
  - dropout: {rate: 0.5}
  - dense: {units: 512, activation: relu}
  - dense: {units: 1, activation: sigmoid}
loss: binary_crossentropy
metrics: [accuracy]
optimizer:
  adam: {learning_rate: 0.0005}
batch:
  global: 20
  microbatch: 5 # enough microbatches for four nodes
epochs: 50
validation: {split: 0.2}
