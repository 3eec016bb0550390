"""Times whole calls of `fit` with a batch of 32, beside Keras with each of its backends.

    keras_fit.py NET [--steps N] [--rounds N]

NET is lstm, cnn, unet, unet128 or mobilenet, on random samples, or the path of mnist.npz for five epochs of an MLP.
Each measurement is a new process that trains two new models in turn, so its second call has warm libraries.

The first round tries each backend, and stops one that is far behind. In each round, the fastest backend and dlnode
then take turns, with the same backend. The ratios are those of these pairs.
"""

import argparse
import importlib
import os
import statistics
import subprocess
import sys
import threading
import time
from typing import Any

import numpy as np

BATCH = 32
PATIENCE = 1.5  # times the first call of the fastest backend so far


def unet(size: int) -> Any:
    """Return a U-Net with 14 batch normalizations."""
    keras = importlib.import_module("keras")
    layers = keras.layers

    def convolutions(x: Any, filters: int) -> Any:
        for _ in range(2):
            x = layers.ReLU()(layers.BatchNormalization()(layers.Conv2D(filters, 3, padding="same")(x)))
        return x

    x = image = keras.Input((size, size, 3))
    skips = []
    for filters in 16, 32, 64:
        skips.append(convolutions(x, filters))
        x = layers.MaxPooling2D()(skips[-1])
    x = convolutions(x, 128)
    for skip in reversed(skips):
        x = layers.Conv2DTranspose(skip.shape[-1], 2, strides=2)(x)
        x = convolutions(layers.Concatenate()([x, skip]), skip.shape[-1])
    return keras.Model(image, layers.Conv2D(1, 1, activation="sigmoid")(x))


def program(net: str, steps: int) -> tuple[Any, Any, Any, int]:
    """Return a compiled model, its samples, their labels and the number of epochs."""
    keras = importlib.import_module("keras")
    layers, random, samples = keras.layers, np.random.default_rng(0), BATCH * steps
    x: Any
    y: Any = random.integers(2, size=samples)
    head, loss, epochs = layers.Dense(1, "sigmoid"), "binary_crossentropy", 1
    if net == "lstm":
        x = random.integers(10_000, size=(samples, 200), dtype="int32")
        body = [layers.Embedding(10_000, 128), layers.LSTM(128)]
    elif net in ("unet", "unet128"):
        size = 64 if net == "unet" else 128
        x, y = random.random((samples, size, size, 3), "float32"), random.integers(2, size=(samples, size, size, 1))
        body, head = [], unet(size)
    elif net in ("mobilenet", "mobilenet224"):
        shape = (96, 96, 3) if net == "mobilenet" else (224, 224, 3)
        x = random.random((samples, *shape), "float32")
        body = [keras.applications.MobileNetV2(shape, include_top=False, weights=None, pooling="avg")]
    elif net == "cnn":
        x, body = random.random((samples, 150, 150, 3), "float32"), []
        for filters in 32, 64, 128:
            body += [layers.Conv2D(filters, 3, activation="relu"), layers.MaxPooling2D()]
        body += [layers.Flatten(), layers.Dense(512, "relu")]
    else:
        if net == "mlp":
            x, y = random.random((samples, 28, 28), "float32"), random.integers(10, size=samples)
        else:
            x, y = np.load(net)["x_train"] / 255, np.load(net)["y_train"]
        body = [layers.Flatten(), layers.Dense(128, "relu")]
        head, loss, epochs = layers.Dense(10, "softmax"), "sparse_categorical_crossentropy", 5
    model = keras.Sequential([keras.Input(x.shape[1:]), *body, head])
    model.compile("adam", loss)
    return model, x, y, epochs


def train_twice(net: str, steps: int, side: str) -> None:
    """Print a line when each call begins, and its seconds when it ends."""
    module = importlib.import_module("dlnode.keras" if side == "dlnode" else "keras")
    fit = module.fit if side == "dlnode" else module.Model.fit
    for _ in range(2):
        model, x, y, epochs = program(net, steps)
        print("begins", flush=True)
        start = time.perf_counter()
        fit(model, x, y, batch_size=BATCH, epochs=epochs, verbose=0)
        print(time.perf_counter() - start, flush=True)


def measure(side: str, backend: str, limit: float = 3600) -> list[float]:
    """Return the seconds of both calls, or nothing if the first one exceeds a limit."""
    command = [sys.executable, *sys.argv, f"--side={side}"]
    environment = os.environ | {"KERAS_BACKEND": backend, "TF_CPP_MIN_LOG_LEVEL": "3"}
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout
        process.stdout.readline()
        timer = threading.Timer(limit, process.kill)
        timer.start()
        first = process.stdout.readline()
        is_late = timer.finished.is_set()
        timer.cancel()
        seconds = [] if is_late else [float(first), float(process.stdout.readlines()[-1])]
    shown = " and ".join(f"{each:.1f}" for each in seconds) or f"over {limit:.0f}"
    print(f"{side} with {backend}: {shown} s", flush=True)
    return seconds


def spread(values: list[float], digits: int = 1) -> str:
    return f"{statistics.median(values):.{digits}f} ({min(values):.{digits}f} to {max(values):.{digits}f})"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("net")
    parser.add_argument("--steps", type=int, default=100, help="of the networks on random samples")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--backends", default="jax,torch,tensorflow", help="the likely fastest first saves time")
    parser.add_argument("--side", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.side:
        train_twice(arguments.net, arguments.steps, arguments.side)
        return

    tried: dict[str, list[float]] = {}
    for backend in arguments.backends.split(","):
        limit = min((PATIENCE * first for first, _ in tried.values()), default=3600)
        if seconds := measure("keras", backend, limit):
            tried[backend] = seconds
    fastest = min(tried, key=lambda backend: sum(tried[backend]))
    pairs = [(tried[fastest], measure("dlnode", fastest))]
    pairs += [(measure("keras", fastest), measure("dlnode", fastest)) for _ in range(arguments.rounds - 1)]
    for index, call in enumerate(["first", "second"]):
        peer, own = ([pair[side][index] for pair in pairs] for side in (0, 1))
        ratios = [theirs / ours for theirs, ours in zip(peer, own)]
        print(f"{call} call: {fastest} {spread(peer)} s, dlnode {spread(own)} s, ratio {spread(ratios)}")


if __name__ == "__main__":
    main()
