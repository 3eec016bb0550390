"""With machines=, each update pools the gradients of several of the program's own batches."""

import functools
import math
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import keras
import numpy as np
import pytest
from common import fit, flat, floats, hash_of, stack
from dlnode.keras import TranslationError, _pooling
from keras import callbacks, layers, ops, optimizers

pytestmark = pytest.mark.traced

MACHINES, BATCH = 3, 4
FAST_LINK = {"machines": MACHINES, "link": "100Gbit"}  # for exact gradients


def relative_error(truth: Any, guess: Any) -> Any:
    """A loss over the whole batch, which only a traced step has."""
    return ops.sum(ops.square(truth - guess)) / (1 + ops.sum(ops.square(truth)))


def own_mse(truth: Any, guess: Any) -> Any:
    return ops.mean(ops.square(truth - guess), axis=-1)


def network(optimizer: Any, loss: Any, *more: Any) -> Any:
    keras.utils.set_random_seed(2)
    return stack((3,), layers.Dense(5, "tanh"), *more, layers.Dense(1), optimizer=optimizer, loss=loss, metrics=["mae"])


def samples(count: int) -> tuple[Any, Any]:
    keras.utils.set_random_seed(3)
    return floats(count, 3), floats(count, 1)


def batches(x: Any, y: Any) -> list[tuple[Any, Any]]:
    return [(x[first : first + BATCH], y[first : first + BATCH]) for first in range(0, len(x), BATCH)]


def endless(x: Any, y: Any) -> Iterator[tuple[Any, Any]]:
    while True:
        yield from batches(x, y)


def data(x: Any, y: Any, is_fed: bool) -> dict[str, Any]:
    if not is_fed:
        return {"x": x, "y": y, "batch_size": BATCH, "shuffle": False, "validation_data": (x, y)}
    steps = len(batches(x, y))
    return {"x": endless(x, y), "steps_per_epoch": steps, "validation_data": endless(x, y), "validation_steps": steps}


def assert_near(got: Any, wanted: Any) -> None:
    assert np.linalg.norm(got - wanted) < 1e-3 * np.linalg.norm(wanted)


def assert_moved_alike(model: Any, peer: Any, start: Any) -> None:
    assert_near(flat(model.weights) - start, flat(peer.weights) - start)


@pytest.mark.parametrize(("loss", "is_fed"), [("mse", False), ("mse", True), (own_mse, False), (own_mse, True)])
def test_full_updates_are_those_of_a_large_batch_with_a_scaled_rate(loss: Any, is_fed: bool) -> None:
    schedule, factor = optimizers.schedules.CosineDecay(0.02, 18), math.sqrt(MACHINES)

    class Scaled(optimizers.schedules.LearningRateSchedule):  # type: ignore[misc]
        def __call__(self, update: Any) -> Any:
            return schedule(MACHINES * update) * (1 + (factor - 1) * ops.cast(update + 1, "float32") / 50)

    x, y = samples(3 * MACHINES * BATCH)
    model = network(optimizers.AdamW(schedule, 0.5, beta_2=0.99, global_clipnorm=0.3), loss)
    start = flat(model.weights)
    history = fit(model, **data(x, y, is_fed), epochs=2, **FAST_LINK).history
    peer = network(optimizers.AdamW(Scaled(), 0.5 * factor, beta_2=0.99**MACHINES, global_clipnorm=0.3), loss)
    wanted = peer.fit(x, y, MACHINES * BATCH, 2, verbose=0, validation_data=(x, y), shuffle=False).history
    assert_moved_alike(model, peer, start)
    assert flat([model.optimizer.iterations]) == 18
    assert model.optimizer.beta_2 == 0.99
    assert_near(flat(model.optimizer._velocities), flat(peer.optimizer._velocities))
    for key, values in wanted.items():
        np.testing.assert_allclose(history[key], values, rtol=1e-4, err_msg=key)


