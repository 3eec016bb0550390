"""Classifies MNIST's digits with dropout and early stopping.

    python mnist.py [mnist.npz]

Without a file, Keras downloads it.
"""

import sys

import dlnode.keras
import keras
import numpy as np
from keras import layers

if len(sys.argv) > 1:
    arrays = np.load(sys.argv[1])
    x, y, x_test, y_test = (arrays[name] for name in ("x_train", "y_train", "x_test", "y_test"))
else:
    (x, y), (x_test, y_test) = keras.datasets.mnist.load_data()

keras.utils.set_random_seed(1)
model = keras.Sequential([
    keras.Input((28, 28)),
    layers.Rescaling(1 / 255),
    layers.Flatten(),
    layers.Dense(128, activation="relu"),
    layers.Dropout(0.2),
    layers.Dense(10, activation="softmax"),
])
model.compile("adam", "sparse_categorical_crossentropy", metrics=["accuracy"])
stopping = keras.callbacks.EarlyStopping(patience=2, restore_best_weights=True)

dlnode.keras.fit(model, x, y, epochs=20, validation_split=0.1, callbacks=[stopping])
print(f"test accuracy {model.evaluate(x_test, y_test, verbose=0)[1]:.4f}")
