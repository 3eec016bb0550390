"""What a traced step keeps of TensorFlow's kernels, although XLA would drop it."""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import keras
import numpy as np
import pytest
from captured import Apply, around, assert_same_gradients, capture, floats, integers, refusal, run
from common import assert_same_training, fit, stack
from dlnode._run._probe import plan_step
from dlnode.keras import DifferenceWarning, ProgramError, TranslationError
from dlnode.keras._traced._stored import initial_arrays
from keras import layers

if keras.backend.backend() != "tensorflow":
    pytest.skip("needs KERAS_BACKEND=tensorflow", allow_module_level=True)

import tensorflow as tf
from test_capture_tensorflow import Logger, assert_same_logs

pytestmark = pytest.mark.traced

TABLE = np.arange(4, dtype="float32")


def asserted(i: Any) -> Any:
    tf.debugging.assert_less(tf.cast(i, "float32"), 4.0, "too large")
    return i


def matrix(i: Any) -> Any:
    return tf.cast([[1, 2], [2, i[-1]]], "float32")


def of_labels(i: Any) -> Any:
    return tf.nn.sparse_softmax_cross_entropy_with_logits(i, tf.zeros((len(i), 4)))


@pytest.mark.parametrize(
    ("function", "message"),
    [
        (asserted, "an assertion has failed: too large"),
        (lambda i: tf.debugging.check_numerics(1 / (4 - tf.cast(i, "float32")), "pole"), "pole: a tensor has NaN"),
        (lambda i: tf.gather(TABLE, i), "an index is out of range, want one below 4"),
        (lambda i: tf.gather_nd(np.eye(4), tf.stack([i * 0, 3 - i], 1)), "out of range"),
        (lambda i: tf.gather(TABLE, i[i != 2] - 0), "out of range"),
        (lambda i: tf.scatter_nd(i[:, None], i, [4]), "out of range"),
        (lambda i: tf.math.unsorted_segment_sum(i, i - 1, 3), "out of range"),
        (lambda i: tf.constant(TABLE)[i[-1]], "an index of a subscript is out of range"),
        (of_labels, "a label is outside"),
        (lambda i: tf.linalg.inv(matrix(i)) ** 2, "a matrix is not invertible"),
        (lambda i: tf.linalg.solve(tf.stack([tf.eye(2), matrix(i)]), tf.ones((2, 2, 1))), "not invertible"),
        (lambda i: tf.map_fn(asserted, i), "too large"),
        (lambda i: tf.while_loop(lambda n: asserted(i[n]) + n < 6, lambda n: (n + 1,), (5,)), "too large"),
        (lambda i: tf.while_loop(lambda n: asserted(i[n]) + n < 6, lambda n: (n + 1,), (4,)), "too large"),
        (lambda i: tf.cond(i[0] > 0, lambda: tf.gather(i, i + 9), lambda: tf.gather(i[:4], i)), "one below 4"),
    ],
)
def test_a_step_fails_where_tensorflow_does(function: Callable[[Any], Any], message: str) -> None:
    valid, invalid = np.array([[0, 1, 2, 3, 0, 3], [0, 1, 2, 3, 0, 4]], "int32")
    captured = capture(Logger(lambda i: {"sum": tf.reduce_sum(function(i))}), (valid, None, None))
    state = initial_arrays(captured.state)
    assert run(captured.file, state, [valid])[1]["sum"] == pytest.approx(float(tf.reduce_sum(function(valid))))
    with pytest.raises(RuntimeError, match=message):
        run(captured.file, state, [invalid])


def test_an_index_beyond_an_embedding_ends_the_fit_with_its_layer() -> None:
    parts = layers.Embedding(5, 2, name="words"), layers.Flatten(), layers.Dense(1)
    model = stack((1,), *parts, optimizer=keras.optimizers.Nadam())
    x = np.arange(16)[:, None] // 3
    with pytest.raises(ProgramError, match="step 1: Embedding 'words': an index is out of range"):
        fit(model, x, x, batch_size=8, microbatch=2, shuffle=False)


