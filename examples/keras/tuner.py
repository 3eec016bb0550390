"""Searches the width and the learning rate of a classifier with Keras Tuner. dlnode trains each trial.

    python tuner.py [mnist.npz]

Without a file, Keras downloads it.
"""

import sys
import tempfile

import dlnode.keras
import keras
import keras_tuner
import numpy as np
from keras import layers


class Classifier(keras_tuner.HyperModel):
    def build(self, hp: keras_tuner.HyperParameters) -> keras.Model:
        model = keras.Sequential([
            keras.Input((28, 28)),
            layers.Rescaling(1 / 255),
            layers.Flatten(),
            layers.Dense(hp.Int("units", 32, 256, step=32), activation="relu"),
            layers.Dense(10, activation="softmax"),
        ])
        optimizer = keras.optimizers.Adam(hp.Float("learning_rate", 3e-4, 1e-2, sampling="log"))
        model.compile(optimizer, "sparse_categorical_crossentropy", metrics=["accuracy"])
        return model


if len(sys.argv) > 1:
    arrays = np.load(sys.argv[1])
    x, y, x_test, y_test = (arrays[name] for name in ("x_train", "y_train", "x_test", "y_test"))
else:
    (x, y), (x_test, y_test) = keras.datasets.mnist.load_data()

keras.utils.set_random_seed(1)
with tempfile.TemporaryDirectory() as directory:
    tuner = keras_tuner.RandomSearch(Classifier(), "val_accuracy", max_trials=4, seed=1, directory=directory)
    with dlnode.keras.Cluster():  # or Cluster(hosts=["a", "b", "c"])
        tuner.search(x, y, batch_size=128, epochs=3, validation_split=0.1)
    print(tuner.get_best_hyperparameters()[0].values)
    print(f"test accuracy {tuner.get_best_models()[0].evaluate(x_test, y_test, verbose=0)[1]:.4f}")
