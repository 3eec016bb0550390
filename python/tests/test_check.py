"""The check of traced steps, and what a step keeps of its backend's behavior: assertions, seeds and edge cases."""

import random
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import keras
import numpy as np
import pytest
from captured import around, assert_same_gradients, capture, refusal, run
from captured import floats as samples
from common import assert_same_training, fit, floats, stack
from dlnode._graph._check import Outcome
from dlnode._graph._functions import Op
from dlnode._graph._prune import all_ops
from dlnode.keras import TranslationError
from dlnode.keras._traced import _check, _lower, _probe
from dlnode.keras._traced._stored import initial_arrays
from keras import callbacks, layers, ops
from numpy.random import rand

pytestmark = pytest.mark.traced
needs_jax = pytest.mark.skipif(keras.backend.backend() != "jax", reason="needs KERAS_BACKEND=jax")


class Scale(layers.Layer):  # type: ignore[misc]
    """Its weight has a tiny share of the whole gradient."""

    factor = 1.0

    def build(self, shape: tuple[int, ...]) -> None:
        self.offset = self.add_weight((), "ones")

    def call(self, x: Any) -> Any:
        return self.factor * x + 1e-4 * self.offset


def spread(truth: Any, guess: Any) -> Any:
    return ops.tanh(guess - truth)


def regression(**arguments: Any) -> tuple[Any, dict[str, Any]]:
    model = stack((3,), layers.Dense(2), Scale(), optimizer=keras.optimizers.Adam(0.01), **arguments)
    data = {"x": floats(8, 3), "y": floats(8, 2) + 2, "validation_data": (floats(8, 3), floats(8, 2))}
    return model, data | {"batch_size": 8, "shuffle": False}


# Injected errors


def inject(corrupt: Callable[[str, Op], None], monkeypatch: pytest.MonkeyPatch) -> None:
    lower = _lower.lower

    def wrongly(backend: Any, step: Any) -> Any:
        lowered = lower(backend, step)
        for op in all_ops(lowered.function):
            corrupt(step.kind, op)
        return lowered

    monkeypatch.setattr(_lower, "lower", wrongly)


def in_the_optimizer(kind: str, op: Op) -> None:
    if op.code == "sqrt" and op.origin == "Adam":
        op.code = "abs"


def in_the_test_step(kind: str, op: Op) -> None:
    if kind == "test" and op.code == "subtract":
        op.code = "add"


def in_a_log(kind: str, op: Op) -> None:
    if op.code == "tanh":
        op.code = "sin"


