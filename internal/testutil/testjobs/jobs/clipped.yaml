# A clipped cross-entropy, the metrics of Keras, and metrics with an argument.
name: clipped
numerics: 11
definitions: keras
seed: 31
data: {synthetic: {samples: 80, test_samples: 20, features: 10, classes: 6}}
model:
  - dense: {units: 9, activation: relu}
  - dense: {units: 6, activation: softmax}
loss: categorical_crossentropy
clip_probabilities: true
label_smoothing: 0.1
class_weight: [2, 0.5]
metrics: [categorical_accuracy, top_k_categorical_accuracy(2), recall(0.3), pr_auc, f1_score_macro, rmse, mape]
optimizer: {sgd: {learning_rate: 0.2}}
batch: {global: 16, microbatch: 5}
epochs: 3
validation: {split: 0.25}
checkpoint: {every_steps: 5}
