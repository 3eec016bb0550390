# Trains adapters of two ranks as matrices, beside a head.
name: muon
numerics: 9
seed: 3
data: {synthetic: {samples: 100, test_samples: 10, features: 24, classes: 3}}
model:
  - dense: {units: 19, activation: relu, lora_rank: 8}
  - dense: {units: 5, activation: relu, lora_rank: 2}
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
metrics: [accuracy]
optimizer: {whitened_muon: {learning_rate: 0.02}}
batch: {global: 32, microbatch: 4}
epochs: 4
validation: {split: 0.2}
