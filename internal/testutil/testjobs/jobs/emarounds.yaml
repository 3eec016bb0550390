# A moving average of the weights in rounds of local steps.
name: emarounds
numerics: 11
seed: 24
data: {synthetic: {samples: 90, test_samples: 4, features: 6, classes: 3}}
model: [dense: {units: 19, activation: relu}, dense: {units: 3, activation: softmax}]
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: 0.02, use_ema: true}}
batch: {global: 12, microbatch: 4}
sync: {virtual_workers: 3, local_steps: 4}
epochs: 12
validation: {split: 0.2}
checkpoint: {every_steps: 6}
