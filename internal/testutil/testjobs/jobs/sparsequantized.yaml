# A sparse table in quantized steps. One virtual worker has no samples in the last step of an epoch.
name: sparsequantized
numerics: 10
seed: 22
data: {synthetic: {samples: 78, test_samples: 4, features: 3, classes: 3, vocabulary: 40}}
model:
  - embedding: {input_dim: 40, output_dim: 9, sparse: true}
  - flatten
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: {adamw: {learning_rate: 0.01, weight_decay: 0.1}}
batch: {global: 24, microbatch: 3}
sync: {virtual_workers: 4}
epochs: 10
validation: none
checkpoint: {every_steps: 4}
