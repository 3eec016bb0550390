# Quantized gradients of virtual workers with two microbatches each, and batch statistics, which are not quantized.
name: quantized
numerics: 4
seed: 21
data: {synthetic: {samples: 66, test_samples: 10, features: 20, classes: 3}}
model:
  - dense: {units: 19, activation: relu}
  - batch_normalization: {momentum: 0.9}
  - dropout: {rate: 0.2}
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
metrics: [accuracy]
optimizer: {sgd: {learning_rate: 0.05, momentum: 0.9}}
batch: {global: 24, microbatch: 4}
sync: {virtual_workers: 3}
epochs: 3
validation: {split: 0.2}
