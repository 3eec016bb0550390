# A bidirectional LSTM on token sequences of variable length.
name: lstm
seed: 13
data: {synthetic: {samples: 90, test_samples: 20, features: 10, classes: 3, vocabulary: 20}}
model:
  - embedding: {input_dim: 20, output_dim: 9, mask_zero: true}
  - bidirectional: {layer: {lstm: {units: 10, return_sequences: true, dropout: 0.2, recurrent_dropout: 0.1}}}
  - lstm: {units: 17, recurrent_regularizer: {l2: 0.0001}}
  - dropout: {rate: 0.2}
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
class_weight: [1, 2, 0.5]
metrics: [accuracy]
optimizer:
  rmsprop: {learning_rate: {schedule: step, initial: 0.01, decay_epochs: 1, decay_rate: 0.5}, momentum: 0.5}
batch: {global: 20, microbatch: 4}
epochs: 3
validation: {split: 0.2}
checkpoint: {every_steps: 4}
