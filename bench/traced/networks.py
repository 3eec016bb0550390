"""Keras models whose training steps the benchmarks of traced programs run. They work with JAX and with TensorFlow.

Each function of NETWORKS returns a compiled model, and x and y of one batch.
"""

from collections.abc import Callable
from typing import Any

import keras
import numpy as np
from keras import layers, ops

BATCH_SIZE = 32

Network = tuple[Any, Any, Any]


def _floats(*shape: int) -> Any:
    return np.random.random((BATCH_SIZE, *shape)).astype("float32")


def _integers(limit: int, *shape: int) -> Any:
    return np.random.randint(limit, size=(BATCH_SIZE, *shape)).astype("int32")


def _binary(model: Any, loss: Any = "binary_crossentropy") -> Network:
    model.compile("adam", loss)
    return model, _floats(*model.input_shape[1:]), _integers(2, *model.output_shape[1:]).astype("float32")


def _classifier(x: Any, *body: Any) -> Network:
    model = keras.Sequential([keras.Input(x.shape[1:], dtype=x.dtype.name), *body, layers.Dense(5, "softmax")])
    model.compile("adam", "sparse_categorical_crossentropy", metrics=["accuracy"])
    return model, x, _integers(5)


def _dice_loss(truth: Any, predicted: Any) -> Any:
    return 1 - (2 * ops.sum(truth * predicted) + 1) / (ops.sum(truth) + ops.sum(predicted) + 1)


