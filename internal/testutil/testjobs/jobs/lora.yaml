# Trains LoRA adapters of the attention queries and values, and the last layer.
name: lora
seed: 3
data: {synthetic: {samples: 100, test_samples: 10, features: 24, classes: 3}}
model:
  - reshape: {target_shape: [4, 6]}
  - multi_head_attention: {num_heads: 2, key_dim: 3}
  - dense: {units: 5, activation: relu, lora_rank: 2}
  - flatten
  - dense: {units: 3, activation: softmax, name: classifier}
lora: {rank: 3, alpha: 6, trainable: [classifier]}
loss: sparse_categorical_crossentropy
metrics: [accuracy]
optimizer: {adamw: {learning_rate: 0.02}}
batch: {global: 16, microbatch: 4}
epochs: 3
