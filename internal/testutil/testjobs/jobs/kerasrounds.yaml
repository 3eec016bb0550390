# Keras' Adam in rounds of local steps.
name: kerasrounds
numerics: 11
seed: 32
definitions: keras
data: {synthetic: {samples: 96, test_samples: 20, features: 9, classes: 4}}
model:
  - dense: {units: 19, activation: relu}
  - dense: {units: 4, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: 0.01, clipnorm: 0.5, weight_decay: 0.01}}
batch: {global: 12, microbatch: 4}
sync: {virtual_workers: 3, local_steps: 4}
epochs: 4
checkpoint: {every_steps: 5}