def test_an_index_beyond_an_embedding_in_the_checked_samples_raises_the_error_of_tensorflow() -> None:
    model = stack((1,), layers.Embedding(5, 2), layers.Flatten(), layers.Dense(1), optimizer=keras.optimizers.Nadam())
    with pytest.raises(tf.errors.InvalidArgumentError, match=r"\[0, 5\)"):
        fit(model, np.arange(8)[:, None], np.arange(8)[:, None])


def test_a_loop_with_checked_indices_is_still_divided(tmp_path: Path) -> None:
    def decoded(ids: Any) -> Any:
        def advance(i: Any, total: Any) -> Any:
            logits = tf.gather(np.eye(4, dtype="float32"), ids[:, i])
            return i + 1, total + tf.nn.sparse_softmax_cross_entropy_with_logits(ids[:, i], logits)

        return {"sum": tf.reduce_sum(tf.while_loop(lambda i, _: i < 9, advance, (0, tf.zeros(len(ids))))[1])}

    model = Logger(decoded)
    model.add_weight(())  # a program needs one
    file = capture(model, (integers(4, 9), None, None)).file
    assert len(json.loads(file)["steps"][0]["assertions"]) == 3
    assert plan_step(tmp_path, file)["notes"] == []


def test_operations_with_equal_seeds_draw_equal_numbers_in_each_step() -> None:
    def draws(_: Any) -> dict[str, Any]:
        seeds = {"image": 7, "other": 1008, "none": None, "mask": 7}
        return {name: tf.random.uniform([9], seed=seed) for name, seed in seeds.items()}

    captured = capture(Logger(draws), (floats(), None, None))
    state, first = run(captured.file, initial_arrays(captured.state), [floats()])
    _, second = run(captured.file, state, [floats()])
    assert np.array_equal(first["image"], first["mask"]) and np.array_equal(second["image"], second["mask"])
    assert len({logs[name][0] for logs in (first, second) for name in logs}) == 6


def in_a_loop(seed: int | None) -> Any:
    return tf.map_fn(lambda _: tf.random.normal([4], seed=seed), tf.zeros(3))


def in_an_unrolled_loop(seed: int | None) -> Any:
    def append(i: Any, array: Any) -> Any:
        return i + 1, array.write(i, tf.random.normal([4], seed=seed))

    return tf.while_loop(lambda i, _: i < 3, append, (0, tf.TensorArray("float32", 0, dynamic_size=True)))[1].stack()


def in_a_branch(seed: int | None) -> Any:
    return tf.cond(tf.random.uniform([]) < 2, lambda: in_a_loop(seed), lambda: tf.zeros((3, 4)))


@pytest.mark.parametrize("draw", [in_a_loop, in_an_unrolled_loop, in_a_branch])
def test_equal_seeds_draw_equal_numbers_in_separate_loops_and_branches(draw: Callable[[int | None], Any]) -> None:
    def draws(_: Any) -> dict[str, Any]:
        seeds = {"image": 7, "other": 8, "none": None, "none again": None, "mask": 7}
        return {name: draw(seed) for name, seed in seeds.items()}

    keras.utils.set_random_seed(1)
    captured = capture(Logger(draws), (floats(), None, None))
    state, first = run(captured.file, initial_arrays(captured.state), [floats()])
    _, second = run(captured.file, state, [floats()])
    for logs in first, second:
        assert np.array_equal(logs["image"], logs.pop("mask"))
    numbers = np.ravel([*first.values(), *second.values()])
    assert len(set(numbers)) == len(numbers)