@pytest.mark.parametrize(("loss", "is_fed"), [("mse", False), (relative_error, False), (relative_error, True)])
def test_each_batch_has_its_own_normalization_and_loss_and_the_same_weight(loss: Any, is_fed: bool) -> None:
    x, y = samples(3 * BATCH + 2 if loss == "mse" else 4 * BATCH + 2)  # layers would weigh two batches by their sizes
    model = network(optimizers.SGD(0.1), loss, layers.BatchNormalization(momentum=0.9))
    peer = network(optimizers.SGD(0.1), loss, layers.BatchNormalization(momentum=0.9**MACHINES))
    start = flat(model.weights)
    fit(model, **data(x, y, is_fed), **FAST_LINK)
    for update, pooled in enumerate([batches(x, y)[:MACHINES], batches(x, y)[MACHINES:]]):
        before, results = peer.get_weights(), []
        for batch in pooled:
            peer.set_weights(before)
            peer.train_on_batch(*batch)
            results.append(peer.get_weights())
        factor = 1 + (MACHINES - 1) * (update + 1) / 250
        count = len(pooled)  # a traced average decays for each batch, and one of layers in proportion to the batches
        share = 1 if loss == "mse" else (1 - 0.9**count) / (1 - 0.9**MACHINES) * MACHINES / count
        for weight, old, *new in zip(peer.weights, before, *results):
            weight.assign(old + sum(value - old for value in new) * (factor if weight.trainable else share) / MACHINES)
    assert_moved_alike(model, peer, start)
    assert flat([model.optimizer.iterations]) == len(batches(x, y))


@pytest.mark.skipif(keras.backend.backend() != "tensorflow", reason="synchronized=True needs TensorFlow")
def test_a_synchronized_normalization_sees_only_its_own_batch() -> None:
    def train(synchronized: bool) -> Any:
        model = network("sgd", "mse", layers.BatchNormalization(synchronized=synchronized))
        fit(model, *samples(MACHINES * BATCH), BATCH, shuffle=False, **FAST_LINK)
        return flat(model.weights)

    np.testing.assert_array_equal(train(synchronized=True), train(synchronized=False))


@pytest.mark.parametrize("loss", ["mse", own_mse])
def test_decay_and_penalties_count_the_batches_of_a_short_update(loss: Any) -> None:
    rate, decay, penalty = 0.1, 0.5, 0.25
    layer = layers.Dense(1, use_bias=False, kernel_regularizer=keras.regularizers.L2(penalty))
    model = stack((3,), layer, optimizer=optimizers.SGD(rate, weight_decay=decay), loss=loss)
    wanted = flat(model.weights)
    x, y = samples((MACHINES + 1) * BATCH)
    fit(model, 0 * x, y, BATCH, **FAST_LINK)  # only the penalty has a gradient
    for update, count in enumerate([MACHINES, 1]):
        factor = 1 + (MACHINES - 1) * (update + 1) / 250
        wanted *= 1 - rate * factor * (decay + 2 * penalty) * count / MACHINES
    np.testing.assert_allclose(flat(model.weights), wanted, rtol=1e-5)


def test_arrays_of_a_batch_may_differ_in_length() -> None:
    class Triplets(keras.Model):  # type: ignore[misc]
        def __init__(self) -> None:
            super().__init__()
            self.dense = layers.Dense(1, kernel_initializer="ones")

        def call(self, x: Any) -> Any:
            return ops.sum(ops.reshape(self.dense(x), (-1, 3, 1)), axis=1)

    def train(shape: tuple[int, ...]) -> Any:
        model = Triplets()
        model.compile("sgd", own_mse)
        fed = ((floats(3 * BATCH, 2).reshape(shape), floats(BATCH, 1)) for _ in range(MACHINES))
        keras.utils.set_random_seed(5)
        fit(model, fed, steps_per_epoch=MACHINES, **FAST_LINK)
        return flat(model.weights)

    np.testing.assert_allclose(train((3 * BATCH, 2)), train((BATCH, 3, 2)), rtol=1e-5)


def test_batches_of_several_shapes_give_one_model_on_any_nodes(capsys: Any) -> None:
    def train(**where: Any) -> Any:
        keras.utils.set_random_seed(4)
        parts = layers.Dense(64), layers.Dropout(0.3), layers.GlobalMaxPooling1D(), layers.Dense(64), layers.Dense(1)
        model = stack((None, 3), *parts, loss=own_mse)
        sequences = ((floats(BATCH, 2 + step % 2, 3), floats(BATCH, 1)) for step in range(14))
        return hash_of(fit(model, sequences, steps_per_epoch=7, epochs=2, machines=MACHINES, link="1Mbit", **where))

    assert train() == train(nodes=2, flags=["--no-standby"])
    said = capsys.readouterr().err
    assert "pools the gradients of 3 batches of 4 samples" in said
    assert "1.73 times the program's" in said
    assert "4 bits" in said


