# Cats versus dogs, at 150×150. The four convolutions overfit the 1,600 images;
# compare with cats-vs-dogs-augmented.yaml.
name: cats-vs-dogs
seed: 1
data: cats_vs_dogs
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
