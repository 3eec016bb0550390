"""An ordinary Keras program that trains a network on random images, for `go run . cluster-keras`, which stops it.

    keras_program.py NET [--batch N] [--samples N] [--feed generator|tf.data]

NET is resnet50 (on 160 x 160), unet_dice or vit of ../traced/networks.py, or a network of keras_fit.py. The images are
stored, unless --feed is given: a generator yields pixels that it has scaled, and tf.data also augments them.
"""

import argparse
import importlib
import itertools
import sys
from pathlib import Path
from typing import Any

import dlnode.keras
import keras
import keras_fit
import numpy as np

EPOCHS = 1000  # so that the run is planned as a long one
FED_STEPS = 2000  # of an epoch


def network(name: str) -> tuple[Any, Any, Any]:
    """Return a compiled model, and x and y of 32 samples."""
    sys.path.append(str(Path(__file__).resolve().parents[1] / "traced"))
    traced = importlib.import_module("networks")
    if name == "resnet50":
        model, x, y = traced.application(keras.applications.ResNet50, size=160)
    elif name in ("unet_dice", "vit"):
        model, x, y = traced.NETWORKS[name]()
    else:
        model, x, y, _ = keras_fit.program(name, steps=1)
    return model, x, y


def generator(pixels: Any, y: Any, batch_size: int) -> Any:
    random = np.random.default_rng(0)
    for _ in itertools.count():
        chosen = random.integers(len(pixels), size=batch_size)
        yield pixels[chosen] / np.float32(255), y[chosen]


def augmented(pixels: Any, y: Any, batch_size: int) -> Any:
    tf = importlib.import_module("tensorflow")

    def augment(image: Any, label: Any) -> Any:
        flipped = tf.image.random_flip_left_right(tf.cast(image, "float32") / 255)
        return tf.image.random_brightness(flipped, 0.1), label

    samples = tf.data.Dataset.from_tensor_slices((pixels, y)).shuffle(len(pixels)).repeat()
    return samples.map(augment, num_parallel_calls=tf.data.AUTOTUNE).batch(batch_size).prefetch(2)


def main() -> None:
    feeds = {"generator": generator, "tf.data": augmented}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("net")
    parser.add_argument("--batch", type=int, default=keras_fit.BATCH)
    parser.add_argument("--samples", type=int, default=512, help="of stored data, whose epoch limits a round")
    parser.add_argument("--feed", choices=feeds)
    given = parser.parse_args()
    keras.utils.set_random_seed(1)
    model, x, y = network(given.net)

    random, samples = np.random.default_rng(0), given.samples
    pixels = random.integers(256, size=(samples, *x.shape[1:]), dtype="uint8")
    y = y[random.integers(len(y), size=samples)].astype("float32")
    if given.feed:
        batches = feeds[given.feed](pixels, y, given.batch)
        dlnode.keras.fit(model, batches, steps_per_epoch=FED_STEPS, epochs=EPOCHS, verbose=0)
    else:
        dlnode.keras.fit(model, pixels / np.float32(255), y, given.batch, epochs=EPOCHS, verbose=0)


if __name__ == "__main__":
    main()
