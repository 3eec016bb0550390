# A search in which some trials are pruned, and some fail because their loss is not finite.
data: {synthetic: {samples: 300, features: 8, classes: 3, seed: 5}}
model:
  - dense: {units: {choice: [4, 8, 16]}, activation: relu}
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: {sgd: {learning_rate: {choice: [0.01, 0.1, 1e30]}}}
batch: {global: 32}
epochs: 9
tune: {objective: val_accuracy, trials: 9, method: grid, stop: hyperband}
