"""Data that Python reads while the nodes train."""

import itertools
import json
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import keras
import numpy as np
import pytest
import tensorflow as tf
from common import assert_same_training, fit, flat, floats, hash_of, regression, stack, tokens
from dlnode._data import _blocks, _encoding, _pace
from dlnode.keras import DifferenceWarning, ProgramError
from dlnode.keras._callbacks._follow import REMEDIES
from keras import callbacks, layers
from keras.src.legacy.preprocessing.image import ImageDataGenerator

slices = tf.data.Dataset.from_tensor_slices


def uneven(seed: int) -> Iterator[Any]:
    """Yield batches of 1 to 11 samples without end."""
    random = np.random.default_rng(seed)
    while True:
        x = random.normal(size=(random.integers(1, 12), 3)).astype("float32")
        yield x, np.sin(x[:, :1]), random.uniform(size=len(x)).astype("float32")


def is_fed(directory: Path) -> bool:
    return "feed:" in (directory / "fit-1" / "job.yaml").read_text()


class Noisy(keras.utils.PyDataset):
    """Records its random batches, and the calls of its hooks."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self.calls: list[str] = []
        self.epochs: list[dict[int, Any]] = [{}]

    def __len__(self) -> int:
        return 3

    def __getitem__(self, index: int) -> Any:
        self.epochs[-1][index] = floats(4 + index, 3), floats(4 + index, 1)
        return self.epochs[-1][index]

    def on_epoch_begin(self) -> None:
        self.calls.append("begin")

    def on_epoch_end(self) -> None:
        self.calls.append("end")
        self.epochs.append({})


def test_a_random_dataset_trains_as_keras_does_on_the_batches_that_it_has_yielded(costly_seed: int) -> None:
    model, peer, data, other = regression()[0], regression()[0], Noisy(), Noisy()
    start = flat(model.weights)
    keras.utils.set_random_seed(costly_seed)
    history = fit(model, data, epochs=3).history
    recorded = [batch for epoch in data.epochs[1:] for batch in epoch.values()]
    wanted = peer.fit((batch for batch in recorded), steps_per_epoch=3, epochs=3, verbose=0, shuffle=False).history
    np.testing.assert_allclose(history["loss"], wanted["loss"], rtol=1e-4)
    assert np.linalg.norm(flat(model.weights) - flat(peer.weights)) < 1e-3 * np.linalg.norm(flat(peer.weights) - start)
    regression()[0].fit(other, epochs=3, verbose=0)
    assert data.calls == other.calls


def test_generators_with_uneven_batches_and_a_schedule() -> None:
    def program() -> Any:
        rate = keras.optimizers.schedules.ExponentialDecay(0.05, 3, 0.5)
        model = stack((3,), layers.Dense(6), layers.BatchNormalization(), layers.Dense(1), metrics=["mae"])
        model.compile(keras.optimizers.SGD(rate), "mse", metrics=["mae", keras.metrics.RootMeanSquaredError()])
        held_out = list(itertools.islice(uneven(2), 4))
        validation = {"validation_data": Plain(held_out.__getitem__), "validation_steps": 3, "validation_freq": [1, 3]}
        return model, {"x": uneven(1), "steps_per_epoch": 5, "epochs": 3, **validation}

    assert_same_training(program, second=fit)


def test_a_generator_may_reuse_its_arrays() -> None:
    def reusing() -> Iterator[Any]:
        buffer = np.zeros((4, 3), "float32")
        for x, y in batches:
            buffer[:] = x
            yield buffer, y

    batches = [(floats(4, 3), np.random.randint(3, size=4)) for _ in range(9)]
    hashes = {hash_of(fit(regression()[0], data, steps_per_epoch=9)) for data in (reusing(), iter(batches))}
    assert len(hashes) == 1


def test_each_validation_continues_its_generator() -> None:
    model, x, y = regression("sgd")
    model.optimizer.learning_rate = 0.0
    history = fit(model, x, y, epochs=2, validation_data=(batch[:2] for batch in uneven(2)), validation_steps=3).history
    batches = [batch[:2] for batch in itertools.islice(uneven(2), 6)]
    wanted = [model.evaluate(*map(np.concatenate, zip(*batches[at : at + 3])), verbose=0) for at in (0, 3)]
    np.testing.assert_allclose(history["val_loss"], wanted, rtol=1e-5)


def test_a_masked_loss_is_the_mean_of_each_batch() -> None:
    def program() -> Any:
        parts = layers.Embedding(9, 4, mask_zero=True), layers.GRU(3, return_sequences=True), layers.Dense(1)
        batches = [(tokens(size, 5), floats(size, 5, 1)) for size in (3, 9, 5)]
        validation = {"validation_data": (tokens(10, 5), floats(10, 5, 1)), "validation_batch_size": 4}
        return stack((5,), *parts), {"x": (batch for batch in batches * 2), "steps_per_epoch": 3, **validation}

    assert_same_training(program)


def test_an_endless_dataset_with_rates_for_epochs_and_early_stopping() -> None:
    def program() -> Any:
        model, x, y = regression()
        deciding = [callbacks.EarlyStopping("loss", min_delta=9, patience=2, restore_best_weights=True)]
        deciding.append(callbacks.LearningRateScheduler(lambda epoch, rate: rate / 2))
        data = slices((x, y)).repeat().filter(lambda x, y: True).batch(7)
        return model, {"x": data, "steps_per_epoch": 4, "epochs": 9, "callbacks": deciding}

    assert_same_training(program)


def test_the_plateau_lowers_the_rate_of_a_feed() -> None:
    def program() -> Any:
        plateau = callbacks.ReduceLROnPlateau("loss", factor=0.5, patience=1, min_delta=9)
        return regression()[0], {"x": uneven(3), "steps_per_epoch": 2, "epochs": 4, "callbacks": [plateau]}

    assert_same_training(program)


class Plain(keras.utils.PyDataset):
    def __init__(self, read: Callable[[int], Any], **options: Any) -> None:
        super().__init__(**options)
        self.read = read

    def __len__(self) -> int:
        return 4

    def __getitem__(self, index: int) -> Any:
        return self.read(index)


def noisy(x: Any, y: Any) -> Any:
    return x + tf.random.normal(tf.shape(x)), y


SOURCES: dict[str, tuple[bool, Callable[[Any, Any], Any]]] = {
    "a shuffled dataset": (False, lambda x, y: slices((x, y)).shuffle(40).batch(8).map(lambda x, y: (2 * x, y))),
    "a cached random one": (False, lambda x, y: slices((x, y)).map(noisy).cache().batch(8)),
    "a random one": (True, lambda x, y: slices((x, y)).map(noisy).batch(8).prefetch(2)),
    "one that takes other samples": (True, lambda x, y: slices((x, y)).shuffle(40).take(16).batch(8)),
    "a small shuffle buffer": (True, lambda x, y: slices((x, y)).shuffle(39).batch(8)),
    "a dropped remainder": (True, lambda x, y: slices((x, y)).shuffle(40).batch(13, drop_remainder=True)),
    "no remainder to drop": (False, lambda x, y: slices((x, y)).shuffle(40).batch(8, drop_remainder=True)),
    "shuffled groups": (True, lambda x, y: slices((x, y)).batch(4).shuffle(10).unbatch().batch(8)),
    "a cached order": (False, lambda x, y: slices((x, y)).shuffle(9).cache().batch(8)),
    "a PyDataset whose batches Keras shuffles": (True, lambda x, y: Plain(lambda i: (x[i::4], y[i::4]))),
    "one with uneven batches": (True, lambda x, y: Plain(lambda i: (x[: 9 - i], y[: 9 - i]))),
    "a random one with workers": (True, lambda x, y: Plain(lambda i: (floats(8, 3), y[:8]), workers=2)),
}


@pytest.mark.parametrize("name", SOURCES)
def test_only_data_that_may_change_is_fed(name: str, tmp_path: Path) -> None:
    model, x, y = regression()
    assert len(fit(model, SOURCES[name][1](x, y), epochs=2, dir=tmp_path).epoch) == 2
    assert is_fed(tmp_path) == SOURCES[name][0]
    assert not (tmp_path / "fit-1" / "checkpoints" / "feed").exists()


def test_a_dataset_that_can_be_read_once_loses_no_batch_and_ends_the_fit() -> None:
    model, batches = regression()[0], (batch[:2] for batch in itertools.islice(uneven(1), 7))
    signature = tf.TensorSpec((None, 3)), tf.TensorSpec((None, 1))
    with pytest.warns(DifferenceWarning, match="no batches left after epoch 2"):
        data = tf.data.Dataset.from_generator(lambda: batches, output_signature=signature)
        history = fit(model, data, steps_per_epoch=4, epochs=5)
    assert history.epoch == [0, 1] and hash_of(history)
    assert flat([model.optimizer.iterations]) == 7


class Shift(layers.Layer):
    """Branches on `training`, which the table of layers cannot express."""

    def compute_output_shape(self, shape: Any) -> Any:
        return shape

    def call(self, x: Any, training: bool = False) -> Any:
        return keras.ops.roll(x, 1, axis=1) if training else x


@pytest.mark.parametrize("first", [lambda: layers.RandomCrop(4, 4), Shift, lambda: layers.Lambda(keras.ops.sin)])
def test_keras_computes_the_leading_layers_that_dlnode_lacks(first: Callable[[], Any]) -> None:
    def program() -> Any:
        is_cropped = isinstance(layer := first(), layers.RandomCrop)
        x = floats(12, 1, 1, 2) * np.ones((6, 6, 1), "float32") if is_cropped else floats(12, 6, 6, 2)
        flatten = layers.GlobalAveragePooling2D() if is_cropped else layers.Flatten()
        model = stack((6, 6, 2), layers.Rescaling(0.5), layer, flatten, layers.Dense(1))
        return model, {"x": x, "y": floats(12), "batch_size": 5, "validation_split": 0.25}

    assert_same_training(program)


def test_any_option_of_an_image_generator() -> None:
    x, y = np.abs(floats(10, 4, 4, 3)), floats(10)

    def program() -> Any:
        images = ImageDataGenerator(channel_shift_range=1e-6, width_shift_range=[0]).flow(x, y, 4, shuffle=False)
        return stack((4, 4, 3), layers.Flatten(), layers.Dense(1)), {"x": images}

    assert_same_training(program)


def failing(batches: Iterator[Any], count: int, error: BaseException) -> Iterator[Any]:
    yield from itertools.islice(batches, count)
    raise error


def test_an_error_of_the_source_leaves_the_weights_of_its_batches_and_the_run_resumes(tmp_path: Path) -> None:
    def train(batches: Iterator[Any], steps: int = 6, epochs: int = 4, **where: Any) -> Any:
        models.append(stack((3,), layers.Dense(8), layers.Dropout(0.2), layers.Dense(1)))
        hooks = [callbacks.LearningRateScheduler(lambda epoch: 0.01)]
        return hash_of(fit(models[-1], batches, steps_per_epoch=steps, epochs=epochs, callbacks=hooks, **where))

    models: list[Any] = []
    keras.utils.set_random_seed(1)
    wanted = train(uneven(1))
    keras.utils.set_random_seed(1)
    train(uneven(1), steps=15, epochs=1)
    keras.utils.set_random_seed(1)
    with pytest.raises(KeyError, match="lost"):
        train(failing(uneven(1), 15, KeyError("lost")), dir=tmp_path)
    assert np.array_equal(flat(models[-1].weights), flat(models[-2].weights))
    keras.utils.set_random_seed(1)
    assert train(uneven(1), dir=tmp_path, nodes=3) == wanted
    assert not (tmp_path / "fit-2").exists()


def test_a_resumed_source_that_is_random_skips_only_within_its_epoch(tmp_path: Path, capsys: Any) -> None:
    with pytest.raises(KeyError):
        fit(regression()[0], failing(uneven(1), 15, KeyError()), steps_per_epoch=6, epochs=4, dir=tmp_path)
    model, read = regression()[0], itertools.count()
    other = (batch for batch, _ in zip(uneven(2), read))
    fit(model, other, steps_per_epoch=6, epochs=4, dir=tmp_path, same_data=True)
    assert "are not read again" in capsys.readouterr().err
    assert flat([model.optimizer.iterations]) == 24
    assert next(read) == 2 + 12  # Keras peeks at two batches, which it gives again after the first was compared


def test_a_full_feed_forces_checkpoints(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_blocks, "LEAST_SAVE_BYTES", 40_000)
    sizes = []

    def batches() -> Iterator[Any]:
        while True:
            sizes.append(sum(path.stat().st_size for path in tmp_path.glob("fit-1/checkpoints/feed/*")))
            yield floats(1000, 3), floats(1000, 1)

    fit(regression()[0], batches(), steps_per_epoch=40, dir=tmp_path, nodes=2)
    assert 0 < max(sizes) < 3 * (40_000 + 17_000)


@pytest.mark.parametrize(
    ("state_bytes", "most_bytes", "wanted"),
    [(10**6, 10**6, [10, 20, 30, 40, 50, 60]), (10**9, 10**6, [25, 50]), (10**9, 1500, [15, 30, 45, 60])],
)
def test_a_large_state_rests_between_checkpoints_while_the_disk_has_room(
    state_bytes: int, most_bytes: int, wanted: list[int], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    clock = SimpleNamespace(now=0.0, monotonic=lambda: clock.now)
    monkeypatch.setattr(_blocks, "time", clock)
    writer = _blocks.Writer(tmp_path, _blocks.Layout([], True, False), 1000, state_bytes, most_bytes)
    for _ in range(60):
        clock.now += 20.1
        writer.append(_encoding.Tensors([np.zeros(100, "uint8")], 1, is_for_step=True).divided(1), 0)
    assert list(writer.saves) == wanted


@pytest.mark.parametrize("uses_blake3", [False, True])
@pytest.mark.parametrize("name", ["000000000001.block", f"{_encoding.hash_of([b'second']).hex()}.program"])
def test_a_block_is_written_again_if_it_or_its_program_is_truncated(
    name: str, uses_blake3: bool, tmp_path: Path
) -> None:
    layout, arrays = _blocks.Layout([3, 1], True, False), [floats(2, 3), np.arange(5)]
    writer = _blocks.Writer(tmp_path, layout, 1 << 20)
    for program in b"first", b"second", b"":
        batch = _encoding.Tensors(arrays, 2, program, is_for_step=True, uses_blake3=uses_blake3)
        writer.append(batch.divided(1), _encoding.Flags.IS_LAST)
    assert _blocks.Writer(tmp_path, layout, 1 << 20).position == writer.position
    truncated = writer.directory / name
    truncated.write_bytes(truncated.read_bytes()[:-1])
    assert _blocks.Writer(tmp_path, layout, 1 << 20).position.epoch == 2
    assert len(list(writer.directory.glob("*.block"))) == 1


@pytest.mark.parametrize(
    ("bad", "error", "text"),
    [
        ((np.full((2, 3), np.nan), floats(2, 1)), ValueError, "a later batch of x: its sample 0 .* not finite"),
        ((floats(2, 3), np.full((2, 1), 1e38)), ProgramError, "step 5.*not finite"),
        ((floats(2, 4), floats(2, 1)), ValueError, "a later batch of x.*shapes"),
        ((floats(2, 3), floats(3, 1)), ValueError, "different numbers of samples"),
    ],
)
def test_an_invalid_batch_is_named_and_does_not_keep_the_run_from_resuming(
    bad: Any, error: type[Exception], text: str, tmp_path: Path
) -> None:
    good = [(floats(4, 3), floats(4, 1))] * 8
    with pytest.raises(error, match=text):
        fit(regression()[0], iter([*good[:5], bad, *good]), steps_per_epoch=8, dir=tmp_path)
    fit(regression()[0], iter(good), steps_per_epoch=8, dir=tmp_path)
    assert json.loads((tmp_path / "fit-1" / "fit.json").read_text())["result"]


def test_machines_follows_a_dataset_that_its_hook_changes() -> None:
    class Growing(Plain):
        level = 1

        def on_epoch_end(self) -> None:
            self.level += 1

    def losses(train: Callable[..., Any], **options: Any) -> Any:
        model, x, y = regression(keras.optimizers.SGD(0.0))  # so that pooling changes no loss
        data: Any = Growing(lambda i: (x[i::4], data.level * y[i::4]))
        return train(model, data, epochs=2, verbose=0, **options).history["loss"]

    np.testing.assert_allclose(losses(fit, machines=2), losses(keras.Model.fit), rtol=1e-5)


def test_the_advice_names_the_source_or_the_link() -> None:
    shapes, writer = {b"short", b"long"}, SimpleNamespace(bytes=10, image_bytes=9)

    def advice(waited: float, reading: float, copying: float = 0, tracing: float = 0, is_full: bool = False) -> str:
        feeder: Any = SimpleNamespace(samples=1000, seconds=reading, last_step=None, has_been_full=is_full)
        feeder.has_lacked_space, feeder.writer = False, writer
        feeder.position, feeder.tracing_seconds, feeder.programs = _blocks.Position(), tracing, shapes
        pace, texts = _pace.Pace(feeder, True, REMEDIES), []
        for turn in range(3):  # the nodes had waited for an hour before this process began
            feed = {"samples": 1000 * turn, "seconds": 2 * turn, "waited_seconds": 3600 + waited * turn}
            feed["copy_seconds"] = copying * turn
            texts.append(pace.advice({"node": "a", "generation": 0, "step": 1 + turn, "feed": feed}, 0) or "")
        assert sum(map(bool, texts)) <= 1
        return "".join(texts)

    assert advice(0.6, 3) == ""
    assert "80% of the time: they could train on 500 samples/s, but Python reads 100." in advice(8, 10)
    assert "Python reads 100." in advice(8, 10, copying=8)
    assert "the link from Python carries 100." in advice(8, 6, copying=8)
    assert "Python traces a step for each new shape" in advice(8, 0.1, tracing=10)
    assert "a faster disk" in advice(8, 1, copying=1, is_full=True)
    assert "speed up its callbacks" in advice(8, 1, copying=1)
    assert "256 levels" in advice(8, 6, copying=8)
    writer.image_bytes = 0
    assert "256 levels" not in advice(8, 6, copying=8)
    shapes.pop()
    assert "shape" not in advice(8, 0.1, tracing=10)


def test_a_wait_for_a_lost_node_gives_no_advice() -> None:
    feeder: Any = SimpleNamespace(position=_blocks.Position(), has_lacked_space=False)
    pace = _pace.Pace(feeder, True, REMEDIES)
    for generation, step, waited in (1, 1, 0), (1, 2, 0), (2, 2, 0), (2, 3, 15), (2, 9, 15):
        feed = {"samples": 1000 * step, "seconds": step, "waited_seconds": waited, "copy_seconds": 0}
        assert not pace.advice({"node": "a", "generation": generation, "step": step, "feed": feed}, 0)
