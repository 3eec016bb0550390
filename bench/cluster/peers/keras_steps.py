"""keras_steps.py cnn|lstm DATA.npz ACCURACY MACHINES DIR: the steps of dlnode.keras.fit to a validation accuracy.

DATA.npz has x_train and y_train: MNIST's digits, or 200 tokens of each IMDb review from a vocabulary of 10,000.
The models are those of examples/cluster, with Keras' default batch and rate. 3,000 random samples validate, about every
6,400 samples. The script writes DIR/timed.yaml, the job without validation, for `go run . cluster`.
"""

import sys
from pathlib import Path

import dlnode.keras
import keras
import numpy as np
from keras import layers

net, path, accuracy, machines, directory = sys.argv[1:]
keras.utils.set_random_seed(1)
x, y = np.load(path)["x_train"], np.load(path)["y_train"]
order = np.random.permutation(len(x))
held, kept = order[:3000], order[3000:]
if net == "cnn":
    body = [keras.Input((28, 28, 1)), layers.Rescaling(1 / 255)]
    body += [layers.Conv2D(32, 3, activation="relu"), layers.Conv2D(64, 3, activation="relu"), layers.MaxPooling2D()]
    body += [layers.Dropout(0.25), layers.Flatten(), layers.Dense(128, "relu")]
    head, loss = layers.Dense(10, "softmax"), "sparse_categorical_crossentropy"
else:
    body = [layers.Embedding(10_000, 64), layers.LSTM(64, dropout=0.2)]
    head, loss = layers.Dense(1, "sigmoid"), "binary_crossentropy"
model = keras.Sequential([*body, layers.Dropout(0.5), head])
model.compile("adam", loss, metrics=["accuracy"])


def report(epoch: int, logs: dict[str, float]) -> None:
    print(f"step {int(model.optimizer.iterations)}: {logs['val_accuracy']:.4f}", flush=True)
    model.stop_training = logs["val_accuracy"] >= float(accuracy)


dlnode.keras.fit(
    model,
    x[kept],
    y[kept],
    epochs=30,
    steps_per_epoch=200,
    validation_data=(x[held], y[held]),
    callbacks=[keras.callbacks.LambdaCallback(on_epoch_end=report)],
    verbose=0,
    machines=int(machines),
    dir=directory,
)
root = Path(directory).absolute()
job = (root / "fit-1/job.yaml").read_text().replace(', "validation": "../data-1/validation"', "")
lines = [line for line in job.splitlines() if not line.startswith(("weights:", "checkpoint:"))]
(root / "timed.yaml").write_text("\n".join(lines).replace('"../', f'"{root}/'))