@pytest.mark.parametrize(
    ("corrupt", "message"),
    [
        (in_the_optimizer, "the next value of .*kernel.* train_step"),
        (in_the_test_step, "the log .* test_step"),
        (in_a_log, "the log spread .* train_step"),
    ],
)
def test_a_wrong_conversion_fails_the_check(
    corrupt: Callable[[str, Op], None], message: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    inject(corrupt, monkeypatch)
    model, arguments = regression(metrics=[spread])
    with pytest.raises(TranslationError, match=f"the check on the first batch: {message}"):
        fit(model, **arguments)


@pytest.mark.parametrize(
    "settings",
    [
        {"learning_rate": keras.optimizers.schedules.CosineDecay(0.0, 9, warmup_target=0.01, warmup_steps=1000)},
        {"learning_rate": 0.0},
        {"gradient_accumulation_steps": 3},
    ],
)
def test_the_check_sees_an_update_that_the_first_step_lacks(
    settings: dict[str, Any], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    model = stack((3,), layers.Dense(2), optimizer=keras.optimizers.Adam(**settings))
    batch = samples(3), samples(2), None
    captured = capture(model, batch)
    _check._compare(captured, "train", _probe.probe(captured, batch), tmp_path)
    inject(in_the_optimizer, monkeypatch)
    with pytest.raises(TranslationError, match="the next value of .*kernel"):
        _check._compare(captured, "train", _probe.probe(captured, batch), tmp_path)


def test_a_small_gradient_with_the_wrong_sign_fails_the_check_but_rounding_does_not() -> None:
    model = stack((3,), layers.Dense(4), layers.BatchNormalization(), layers.Dense(2), Scale())
    batch = samples(3), samples(2) + 2, None
    file, tensors, reference = _probe.probe(capture(model, batch), batch)
    got = Outcome(*run(file, reference.before, tensors))
    got.logs["gradient:trainable/1"] *= -1  # only rounding gives a gradient to a bias before a normalization
    assert reference.disagreement(got) is None
    got.logs["gradient:trainable/6"] *= -1
    assert max(reference.errors(got)["gradients"].values()) < 0.05
    assert f"the gradient of {model.layers[-1].offset.path}" in str(reference.disagreement(got))


def test_a_metric_at_its_threshold_passes_the_check() -> None:
    model = stack((3,), layers.Dense(1, "sigmoid", kernel_initializer="zeros"), metrics=["binary_accuracy"])
    batch = samples(3), np.ones_like(samples(1)), None
    file, tensors, reference = _probe.probe(capture(model, batch), batch)
    got = Outcome(*run(file, reference.before, tensors))
    assert got.logs["binary_accuracy"] == 0
    assert reference.disagreement(got._replace(logs=got.logs | {"binary_accuracy": 1})) is None


@pytest.mark.parametrize(("shape", "wanted"), [((-1, 3), [8]), ((32, 3), [8, 32])])
def test_the_check_takes_a_few_samples_unless_the_step_needs_all(
    shape: tuple[int, int], wanted: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    sizes = []

    def counting(captured: Any, batch: Any, kind: str) -> Any:
        sizes.append(batch.size)
        return _probe.probe(captured, batch, kind)

    monkeypatch.setattr(_check, "probe", counting)
    model = stack((3,), Scale(), loss=lambda truth, guess: ops.square(ops.reshape(truth - guess, shape)))
    fit(model, floats(32, 3), floats(32, 3))
    assert sizes == wanted


# Gradients that are not finite


def test_a_loss_scale_optimizer_skips_a_batch_with_nan() -> None:
    def program() -> Any:
        optimizer = keras.optimizers.LossScaleOptimizer(keras.optimizers.SGD(0.1))
        x, y = floats(24, 3), floats(24, 2)
        y[12] = np.nan
        return stack((3,), layers.Dense(2), optimizer=optimizer), {"x": x, "y": y, "batch_size": 8}

    results = []
    for function, more in (keras.Model.fit, {}), (fit, {"nodes": 2, "microbatch": 4}):
        keras.utils.set_random_seed(1)
        model, arguments = program()
        function(model, **arguments, shuffle=False, verbose=0, **more)
        results.append([*model.get_weights()[0].flat, float(model.optimizer.dynamic_scale)])
    np.testing.assert_allclose(results[1], results[0], rtol=1e-4, equal_nan=False)


# Python's state


class Counter(layers.Layer):  # type: ignore[misc]
    calls = 0

    def call(self, x: Any) -> Any:
        self.calls += 1
        return x if self.calls % 100 == 0 else x + x


def rarely(x: Any) -> Any:
    return x if random.random() < 1e-9 else x + x


@pytest.mark.parametrize(("make", "changed"), [(Counter, ".calls"), (lambda: layers.Lambda(rarely), "random")])
def test_a_counter_or_a_coin_of_an_eager_step_is_refused(make: Callable[[], Any], changed: str) -> None:
    model = stack((3,), layers.Dense(1), make(), run_eagerly=True)
    with pytest.raises(TranslationError, match=f"{changed} in each step"):
        fit(model, samples(3), samples(1))


def test_eager_code_without_effects_is_translated(monkeypatch: pytest.MonkeyPatch) -> None:
    class Residual(keras.Model):  # type: ignore[misc]
        def __init__(self) -> None:
            super().__init__()
            self.block = keras.Sequential([layers.Dense(3), layers.Dropout(0.1), layers.Lambda(lambda x: x + x)])

        def call(self, x: Any) -> Any:
            return x + self.block(x)

    monkeypatch.setattr("dlnode.keras._choice.can_trace", lambda: False)
    model = Residual()
    model.compile("sgd", "mse", run_eagerly=True)
    fit(model, samples(3), samples(3))


def test_an_eager_step_is_not_refused_for_the_draws_of_another_thread() -> None:
    def beside_a_worker(x: Any) -> Any:
        with ThreadPoolExecutor() as pool:
            pool.submit(lambda: rand() + random.random()).result()
        return x

    model, batch = around(beside_a_worker)
    model.run_eagerly = True
    assert capture(model, batch).is_eager
    model.apply.function = lambda x: beside_a_worker(x) if rand() < 2 else -x
    assert "the generator of numpy.random in each step" in refusal(model, batch)


def test_an_eager_model_is_translated_while_the_run_of_an_earlier_release_is_unfinished(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def train(on_epoch_end: Callable[..., Any]) -> None:
        keras.utils.set_random_seed(1)
        model = stack((3,), layers.Dense(1), layers.Lambda(rarely), run_eagerly=True)
        hook = callbacks.LambdaCallback(on_epoch_end=on_epoch_end)
        fit(model, floats(8, 3), floats(8, 1), epochs=3, callbacks=[hook], dir=tmp_path)

    monkeypatch.setattr("dlnode.keras._training.has_runs_with_inexact_batches", lambda _: True)
    with monkeypatch.context() as earlier, pytest.raises(ZeroDivisionError):
        earlier.setattr("dlnode.keras._table._obstacles.refuse_eager_code", lambda *_: None)
        train(lambda epoch, _: 1 / (1 - epoch))
    train(lambda *_: None)
    assert [path.name for path in tmp_path.glob("fit-*")] == ["fit-1"]


@pytest.mark.parametrize(("attribute", "runs"), [("factor", 2), ("unread", 1)])
def test_an_eager_step_follows_an_attribute(attribute: str, runs: int, tmp_path: Path) -> None:
    def program() -> Any:
        model, arguments = regression(run_eagerly=True)
        hook = callbacks.LambdaCallback(on_epoch_end=lambda *_: setattr(model.layers[1], attribute, 0.5))
        del arguments["shuffle"], arguments["validation_data"]
        return model, arguments | {"callbacks": [hook]}

    assert_same_training(program, dir=tmp_path)
    assert len(list(tmp_path.glob("fit-*"))) == runs


# Conversions


def test_an_integer_seed_gives_the_numbers_of_keras() -> None:
    class Draws(keras.Model):  # type: ignore[misc]
        def train_step(self, *arguments: Any) -> Any:
            return (draws(), arguments[0]) if len(arguments) > 1 else draws()

    def draws() -> dict[str, Any]:
        logs = {"normal": keras.random.normal((5,), seed=42), "integers": keras.random.randint((5,), 0, 99, seed=1)}
        return logs | {"truncated": keras.random.truncated_normal((5,), seed=2)}

    model, x = Draws(), samples(1)
    model.compile()
    model.built = True
    captured = capture(model, (x, None, None))
    _, logs = run(captured.file, initial_arrays(captured.state), [x])
    for name, wanted in draws().items():
        np.testing.assert_allclose(logs[name], wanted, rtol=1e-4)


def test_short_integers_wrap_around() -> None:
    def wrapped(x: Any) -> Any:
        return x * ops.cast(ops.cast(ops.cast(x * 9999, "int32") // 999 * 999, "int16") * 77, "float32") / 999

    assert_same_gradients(*around(wrapped))


@needs_jax
def test_jax_selects_by_a_mask_and_reduces_precision() -> None:
    import jax

    def function(x: Any) -> Any:
        fixed = jax.lax.stop_gradient(x)
        coarse = jax.lax.reduce_precision(fixed / 3, exponent_bits=3, mantissa_bits=2)
        return x * coarse + jax.lax.log(fixed) * ops.cast(fixed > 0, "float32")

    assert_same_gradients(*around(function))


@needs_jax
def test_an_option_that_xla_lacks_is_left_out(monkeypatch: pytest.MonkeyPatch) -> None:
    from dlnode.keras import _jax_reference

    monkeypatch.setattr(_jax_reference, "_QUICK_OPTIONS", {"xla_backend_optimization_level": 0, "xla_removed": True})
    assert _jax_reference.known_options.__wrapped__() == {"xla_backend_optimization_level": 0}


@needs_jax
def test_a_callback_without_a_result_is_refused() -> None:
    import jax

    def watched(x: Any) -> Any:
        jax.debug.callback(print, x)
        return x

    assert refusal(*around(watched, name="culprit")).startswith("Apply 'culprit': a callback")