def _encoder_block(x: Any) -> Any:
    width = x.shape[-1]
    normalized = layers.LayerNormalization()(x)
    x = x + layers.MultiHeadAttention(4, width // 4, dropout=0.1)(normalized, normalized)
    hidden = layers.Dense(4 * width, "gelu")(layers.LayerNormalization()(x))
    return x + layers.Dropout(0.1)(layers.Dense(width)(hidden))


class _ClassToken(keras.Layer):
    def build(self, shape: Any) -> None:
        self.token = self.add_weight((1, 1, shape[-1]))
        self.positions = self.add_weight((1, shape[1] + 1, shape[-1]))

    def call(self, patches: Any) -> Any:
        tokens = ops.tile(self.token, (ops.shape(patches)[0], 1, 1))
        return ops.concatenate([tokens, patches], axis=1) + self.positions


class _AttentionPooling(keras.Layer):
    def build(self, shape: Any) -> None:
        self.query = self.add_weight((shape[-1], 1))

    def call(self, steps: Any) -> Any:
        return ops.sum(steps * ops.softmax(ops.tanh(steps @ self.query), axis=1), axis=1)


class _Sampling(keras.Layer):
    """Draws the code of a variational autoencoder, and adds its divergence from the prior to the loss."""

    def __init__(self) -> None:
        super().__init__()
        self.seeds = keras.random.SeedGenerator(1)

    def call(self, encoded: Any) -> Any:
        mean, log_variance = ops.split(encoded, 2, axis=1)
        self.add_loss(ops.mean(ops.sum(ops.square(mean) + ops.exp(log_variance) - log_variance - 1, axis=1)) / 2)
        return mean + ops.exp(log_variance / 2) * keras.random.normal(ops.shape(mean), seed=self.seeds)


class _GAN(keras.Model):
    """Trains the discriminator, and then the generator against the new discriminator."""

    def __init__(self) -> None:
        super().__init__()
        self.generator = keras.Sequential([keras.Input((8,)), layers.Dense(32, "relu"), layers.Dense(16)])
        self.discriminator = keras.Sequential([keras.Input((16,)), layers.Dense(32, "leaky_relu"), layers.Dense(1)])
        self.seeds = keras.random.SeedGenerator(1)
        self.steppers = {"discriminator": keras.optimizers.Adam(), "generator": keras.optimizers.Adam()}
        for name, optimizer in self.steppers.items():
            optimizer.build(getattr(self, name).trainable_variables)
        self.built = True

    def call(self, noise: Any) -> Any:
        return self.discriminator(self.generator(noise))

    def train_step(self, *args: Any) -> Any:
        real, logs = args[-1], {}
        noise = keras.random.normal((real.shape[0], 8), seed=self.seeds)
        losses = {
            "discriminator": lambda: ops.mean(ops.softplus(self(noise)) + ops.softplus(-self.discriminator(real))),
            "generator": lambda: ops.mean(ops.softplus(-self(noise))),
        }
        for name, loss in losses.items():
            weights = getattr(self, name).trainable_variables
            logs[name], gradients = _differentiate(loss, weights)
            self.steppers[name].apply(gradients, weights)
        if keras.backend.backend() == "tensorflow":
            return logs
        groups = self.trainable_variables, self.non_trainable_variables
        return logs, (*([variable.value for variable in group] for group in groups), *args[0][2:])


def _differentiate(loss: Callable[[], Any], weights: list[Any]) -> tuple[Any, Any]:
    """Return a loss and its gradients."""
    if keras.backend.backend() == "tensorflow":
        import tensorflow as tf

        with tf.GradientTape() as tape:
            value = loss()
        return value, tape.gradient(value, weights)

    import jax

    def of_values(values: list[Any]) -> Any:
        with keras.StatelessScope(zip(weights, values)):
            return loss()

    value, gradients = jax.value_and_grad(of_values)([weight.value for weight in weights])
    return value, gradients


# Networks that are worth a cluster


def unet_dice(size: int = 64) -> Network:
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
    return _binary(keras.Model(image, layers.Conv2D(1, 1, activation="sigmoid")(x)), _dice_loss)


def vit(blocks: int = 4) -> Network:
    image = keras.Input((32, 32, 3))
    x = _ClassToken()(layers.Reshape((64, 128))(layers.Conv2D(128, 4, strides=4)(image)))
    for _ in range(blocks):
        x = _encoder_block(x)
    return _binary(keras.Model(image, layers.Dense(1, "sigmoid")(layers.LayerNormalization()(x)[:, 0])))


def conv3d() -> Network:
    body = [layers.Conv3D(filters, 3, activation="relu") for filters in (16, 32, 32)]
    head = layers.GlobalAveragePooling3D(), layers.Dense(1, "sigmoid")
    return _binary(keras.Sequential([keras.Input((16, 32, 32, 1)), *body, *head]))


def pooled_lstm() -> Network:
    body = layers.Bidirectional(layers.LSTM(64, return_sequences=True)), _AttentionPooling()
    return _binary(keras.Sequential([keras.Input((100, 32)), *body, layers.Dense(1, "sigmoid")]))


# Small networks


def mlp() -> Network:
    return _classifier(_floats(20), layers.Dense(32, "relu"), layers.Dropout(0.2))


def cnn() -> Network:
    block = layers.Conv2D(8, 3, padding="same"), layers.BatchNormalization(), layers.ReLU(), layers.MaxPooling2D()
    return _classifier(_floats(12, 12, 3), *block, layers.Conv2D(8, 3, strides=2, activation="relu"), layers.Flatten())


def dice() -> Network:
    body = layers.Conv2D(4, 3, padding="same", activation="relu"), layers.Conv2D(1, 1, activation="sigmoid")
    return _binary(keras.Sequential([keras.Input((8, 8, 3)), *body]), _dice_loss)


def vae() -> Network:
    encoder = layers.Dense(32, "relu"), layers.Dense(8), _Sampling()
    model = keras.Sequential([keras.Input((16,)), *encoder, layers.Dense(32, "relu"), layers.Dense(16, "sigmoid")])
    model.compile("adam", "binary_crossentropy")
    x = _floats(16)
    return model, x, x


def gan() -> Network:
    model = _GAN()
    model.compile()
    return model, _floats(16), None


def triplet() -> Network:
    def hardest_triplets(labels: Any, points: Any) -> Any:
        distances = ops.sum(ops.square(points[:, None] - points[None]), axis=-1)
        is_alike = ops.equal(ops.reshape(labels, (-1, 1)), ops.reshape(labels, (1, -1)))
        farthest = ops.max(ops.where(is_alike, distances, 0), axis=1)
        return ops.relu(0.5 + farthest - ops.min(ops.where(is_alike, 9, distances), axis=1))

    body = layers.Dense(32, "tanh"), layers.Dense(8), layers.UnitNormalization()
    model = keras.Sequential([keras.Input((20,)), *body])
    model.compile("adam", hardest_triplets)
    return model, _floats(20), _integers(4)


def embedding_lstm() -> Network:
    return _classifier(_integers(50, 10), layers.Embedding(50, 8, mask_zero=True), layers.LSTM(12, dropout=0.1))


def transformer() -> Network:
    series = keras.Input((10, 16))
    encoder = keras.Model(series, _encoder_block(series))
    return _classifier(_integers(50, 10), layers.Embedding(50, 16), encoder, layers.GlobalAveragePooling1D())


def application(build: Callable[..., Any], size: int = 96) -> Network:
    """Return a classifier on a network of keras.applications. Unlike the others, it is translated."""
    base = build(include_top=False, weights=None, input_shape=(size, size, 3), pooling="avg")
    return _binary(keras.Sequential([keras.Input((size, size, 3)), base, layers.Dense(1, "sigmoid")]))


_ALL = unet_dice, vit, conv3d, pooled_lstm, mlp, cnn, dice, vae, gan, triplet, embedding_lstm, transformer
NETWORKS: dict[str, Callable[[], Network]] = {network.__name__: network for network in _ALL}
