# A character-level language model of Shakespeare: a transformer with 800,000 parameters. Validation loss 1.82.
name: shakespeare
seed: 1
data:
  tiny_shakespeare: {sequence_length: 64} # for your own texts: corpus: {path: books/*.txt, sequence_length: 64}
model:
  - token_and_position_embedding: {vocabulary_size: 65, sequence_length: 64, embedding_dim: 128, name: embedding}
  - transformer_decoder: {intermediate_dim: 512, num_heads: 4, activation: gelu, normalize_first: true, use_bias: false}
  - transformer_decoder: {intermediate_dim: 512, num_heads: 4, activation: gelu, normalize_first: true, use_bias: false}
  - transformer_decoder: {intermediate_dim: 512, num_heads: 4, activation: gelu, normalize_first: true, use_bias: false}
  - transformer_decoder: {intermediate_dim: 512, num_heads: 4, activation: gelu, normalize_first: true, use_bias: false}
  - layer_normalization
  - shared: {layer: embedding, reverse: true} # the output projection is tied to the embedding
  - activation: softmax
loss: sparse_categorical_crossentropy
metrics: [accuracy, perplexity]
optimizer:
  adamw:
    learning_rate: {initial: 0.001, schedule: cosine, warmup_steps: 100, alpha: 0.1}
    beta_2: 0.99
    weight_decay: 0.1
clip_norm: 1
batch: {global: 12, microbatch: 3} # enough microbatches for four nodes
epochs: 10
steps_per_epoch: 200
validation: {split: 0.1} # the end of the text
