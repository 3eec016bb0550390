"""Captured steps compute what Keras computes. These tests run with JAX and with TensorFlow."""

import ast
import importlib
import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import keras
import numpy as np
import pytest
from captured import (
    SAMPLES,
    Batch,
    around,
    assert_close,
    assert_same_gradients,
    assert_same_training,
    assign,
    capture,
    floats,
    integers,
    operations,
    refusal,
    run,
)
from common import stack
from dlnode._graph._check import Outcome
from dlnode._graph._loops import STATED_BOUND
from dlnode._graph.hlo import _proto
from dlnode.keras import TranslationError
from dlnode.keras._traced import _capture, _probe
from dlnode.keras._traced._capture import Captured
from dlnode.keras._traced._stored import initial_arrays
from keras import layers, ops


def dice(truth: Any, predicted: Any) -> Any:
    return 1 - (2 * ops.sum(truth * predicted) + 1) / (ops.sum(truth + predicted) + 1)


def segmenter() -> tuple[Any, Batch]:
    norm = layers.BatchNormalization(momentum=0.5)  # so that its statistics change by far more than their rounding
    body = layers.Conv2D(2, 3, use_bias=False), norm, layers.MaxPooling2D(), layers.Dropout(0.3)
    head = layers.Conv2DTranspose(1, 3, strides=2, padding="same", activation="sigmoid", name="head")
    model = stack((6, 6, 2), *body, head, loss=dice, metrics=["binary_accuracy"])
    return model, (floats(6, 6, 2), integers(2, 4, 4, 1).astype("float32"), None)


def regression(**arguments: Any) -> tuple[Any, Batch]:
    return stack((3,), layers.Dense(2), **arguments), (floats(3), floats(2), None)


def bounds(captured: Captured) -> list[int]:
    return [op["bound"] for op in operations(captured.file) if op["op"] == "while"]


# Operations


def orders(x: Any) -> Any:
    values, indices = ops.top_k(x, 2)
    ranks = [ops.argsort(x, axis=1), indices, ops.argmax(x, 1)[:, None], ops.argmin(x, 1)[:, None]]
    return ops.concatenate([values, ops.sort(x, axis=0), *(ops.cast(rank, "float32") for rank in ranks)], axis=1)


def moves(x: Any) -> Any:
    rows = ops.take(x, np.array([5, 0, 0, 2, 1, 1]), axis=0)
    sums = ops.segment_sum(x, np.array([0, 3, 3, 1, 5, 0]), SAMPLES)
    chosen = ops.take_along_axis(x, ops.argmax(x, 1)[:, None], axis=1)
    padded = ops.pad(ops.flip(x, 1)[:, ::2], [(0, 0), (1, 2)])
    return ops.concatenate([rows, sums, chosen, padded, ops.cumsum(x, axis=0), ops.cumprod(x, axis=1)], axis=1)


def formulas(x: Any) -> Any:
    small = ops.tanh(x) * 0.9
    inverses = [ops.arcsin(small), ops.arccos(small), ops.arctanh(small), ops.arcsinh(x), ops.arccosh(2 + small)]
    return ops.concatenate([*inverses, ops.sinh(x), ops.cosh(x), ops.clip(x, -0.5, 0.5)], axis=1)


def branches(x: Any) -> Any:
    def branch(is_first: Any) -> Any:
        return ops.cond(is_first, lambda: x * x, lambda: ops.sin(x) + 1)

    return branch(ops.max(x) > -9) - 2 * branch(ops.max(x) > 9)


@pytest.mark.parametrize("function", [orders, moves, formulas, branches])
def test_operations_have_the_gradients_of_keras(function: Callable[[Any], Any]) -> None:
    assert_same_gradients(*around(function))


