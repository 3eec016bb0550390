data: {synthetic: {samples: 12800, features: 200, vocabulary: 10000, classes: 2}}
model:
  - embedding: {input_dim: 10000, output_dim: 128}
  - lstm: {units: 128}
  - dense: {units: 1, activation: sigmoid}
loss: binary_crossentropy
