# Keras' momentum, dropout masks and early stopping, with clipnorm, weight decay and a table of rates.
name: kerasmomentum
numerics: 11
seed: 31
definitions: keras
data: {synthetic: {samples: 90, test_samples: 20, features: 9, classes: 4, vocabulary: 16}}
model:
  - embedding: {input_dim: 16, output_dim: 8, mask_zero: true}
  - lstm: {units: 9, activation: relu, return_sequences: true, dropout: 0.1, recurrent_dropout: 0.2}
  - gru: {units: 6, return_sequences: true, dropout: 0.1, recurrent_dropout: 0.2}
  - simple_rnn: {units: 7}
  - dense: {units: 4, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer:
  sgd:
    learning_rate: {schedule: piecewise_linear, initial: 0, boundaries: [3, 16], values: [0.3, 0]}
    momentum: 0.9
    clipnorm: 0.05
    weight_decay: 0.01
    exclude_from_weight_decay: ["=dense/bias"]
batch: {global: 20, microbatch: 6}
epochs: 4
validation: {split: 0.2}
early_stopping: {patience: 2, baseline: 0, restore_best: true}
checkpoint: {every_steps: 5}
