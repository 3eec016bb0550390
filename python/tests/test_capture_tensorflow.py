"""Captured steps with code that calls TensorFlow directly."""

from collections.abc import Callable
from typing import Any

import keras
import numpy as np
import pytest
from captured import (
    Batch,
    around,
    assert_same_gradients,
    assert_same_training,
    capture,
    floats,
    integers,
    refusal,
    run,
)
from common import stack
from keras import layers

if keras.backend.backend() != "tensorflow":
    pytest.skip("needs KERAS_BACKEND=tensorflow", allow_module_level=True)

import tensorflow as tf
from dlnode.keras._traced._stored import initial_arrays
from dlnode.keras._traced._tensorflow import _unrolling


class GAN(keras.Model):
    """Keras tracks neither its optimizers nor its counter. The generator is trained in every second step."""

    def __init__(self) -> None:
        super().__init__()
        self.generator = keras.Sequential([keras.Input((2,)), layers.Dense(3)])
        self.discriminator = keras.Sequential([keras.Input((3,)), layers.Dense(1)])
        self.steppers = keras.optimizers.Adam(0.01), keras.optimizers.SGD(0.1, momentum=0.5)
        self.steppers[1].build(self.generator.trainable_weights)
        self.steps = tf.Variable(0)
        self.built = True

    @tf.function
    def train_step(self, data: Any) -> dict[str, Any]:
        noise, real = data
        loss = self.update(self.steppers[0], self.discriminator, lambda: self.score(noise, 1) + self.fit_of(real))
        if self.steps % 2 == 0:  # AutoGraph converts this
            self.update(self.steppers[1], self.generator, lambda: self.score(noise, -1))
        self.steps.assign_add(1)
        return {"discriminator": loss}

    def score(self, noise: Any, sign: int) -> Any:
        return tf.reduce_mean(tf.nn.softplus(sign * self.discriminator(self.generator(noise))))

    def fit_of(self, real: Any) -> Any:
        return tf.reduce_mean(tf.nn.softplus(-self.discriminator(real)))

    def update(self, optimizer: Any, network: Any, objective: Callable[[], Any]) -> Any:
        with tf.GradientTape() as tape:
            loss = objective()
        optimizer.apply_gradients(zip(tape.gradient(loss, network.trainable_weights), network.trainable_weights))
        return loss


def test_a_gan_with_untracked_state_trains_as_in_keras() -> None:
    model, batch = GAN(), (floats(2), floats(3), None)
    model.compile()
    assert_same_gradients(model, batch)
    captured = assert_same_training(model, batch)
    held = {id(entry.variable): entry.role for entry in captured.state.entries}
    assert held[id(model.steps)] == "weight"
    assert {held[id(variable.value)] for stepper in model.steppers for variable in stepper.variables} == {"optimizer"}


def test_a_step_that_needs_autograph_is_traced() -> None:
    class Eager(keras.Sequential):
        def train_step(self, data: Any) -> dict[str, Any]:
            logs: dict[str, Any] = super().train_step(data)
            return {"total": logs["loss"] * len(data[0]) if logs["loss"] > 0 else logs["loss"]}

    model = Eager([layers.Dense(2)])
    model.compile("adam", "mse", run_eagerly=True)
    assert_same_training(model, (floats(3), floats(2), None))


def noisy(x: Any) -> Any:
    noise = tf.random.normal(tf.shape(x)) + keras.random.uniform(x.shape) + tf.random.truncated_normal(x.shape)
    noise += tf.random.gamma(x.shape[:1], [0.5, 1.0, 2.0, 3.0])
    return tf.nn.dropout(x, 0.3) * noise + tf.cast(tf.random.uniform(x.shape, 0, 5, "int32"), "float32")


def test_the_probe_repeats_random_numbers_without_a_seed() -> None:
    captured = assert_same_gradients(*around(noisy))
    assert [entry.role for entry in captured.state.entries].count("seed") == 2  # of keras.random, and of tf.random


class Draws(keras.Model):
    def train_step(self, x: Any) -> dict[str, Any]:
        return {
            "normal": tf.random.normal([4000], 1, 2),
            "uniform": tf.random.uniform([4000], 1, 3),
            "integers": tf.random.uniform([4000], -1, 2, "int32"),
            "gamma": tf.random.gamma([4000], 0.5),
            "beta": keras.random.beta([4000], 2.0, 6.0) * 8,
            "in_loop": tf.map_fn(lambda _: tf.random.uniform([]), x),
            "again": tf.random.uniform([4000], 1, 3),
        }


