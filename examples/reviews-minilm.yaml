# Sentiment classification of movie reviews: fine-tunes MiniLM (Wang et al. 2020), pretrained on a billion sentence pairs, on 5,000
# reviews. Download the model first:
#
#	pip install huggingface_hub
#	hf download sentence-transformers/all-MiniLM-L6-v2 --local-dir all-MiniLM-L6-v2
name: reviews-minilm
data:
  text_folder: {path: reviews, tokenizer: all-MiniLM-L6-v2, maxlen: 128} # folders train/neg, train/pos, test/neg, test/pos
model:
  - token_and_position_embedding: {vocabulary_size: 30522, sequence_length: 512, embedding_dim: 384, mask_zero: true}
  - layer_normalization: {epsilon: 1e-12}
  - transformer_encoder: {intermediate_dim: 1536, num_heads: 12, activation: gelu, layer_norm_epsilon: 1e-12}
  - transformer_encoder: {intermediate_dim: 1536, num_heads: 12, activation: gelu, layer_norm_epsilon: 1e-12}
  - transformer_encoder: {intermediate_dim: 1536, num_heads: 12, activation: gelu, layer_norm_epsilon: 1e-12}
  - transformer_encoder: {intermediate_dim: 1536, num_heads: 12, activation: gelu, layer_norm_epsilon: 1e-12}
  - transformer_encoder: {intermediate_dim: 1536, num_heads: 12, activation: gelu, layer_norm_epsilon: 1e-12}
  - transformer_encoder: {intermediate_dim: 1536, num_heads: 12, activation: gelu, layer_norm_epsilon: 1e-12}
  - global_average_pooling1d
  - dense: {name: top, units: 1, activation: sigmoid}
weights: {from: all-MiniLM-L6-v2/model.safetensors}
loss: binary_crossentropy
metrics: [accuracy]
optimizer:
  adamw:
    learning_rate: {schedule: cosine, initial: 0.00005, warmup_steps: 30}
    weight_decay: 0.01
batch: {global: 16, microbatch: 4} # enough microbatches for four nodes
epochs: 1