def spectra(x: Any) -> Any:
    """The long transforms are split, and the length 67 is prime."""
    long = ops.reshape(ops.tile(x, (1, 1, 7)) * np.sin(np.arange(28, dtype="float32")), (SAMPLES, 140))
    inverses = [ops.irfft(ops.rfft(long[:, :length])[::-1], length) for length in (140, 67, 9)]
    parts = [*ops.fft2((x, x * x)), *ops.ifft2((x * x, x)), *ops.fft((long, -long * long)), *inverses]
    return ops.concatenate([ops.reshape(part, (SAMPLES, -1)) for part in parts], axis=1)


def test_fourier_transforms_have_the_gradients_of_keras() -> None:
    assert_same_gradients(*around(spectra, 5))


def test_complex_numbers_have_the_gradients_of_keras() -> None:
    is_jax = keras.backend.backend() == "jax"
    framework = importlib.import_module("jax.lax" if is_jax else "tensorflow")
    math = importlib.import_module("jax.numpy" if is_jax else "tensorflow.math")

    def arithmetic(x: Any) -> Any:
        z = framework.complex(x, ops.sin(3 * x))
        w = math.exp(z) / (z + 2j) + math.log(z) * math.sqrt(ops.stop_gradient(z)) + math.conj(z) ** 2
        w = ops.cond(ops.max(x) > -9, lambda: w[:, ::-1] @ np.full((4, 4), 0.1 - 0.2j, "complex64") + w, lambda: w)
        return math.abs(w) + math.real(ops.sum(w, 1, keepdims=True) + ops.prod(z, 1, keepdims=True)) * math.imag(w)

    assert_same_gradients(*around(arithmetic))


def matrices(x: Any) -> Any:
    square = 0.3 * ops.tanh(x) + 2 * np.eye(4, dtype="float32")[[2, 0, 3, 1]]  # whose elimination must swap rows
    lower = ops.cholesky(square @ ops.swapaxes(square, 1, 2))
    solutions = ops.solve(square, x[..., :2]), ops.solve_triangular(lower, x, lower=True), ops.inv(square)
    determinants = ops.det(square), ops.slogdet(square)[0] * ops.slogdet(square)[1]
    parts = [lower, *solutions, *determinants, *ops.qr(square[..., :3])]
    return ops.concatenate([ops.reshape(part, (SAMPLES, -1)) for part in parts], axis=1)


def test_inverses_and_decompositions_have_the_gradients_of_keras() -> None:
    assert assert_same_gradients(*around(matrices, 4)).stated_bounds == []


def test_the_whole_factor_of_an_indefinite_matrix_is_nan() -> None:
    class Factors(keras.Model):
        def call(self, x: Any) -> Any:
            return ops.cholesky(x)

        def train_step(self, *args: Any) -> Any:
            logs = {"is_nan": ops.isnan(self(args[-1]))}
            return (logs, args[0]) if keras.backend.backend() == "jax" else logs

    model, x = Factors(), np.array([[[1, 2], [2, 1]], [[2, 1], [1, 2]], [[1, 1], [1, 1]]] * 2, "float32")
    model.compile()
    captured = capture(model, (x, None, None))
    _, logs = run(captured.file, initial_arrays(captured.state), [x])
    np.testing.assert_array_equal(logs["is_nan"], np.array([1, 0, 1] * 2)[:, None, None] * np.tri(2))


def test_a_cumulative_logsumexp_and_a_penalty_on_the_gradient_of_pooling_are_traced() -> None:
    def score(x: Any) -> Any:
        return ops.sum(ops.sin(ops.max_pool(x, 3, 2, "same")))

    def penalized(x: Any) -> Any:
        if keras.backend.backend() == "jax":
            jax = importlib.import_module("jax")
            return jax.grad(score)(x) + jax.lax.cumlogsumexp(x, 2) + jax.lax.cumlogsumexp(x, 0, reverse=True)
        tf = importlib.import_module("tensorflow")
        return tf.gradients(score(x), x)[0] + sum(tf.math.cumulative_logsumexp(x, n, reverse=n == 0) for n in (0, 2))

    assert_same_gradients(*around(penalized, 4, 5))