def test_numbers_without_a_seed_have_their_distribution_and_never_repeat() -> None:
    model, x = Draws(), floats()
    model.compile()
    captured = capture(model, (x, None, None), seed=1)
    state, first = run(captured.file, initial_arrays(captured.state), [x])
    wanted = {"normal": (1, 4), "uniform": (2, 1 / 3), "integers": (0, 2 / 3), "gamma": (0.5, 0.5), "beta": (2, 4 / 3)}
    for name, (mean, variance) in wanted.items():
        np.testing.assert_allclose([first[name].mean(), first[name].std()], [mean, variance**0.5], atol=0.08)
    assert set(first["integers"]) == {-1, 0, 1}
    assert len(set(first["in_loop"])) == len(x)

    other_seed = initial_arrays(capture(model, (x, None, None), seed=2).state)
    others = [first["again"], *(run(captured.file, start, [x])[1]["uniform"] for start in (state, other_seed))]
    assert all(np.mean(other == first["uniform"]) < 0.01 for other in others)


def masked_error(truth: Any, predicted: Any) -> Any:
    return tf.reduce_mean(tf.square(tf.boolean_mask(predicted - truth, truth > 0)))


def masked_rows(truth: Any, predicted: Any) -> Any:
    is_kept = truth[:, 0] > 0
    return keras.losses.sparse_categorical_crossentropy(tf.argmax(truth[is_kept], 1), predicted[is_kept], True)


def masked_products(truth: Any, predicted: Any) -> Any:
    rows = tf.gather_nd(predicted, tf.where(truth[:, 0] > 0))
    return tf.reduce_max(tf.reshape(rows, [-1]) - 9) + tf.reduce_sum(tf.transpose(rows) @ tf.exp(rows))


def masked_if_any(truth: Any, predicted: Any) -> Any:
    chosen = tf.boolean_mask(predicted, truth > 0)
    return tf.cond(tf.size(chosen) > 0, lambda: tf.reduce_mean(tf.exp(chosen)), lambda: 0.0)


def masked_parts(truth: Any, predicted: Any) -> Any:
    is_kept = truth[:, 0] > 0
    joined = tf.concat([truth[:, column][is_kept] for column in range(3)], 0)
    return tf.reduce_sum(predicted) * tf.reduce_sum(tf.exp(tf.reshape(joined, [3, -1]) * [[1], [0.5], [-1]]))


def masked_lovasz(truth: Any, predicted: Any) -> Any:
    errors, labels = (tf.boolean_mask(x, truth > -0.5) for x in (predicted, tf.cast(truth > 0, "float32")))
    errors, order = tf.nn.top_k(errors, tf.size(errors))
    labels = tf.gather(labels, order)
    misses = 1 - (tf.reduce_sum(labels) - tf.cumsum(labels)) / (tf.reduce_sum(labels) + tf.cumsum(1 - labels))
    return tf.tensordot(tf.exp(errors), tf.concat([misses[:1], misses[1:] - misses[:-1]], 0), 1)