class Recorder(callbacks.Callback):  # type: ignore[misc]
    def __init__(self, interrupted_epoch: int | None = None) -> None:
        super().__init__()
        self.interrupted_epoch = interrupted_epoch
        self.calls: list[str] = []

    def on_train_batch_begin(self, batch: int, logs: Any = None) -> None:
        self.calls.append(f"({batch}")

    def on_train_batch_end(self, batch: int, logs: Any = None) -> None:
        self.calls.append(f"{batch})")

    def on_test_batch_end(self, batch: int, logs: Any = None) -> None:
        self.calls.append(f"v{batch}")

    def on_epoch_end(self, epoch: int, logs: Any = None) -> None:
        if epoch == self.interrupted_epoch:
            raise KeyboardInterrupt


@pytest.mark.parametrize("loss", ["mse", own_mse])
def test_hooks_count_batches_and_an_interrupted_fit_resumes(loss: Any, tmp_path: Path) -> None:
    x, y = samples(5 * BATCH)

    def train(recorder: Recorder, **where: Any) -> Any:
        halving = callbacks.LearningRateScheduler(lambda epoch: 0.1 / 2**epoch)
        model = network("rmsprop", loss, layers.Dropout(0.2, seed=5))
        return fit(model, **data(x, y, True), epochs=3, callbacks=[halving, recorder], **FAST_LINK, **where)

    straight = train(recorder := Recorder())
    assert recorder.calls == 3 * ["(0", "2)", "(3", "4)", "v2", "v4"]
    np.testing.assert_allclose(straight.history["learning_rate"], [0.1, 0.05, 0.025])
    with pytest.raises(KeyboardInterrupt):
        train(Recorder(interrupted_epoch=1), dir=tmp_path)
    assert hash_of(train(Recorder(), dir=tmp_path)) == hash_of(straight)
    assert len(list(tmp_path.glob("fit-*"))) == 1


@pytest.mark.parametrize(("loss", "is_fed"), [("mse", False), ("mse", True), (own_mse, False), (own_mse, True)])
def test_a_plateau_lowers_the_rate_and_then_stops_with_the_best_weights(loss: Any, is_fed: bool) -> None:
    x, y = samples(5 * BATCH)
    never_better = {"monitor": "val_loss", "min_delta": 1e9}
    lowering = callbacks.ReduceLROnPlateau(factor=0.5, patience=1, **never_better)
    stopping = callbacks.EarlyStopping(patience=3, restore_best_weights=True, **never_better)
    model, peer = (network(optimizers.Adam(0.01), loss) for _ in range(2))
    history = fit(model, **data(x, y, is_fed), epochs=9, callbacks=[lowering, stopping], **FAST_LINK).history
    np.testing.assert_allclose(history["learning_rate"], [0.01, 0.01, 0.005, 0.0025], rtol=1e-6)
    fit(peer, **data(x, y, is_fed), epochs=1, **FAST_LINK)
    np.testing.assert_array_equal(flat(model.weights), flat(peer.weights))


def test_a_source_that_fails_within_an_update_ends_the_fit() -> None:
    def failing() -> Iterator[tuple[Any, Any]]:
        yield from batches(*samples(7 * BATCH))
        raise OSError("the disk is gone")

    with pytest.raises(OSError, match="the disk is gone"):
        fit(network("sgd", "mse"), failing(), steps_per_epoch=9, **FAST_LINK)


def test_a_scaled_loss_and_a_moving_average_count_batches_too() -> None:
    x, y = samples(6 * BATCH)
    plain, scaled = (optimizers.Adam(use_ema=True, ema_momentum=0.9) for _ in range(2))
    peer, model = network(plain, own_mse), network(optimizers.LossScaleOptimizer(scaled), own_mse)
    start = flat(model.weights)
    for one in peer, model:
        fit(one, **data(x, y, False), epochs=2, **FAST_LINK)
    assert_moved_alike(model, peer, start)
    assert flat([scaled.iterations]) == 12


@pytest.mark.parametrize("frequency", [None, 2 * MACHINES])
def test_the_average_of_an_optimizer_counts_batches(frequency: int | None) -> None:
    rate, momentum = 0.1, 0.8
    optimizer = optimizers.SGD(rate, use_ema=True, ema_momentum=momentum, ema_overwrite_frequency=frequency)
    layer = layers.Dense(1, use_bias=False, kernel_initializer="zeros")
    model = stack((1,), layer, optimizer=optimizer, loss=lambda _, guess: -guess)  # the gradient is always -1
    ones = np.ones(((2 * MACHINES + 1) * BATCH, 1), "float32")
    fit(model, ones, ones, BATCH, **FAST_LINK)
    weight = average = 0.0
    for update, count in enumerate([MACHINES, MACHINES, 1]):
        weight += rate * (1 + (MACHINES - 1) * (update + 1) / 250) * count / MACHINES
        average = weight + (average - weight) * momentum**count if update else weight
        if frequency == (update + 1) * MACHINES:
            weight = average
    np.testing.assert_allclose(flat(model.weights), [average], rtol=1e-5)  # a fit ends with the average