def test_a_seed_in_the_data_gives_the_numbers_of_the_kernel() -> None:
    def draws(seeds: Any) -> dict[str, Any]:
        seed = seeds[0]
        return {
            "normal": tf.random.stateless_normal((3, 5), seed),
            "uniform": tf.random.stateless_uniform((2, 3), tf.cast(seed, "int64")),
            "integers": tf.random.stateless_uniform([5], seed, -9, 99, "int32"),
            "long integers": tf.random.stateless_uniform([5], [1, 2], 0, tf.cast(seeds[1, 0], "int64") + 99, "int64"),
            "split": tf.random.stateless_normal([4], tf.random.split(seed)[1]),
        }

    assert_same_logs(draws, (integers(9, 2) - 4, None, None), (integers(9, 2) - 9, None, None))


def test_other_distributions_need_a_constant_seed_or_a_generator() -> None:
    seed, generator = tf.Variable([1, 2]), keras.random.SeedGenerator(1)
    capture(*around(lambda x: x * keras.random.truncated_normal([4], seed=generator)))
    reason = refusal(*around(lambda x: x * tf.random.stateless_truncated_normal([4], seed), name="culprit"))
    assert reason.startswith("Apply 'culprit': dlnode cannot repeat the numbers of StatelessTruncatedNormalV2")


@pytest.mark.parametrize("is_leading", [False, True])
def test_a_compiled_model_trains_with_the_numbers_that_its_constant_seed_has_in_keras(is_leading: bool) -> None:
    def program() -> Any:
        features = Apply(lambda x: tf.cos(x @ keras.random.normal((3, 4), seed=42)))
        model = stack((3,), *([] if is_leading else [layers.Dense(3)]), features, layers.Dense(1), jit_compile=True)
        return model, {"x": floats(3), "y": floats(1)}

    assert_same_training(program)


def test_a_constant_seed_gives_the_numbers_of_the_kernel() -> None:
    def noisy(x: Any) -> Any:
        return x * keras.random.gamma(x.shape, 2.0, seed=3) + tf.random.stateless_normal(tf.shape(x), [1, 2])

    assert_same_logs(lambda x: {"noisy": noisy(x)}, (floats(2), None, None))
    assert_same_gradients(*around(noisy))


def test_a_model_with_optimizers_of_its_own_draws_other_noise_after_training() -> None:
    model, x = Logger(lambda _: {"noise": tf.random.normal([]) + model.weight}), floats()
    model.weight = tf.Variable(0.0)
    keys = []
    for value in 0, 0, 1:
        model.weight.assign(value)
        keys.append(capture(model, (x, None, None)).key.numpy()[0])
    assert keys[0] == keys[1] != keys[2]


def test_a_raw_random_operation_is_refused() -> None:
    def loss(truth: Any, guess: Any) -> Any:
        return (truth - guess) * tf.raw_ops.RandomUniform(shape=[1], dtype="float32")

    with pytest.raises(TranslationError, match="the loss loss: dlnode cannot repeat its random numbers"):
        fit(stack((2,), layers.Dense(1), loss=loss), floats(2), floats(1))


def test_poles_and_invalid_casts_have_the_results_of_the_kernels() -> None:
    def edges(x: Any) -> dict[str, Any]:
        with tf.GradientTape() as tape:
            tape.watch(x)
            distance = tf.sqrt(x) ** 2
        casts = tf.cast(tf.cast(x / x * 1e8**x, "int32"), "float32")
        return {"gradient": tape.gradient(distance, x), "casts": casts}

    assert_same_logs(edges, (np.arange(6, dtype="float32") % 3, None, None))


def test_argmax_and_argmin_skip_nan_as_the_kernels_do() -> None:
    x = np.tile(np.array([[np.nan, 1, 2], [2, np.nan, 1], [np.nan] * 3], "float32"), (2, 1))
    assert_same_logs(lambda x: {"largest": tf.argmax(x, 1), "smallest": tf.argmin(x, 1)}, (x, None, None))