def masked_ranks(truth: Any, predicted: Any) -> Any:
    chosen = tf.boolean_mask(predicted, truth > 0)
    ordered = tf.sort(tf.stop_gradient(chosen))
    ends = ordered[:2], ordered[-3:], chosen[..., -1], ordered[1:-1], ordered[:17], ordered[tf.size(chosen) // 2]
    scale = sum(number * tf.reduce_mean(tf.exp(part)) for number, part in enumerate(ends, 1))
    return scale * tf.reduce_mean(tf.sin(tf.cumsum(chosen))) + tf.reduce_mean(tf.nn.top_k(chosen, 3).values)


def with_loss(loss: Callable[[Any, Any], Any]) -> tuple[Any, Batch]:
    y = floats(3)
    y[:, 0] = 1, -1, -1, 1, 1, -1
    return stack((2,), layers.Dense(3), loss=loss), (floats(2), y, None)


@pytest.mark.parametrize(
    "loss", [masked_error, masked_rows, masked_products, masked_if_any, masked_parts, masked_lovasz, masked_ranks]
)
def test_a_boolean_mask_in_a_loss_is_traced(loss: Callable[[Any, Any], Any]) -> None:
    assert_same_gradients(*with_loss(loss))


class Logger(keras.Model):
    """Its step logs what a function returns for the tensors of a batch."""

    def __init__(self, function: Callable[..., dict[str, Any]]) -> None:
        super().__init__()
        self.function = function
        self.compile()

    def train_step(self, data: Any) -> dict[str, Any]:
        return self.function(*tf.nest.flatten(data))


def assert_same_logs(function: Callable[..., dict[str, Any]], *batches: Batch) -> None:
    """Trace a function with the first batch, and compare its results for each with those of TensorFlow's kernels."""
    captured = capture(Logger(function), batches[0])
    for number, batch in enumerate(batches):
        tensors = captured.tensors(batch)
        _, logs = run(captured.file, initial_arrays(captured.state), tensors)
        for name, wanted in function(*map(tf.constant, tensors)).items():
            np.testing.assert_allclose(logs[name], wanted, rtol=1e-4, atol=1e-5, err_msg=f"{name}, batch {number}")


def slices(x: Any, k: Any) -> dict[str, Any]:
    """k may be any integer, and `inside` is a position from 0 to the length."""
    inside = tf.clip_by_value(k, 0, tf.shape(x)[0])
    return {
        "[:k]": x[:k],
        "[k:]": x[k:],
        "[k:-1]": x[k:-1],
        "[k:k+2, 1:]": x[k : k + 2, 1:],
        "[-3:5]": x[-3:5],
        "[-2:, k:]": x[-2:, k:],
        "[None, ..., :k]": x[None, ..., :k][0],
        "[2:]": x[2:],
        "[:-2]": x[:-2],
        "the rest": tf.slice(x, [inside, 1], [-1, -1]),
        "a computed size": tf.slice(x, [0, 0], [inside - 1, 2]),
    }


@pytest.mark.parametrize("is_masked", [False, True])
def test_slices_follow_the_lengths_and_limits_of_each_batch(is_masked: bool) -> None:
    def summaries(x: Any, mask: Any, k: Any) -> dict[str, Any]:
        with tf.GradientTape(persistent=True) as tape:
            tape.watch(x)
            parts = slices(tf.boolean_mask(x, mask > 0) if is_masked else x, k[0])
            sums = {name: tf.reduce_sum(tf.sin(tf.cumsum(part))) for name, part in parts.items()}
        sizes = {f"size of {name}": tf.size(part) for name, part in parts.items()}
        gradients = {f"gradient of {name}": tf.convert_to_tensor(tape.gradient(sums[name], x)) for name in parts}
        return sums | sizes | gradients

    masks = [np.random.permutation(np.arange(6) < count).astype("float32") for count in (6, 4, 1, 0)]
    limits = [np.full(6, k, "int32") for k in (-9, -2, 0, 3, 5, 9)]
    assert_same_logs(summaries, *((floats(3), mask, k) for mask in masks[: 4 if is_masked else 1] for k in limits))


@pytest.mark.parametrize("move", [lambda x: tf.reverse(x, [0]), lambda x: tf.roll(x, 1, 0)])
def test_other_uses_of_a_mask_are_refused_with_advice(move: Callable[[Any], Any]) -> None:
    def moved(truth: Any, predicted: Any) -> Any:
        chosen = tf.boolean_mask(predicted, truth > 0)
        return tf.reduce_mean(chosen * move(chosen))

    part = refusal(*with_loss(moved))
    assert part.startswith("the loss moved: ") and "tf.where" in part


def test_the_ctc_loss_of_sparse_labels_has_the_gradients_of_tensorflow() -> None:
    """The samples differ in their labels and steps. Labels repeat, and a number beyond the classes pads them."""
    counts, steps = tf.constant([[3], [1], [2], [3], [3], [2]]), tf.constant([[7], [2], [7], [5], [4], [3]])

    def ctc(truth: Any, predicted: Any) -> Any:
        return tf.keras.backend.ctc_batch_cost(truth, predicted, steps, counts)

    labels = np.array([[0, 1, 2], [1, 0, 0], [2, 2, 0], [1, 1, 1], [0, 99, 99], [2, 0, 1]], "float32")
    assert_same_gradients(stack((7, 2), layers.Dense(4, "softmax"), loss=ctc), (floats(7, 2), labels, None))


def test_the_ctc_loss_says_that_sparse_labels_of_the_data_are_dense() -> None:
    def ctc(truth: Any, predicted: Any) -> Any:
        return tf.nn.ctc_loss(tf.cast(truth, "int32"), predicted, None, [7] * 6, logits_time_major=False)

    assert "label_length" in refusal(stack((7, 2), layers.Dense(4), loss=ctc), (floats(7, 2), integers(3, 3), None))


def test_exclusive_and_reversed_sums_have_the_gradients_of_keras() -> None:
    assert_same_gradients(*around(lambda x: tf.cumsum(x, 1, exclusive=True) * tf.cumsum(x, 0, True, reverse=True)))


def test_the_rules_of_stored_runs_train_repeated_tokens_as_tensorflow_does() -> None:
    model = stack((3,), layers.Embedding(5, 2), optimizer="rmsprop")
    assert_same_training(model, (integers(4, 3), floats(3, 2), None), follows_kernels=False)


def test_all_equal_maxima_of_a_volume_get_the_gradient_as_in_tensorflow() -> None:
    def pool(x: Any) -> Any:
        steps = x + tf.stop_gradient(tf.round(x) - x)
        settings = [(2, 2, "VALID"), (3, 3, "SAME"), ((1, 3, 2), (2, 2, 1), "SAME")]
        return tf.concat([tf.reshape(tf.nn.max_pool3d(steps, *setting), [-1]) for setting in settings], 0)

    assert_same_gradients(*around(pool, 4, 5, 3))


def test_each_kind_of_resizing_has_the_gradients_of_keras() -> None:
    def resized(x: Any) -> Any:
        smoothed = tf.image.resize(tf.image.resize(x, tf.shape(x)[1:3] + [3, 1], "bicubic"), (3, 2), antialias=True)
        return smoothed * tf.stop_gradient(tf.image.resize(x, (3, 2), "area"))

    assert_same_gradients(*around(resized, 4, 5))


def test_a_missing_pixel_spoils_only_those_that_it_spoils_in_tensorflow() -> None:
    def filtered(x: Any) -> dict[str, Any]:
        images = {
            "dilation": tf.nn.dilation2d(x, tf.zeros((2, 2, 2)), [1] * 4, "SAME", "NHWC", [1] * 4),
            "antialias": tf.image.resize(x, (4, 5), antialias=True),
            "crop": tf.image.crop_and_resize(x, [[0.0, 0.1, 0.9, 0.8]], [0], (5, 5), "nearest"),
        }
        for method in "area", "bicubic", "bilinear", "nearest":
            images[f"smaller, {method}"] = tf.image.resize(x, (4, 5), method)
            images[f"larger, {method}"] = tf.image.resize(x, (13, 11), method)
        return {name: tf.where(tf.math.is_finite(image), image, 99.0) for name, image in images.items()}

    x = floats(9, 7, 2)
    x[0, 2, 3, 0], x[1, 0, 0, 1], x[2, 7, 5, 0] = np.nan, np.nan, np.inf
    assert_same_logs(filtered, (x, None, None))


def test_a_histogram_has_the_bins_of_tensorflow_at_their_edges() -> None:
    edges = np.linspace(-1.2, 1.1, 24, dtype="float32").reshape(6, 4)
    assert_same_logs(lambda x: {"counts": tf.histogram_fixed_width(x, [-1.0, 1.0], 10)}, (edges, None, None))


def joined(*parts: Any) -> Any:
    return tf.concat([tf.reshape(tf.cast(part, "float32"), [-1]) for part in parts], 0)


def nearest_pixels(x: Any) -> Any:
    aligned = tf.compat.v1.image.resize_nearest_neighbor(x, (9, 4), align_corners=True)
    return joined(tf.image.resize(x, (7, 3), "nearest"), aligned)


def crops(x: Any) -> Any:
    """The boxes depend on the weights. One is mirrored, and one leaves the image."""
    boxes = [[0.1, 0.2, 0.7, 0.9], [0.8, 0.9, 0.3, 0.1], [-0.3, 0.4, 0.6, 1.3]] + 0.02 * tf.tanh(x[:3, 0, 0])
    settings = ((3, 4), "bilinear"), ((1, 2), "bilinear"), ((3, 4), "nearest")
    return joined(*(tf.image.crop_and_resize(x, boxes, [4, 0, 4], size, way, 2) for size, way in settings))


def windows(x: Any) -> Any:
    pooled = tf.nn.max_pool_with_argmax(x, 3, 2, "SAME")
    places = tf.nn.max_pool_with_argmax(x, 2, 2, "VALID", include_batch_in_index=True).argmax
    dilated = tf.nn.dilation2d(x, x[0, :2, :3] / 3, [1, 1, 2, 1], "SAME", "NHWC", [1, 2, 1, 1])
    eroded = tf.nn.erosion2d(x, tf.zeros((2, 2, 4)), [1, 1, 1, 1], "VALID", "NHWC", [1, 1, 1, 1])
    return joined(pooled.output * tf.sin(tf.cast(pooled.argmax, "float32")), places % 7, dilated, eroded)


def counts(x: Any) -> Any:
    classes = tf.argmax(x[:, 0, 0], -1, "int32")
    _, index, count = tf.unique_with_counts(classes)
    bins = tf.math.bincount(classes, minlength=5, maxlength=5), tf.histogram_fixed_width(x, [-1.0, 1.5], 4)
    return tf.reshape(joined(tf.gather(count, index), *bins), [15]) * tf.reduce_mean(x)


def sparse_products(x: Any) -> Any:
    sparse = tf.SparseTensor([[0, 1], [0, 4], [2, 1]], x[0, 0, 0, :3], [4, 5])
    product = tf.sparse.sparse_dense_matmul
    return joined(product(sparse, x[1, 0]), product(sparse, x[2, 0], adjoint_a=True, adjoint_b=True))


def groups(x: Any) -> Any:
    reductions = tf.math.segment_max, tf.math.segment_mean, tf.math.segment_min, tf.math.segment_sum
    segments = (tf.ensure_shape(reduce(x, [0, 0, 1, 1, 1, 3]), [4, *x.shape[1:]]) for reduce in reductions)
    parts = tf.dynamic_partition(x, tf.argmax(x[:, 0, 0], 1, "int32"), 4)
    return joined(*segments, *(tf.reduce_sum(tf.sin(part)) for part in parts))


@pytest.mark.parametrize("function", [nearest_pixels, crops, windows, counts, sparse_products, groups])
def test_operations_that_xla_lacks_have_the_gradients_of_tensorflow(function: Callable[[Any], Any]) -> None:
    assert_same_gradients(*around(function, 4, 5))


def test_a_variable_can_be_written_at_a_pointer() -> None:
    queue, pointer = tf.Variable(tf.ones((9, 4)), trainable=False), tf.Variable(1)

    def enqueue(x: Any) -> Any:
        result = x * tf.reduce_sum(queue * np.arange(9, dtype="float32")[:, None], 0)
        queue[pointer : pointer + 6].assign(x)
        queue[-pointer, 1:].assign(x[0, :3])
        queue[:, pointer - 1].assign(x[1, 1] * tf.range(9.0))
        pointer.assign_add(2)
        return result

    assert_same_training(*around(enqueue))


def test_loops_without_a_stated_bound_and_growing_arrays_are_unrolled() -> None:
    def decode(x: Any) -> Any:
        def advance(i: Any, h: Any, steps: Any) -> tuple[Any, Any, Any]:
            return i + 1, tf.tanh(h + x[:, i]), steps.write(i, h * x[:, i])

        start = 0, x[:, 0], tf.TensorArray("float32", 0, dynamic_size=True)
        _, h, steps = tf.while_loop(lambda i, *_: i < tf.shape(x)[1], advance, start)
        return tf.reshape(steps.stack(), [3, *h.shape]) + h

    @tf.function
    def powers(x: Any) -> Any:
        steps = tf.TensorArray("float32", 0, dynamic_size=True)
        for i in tf.range(3):
            steps = steps.write(steps.size(), tf.sin(x) ** tf.cast(i + 1, "float32"))
        return tf.reshape(steps.stack(), [3, *x.shape])

    def without_array(x: Any) -> Any:
        return tf.while_loop(lambda i, _: i < 3, lambda i, h: (i + 1, tf.sin(h) * x), (0, x))[1]

    assert_same_gradients(*around(without_array))
    assert_same_gradients(*around(decode, 3))
    assert_same_gradients(*around(powers))


def repeated(count: int, function: Callable[[Any], Any], x: Any, **options: Any) -> Any:
    return tf.while_loop(lambda i, _: i < count, lambda i, h: (i + 1, function(h)), (0, x), **options)[1]


def test_a_loop_without_back_propagation_has_no_gradient_beside_an_unrolled_one() -> None:
    assert_same_gradients(*around(lambda x: repeated(2, tf.sin, x) * repeated(3, tf.cos, x, back_prop=False)))


def test_the_probe_repeats_the_random_numbers_of_an_unrolled_loop() -> None:
    assert_same_gradients(*around(lambda x: noisy(repeated(3, lambda h: tf.nn.dropout(tf.sin(h), 0.2), x))))


def test_nested_loops_share_the_limit_on_unrolling(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_unrolling, "MOST_NESTED_ITERATIONS", 8)
    assert_same_gradients(*around(lambda x: repeated(2, lambda h: repeated(3, tf.sin, h), x)))
    assert "maximum_iterations" in refusal(*around(lambda x: repeated(3, lambda h: repeated(3, tf.sin, h), x)))


def test_geometric_augmentation_has_the_pixels_of_tensorflow() -> None:
    modes = [("reflect", "bilinear"), ("wrap", "nearest"), ("constant", "nearest")]
    warps = [layers.RandomRotation(0.4, fill, interpolation, fill_value=2.0) for fill, interpolation in modes]
    model = stack((7, 9, 2), *warps[:2], layers.Dense(2), warps[2], layers.Flatten(), layers.Dense(1))
    assert_same_gradients(model, (floats(7, 9, 2), floats(1), None))


def in_numpy(x: Any) -> Any:
    return x * tf.ensure_shape(tf.numpy_function(np.median, [x], "float32"), ())


def in_python(x: Any) -> Any:
    def call() -> Any:
        return tf.ensure_shape(tf.py_function(tf.sin, [x], "float32"), x.shape)

    return tf.cond(x[0, 0] > 0, call, lambda: x)


def sized_by_data(x: Any) -> Any:
    return x * tf.reduce_sum(tf.eye(tf.cast(x[0, 0], "int32")))


def without_bound(x: Any) -> Any:
    return tf.while_loop(lambda x: tf.reduce_max(x) > 0.1, lambda x: [x * x / 9], [x])[0]


def grows_by_the_data(x: Any) -> Any:
    start = 0, tf.TensorArray("float32", 0, dynamic_size=True)
    count = tf.argmax(x[0], output_type="int32") + 1
    steps = tf.while_loop(lambda i, _: i < count, lambda i, steps: (i + 1, steps.write(i, x)), start)[1]
    return tf.reshape(tf.reduce_sum(steps.stack(), 0), x.shape)


def grows_in_a_branch(x: Any) -> Any:
    empty = tf.TensorArray("float32", 0, dynamic_size=True)
    steps = tf.cond(x[0, 0] > 0, lambda: empty.write(0, x), lambda: empty.write(0, -x))
    return tf.reshape(tf.reduce_sum(steps.write(1, x).stack(), 0), x.shape)


def grows_without_gradient(x: Any) -> Any:
    start = 0, tf.TensorArray("float32", 0, dynamic_size=True)
    steps = tf.while_loop(lambda i, _: i < 2, lambda i, steps: (i + 1, steps.write(i, x)), start, back_prop=False)[1]
    return x * tf.reduce_sum(steps.stack())


@pytest.mark.parametrize(
    ("function", "reason"),
    [
        (in_numpy, "tf.numpy_function runs Python"),
        (in_python, "tf.py_function runs Python"),
        (lambda x: x + tf.strings.to_number(tf.strings.as_string(x)), "strings cannot be traced"),
        (sized_by_data, "a shape depends on the values of a tensor"),
        (without_bound, "maximum_iterations"),
        (lambda x: tf.dynamic_stitch([tf.argsort(x[:, 0])], [x]), "Use a sum of tf.scatter_nd"),
        (grows_by_the_data, "a TensorArray may grow only in a loop of at most 256 fixed iterations"),
        (grows_in_a_branch, "its operation TensorListResize"),
        (grows_without_gradient, "a TensorArray may not grow in a loop with back_prop=False"),
        (lambda x: x + tf.random.poisson([4], 1.0), "its operation RandomPoissonV2"),
    ],
)
def test_a_refusal_names_the_layer(function: Callable[[Any], Any], reason: str) -> None:
    part = refusal(*around(function, name="culprit"))
    assert part.startswith("Apply 'culprit': ") and reason in part


def test_a_variable_that_decides_a_shape_does_not_become_a_constant() -> None:
    size = tf.Variable(2)
    assert "a shape depends" in refusal(*around(lambda x: x * tf.reduce_sum(tf.eye(size + 0))))


def test_a_complex_variable_is_refused_with_advice() -> None:
    phase = tf.Variable(1j, name="phase")
    part = refusal(*around(lambda x: x * tf.cast(tf.math.imag(phase), "float32")))
    assert "phase" in part and "Keep its real and imaginary parts in two variables" in part


def test_a_lookup_table_is_refused() -> None:
    model = stack((2,), layers.IntegerLookup(vocabulary=[1, 2], name="ids"), layers.Embedding(3, 1))
    assert refusal(model, (integers(3, 2), floats(2, 1), None)).startswith("IntegerLookup 'ids': a lookup table")
