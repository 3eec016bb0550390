# Trains an adapter as matrices, from the quantized gradient of each microbatch.
name: muonquantized
numerics: 9
seed: 4
data: {synthetic: {samples: 100, test_samples: 10, features: 24, classes: 3}}
model:
  - dense: {units: 19, activation: relu, lora_rank: 4}
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
metrics: [accuracy]
optimizer: {whitened_muon: {learning_rate: 0.02}}
batch: {global: 32, microbatch: 4}
sync: {local_steps: 1}
epochs: 4
