"""The Keras programs of time_to_score.py. They need the TensorFlow backend, and know nothing of `machines=`.

The first four are about as light as a step can be if eight machines on 1 Gbit/s are to gain from it. An epoch is a
fixed number of batches, so that the validations are frequent enough to tell when a score was reached.
"""

import csv
import gzip
import tarfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

import dlnode.keras
import keras
import numpy as np
import tensorflow as tf
from keras import layers, ops

VALIDATION_SAMPLES = 2048
LATENT = 8
CONTEXT, CHARACTERS = 64, 128


class Setting(NamedTuple):
    data: Path  # the directory of the datasets
    batches: int  # of the whole fit, for a schedule
    directory: Path  # for what all fits with this seed share


class Program(NamedTuple):
    model: Any  # compiled
    arguments: dict[str, Any]  # of fit, apart from the length
    score: Callable[[], float] | None = None  # of the model, if it has no validation loss; lower is better


@dataclass(frozen=True)
class Task:
    build: Callable[[Setting], Program]
    epochs: int = 40
    steps_per_epoch: int = 256
    has_schedule: bool = False  # that ends with the fit, so that a shorter fit is no prefix of a longer one
    is_in_mean: bool = True
    link: str = "1Gbit"  # for which the cluster's fit is planned


def _mnist(data: Path, part: str, count: int) -> tuple[Any, Any]:
    def read(name: str, header: int) -> Any:
        return np.frombuffer(gzip.decompress((data / f"mnist/{part}-{name}-ubyte.gz").read_bytes()), "u1")[header:]

    images = read("images-idx3", 16).reshape(-1, 28, 28, 1)[:count]
    return images.astype("float32") / 255, read("labels-idx1", 8)[:count].astype("int32")


def _downsampling(filters: int, activation: str) -> Any:
    return layers.Conv2D(filters, 3, strides=2, padding="same", activation=activation)


