# Texts of uneven length: packed sequences, a sparse gradient of the embedding, and microbatches that are assigned by their cost.
name: uneven
numerics: 4
seed: 14
data: {synthetic: {samples: 75, test_samples: 4, features: 14, classes: 3, vocabulary: 90}}
model:
  - token_and_position_embedding: {vocabulary_size: 90, sequence_length: 14, embedding_dim: 8, mask_zero: true}
  - transformer_encoder: {intermediate_dim: 9, num_heads: 2, dropout: 0.1}
  - global_average_pooling1d
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
batch: {global: 18, microbatch: 2}
epochs: 3
validation: {split: 0.2}
checkpoint: {every_steps: 4}
