# imdb-lstm.yaml for eight machines: smaller microbatches, twice the learning rate, and rounds of local steps.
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
  adam: {learning_rate: 0.002}
batch: {global: 128, microbatch: 16}
sync: {virtual_workers: 8, local_steps: 25}
epochs: 8
validation: {split: 0.2}
early_stopping:
  monitor: val_loss
  patience: 2
  restore_best: true