def test_masked_tensors_keep_their_lengths() -> None:
    def summaries(x: Any, mask: Any) -> dict[str, Any]:
        with tf.GradientTape(persistent=True) as tape:
            tape.watch(x)
            kept = tf.boolean_mask(x, mask > 0)
            products = tf.matmul(kept, kept, transpose_b=True)
            parts = {
                "ones_like": tf.ones_like(kept) * tf.reduce_sum(kept),
                "eye": tf.eye(tf.shape(kept)[0]) * tf.reduce_sum(kept),
                "diag": tf.linalg.diag(kept[:, 0]),
                "tensor_diag": tf.linalg.tensor_diag(kept[:, 0]),
                "diag_part": tf.linalg.diag_part(products),
                "diag_part of a tall matrix": tf.linalg.diag_part(kept),
                "trace": tf.linalg.trace(products),
            }
            means = {name: tf.reduce_mean(tf.cos(part)) for name, part in parts.items()}
        gradients = {f"gradient of {name}": tf.convert_to_tensor(tape.gradient(means[name], x)) for name in parts}
        is_largest = x == tf.reduce_max(x, 1, keepdims=True)
        margins = x[is_largest] - tf.reduce_max(tf.reshape(x[~is_largest], (-1, 2)), 1)
        return means | gradients | {"margin": tf.reduce_mean(margins)}

    masks = [np.random.permutation(np.arange(6) < count).astype("float32") for count in (6, 4, 2)]
    assert_same_logs(summaries, *((floats(3), mask, None) for mask in masks))


# Errors of TensorFlow


def trained(model: Any, batch: Any, **options: Any) -> Any:
    """Return the first weight after one traced step."""
    captured = capture(model, batch, **options)
    return run(captured.file, initial_arrays(captured.state), captured.tensors(batch))[0]["trainable/0"]


@pytest.mark.parametrize("settings", [{}, {"clipnorm": 0.1}])
def test_an_optimizer_adds_the_repeated_rows_of_an_embedding_first(settings: dict[str, Any]) -> None:
    ids, y = integers(4, 3), floats(3, 2)
    model = stack((3,), layers.Embedding(5, 2), optimizer=keras.optimizers.Adagrad(0.1, 0.01, **settings))
    peer = stack((3, 5), layers.Dense(2, use_bias=False), optimizer=keras.optimizers.Adagrad(0.1, 0.01, **settings))
    peer.set_weights(model.get_weights())
    peer.train_on_batch(np.eye(5)[ids], y)
    np.testing.assert_allclose(trained(model, (ids, y, None)), peer.get_weights()[0], atol=1e-6)
    assert_same_gradients(model, (ids, y, None))


def test_a_traced_fit_says_that_it_does_not_copy_that_error() -> None:
    model = stack((3,), layers.Embedding(5, 2), optimizer=keras.optimizers.Nadam())
    with pytest.warns(DifferenceWarning, match="repeated indices"):
        fit(model, integers(4, 3), floats(3, 2))


def test_an_optimizer_for_sparse_gradients_still_gets_them() -> None:
    class Lazy(keras.optimizers.SGD):  # type: ignore[misc]
        def update_step(self, gradient: Any, variable: Any, learning_rate: Any) -> None:
            assert isinstance(gradient, tf.IndexedSlices)
            super().update_step(gradient, variable, learning_rate)

    assert_same_gradients(stack((3,), layers.Embedding(5, 2), optimizer=Lazy()), (integers(4, 3), floats(3, 2), None))


def test_a_cross_entropy_has_its_true_gradient_for_labels_of_any_sum() -> None:
    x, y = floats(3), integers(2, 4).astype("float32")
    optimizer = keras.optimizers.SGD(1.0)
    model = stack((3,), layers.Dense(4, "softmax"), optimizer=optimizer, loss="categorical_crossentropy")
    p, kernel = model(x).numpy(), model.get_weights()[0]
    for follows_kernels, gradient in (True, p * y.sum(1, keepdims=True) - y), (False, p - y):
        got = trained(model, (x, y, None), follows_kernels=follows_kernels)
        np.testing.assert_allclose(got, kernel - x.T @ gradient / len(x), atol=1e-5)
    assert_same_gradients(model, (x, y, None))