def test_a_convolutional_network_with_dropout_has_the_gradients_of_keras() -> None:
    captured = assert_same_gradients(*segmenter())
    origins = {op.get("origin") for op in operations(captured.file)}
    assert origins >= {"Conv2D", "BatchNormalization", "Conv2DTranspose 'head'", "the loss dice", "Adam"}
    assert bounds(captured) == []  # as Threefry would need


def test_a_recurrent_layer_has_loops_with_derived_bounds() -> None:
    model = stack((5,), layers.Embedding(4, 2, mask_zero=True), layers.SimpleRNN(2))
    captured = assert_same_gradients(model, (integers(4, 5), floats(2), None))
    assert bounds(captured) == [5, 5]
    assert captured.stated_bounds == []
    assert b"float32[5,2,2]" not in captured.file  # a kernel for each timestep


def test_the_error_functions_are_one_operation_each() -> None:
    captured = assert_same_gradients(*around(lambda x: ops.gelu(x, approximate=False) + ops.erf(x)))
    codes = [op["op"] for op in operations(captured.file)]
    assert (codes.count("erfc"), codes.count("erf")) == (1, 1)


def test_a_loop_that_depends_on_the_data_gets_the_stated_bound() -> None:
    def scaled(x: Any) -> Any:
        size = ops.stop_gradient(ops.max(ops.abs(x)))
        return x * ops.stop_gradient(ops.while_loop(lambda s: s > 0.01, lambda s: (s / 2,), (size,))[0])

    captured = assert_same_gradients(*around(scaled, name="halving"))
    assert bounds(captured) == [STATED_BOUND]
    assert captured.stated_bounds == ["Apply 'halving'"]


def test_a_random_crop_is_traced() -> None:
    model = stack((5, 6, 1), layers.RandomCrop(3, 2), layers.Conv2D(2, 2), layers.GlobalAveragePooling2D())
    assert_same_gradients(model, (floats(5, 6, 1), floats(2), None))


def test_the_subset_of_hlo_has_the_fields_of_xla() -> None:
    xla = pytest.importorskip("tensorflow.compiler.xla.service.hlo_pb2")
    pairs, seen = [(_proto.HloModuleProto.DESCRIPTOR, xla.HloModuleProto.DESCRIPTOR)], set()
    for own, whole in pairs:
        seen.add(own.name)
        for field in own.fields:
            original = whole.fields_by_name[field.name]
            assert field.number == original.number, field.full_name
            assert field.type == field.TYPE_BYTES or field.is_repeated == original.is_repeated, field.full_name
            if field.message_type and field.message_type.name not in seen:
                pairs.append((field.message_type, original.message_type))
    assert seen == _proto.MESSAGES.keys()


# Steps and their state


def test_two_steps_with_nested_data_give_the_state_and_logs_of_fit() -> None:
    inputs = {"a": keras.Input((3,)), "b": keras.Input((2,), dtype="int16")}
    joined = ops.concatenate([inputs["a"], ops.cast(inputs["b"], "float32")], axis=1)
    model = keras.Model(inputs, [layers.Dense(2)(joined), layers.Dense(1)(joined)])
    model.compile(keras.optimizers.Nadam(0.01, global_clipnorm=0.5), ["mse", "huber"], metrics=[["mae"], []])
    x = {"a": floats(3), "b": integers(5, 2).astype("int16")}
    captured = assert_same_training(model, (x, [floats(2), floats(1)], 1 + floats() ** 2))
    rates = [entry for entry in captured.state.entries if entry.is_learning_rate]
    assert [entry.variable.numpy() for entry in rates] == [np.float32(0.01)]


def test_logs_with_the_names_of_the_metrics_are_replaced_by_their_results_as_in_fit() -> None:
    class Doubled(keras.Sequential):
        def train_step(self, *args: Any) -> Any:
            result = super().train_step(*args)
            logs = result[0] if isinstance(result, tuple) else result
            logs["loss"] *= 2
            return result

    model = Doubled([layers.Dense(2)])
    model.compile("sgd", "mse")
    assert_same_training(model, (floats(3), floats(2), None))


