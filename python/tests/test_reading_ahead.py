"""A feed reads ahead of the nodes, and the user's code must not notice that."""

import itertools
import os
import signal
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import dlnode.keras
import keras
import numpy as np
import pytest
from common import assert_same_training, fit, flat, hash_of, regression
from dlnode.keras._data._sharing import shared_state
from keras import callbacks

QUIET: dict[str, Any] = {"verbose": 0, "shuffle": False}


def numbered(x: Any, y: Any, count: int | None = None) -> Iterator[Any]:
    """Yield batches that all differ, in one array that is reused."""
    buffer = np.zeros((4, 3), "float32")
    for index in itertools.islice(itertools.count(), count):
        buffer[:] = x[index % 10 :: 10] + index / 100
        yield buffer, y[index % 10 :: 10]


def copies(batches: Iterator[Any]) -> Iterator[Any]:
    return ((x.copy(), y) for x, y in batches)


def trained_by_keras(batches: Iterator[Any], steps: int) -> Any:
    model = regression("sgd")[0]
    if steps:
        model.fit(copies(batches), steps_per_epoch=steps, **QUIET)
    return flat(model.weights)


class Items(keras.utils.PyDataset):  # type: ignore[misc]
    def __init__(self, read: Callable[[int], Any], end: Callable[[], None] = lambda: None) -> None:
        super().__init__()
        self.read, self.end = read, end

    def __len__(self) -> int:
        return 4

    def __getitem__(self, index: int) -> Any:
        return self.read(index)

    def on_epoch_end(self) -> None:
        self.end()


# Sources that share state with hooks


def prioritized(kind: str, **arguments: Any) -> Any:
    """Return a model whose next batch is the one with the largest loss so far."""
    model, x, y = regression("sgd")
    losses, latest, scale = np.full(10, 9.0), [0], 1.0

    def read(_: int) -> Any:
        latest[0] = int(losses.argmax())
        return scale * x[latest[0] :: 10], y[latest[0] :: 10]

    def begin(batch: int, logs: Any) -> None:
        nonlocal scale
        scale = 1 + batch / 10

    def end(batch: int, logs: Any) -> None:
        losses[latest[0]] = logs["loss"]

    def decay() -> None:
        losses[:] = np.roll(losses, 1)

    data = Items(read, decay) if kind == "dataset" else (read(index) for index in range(50))
    hooks = callbacks.LambdaCallback(on_train_batch_begin=begin, on_train_batch_end=end)
    return model, {"x": data, "callbacks": [hooks], "validation_data": Items(lambda _: (x, y)), **arguments}


@pytest.mark.parametrize("kind", ["dataset", "generator"])
def test_a_source_that_follows_the_hooks_for_batches_trains_as_in_keras(kind: str) -> None:
    assert_same_training(lambda: prioritized(kind, epochs=3, steps_per_epoch=5 if kind == "generator" else None))


def test_such_a_source_needs_a_known_length() -> None:
    for steps in None, 60:
        model, arguments = prioritized("generator", steps_per_epoch=steps)
        with pytest.raises((RuntimeError, ValueError), match="Pass steps_per_epoch"):
            fit(model, **arguments)


def test_a_validation_sees_what_a_hook_has_changed_just_before_it() -> None:
    def program() -> Any:
        model, x, y = regression()
        factors = [1.0]
        hooks = callbacks.LambdaCallback(on_test_begin=lambda logs: factors.append(factors[-1] + 1))
        held_out = Items(lambda index: (x[index::4], factors[-1] * y[index::4]))
        return model, {"x": x, "y": y, "validation_data": held_out, "callbacks": [hooks]}

    assert_same_training(program)


