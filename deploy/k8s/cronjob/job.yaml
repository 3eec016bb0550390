# An example for a log of clicks in folders such as dt=2026-03-01. dlnode init writes such a job for your table.
name: clicks
data:
  csv:
    path: s3://logs/clicks
    partitions: true
    in_place: true
    periods: {by: [dt], rows: 20000, fit_until: "2026-03-03"}
    target: clicked
    ids: [user, item]
    id_bins: 1048576
    missing: median
    ignore: [dt]
model:
  - embedding: {input_dim: 1048576, output_dim: 4, sparse: true, embeddings_initializer: zeros, inputs: ids}
  - flatten: {name: from_ids}
  - concat: {inputs: [from_ids, table]}
  - dense: {units: 32, activation: relu}
  - dense: {units: 1, activation: sigmoid}
loss: binary_crossentropy
metrics: [auc]
optimizer: {adamw: {learning_rate: 0.003, weight_decay: 0.1}}
sparse_optimizer: {adagrad: {learning_rate: 0.1, initial_accumulator_value: 0, epsilon: 1e-07}}
batch: {global: 128, microbatch: 8}
shuffle: shards
checkpoint:
  dir: s3://models/clicks # required: each night begins with empty volumes, and continues from this bucket
  keep: 3 # the models of so many nights