class Teacher(keras.Model):  # type: ignore[misc]
    """Keeps a moving average of its student's kernel, and anneals a temperature."""

    def __init__(self) -> None:
        super().__init__()
        self.student = layers.Dense(1)
        self.student.build((None, 3))
        self.average = self.add_weight((3, 1), "zeros", trainable=False)
        self.temperature = self.add_weight((), "ones", trainable=False)
        self.calls = self.add_weight((), "zeros", "int32", trainable=False)

    def call(self, x: Any) -> Any:
        self.average.assign(0.9 * self.average + 0.1 * self.student.kernel)
        self.calls.assign_add(1)
        self.temperature.assign(ops.where(self.calls % 3 == 0, 0.8, 1.0) * self.temperature)
        return self.student(x) / self.temperature


def test_variables_that_advance_by_themselves_count_batches() -> None:
    model = Teacher()
    model.compile(optimizers.SGD(0.0), "mse")
    model(floats(1, 3))
    fit(model, *samples(5 * BATCH), BATCH, **FAST_LINK)
    np.testing.assert_allclose(flat([model.temperature, model.calls]), [0.8**2, 6], rtol=1e-5)
    np.testing.assert_allclose(flat([model.average]), (1 - 0.9**6) * flat([model.student.kernel]), rtol=1e-5)


class Follower(layers.Layer):  # type: ignore[misc]
    """Keeps a moving average and a copy of its normalization's moving mean."""

    def build(self, shape: Any) -> None:
        self.normalization = layers.BatchNormalization(momentum=0.5)
        self.normalization.build(shape)
        self.average = self.add_weight(shape[-1:], "zeros", trainable=False)
        self.copy = self.add_weight(shape[-1:], "zeros", trainable=False)

    def call(self, x: Any, training: bool = False) -> Any:
        x = self.normalization(x, training=training)
        if training:
            self.average.assign(0.9 * self.average + 0.1 * self.normalization.moving_mean)
            self.copy.assign(self.normalization.moving_mean)
        return x


def test_variables_that_follow_moving_statistics_count_batches() -> None:
    model = stack((3,), follower := Follower(), layers.Dense(1))
    x, y = samples((MACHINES + 2) * BATCH)
    fit(model, x, y, BATCH, shuffle=False, **FAST_LINK)
    mean = average = np.zeros(3)
    for pooled in np.split(x, [MACHINES * BATCH]):
        count = len(pooled) // BATCH
        mean = mean + (1 - 0.5**count) * (pooled.mean(axis=0) - mean)
        average = mean + (average - mean) * 0.9**count
    got = flat([follower.normalization.moving_mean, follower.copy, follower.average])
    np.testing.assert_allclose(got, np.concatenate([mean, mean, average]), atol=1e-6)


class Queue(layers.Layer):  # type: ignore[misc]
    def build(self, shape: Any) -> None:
        self.recent = self.add_weight((2 * BATCH, shape[-1]), "zeros", trainable=False, name="recent")

    def call(self, x: Any) -> Any:
        self.recent.assign(ops.concatenate([ops.stop_gradient(x), self.recent])[: 2 * BATCH])
        return x


def test_a_queue_gets_the_batches_in_their_order() -> None:
    model = stack((3,), queue := Queue(), layers.Dense(1))
    x, y = samples((MACHINES + 2) * BATCH)
    fit(model, x, y, BATCH, shuffle=False, **FAST_LINK)
    np.testing.assert_array_equal(flat([queue.recent]), np.concatenate([x[-BATCH:], x[-2 * BATCH : -BATCH]]).ravel())


def test_each_batch_sees_its_own_iterations() -> None:
    class Periodic(keras.Sequential):  # type: ignore[misc]
        def compute_loss(self, x: Any = None, y: Any = None, y_pred: Any = None, *_: Any, **__: Any) -> Any:
            return ops.where(self.optimizer.iterations % MACHINES == 1, -ops.mean(y_pred), 0.0)

    model = Periodic([keras.Input((1,)), layers.Dense(1, use_bias=False, kernel_initializer="zeros")])
    model.compile(optimizers.SGD(1.0), "mse")
    ones = np.ones((MACHINES * BATCH, 1), "float32")
    fit(model, ones, ones, BATCH, **FAST_LINK)
    np.testing.assert_allclose(flat(model.weights), [(1 + (MACHINES - 1) / 250) / MACHINES], rtol=1e-5)