def test_only_state_that_may_change_counts_as_shared() -> None:
    class Data:
        def __init__(self) -> None:
            self.rows, self.level, self.size = np.zeros(20), 0, 4

        def read(self) -> Any:
            return self.rows[: self.size] * self.level

        def advance(self) -> None:
            self.level += 1

    class Hooks:
        def __init__(self) -> None:
            self.data = data
            self.seen: list[int] = []

        def log(self) -> None:
            self.seen.append(self.data.size)

        def advance(self) -> None:
            self.data.advance()

        def fill(self) -> None:
            self.data.rows.fill(1)

    data = Data()
    found = [shared_state(data, [hook]) for hook in (Hooks().log, Hooks().advance, Hooks().fill)]
    assert [shared and shared.names for shared in found] == [None, ["level"], ["rows"]]


# Sources that use the model


@pytest.mark.parametrize("has_logger", [False, True])
@pytest.mark.parametrize("kind", ["generator", "items", "epoch hook"])
def test_a_source_gets_the_model_after_its_earlier_batches(kind: str, has_logger: bool) -> None:
    def source(model: Any) -> tuple[Callable[[int], Any], Callable[[], None]]:
        bias = [np.zeros(1, "float32")]

        def read(index: int) -> Any:
            return x[index % 4 :: 4], y[index % 4 :: 4] + 9 * (
                bias[0] if kind == "epoch hook" else model.get_weights()[3]
            )

        def end() -> None:
            bias[0] = model.get_weights()[3]

        return read, end

    class Plain(Items):
        on_epoch_end = keras.utils.PyDataset.on_epoch_end

    (model, x, y), peer = regression("sgd"), regression("sgd")[0]
    read, end = source(model)
    data = {"generator": (read(i) for i in range(8)), "items": Plain(read), "epoch hook": Items(read, end)}[kind]
    logger = [callbacks.LambdaCallback(on_train_batch_end=lambda batch, logs: None)] if has_logger else []
    fit(model, data, epochs=2, steps_per_epoch=4, shuffle=False, callbacks=logger)

    read, end = source(peer)
    peeked = [read(0), read(1)] if kind == "generator" else []  # as Keras reads them
    for index in range(8):
        peer.train_on_batch(*(peeked[index] if index < len(peeked) else read(index)))
        if index % 4 == 3:
            end()
    np.testing.assert_allclose(flat(model.weights), flat(peer.weights), atol=1e-5)


def test_a_source_cannot_change_the_model() -> None:
    def end() -> None:
        if int(model.optimizer.iterations):
            model.weights[1].assign_add(1)

    model, x, y = regression()
    with pytest.raises(RuntimeError, match="the data has changed the weights"):
        fit(model, Items(lambda _: (x, y), end), epochs=3)


# Signal handlers and threads


@pytest.mark.parametrize("borrower", ["handler", "thread", "handler in a hook"])
def test_whoever_uses_the_model_gets_the_state_of_the_last_result(borrower: str) -> None:
    def save(*_: Any) -> None:
        saved.append((int(model.optimizer.iterations), flat(model.weights)))

    def use() -> None:
        if borrower == "thread":
            thread = threading.Thread(target=save)
            thread.start()
            thread.join()
        else:
            signal.raise_signal(signal.SIGUSR1)

    def batches() -> Iterator[Any]:
        for index, batch in enumerate(numbered(x, y)):
            if index == 25 and borrower != "handler in a hook":
                uses[0]()
            yield batch

    (model, x, y), saved, uses = regression("sgd"), list[Any](), [use]
    hooks = {
        "handler": [],
        "thread": [callbacks.EarlyStopping("loss", patience=9)],  # the feed then waits for the first epoch
        "handler in a hook": [callbacks.LambdaCallback(on_train_batch_end=lambda batch, _: batch == 14 and use())],
    }
    before = signal.signal(signal.SIGUSR1, save)
    try:
        fit(model, batches(), steps_per_epoch=20, epochs=2, callbacks=hooks[borrower])
        assert signal.getsignal(signal.SIGUSR1) is save
    finally:
        signal.signal(signal.SIGUSR1, before)
    step, weights = saved[0]
    assert step == {"handler": 25, "thread": 20, "handler in a hook": 15}[borrower]
    np.testing.assert_allclose(weights, trained_by_keras(numbered(x, y), step), atol=1e-5)


