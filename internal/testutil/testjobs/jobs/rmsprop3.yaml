# RMSprop with epsilon inside the square root, as in numerics version 3. Gradients are about sqrt(epsilon).
name: rmsprop3
numerics: 3
seed: 18
data: {synthetic: {samples: 70, test_samples: 20, features: 9, classes: 3}}
model:
  - dense: {units: 18, activation: relu}
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: {rmsprop: {learning_rate: 0.05, epsilon: 0.01}}
batch: {global: 16, microbatch: 4}
epochs: 4
checkpoint: {every_steps: 6}
