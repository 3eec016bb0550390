# Two GRU layers with normalization between them.
name: gru
seed: 14
data: {synthetic: {samples: 90, test_samples: 20, features: 9, classes: 4, vocabulary: 16}}
model:
  - embedding: {input_dim: 16, output_dim: 8, mask_zero: true}
  - gru: {units: 12, return_sequences: true, dropout: 0.1, recurrent_dropout: 0.2}
  - layer_normalization
  - bidirectional: {layer: {gru: {units: 7}}, merge_mode: sum}
  - dense: {units: 4, activation: softmax}
loss: sparse_categorical_crossentropy
metrics: [accuracy]
optimizer:
  adagrad: {learning_rate: {schedule: piecewise, initial: 0.1, boundaries: [4, 8], values: [0.05, 0.01]}}
batch: {global: 20, microbatch: 6}
epochs: 4
checkpoint: {every_steps: 5}
