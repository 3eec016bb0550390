"""Trains one net with Keras on TensorFlow and prints a report in JSON, as peer.py does for PyTorch.

Model.fit trains on arrays in memory, and a callback measures it. The process is bound to as many CPUs as the turn
has threads.
"""
import json
import os
import signal
import sys
import time

turn = json.loads(sys.argv[1])
os.environ["KERAS_BACKEND"] = "tensorflow"
os.environ["TF_CPP_MIN_LOG_LEVEL"] = "3"
os.sched_setaffinity(0, sorted(os.sched_getaffinity(0))[: turn["threads"]])

import keras  # reads the environment
import numpy as np
import tensorflow as tf
from keras import layers

tf.config.threading.set_intra_op_parallelism_threads(turn["threads"])
tf.config.threading.set_inter_op_parallelism_threads(1)


def conv(filters):
    return layers.Conv2D(filters, 3, activation="relu")


# layers, loss, shape of a sample, classes
MANY, ONE = "sparse_categorical_crossentropy", "binary_crossentropy"
NETS = {
    "mlp": (lambda: [layers.Dense(128, "relu"), layers.Dense(10, "softmax")], MANY, (784,), 10),
    "widemlp": (lambda: [layers.Dense(1024, "relu"), layers.Dense(1024, "relu"), layers.Dense(10, "softmax")], MANY, (784,), 10),
    "mnistcnn": (
        lambda: [conv(32), conv(64), layers.MaxPooling2D(), layers.Flatten(), layers.Dense(128, "relu"), layers.Dense(10, "softmax")],
        MANY, (28, 28, 1), 10,
    ),
    "lstm": (lambda: [layers.Embedding(10000, 128), layers.LSTM(128), layers.Dense(1, "sigmoid")], ONE, (200,), 2),
    "catsdogs": (
        lambda: [
            conv(32), layers.MaxPooling2D(), conv(64), layers.MaxPooling2D(), conv(128), layers.MaxPooling2D(),
            layers.Flatten(), layers.Dense(512, "relu"), layers.Dense(1, "sigmoid"),
        ],
        ONE, (150, 150, 3), 2,
    ),
}


class Watch(keras.callbacks.Callback):
    """Measures windows after the first steps, then stops training."""

    def __init__(self):
        super().__init__()
        self.steps, self.rates = 0, []

    def on_train_batch_end(self, batch, logs=None):
        self.steps += 1
        now = time.perf_counter()
        if self.steps == 1:
            self.first = time.time()
        if self.steps == turn["warm_up"]:
            self.wall, self.cpu = now, time.process_time()
            self.begin()
        elif self.steps > turn["warm_up"] and now - self.started >= turn["seconds"] / turn["windows"]:
            self.rates.append((self.steps - self.before) * turn["batch"] / (now - self.started))
            if len(self.rates) < turn["windows"]:
                self.begin()
            else:
                self.busy = (time.process_time() - self.cpu) / (now - self.wall)
                self.model.stop_training = True

    def begin(self):
        """Begins a window, after a pause if the turn has them; see process.go. Pauses don't count as time."""
        paused = time.perf_counter()
        if turn.get("pauses"):
            signal.raise_signal(signal.SIGSTOP)
        self.started, self.before = time.perf_counter(), self.steps
        self.wall += self.started - paused


def peak():
    """Returns the largest resident memory of this process, in bytes."""
    with open("/proc/self/status") as status:
        return next(int(line.split()[1]) * 1024 for line in status if line.startswith("VmHWM:"))


make, loss, shape, classes = NETS[turn["net"]]
started = time.perf_counter()
rng = np.random.default_rng(0)
if turn["net"] == "lstm":
    X = rng.integers(0, 10000, (turn["samples"], *shape), np.int32)
else:
    X = 2 * rng.random((turn["samples"], *shape), np.float32) - 1
Y = rng.integers(0, classes, (turn["samples"], 1), np.int32)
data = time.perf_counter() - started
net = keras.Sequential([keras.Input(shape), *make()])
net.compile(optimizer="adam", loss=loss)
watch = Watch()
net.fit(X, Y, batch_size=turn["batch"], epochs=1_000_000, verbose=0, callbacks=[watch])
version = f"tensorflow {tf.__version__}, keras {keras.__version__}"
print(json.dumps(dict(version=version, first=watch.first, data=data, rates=watch.rates, busy=watch.busy, peak=peak())))
