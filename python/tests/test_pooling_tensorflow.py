"""With machines=, a step in TensorFlow pools the gradient of each of its optimizers."""

from typing import Any

import keras
import numpy as np
import pytest
from common import fit, flat, floats, hash_of
from dlnode.keras import TranslationError
from keras import layers, ops

if keras.backend.backend() != "tensorflow":
    pytest.skip("needs KERAS_BACKEND=tensorflow", allow_module_level=True)

import tensorflow as tf

pytestmark = pytest.mark.traced

MACHINES, BATCH, RATE = 3, 4, 0.1
FAST_LINK = {"machines": MACHINES, "link": "100Gbit"}  # for exact gradients


class Adversaries(keras.Model):  # type: ignore[misc]
    """A GAN whose noise is a part of the batch. The generator's gradient depends on the update of the critic."""

    def __init__(self, rate: Any) -> None:
        super().__init__()
        keras.utils.set_random_seed(2)
        self.generator = keras.Sequential([keras.Input((2,)), layers.Dense(3, "tanh")])
        self.critic = keras.Sequential([keras.Input((3,)), layers.Dense(4, "tanh"), layers.Dense(1)])
        self.for_critic, self.for_generator = keras.optimizers.SGD(rate), keras.optimizers.SGD(rate)
        self.for_critic.build(self.critic.trainable_weights)
        self.for_generator.build(self.generator.trainable_weights)
        self.compile()

    def criticize(self, noise: Any, real: Any) -> None:
        with tf.GradientTape() as tape:
            loss = ops.mean(ops.softplus(self.critic(self.generator(noise))) + ops.softplus(-self.critic(real)))
        self.for_critic.apply(tape.gradient(loss, self.critic.trainable_weights))

    def call(self, noise: Any) -> Any:
        return self.critic(self.generator(noise))

    def train_step(self, batch: Any) -> Any:
        noise, real = batch
        self.criticize(noise, real)
        with tf.GradientTape() as tape:
            loss = ops.mean(ops.softplus(-self(noise)))
        self.for_generator.apply(tape.gradient(loss, self.generator.trainable_weights))
        return {"loss": loss}


class Scaled(keras.optimizers.schedules.LearningRateSchedule):  # type: ignore[misc]
    def __call__(self, update: Any) -> Any:
        return RATE * (1 + (MACHINES - 1) * ops.cast(update + 1, "float32") / 250)


def test_two_optimizers_take_the_steps_of_a_large_batch_on_any_nodes() -> None:
    noise, real = floats(4 * MACHINES * BATCH, 2), floats(4 * MACHINES * BATCH, 3)
    model, spread, peer = Adversaries(RATE), Adversaries(RATE), Adversaries(Scaled())
    start = flat(model.trainable_weights)
    arguments = {"epochs": 2, "shuffle": False, **FAST_LINK}
    alone = fit(model, noise, real, BATCH, **arguments)
    assert hash_of(fit(spread, noise, real, BATCH, **arguments, nodes=2, flags=["--no-standby"])) == hash_of(alone)

    peer.fit(noise, real, MACHINES * BATCH, epochs=2, shuffle=False, verbose=0)
    moved, wanted = flat(model.trainable_weights) - start, flat(peer.trainable_weights) - start
    assert np.linalg.norm(moved - wanted) < 1e-4 * np.linalg.norm(wanted)
    assert list(flat([model.for_critic.iterations, model.for_generator.iterations])) == [24, 24]


def test_an_optimizer_within_a_branch_is_refused() -> None:
    class Alternating(Adversaries):
        def criticize(self, noise: Any, real: Any) -> None:
            def update() -> None:
                Adversaries.criticize(self, noise, real)

            tf.cond(self.for_generator.iterations % 2 == 0, update, lambda: None)

    with pytest.raises(TranslationError, match="an optimizer within a loop or a branch cannot pool"):
        fit(Alternating(RATE), floats(24, 2), floats(24, 3), BATCH, **FAST_LINK)