# The batches of an iterator


def test_the_next_fit_gets_the_batches_that_a_stopped_one_has_read_ahead() -> None:
    def program() -> Any:
        def stop(batch: int, logs: Any) -> None:
            model.stop_training = batch == 4

        model, x, y = regression()
        arguments = {"validation_data": copies(numbered(x, -y)), "validation_steps": 3, "steps_per_epoch": 20}
        hooks = [callbacks.LambdaCallback(on_train_batch_end=stop)]
        return model, {"x": copies(numbered(x, y)), "callbacks": hooks, **arguments}

    assert_same_training(program, second=fit)


def test_short_fits_lose_none_of_the_first_batches() -> None:
    model, x, y = regression("sgd")
    batches = itertools.chain(numbered(x, y))  # it allows no weak reference
    for steps in 1, 3, 2:
        fit(model, batches, steps_per_epoch=steps)
    np.testing.assert_allclose(flat(model.weights), trained_by_keras(numbered(x, y), 6), atol=1e-5)


@pytest.mark.parametrize("is_resumed", [False, True])
def test_an_error_loses_no_batch(is_resumed: bool, tmp_path: Path) -> None:
    model, x, y = regression("sgd")
    batches, arguments = numbered(x, y), {"steps_per_epoch": 150, "dir": tmp_path if is_resumed else None}
    failing = callbacks.LambdaCallback(on_train_batch_end=lambda batch, logs: 1 / (batch - 3))
    with pytest.raises(ZeroDivisionError):
        fit(model, batches, callbacks=[failing], **arguments)
    fit(model, batches, callbacks=[callbacks.LambdaCallback()], **arguments)
    steps = int(model.optimizer.iterations)
    assert steps == 150 if is_resumed else steps > 150
    np.testing.assert_allclose(flat(model.weights), trained_by_keras(numbered(x, y), steps), atol=1e-4)


# Data from outside


@pytest.mark.parametrize("changed", ["x", "validation_data"])
def test_a_finished_fit_is_not_taken_after_later_rows_of_a_database_were_corrected(
    changed: str, tmp_path: Path, monkeypatch: Any, capsys: Any
) -> None:
    def rows(name: str) -> Items:
        return Items(lambda index: (x[index::4], y[index::4] * float(os.environ[name] if index == 3 else 1)))

    def train(**where: Any) -> str:
        return hash_of(fit(regression()[0], rows("x"), validation_data=rows("validation_data"), epochs=2, **where))

    _, x, y = regression()
    monkeypatch.setenv("x", "1")
    monkeypatch.setenv("validation_data", "1")
    assert train(dir=tmp_path) == train(dir=tmp_path)
    assert "has finished this fit" in capsys.readouterr().err
    monkeypatch.setenv(changed, "-1")
    with pytest.raises(dlnode.keras.TranslationError, match=f"{changed}: .* Run the script again"):
        train(dir=tmp_path)
    assert train(dir=tmp_path) == train()


def test_an_interrupted_fit_is_not_resumed_on_corrected_rows(tmp_path: Path, monkeypatch: Any) -> None:
    def rows() -> Iterator[Any]:
        for index in range(int(os.environ["ROWS"])):
            yield x, y * float(os.environ["FACTOR"] if index == 6 else 1)
        raise ConnectionError

    def train(count: int, factor: int, **where: Any) -> str:
        monkeypatch.setenv("ROWS", str(count))
        monkeypatch.setenv("FACTOR", str(factor))
        return hash_of(fit(regression()[0], rows(), steps_per_epoch=4, epochs=3, **where))

    _, x, y = regression()
    with pytest.raises(ConnectionError):
        train(9, 1, dir=tmp_path)
    with pytest.raises(dlnode.keras.TranslationError, match="does not give the batches of that run"):
        train(20, 2, dir=tmp_path)
    assert train(20, 1, dir=tmp_path) == train(20, 1)
