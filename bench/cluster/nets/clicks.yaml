# Hidden layers of 256 and 128 units on a table of four million rows, for the 40 million clicks of
# python tables/clicks.py clicks 40 1000000
name: clicks
data:
  csv:
    path: clicks
    in_place: true
    target: clicked
    ids: [C1, C2, C3, C4, C5, C6, C7, C8, C10, C11, C12, C13, C14, C15, C16, C18, C19, C21, C22, C24, C25, C26]
    id_bins: 4194304
    log1p: [I1, I2, I3, I4, I5, I6, I7, I8, I9, I10, I11, I12, I13]
    missing: median
    test_split: 0.0025
    on_broken: skip
model:
  - embedding: {input_dim: 4194304, output_dim: 16, sparse: true, embeddings_initializer: zeros, inputs: ids}
  - flatten: {name: from_ids}
  - concat: {inputs: [from_ids, table]}
  - dense: {units: 256, activation: relu}
  - dense: {units: 128, activation: relu}
  - dense: {units: 1, activation: sigmoid}
loss: binary_crossentropy
metrics: [auc]
optimizer: {adamw: {learning_rate: {schedule: linear, initial: 0.01, warmup_ratio: 0.02}, weight_decay: 0.1}}
sparse_optimizer:
  adagrad:
    learning_rate: {schedule: linear, initial: 0.1, warmup_ratio: 0.02}
    initial_accumulator_value: 0
    epsilon: 1e-9
batch: {global: 65536, microbatch: 2048}
shuffle: shards
epochs: 1
validation: {split: 0.0013}
checkpoint: {every_steps: 100000}
