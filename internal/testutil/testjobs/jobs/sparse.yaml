# Two sparse tables with their own optimizer, of which one has padding. The best weights are restored.
name: sparse
numerics: 10
seed: 21
data: {synthetic: {samples: 90, test_samples: 4, features: 6, classes: 3, vocabulary: 50}}
model:
  - embedding: {input_dim: 60, output_dim: 7, mask_zero: true, sparse: true}
  - global_average_pooling1d: {name: deep}
  - embedding: {input_dim: 50, output_dim: 1, sparse: true, inputs: input}
  - flatten: {name: wide}
  - concatenate: {inputs: [deep, wide]}
  - dense: {units: 7, activation: relu}
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: 0.02}}
sparse_optimizer: {adagrad: {learning_rate: 0.3}}
batch: {global: 16, microbatch: 2}
epochs: 9
validation: {split: 0.2}
early_stopping: {monitor: val_loss, patience: 9, restore_best: true}
checkpoint: {every_steps: 4}
