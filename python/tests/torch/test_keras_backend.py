"""Keras with PyTorch's backend is traced by the recorder of dlnode.torch. These tests need KERAS_BACKEND=torch."""

from collections.abc import Callable
from typing import Any

import dlnode.keras
import keras
import numpy as np
import pytest
import torch
from common import hash_of
from keras import layers, ops
from loops import SEED

pytestmark = pytest.mark.traced


class Scale(layers.Layer):
    """No table translates this."""

    def build(self, shape: Any) -> None:
        self.factor = self.add_weight(shape[-1:], "ones")

    def call(self, x: Any) -> Any:
        return torch.sin(x) * self.factor.value


def data() -> tuple[Any, Any]:
    x = np.random.default_rng(SEED).normal(size=(28, 6, 6, 2)).astype("float32")
    return x, (x.mean((1, 2, 3)) > 0).astype("int32")


def compare(program: Callable[[Any], Any]) -> None:
    """`program` gets a function like `fit`, and returns its model and the history."""
    results = []
    for fit in keras.Model.fit, dlnode.keras.fit:
        print("seed", SEED)
        keras.utils.set_random_seed(SEED)
        model, history = program(fit)
        results.append([history.history, [np.array(weight) for weight in model.get_weights()]])
    torch.testing.assert_close(results[1], results[0], rtol=2e-3, atol=2e-5)


def test_own_layers_schedules_and_accumulation() -> None:
    """The schedule and the accumulation branch with keras.ops.cond. The buffers of `wrapped` are not Keras' own."""

    def program(fit: Any) -> Any:
        body = layers.Conv2D(4, 3, use_bias=False), layers.BatchNormalization(), Scale(), layers.MaxPooling2D()
        wrapped = layers.TorchModuleWrapper(torch.nn.Linear(16, 5))
        model = keras.Sequential([keras.Input((6, 6, 2)), *body, layers.Flatten(), wrapped, layers.Dense(2)])
        rate = keras.optimizers.schedules.CosineDecay(0.001, 6, warmup_target=0.01, warmup_steps=2)
        optimizer = keras.optimizers.Adam(rate, gradient_accumulation_steps=2)
        model.compile(optimizer, keras.losses.SparseCategoricalCrossentropy(from_logits=True), metrics=["accuracy"])
        return model, fit(model, *data(), batch_size=8, epochs=2, shuffle=False, validation_data=data(), verbose=0)

    compare(program)


def test_padded_batches() -> None:
    def program(fit: Any) -> Any:
        clips = [(torch.randn(4, 5 + length, 1), torch.randint(2, (4,))) for length in range(3)]
        model = keras.Sequential([keras.Input((None, 1)), layers.GRU(3), layers.Dense(2, "softmax")])
        model.compile("sgd", "sparse_categorical_crossentropy")
        return model, fit(model, torch.utils.data.DataLoader(clips, batch_size=None), shuffle=False, verbose=0)

    compare(program)


class Noisy(keras.Model):
    def __init__(self) -> None:
        super().__init__()
        self.dense, self.seeds = layers.Dense(1), [keras.random.SeedGenerator(7) for _ in range(2)]
        self.dropout, self.last = layers.Dropout(0.5), self.add_weight((8, 72), "zeros", trainable=False)

    def call(self, x: Any) -> Any:
        return self.dense(ops.reshape(x, (-1, 72)))

    def train_step(self, batch: Any) -> Any:
        first, second = (keras.random.uniform((8, 72), seed=seed) for seed in self.seeds)
        noise = first * self.dropout(ops.ones((8, 72)), training=True)
        facts = {"equal": ops.mean(first == second), "repeated": ops.mean(noise == self.last), "mean": ops.mean(noise)}
        self.last.assign(noise)
        return super().train_step(batch) | facts


def test_random_numbers_follow_their_seeds() -> None:
    keras.utils.set_random_seed(SEED)
    model, (x, y) = Noisy(), data()
    model.compile("sgd", "mse")
    logs = dlnode.keras.fit(model, x[:24], y[:24], batch_size=8, verbose=0).history
    assert logs["equal"] == [1]
    assert logs["repeated"][0] == pytest.approx(0.25, abs=0.08)  # where both masks are 0
    assert logs["mean"][0] == pytest.approx(0.5, abs=0.1)


def test_machines_give_one_hash(capsys: Any) -> None:
    hashes = set()
    for placement in {}, {"nodes": 2, "flags": ["--no-standby", "--min-nodes=2"]}:
        keras.utils.set_random_seed(SEED)
        body = Scale(), layers.Flatten(), layers.Dropout(0.1), layers.Dense(1)
        model = keras.Sequential([keras.Input((6, 6, 2)), *body])
        model.compile("adam", "mse")
        history = dlnode.keras.fit(model, *data(), batch_size=4, epochs=4, machines=2, verbose=0, **placement)
        hashes.add(hash_of(history))
        assert history.history["loss"][-1] < history.history["loss"][0]
    assert len(hashes) == 1
    assert "has work for only" not in capsys.readouterr().err


def test_a_branch_in_python_is_refused() -> None:
    model = keras.Sequential([keras.Input((6, 6, 2)), layers.Flatten(), layers.Dense(1)])
    model.compile("sgd", lambda y, output: output.mean() if output.mean() > 0 else -output.mean())
    with pytest.raises(dlnode.keras.TranslationError, match=r"backend.py:\d+ `model.compile.*needs the value"):
        dlnode.keras.fit(model, *data(), verbose=0)


def test_a_sampler_gets_the_epochs_that_keras_gives_it() -> None:
    def program(fit: Callable[..., Any]) -> Any:
        samples = torch.utils.data.TensorDataset(*map(torch.from_numpy, data()))
        sampler = torch.utils.data.DistributedSampler(samples, num_replicas=1, rank=0)
        sampler.set_epoch(7)  # as an earlier fit may have left it
        model = keras.Sequential([keras.Input((6, 6, 2)), layers.Flatten(), Scale(), layers.Dense(1)])
        model.compile(keras.optimizers.SGD(0.01), "mse")
        loader = torch.utils.data.DataLoader(samples, 7, sampler=sampler)
        return model, fit(model, loader, epochs=2, shuffle=False, verbose=0)

    compare(program)