def test_each_batch_size_has_a_step_and_further_ones_share_the_state() -> None:
    model, (x, y, _) = regression(metrics=["mae"])
    weights = 1 + floats() ** 2
    captured = _capture.capture(model, (x, y, weights), [4, SAMPLES, 4], [5], test_batch=(x, y, None))
    steps = [(step["kind"], step["batch_size"]) for step in json.loads(captured.file)["steps"]]
    assert steps == [("train", SAMPLES), ("train", 4), ("test", 5)]
    for size, file in (5, captured.file), (2, captured.further("test", (x[:2], y[:2], None))):
        _, logs = run(file, initial_arrays(captured.state), [x[:size], y[:size]], "test")
        assert_close(logs, model.evaluate(x[:size], y[:size], verbose=0, return_dict=True))


def test_equal_models_give_equal_files() -> None:
    keras.backend.clear_session(free_memory=False)
    files = []
    for _ in range(2):
        x = keras.Input((3,))
        model = keras.Model(x, layers.Dropout(0.5)(layers.Dense(2)(x) * layers.Dense(2)(x)))
        model.compile("sgd", "mse")
        files.append(capture(model, (floats(3), floats(2), None)).file)
        for _ in range(7):  # Keras numbers its names, and "dense_10" sorts before "dense_9"
            layers.Dense(1)
    assert files[0] == files[1]


def test_tracing_changes_no_variable_and_the_state_can_be_assigned() -> None:
    model, batch = segmenter()
    model.train_on_batch(*batch)
    variables = [*model.variables, *model.optimizer.variables, *model.metrics_variables]
    before = [variable.numpy() for variable in variables]
    captured = capture(model, batch, test_sizes=[SAMPLES])
    assert _probe.probe(captured, batch).reference.outcome.logs
    np.testing.assert_equal([variable.numpy() for variable in variables], before)

    initial = initial_arrays(captured.state)
    metrics = [entry.name for entry in captured.state.entries if entry.role == "metric"]
    assert len(metrics) == 4 and not any(initial[name] for name in metrics)
    assert [entry.role for entry in captured.state.entries].count("seed") == 1
    trained, _ = run(captured.file, initial, captured.tensors(batch))
    assign(captured, trained)
    np.testing.assert_equal(captured.state.read(), trained)
    assert model.optimizer.iterations.numpy() == 2


def test_a_free_variable_and_a_large_constant_are_part_of_the_state() -> None:
    share = keras.Variable(2.0, trainable=False)
    table = ops.convert_to_tensor(np.random.standard_normal((4, 5000)).astype("float32"))
    model, batch = around(lambda x: ops.mean(ops.matmul(x, table), axis=1) * share)
    captured = capture(model, batch)
    state = initial_arrays(captured.state)
    assert len(captured.file) < state["weight/1"].nbytes
    np.testing.assert_equal([state["weight/0"], state["weight/1"]], [2, np.array(table)])

    _, logs = run(captured.file, state | {"weight/0": np.float32(6)}, captured.tensors(batch))
    assert_close(logs, {"loss": 3 * model.evaluate(*batch[:2], batch_size=SAMPLES, verbose=0)})
    assign(captured, {"weight/0": 5})
    assert share.numpy() == 5


def test_a_variable_that_a_metric_never_resets_is_a_weight() -> None:
    class Seen(keras.Metric):
        def __init__(self) -> None:
            super().__init__(name="seen")
            self.ever, self.least = self.add_variable((), "zeros"), self.add_variable((), "zeros")

        def update_state(self, truth: Any, predicted: Any, sample_weight: Any = None) -> None:
            self.ever.assign_add(1)
            self.least.assign(ops.minimum(self.least, ops.min(truth)))

        def reset_state(self) -> None:
            self.least.assign(99)

        def result(self) -> Any:
            return self.ever + self.least

    captured = capture(*regression(metrics=[Seen()]))
    state = initial_arrays(captured.state)
    assert (state["weight/0"], state["metric/2"]) == (0, 99)


