# LoRA adapters after a frozen backbone with cached features, trained in rounds of local steps.
name: lorarounds
numerics: 4
seed: 23
data: {synthetic: {samples: 100, test_samples: 10, features: 24, classes: 3}}
model:
  - dense: {units: 24, activation: relu}
  - reshape: {target_shape: [4, 6]}
  - multi_head_attention: {num_heads: 2, key_dim: 3}
  - flatten
  - dense: {units: 3, activation: softmax, name: classifier}
lora: {rank: 3, alpha: 6, trainable: [classifier]}
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: 0.02}}
batch: {global: 16, microbatch: 4}
sync: {virtual_workers: 4, local_steps: 3}
epochs: 2
