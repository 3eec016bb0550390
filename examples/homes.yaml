# Predicts the price and the kind of a home from its photo and tabular features: two inputs and two outputs. The photo column of
# homes.csv holds the image file names.
name: homes
data:
  csv: {path: homes.csv, pictures: photo, size: [96, 96], targets: [price, kind]}
model:
  - conv2d: {filters: 16, kernel_size: 3, activation: relu, inputs: photo}
  - max_pooling2d
  - conv2d: {filters: 32, kernel_size: 3, activation: relu}
  - global_average_pooling2d: {name: seen}
  - dense: {units: 16, activation: relu, inputs: table, name: facts}
  - concat: {inputs: [seen, facts]}
  - dense: {units: 32, activation: relu, name: home}
  - dense: {units: 1, name: price}
  - dense: {units: 3, activation: softmax, name: kind, inputs: home} # one unit per class
outputs:
  - {layer: price, loss: mean_squared_error, loss_weight: 0.5, metrics: [mean_absolute_error]}
  - {layer: kind, loss: sparse_categorical_crossentropy, metrics: [accuracy]}
optimizer:
  adam: {learning_rate: 0.002}
batch: {global: 32, microbatch: 8}
epochs: 20
validation: {split: 0.2}