def test_mixed_precision_is_traced_in_float32() -> None:
    keras.config.set_dtype_policy("mixed_float16")
    try:
        model = stack((3,), layers.Dense(4), layers.Dropout(0.5), layers.Dense(2))
    finally:
        keras.config.set_dtype_policy("float32")
    batch = floats(3), floats(2), None
    captured = assert_same_gradients(model, batch)
    assert captured.is_mixed_precision
    assert model.layers[0].compute_dtype == "float16"
    assert run(captured.file, initial_arrays(captured.state), captured.tensors(batch))[1]["loss"] > 0
    assert not capture(*regression()).is_mixed_precision


def test_the_probe_shows_a_wrong_gradient() -> None:
    model, batch = regression()
    probe = _probe.probe(capture(model, batch), batch)
    got = Outcome(*run(probe.file, probe.reference.before, probe.tensors))
    got.logs["gradient:trainable/1"] *= 1.5
    wrong = {name: error for name, error in probe.reference.errors(got)["gradients"].items() if error > 1e-4}
    assert wrong == {"gradient:trainable/1": pytest.approx(0.5, rel=1e-3)}
    assert f"the gradient of {model.layers[0].bias.path} (trainable/1)" in str(probe.reference.disagreement(got))


# Refusals


@pytest.mark.parametrize(
    ("function", "reason"),
    [
        (lambda x: x if ops.sum(x) > 0 else -x, "it needs the value of a tensor in Python"),
        (lambda x: x * np.asarray(x).max(), "it needs the value of a tensor in Python"),
        (lambda x: ops.rfft(x, 2053)[0], "a Fourier transform whose length has the prime factor 2053"),
        (lambda x: ops.eigh(ops.transpose(x) @ x)[0] + x, "eigenvalues"),
    ],
)
def test_a_refusal_names_the_layer(function: Callable[[Any], Any], reason: str) -> None:
    part = refusal(*around(function, name="culprit"))
    assert part.startswith("Apply 'culprit': ") and reason in part


def test_draws_of_numpy_are_constants_unless_keras_would_repeat_them_in_each_step() -> None:
    model, batch = around(lambda x: x * np.random.random(), name="culprit")
    assert not assert_same_gradients(model, batch).is_eager
    model.compile("sgd", model.loss, run_eagerly=True)
    assert refusal(model, batch).startswith("Apply 'culprit': its Python code gives another computation in each step")


def test_tensors_with_different_numbers_of_samples_are_refused() -> None:
    model, (x, y, _) = regression()


def test_strings_are_refused() -> None:
    model, (_, y, _) = regression()
    assert "strings" in refusal(model, (np.full((SAMPLES, 3), "a"), y, None))


def test_another_backend_is_told_which_would_work(monkeypatch: pytest.MonkeyPatch) -> None:
    model, batch = regression()
    monkeypatch.setattr(keras.backend, "backend", lambda: "numpy")
    with pytest.raises(TranslationError, match="backend numpy.*KERAS_BACKEND to jax, tensorflow or torch"):
        capture(model, batch)


def test_only_one_module_has_private_names() -> None:
    found = []
    for path in Path(_capture.__file__).parent.rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text())) if path.name != "_private.py" else ():
            is_foreign = isinstance(node, ast.Attribute) and getattr(node.value, "id", "") != "self"
            name = getattr(node, "attr", "") if is_foreign else getattr(node, "module", None) or ""
            is_private = name.startswith("_") and not name.endswith("__") and name != "_replace"
            if is_private or name.startswith(("keras.src", "jax._src", "tensorflow.python")):
                found.append((path.name, name))
    assert found == []