def _decoder(latent: int, filters: int, activation: str | None) -> Any:
    return keras.Sequential([
        keras.Input((latent,)),
        layers.Dense(7 * 7 * filters, "relu"),
        layers.Reshape((7, 7, filters)),
        layers.Conv2DTranspose(filters, 3, strides=2, padding="same", activation="relu"),
        layers.Conv2DTranspose(filters // 2, 3, strides=2, padding="same", activation="relu"),
        layers.Conv2D(1, 3, padding="same", activation=activation),
    ])


class _Autoencoder(keras.Model):
    def __init__(self) -> None:
        super().__init__()
        body = _downsampling(32, "relu"), _downsampling(64, "relu"), layers.Flatten()
        self.encoder = keras.Sequential([keras.Input((28, 28, 1)), *body, layers.Dense(2 * LATENT)])
        self.decoder = _decoder(LATENT, 64, None)
        self.noise = keras.random.SeedGenerator()
        self.mean_loss = keras.metrics.Mean(name="loss")

    def negative_elbo(self, images: Any) -> Any:
        mean, log_variance = ops.split(self.encoder(images), 2, axis=1)
        code = mean + ops.exp(log_variance / 2) * keras.random.normal(ops.shape(mean), seed=self.noise)
        error = ops.sum(ops.binary_crossentropy(images, self.decoder(code), from_logits=True), axis=(1, 2, 3))
        divergence = ops.sum(ops.square(mean) + ops.exp(log_variance) - log_variance - 1, axis=1) / 2
        self.mean_loss.update_state(error + divergence)
        return ops.mean(error + divergence)

    def train_step(self, images: Any) -> Any:
        with tf.GradientTape() as tape:
            loss = self.negative_elbo(images)
        self.optimizer.apply(tape.gradient(loss, self.trainable_weights), self.trainable_weights)
        return {"loss": self.mean_loss.result()}

    def test_step(self, batch: Any) -> Any:
        self.negative_elbo(keras.utils.unpack_x_y_sample_weight(batch)[0])
        return {"loss": self.mean_loss.result()}


def autoencoder(setting: Setting) -> Program:
    """A variational autoencoder for MNIST, with its own train_step and Adam."""
    model = _Autoencoder()
    model.compile("adam")
    x, held_out = _mnist(setting.data, "train", 3 * 256 * 64)[0], _mnist(setting.data, "t10k", VALIDATION_SAMPLES)[0]
    return Program(model, {"x": x, "batch_size": 64, "validation_data": (held_out,)})


def digits(setting: Setting) -> Program:
    """A CNN with batch normalization for MNIST, which tf.data augments. SGD has momentum and a cosine schedule."""

    def block(filters: int) -> list[Any]:
        return [layers.Conv2D(filters, 3, padding="same", use_bias=False), layers.BatchNormalization(), layers.ReLU()]

    def shifted(number: Any, sample: tuple[Any, Any]) -> tuple[Any, Any]:
        """The shift depends only on the number, since the threads of the map take the samples in any order."""
        padded = tf.pad(sample[0], [[4, 4], [4, 4], [0, 0]])
        return tf.image.stateless_random_crop(padded, (28, 28, 1), tf.stack([number, number])), sample[1]

    body = *block(24), *block(24), layers.MaxPooling2D(), *block(48), *block(48), layers.MaxPooling2D(), *block(96)
    head = layers.GlobalAveragePooling2D(), layers.Dense(10, "softmax")
    model = keras.Sequential([keras.Input((28, 28, 1)), *body, *head])
    rate = keras.optimizers.schedules.CosineDecay(0.01, setting.batches)
    model.compile(keras.optimizers.SGD(rate, momentum=0.9), "sparse_categorical_crossentropy", metrics=["accuracy"])
    samples = tf.data.Dataset.from_tensor_slices(_mnist(setting.data, "train", 60_000))
    x = samples.shuffle(60_000).repeat().enumerate().map(shifted, tf.data.AUTOTUNE).batch(32).prefetch(16)
    held_out = _mnist(setting.data, "t10k", 2 * VALIDATION_SAMPLES)
    return Program(model, {"x": x, "shuffle": False, "validation_data": held_out, "validation_batch_size": 32})


def _patches(data: Path) -> Any:
    """Return 25 patches of 32 x 32 pixels from each photo. The photos are in a fixed random order."""
    with tarfile.open(data / "dogs-vs-cats-2000.tar") as archive:
        files = [file.read() for member in archive if (file := archive.extractfile(member))]
    photos = np.stack([tf.image.resize(tf.io.decode_jpeg(file, 3), (160, 160), "area") for file in files]) / 255
    photos = np.random.default_rng(0).permutation(photos)
    return photos.reshape(-1, 5, 32, 5, 32, 3).swapaxes(2, 3).reshape(-1, 32, 32, 3)


def upscaler(setting: Setting) -> Program:
    """A CNN that doubles the resolution of photos of cats and dogs, with RMSprop."""
    small = keras.Input((16, 16, 3))
    x = layers.Conv2D(64, 5, padding="same", activation="relu")(small)
    for filters in 64, 48:
        x = layers.Conv2D(filters, 3, padding="same", activation="relu")(x)
    details = layers.Conv2DTranspose(3, 4, strides=2, padding="same")(x)
    model = keras.Model(small, layers.Add()([layers.UpSampling2D()(small), details]))
    model.compile("rmsprop", "mean_absolute_error")
    y = _patches(setting.data)
    x = y.reshape(-1, 16, 2, 16, 2, 3).mean((2, 4))
    count, held_out = 5 * 256 * 32, (x[-VALIDATION_SAMPLES:], y[-VALIDATION_SAMPLES:])
    return Program(model, {"x": x[:count], "y": y[:count], "batch_size": 32, "validation_data": held_out})


class _Positions(keras.Layer):
    def build(self, shape: Any) -> None:
        self.positions = self.add_weight(shape[1:], "uniform")

    def call(self, tokens: Any) -> Any:
        return tokens + self.positions


def _language_model(optimizer: Any) -> Any:
    width = 64
    text = keras.Input((CONTEXT,), dtype="int32")
    x = _Positions()(layers.Embedding(CHARACTERS, width)(text))
    for _ in range(3):
        normalized = layers.LayerNormalization()(x)
        x = x + layers.MultiHeadAttention(4, width // 4)(normalized, normalized, use_causal_mask=True)
        hidden = layers.Dense(4 * width, "gelu")(layers.LayerNormalization()(x))
        x = x + layers.Dropout(0.1)(layers.Dense(width)(hidden))
    model = keras.Model(text, layers.Dense(CHARACTERS)(layers.LayerNormalization()(x)))
    model.compile(optimizer, keras.losses.SparseCategoricalCrossentropy(from_logits=True))
    return model


def _next_characters(text: bytes, count: int, context: int = CONTEXT) -> dict[str, Any]:
    """Return the arguments of fit for so many windows of a text. Its last tenth is held out."""
    characters = np.minimum(np.frombuffer(text, "u1"), CHARACTERS - 1).astype("int32")

    def windows(part: Any, count: int) -> tuple[Any, Any]:
        places = np.linspace(0, len(part) - context - 1, count, dtype=int)[:, None] + np.arange(context)
        return part[places], part[places + 1]

    training, held_out = np.split(characters, [len(characters) * 9 // 10])
    x, y = windows(training, count)
    return {"x": x, "y": y, "batch_size": 32, "validation_data": windows(held_out, VALIDATION_SAMPLES // 2)}


def shakespeare(setting: Setting) -> Program:
    """A transformer that predicts the characters of Shakespeare's plays, with AdamW."""
    text = (setting.data / "tinyshakespeare.txt").read_bytes()
    return Program(_language_model(keras.optimizers.AdamW(weight_decay=0.05)), _next_characters(text, 20 * 256 * 32))


def fine_tuning(setting: Setting) -> Program:
    """The same transformer after a short pretraining, for the questions of a bank's customers."""
    base, arguments, _ = shakespeare(setting)
    steps = min(2048, 4 * setting.batches)
    dlnode.keras.fit(base, **arguments, steps_per_epoch=steps, verbose=0, dir=setting.directory / "pretraining")
    model = _language_model(keras.optimizers.Adam(3e-4))
    model.set_weights(base.get_weights())
    with (setting.data / "banking77/train.csv").open(encoding="utf-8", newline="") as file:
        questions = np.random.default_rng(0).permutation([row["text"] for row in csv.DictReader(file)])
    return Program(model, _next_characters("\n".join(questions).encode(), 512 * 32))


class _GAN(keras.Model):
    def __init__(self) -> None:
        super().__init__()
        body = _downsampling(16, "leaky_relu"), _downsampling(32, "leaky_relu"), layers.Flatten()
        self.discriminator = keras.Sequential([keras.Input((28, 28, 1)), *body, layers.Dense(1)])
        self.generator = _decoder(4 * LATENT, 32, "sigmoid")
        self.noise = keras.random.SeedGenerator()
        self.for_discriminator = keras.optimizers.Adam(3e-4, beta_1=0.5)
        self.for_generator = keras.optimizers.Adam(3e-4, beta_1=0.5)

    def _fake_logits(self, count: Any) -> Any:
        return self.discriminator(self.generator(keras.random.normal((count, 4 * LATENT), seed=self.noise)))

    def train_step(self, real: Any) -> Any:
        count, weights = ops.shape(real)[0], self.discriminator.trainable_weights
        with tf.GradientTape() as tape:
            telling = ops.mean(ops.softplus(self._fake_logits(count)) + ops.softplus(-self.discriminator(real)))
        self.for_discriminator.apply(tape.gradient(telling, weights), weights)
        weights = self.generator.trainable_weights
        with tf.GradientTape() as tape:
            fooling = ops.mean(ops.softplus(-self._fake_logits(count)))
        self.for_generator.apply(tape.gradient(fooling, weights), weights)
        return {"discriminator_loss": telling, "generator_loss": fooling}


def _frechet_distance(real: Any, generated: Any) -> float:
    """Compare two sets of images as Gaussians, in the first 32 principal components of the real ones."""
    real, generated = (images.reshape(len(images), -1).astype("float64") for images in (real, generated))
    components = np.linalg.eigh(np.cov(real.T))[1][:, -32:]
    a, b = (real @ components).T, (generated @ components).T
    shared = np.sqrt(np.abs(np.linalg.eigvals(np.cov(a) @ np.cov(b)))).sum()
    return float(np.square(a.mean(1) - b.mean(1)).sum() + np.trace(np.cov(a) + np.cov(b)) - 2 * shared)


def gan(setting: Setting) -> Program:
    """A convolutional GAN for MNIST, with two optimizers."""
    model = _GAN()
    model.compile()
    held_out = _mnist(setting.data, "t10k", VALIDATION_SAMPLES)[0]
    codes = np.random.default_rng(0).standard_normal((VALIDATION_SAMPLES, 4 * LATENT), "float32")
    arguments = {"x": _mnist(setting.data, "train", 7 * 256 * 32)[0], "batch_size": 32}
    return Program(model, arguments, lambda: _frechet_distance(held_out, model.generator(codes).numpy()))


def _dense_autoencoder(setting: Setting, rate: Any) -> Program:
    body = layers.Dense(128, "relu"), layers.Dense(16), layers.Dense(128, "relu"), layers.Dense(28 * 28, "sigmoid")
    model = keras.Sequential([keras.Input((28 * 28,)), *body])
    model.compile(keras.optimizers.Adam(rate), "binary_crossentropy")
    parts = ("train", 7 * 256 * 32), ("t10k", VALIDATION_SAMPLES)
    x, held_out = (_mnist(setting.data, part, count)[0].reshape(count, -1) for part, count in parts)
    return Program(model, {"x": x, "y": x, "batch_size": 32, "validation_data": (held_out, held_out)})


def dense(setting: Setting) -> Program:
    """A small autoencoder of dense layers for MNIST, with Adam."""
    return _dense_autoencoder(setting, 1e-3)


def dense_cosine(setting: Setting) -> Program:
    """The same with a cosine schedule."""
    return _dense_autoencoder(setting, keras.optimizers.schedules.CosineDecay(1e-3, setting.batches))


def gru(setting: Setting) -> Program:
    """A small GRU that predicts the characters of Shakespeare's plays from at most 16 others, with Adam."""
    body = layers.Embedding(CHARACTERS, 24), layers.GRU(64, return_sequences=True), layers.Dense(CHARACTERS, "softmax")
    model = keras.Sequential([keras.Input((16,), dtype="int32"), *body])
    model.compile("adam", "sparse_categorical_crossentropy")
    return Program(model, _next_characters((setting.data / "tinyshakespeare.txt").read_bytes(), 14 * 256 * 32, 16))


TASKS = {
    "autoencoder": Task(autoencoder),
    "digits": Task(digits, has_schedule=True),
    "upscaler": Task(upscaler),
    "shakespeare": Task(shakespeare),
    "fine_tuning": Task(fine_tuning, epochs=16, steps_per_epoch=32, is_in_mean=False),
    "gan": Task(gan, is_in_mean=False),
    # The rules of machines= are chosen on these, which take seconds.
    "dense": Task(dense, is_in_mean=False),
    "dense_cosine": Task(dense_cosine, has_schedule=True, is_in_mean=False),
    "gru": Task(gru, is_in_mean=False),
}
