# Sentiment classification of movie reviews: an LSTM over the last 200 words of
# each review. Test accuracy 0.87.
name: imdb-lstm
seed: 1
data: imdb # the 10,000 most frequent words, sequence length 200
model:
  - embedding: {input_dim: 10000, output_dim: 64}
  - lstm: {units: 64, dropout: 0.2}
  - dropout: {rate: 0.5}
  - dense: {units: 1, activation: sigmoid}
loss: binary_crossentropy
metrics: [accuracy]
optimizer:
  adam: {learning_rate: 0.001}
batch:
  global: 128
  microbatch: 32 # enough microbatches for four nodes
epochs: 8
validation: {split: 0.2}
early_stopping:
  monitor: val_loss
  patience: 2
  restore_best: true
