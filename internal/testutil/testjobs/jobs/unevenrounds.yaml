# Rounds on texts of uneven length, whose shares are dealt by their tokens. The last step of an epoch leaves virtual workers without samples.
name: unevenrounds
numerics: 5
seed: 15
data: {synthetic: {samples: 75, test_samples: 4, features: 14, classes: 3, vocabulary: 90}}
model:
  - token_and_position_embedding: {vocabulary_size: 90, sequence_length: 14, embedding_dim: 8, mask_zero: true}
  - transformer_encoder: {intermediate_dim: 9, num_heads: 2, dropout: 0.1}
  - global_average_pooling1d
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
batch: {global: 8, microbatch: 1}
sync: {virtual_workers: 4, local_steps: 4}
epochs: 4
validation: {split: 0.22}
checkpoint: {every_steps: 8}
