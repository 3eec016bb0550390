"""Times whole calls of `fit` whose data or callbacks live in Python.

    keras_feed.py MODULE photos DIRECTORY [--seed N]   a CNN on two folders of photos, which tf.data augments
    keras_feed.py MODULE generator                     an MLP on 10,000 batches of a generator
    keras_feed.py MODULE large [--gigabytes N]         an MLP on that much data of a generator
    keras_feed.py MODULE observer                      what a callback adds to an epoch of ResNet50

MODULE is keras or dlnode.keras, and KERAS_BACKEND selects the backend.
"""

import argparse
import importlib
import itertools
import statistics
import time
from collections.abc import Callable, Iterator
from typing import Any

import numpy as np

keras = importlib.import_module("keras")
layers = keras.layers

Fit = Callable[..., Any]


def timed(fit: Fit, *args: Any, **kwargs: Any) -> float:
    start = time.perf_counter()
    fit(*args, verbose=0, **kwargs)
    return time.perf_counter() - start


def photos(fit: Fit, arguments: argparse.Namespace) -> str:
    tf = importlib.import_module("tensorflow")
    size, margin = arguments.size, arguments.size // 8
    training, validation = keras.utils.image_dataset_from_directory(
        arguments.directory, image_size=(size, size), batch_size=None, validation_split=0.2, subset="both", seed=0
    )

    def augment(image: Any, label: Any) -> Any:
        image = tf.image.random_crop(tf.image.resize(image, (size + margin, size + margin)), (size, size, 3))
        return tf.image.random_brightness(tf.image.random_flip_left_right(image), 20), label

    training = training.cache().shuffle(2000).map(augment, num_parallel_calls=tf.data.AUTOTUNE).batch(32).prefetch(2)
    validation = validation.batch(32).cache()
    model = keras.Sequential([keras.Input((size, size, 3)), layers.Rescaling(1 / 255)])
    for filters in 32, 64, 128, 128:
        model.add(layers.Conv2D(filters, 3, activation="relu"))
        model.add(layers.MaxPooling2D())
    for layer in layers.Flatten(), layers.Dense(256, "relu"), layers.Dense(1, "sigmoid"):
        model.add(layer)
    model.compile("adam", "binary_crossentropy", metrics=["accuracy"])
    seconds = timed(fit, model, training, epochs=arguments.epochs, validation_data=validation)
    accuracies = model.history.history["val_accuracy"][-3:]  # one epoch's differs much from the next
    return f"{seconds:.1f} s, validation accuracy {statistics.mean(accuracies):.3f} in the last three epochs"


def mlp(width: int) -> Any:
    model = keras.Sequential([keras.Input((width,)), layers.Dense(128, "relu"), layers.Dense(10, "softmax")])
    model.compile("adam", "sparse_categorical_crossentropy", metrics=["accuracy"])
    return model


def drawn(samples: int, width: int, batch_size: int) -> Iterator[tuple[Any, Any]]:
    """Yield random batches of some random samples, without end."""
    random = np.random.default_rng(0)
    x, y = random.random((samples, width), "float32"), random.integers(10, size=samples)
    while True:
        chosen = random.integers(samples, size=batch_size)
        yield x[chosen], y[chosen]


def generator(fit: Fit, arguments: argparse.Namespace) -> str:
    return f"{timed(fit, mlp(784), drawn(60_000, 784, 32), steps_per_epoch=2000, epochs=5):.1f} s"


def large(fit: Fit, arguments: argparse.Namespace) -> str:
    width, batch_size, start = 8192, 128, time.perf_counter()
    steps = round(arguments.gigabytes * 1e9 / (4 * width * batch_size))
    first: list[float] = []

    def note(batch: int, logs: Any) -> None:
        first[:] = first or [time.perf_counter() - start]

    callbacks = [keras.callbacks.LambdaCallback(on_train_batch_end=note)] if arguments.first_step else []
    seconds = timed(fit, mlp(width), drawn(2000, width, batch_size), steps_per_epoch=steps, callbacks=callbacks)
    return f"{steps} steps in {seconds:.1f} s" + (f", the first after {first[0]:.1f} s" if first else "")


def observer(fit: Fit, arguments: argparse.Namespace) -> str:
    """An epoch is one step. The step alone is timed in an epoch of ten more."""

    def epoch_seconds(steps: int, epochs: int) -> float:
        base = keras.applications.ResNet50(include_top=False, weights=None, input_shape=(64, 64, 3), pooling="avg")
        model = keras.Sequential([base, layers.Dense(1, "sigmoid")])
        model.compile("adam", "binary_crossentropy")
        random, ends = np.random.default_rng(0), []
        x, y = random.random((32 * steps, 64, 64, 3), "float32"), random.integers(2, size=32 * steps)
        clock = keras.callbacks.LambdaCallback(on_epoch_end=lambda *_: ends.append(time.perf_counter()))
        timed(fit, model, x, y, epochs=epochs, callbacks=[clock])
        return statistics.mean(later - earlier for earlier, later in itertools.pairwise(ends))

    short, long = epoch_seconds(1, 9), epoch_seconds(11, 3)
    step = (long - short) / 10
    return f"an epoch of one step {short:.2f} s, of which the step {step:.2f} s and the rest {short - step:.2f} s"


def main() -> None:
    tasks = {task.__name__: task for task in (photos, generator, large, observer)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("module", choices=["keras", "dlnode.keras"])
    parser.add_argument("task", choices=tasks)
    parser.add_argument("directory", nargs="?")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--epochs", type=int, default=8, help="of photos")
    parser.add_argument("--size", type=int, default=128, help="of photos")
    parser.add_argument("--gigabytes", type=float, default=20)
    parser.add_argument("--first-step", action="store_true", help="of large: time it by a callback for batches")
    arguments = parser.parse_args()
    fit = keras.Model.fit if arguments.module == "keras" else importlib.import_module(arguments.module).fit
    keras.utils.set_random_seed(arguments.seed)
    result = tasks[arguments.task](fit, arguments)
    print(f"{arguments.task}, {arguments.module} with {keras.backend.backend()}: {result}")


if __name__ == "__main__":
    main()