@pytest.mark.parametrize("is_traced", [False, True])
def test_short_updates_do_not_outrun_the_correction_of_adam(is_traced: bool) -> None:
    """Each batch has the gradient -1. The reference is Keras' Adam, which counts the updates."""
    rate, layer = 0.01, layers.Dense(1, use_bias=False, kernel_initializer="zeros")
    loss = (lambda truth, guess: truth - guess) if is_traced else "mae"
    model = stack((1,), layer, optimizer=optimizers.Adam(rate), loss=loss)
    ones = np.ones(((MACHINES + 1) * BATCH, 1), "float32")
    fit(model, ones, ones, BATCH, epochs=4, **FAST_LINK)
    peer, weight, done = optimizers.Adam(beta_2=0.999**MACHINES), keras.Variable([0.0]), 0
    for count in [MACHINES, 1] * 4:
        peer.learning_rate = rate * (1 + (math.sqrt(MACHINES) - 1) * (done // MACHINES + 1) / 50)
        peer.apply([ops.full((1,), -count / MACHINES)], [weight])
        done += count
    np.testing.assert_allclose(flat(model.weights), flat([weight]), rtol=0.015)


@pytest.mark.long
@pytest.mark.parametrize("loss", ["mse", own_mse])
def test_steps_that_overshoot_lower_the_factor_also_in_the_next_fit(loss: Any) -> None:
    """The rate is stable on this parabola, but each update with the whole factor would multiply the weight by -2.6."""
    layer = layers.Dense(1, use_bias=False, kernel_initializer="ones")
    model = stack((1,), layer, optimizer=optimizers.SGD(0.6), loss=loss)
    ones = np.ones((12 * MACHINES * BATCH, 1), "float32")

    def train(*epochs: int) -> Any:
        layer.kernel.assign([[1.0]])
        model.optimizer.iterations.assign(3000)  # the warm-up is over
        for count in epochs:
            fit(model, ones, 0 * ones, BATCH, count, **FAST_LINK)
        return flat(model.weights)

    at_once = train(2)
    assert abs(at_once) < 1e-3
    assert train(1, 1) == pytest.approx(at_once, rel=1e-4 if loss == "mse" else 0, abs=0)  # layers choose new grids


@pytest.mark.long
def test_translated_and_traced_models_have_the_same_limit() -> None:
    """Each has its own code for the rule. The kernel has more elements than the sample."""
    keras.utils.set_random_seed(3)
    x, y = floats(10 * MACHINES * BATCH, 400) / 100 + 0.1, floats(10 * MACHINES * BATCH, 3) / 100 + 1
    memories = []
    for loss in "mse", own_mse:
        keras.utils.set_random_seed(2)
        model = stack((400,), layers.Dense(3), optimizer=optimizers.SGD(0.22), loss=loss)
        model.optimizer.iterations.assign(3000)
        fit(model, x, y, BATCH, shuffle=False, **FAST_LINK)
        memories.append(flat([_pooling.memory_of(model.optimizer)]))
    translated, traced = memories
    assert 1.1 < traced[0] < MACHINES - 0.1
    np.testing.assert_allclose(translated[:4], traced[:4], rtol=1e-3)
    assert_near(translated[4:], traced[4:])


class Carried(layers.Layer):  # type: ignore[misc]
    def build(self, shape: Any) -> None:
        self.recent = self.add_weight((shape[-1], shape[-1]), "ones", trainable=False, name="recent")

    def call(self, x: Any) -> Any:
        x = ops.tanh(x @ self.recent)
        self.recent.assign(ops.stop_gradient(ops.transpose(x) @ x))
        return x


def stateful() -> Any:
    model = keras.Sequential([keras.Input((3,), BATCH), layers.Reshape((3, 1)), layers.SimpleRNN(1, stateful=True)])
    model.compile("adam", "mse")
    return model


REFUSED: dict[str, Callable[[], Any]] = {
    "carried.*/recent cannot be pooled, because each batch needs": lambda: stack((3,), Carried(), layers.Dense(1)),
    "SimpleRNN.*its state passes from batch to batch": stateful,
    "gradient_accumulation_steps": lambda: network(optimizers.SGD(gradient_accumulation_steps=2), "mse"),
}


@pytest.mark.parametrize("cause", REFUSED)
def test_what_cannot_be_pooled_is_refused_by_name(cause: str) -> None:
    train = functools.partial(fit, REFUSED[cause](), *samples(6 * BATCH), BATCH, shuffle=False)
    with pytest.raises(TranslationError, match=cause):
        train(**FAST_LINK)
