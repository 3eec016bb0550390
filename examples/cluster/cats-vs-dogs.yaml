# cats-vs-dogs.yaml for eight machines: twice the batch, a lower learning rate, and rounds of local steps.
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
  adam: {learning_rate: 0.0003}
batch: {global: 40, microbatch: 5}
sync: {virtual_workers: 8, local_steps: 25}
epochs: 50
validation: {split: 0.2}
