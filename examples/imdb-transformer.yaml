# Sentiment classification of movie reviews: one transformer block over the last 200 words of each review, as in the Keras example
# "Text classification with Transformer".
name: imdb-transformer
seed: 1
data: {imdb: {num_words: 20000}} # the 20,000 most frequent words, sequence length 200
model:
  - token_and_position_embedding: {vocabulary_size: 20000, sequence_length: 200, embedding_dim: 32}
  - transformer_encoder: {intermediate_dim: 32, num_heads: 2, dropout: 0.1, layer_norm_epsilon: 0.000001}
  - global_average_pooling1d
  - dropout: {rate: 0.1}
  - dense: {units: 20, activation: relu}
  - dropout: {rate: 0.1}
  - dense: {units: 2, activation: softmax}
loss: sparse_categorical_crossentropy
metrics: [accuracy]
optimizer:
  adam: {learning_rate: 0.001}
batch:
  global: 32
  microbatch: 8 # enough microbatches for four nodes
epochs: 2
