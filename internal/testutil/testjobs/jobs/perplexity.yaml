# A metric that is computed from two sums, one of which is not an integer.
name: perplexity
seed: 23
data: {synthetic: {samples: 90, test_samples: 20, features: 8, classes: 5}}
model:
  - dense: {units: 12, activation: tanh}
  - dense: {units: 5, activation: softmax}
loss: sparse_categorical_crossentropy
label_smoothing: 0.1
metrics: [perplexity]
optimizer: {adam: {learning_rate: 0.02}}
batch: {global: 24, microbatch: 7}
epochs: 3
validation: {split: 0.25}
checkpoint: {every_steps: 3}
