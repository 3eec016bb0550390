"""keras_fit.py NET SIDE [STEPS]: the seconds of the first whole call of fit in a process, with a batch of 32.

NET is lstm or cnn, for STEPS steps (default 200) on random samples, or the path of mnist.npz for 5 epochs of an MLP.
SIDE is keras or dlnode. KERAS_BACKEND selects the backend.
"""

import sys
import time

import dlnode.keras
import keras
import numpy as np
from keras import layers

net, side = sys.argv[1:3]
samples = 32 * int(sys.argv[3] if len(sys.argv) > 3 else 200)
random = np.random.default_rng(0)
y, head, loss, epochs = random.integers(2, size=samples), layers.Dense(1, "sigmoid"), "binary_crossentropy", 1
if net == "lstm":
    x = random.integers(10_000, size=(samples, 200), dtype="int32")
    body = [layers.Embedding(10_000, 128), layers.LSTM(128)]
elif net == "cnn":
    x = random.random((samples, 150, 150, 3), "float32")
    body = [part for n in (32, 64, 128) for part in (layers.Conv2D(n, 3, activation="relu"), layers.MaxPooling2D())]
    body += [layers.Flatten(), layers.Dense(512, "relu")]
else:
    x, y = np.load(net)["x_train"] / 255, np.load(net)["y_train"]
    body = [layers.Flatten(), layers.Dense(128, "relu")]
    head, loss, epochs = layers.Dense(10, "softmax"), "sparse_categorical_crossentropy", 5

model = keras.Sequential([keras.Input(x.shape[1:]), *body, head])
model.compile("adam", loss)
fit = {"keras": keras.Model.fit, "dlnode": dlnode.keras.fit}[side]
start = time.perf_counter()
fit(model, x, y, batch_size=32, epochs=epochs, verbose=0)
print(f"{net}, {side} with Keras {keras.__version__} on {keras.backend.backend()}: {time.perf_counter() - start:.1f} s")
