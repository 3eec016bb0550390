data: {tiny_shakespeare: {sequence_length: 64}}
model:
  - token_and_position_embedding: {vocabulary_size: 65, sequence_length: 64, embedding_dim: 128, name: embedding}
  - transformer_decoder: {intermediate_dim: 512, num_heads: 4, activation: gelu, normalize_first: true, use_bias: false}
  - transformer_decoder: {intermediate_dim: 512, num_heads: 4, activation: gelu, normalize_first: true, use_bias: false}
  - transformer_decoder: {intermediate_dim: 512, num_heads: 4, activation: gelu, normalize_first: true, use_bias: false}
  - transformer_decoder: {intermediate_dim: 512, num_heads: 4, activation: gelu, normalize_first: true, use_bias: false}
  - layer_normalization
  - shared: {layer: embedding, reverse: true}
  - activation: softmax
loss: sparse_categorical_crossentropy
optimizer: {adamw: {beta_2: 0.99, weight_decay: 0.1}}
clip_norm: 1
