"""Callbacks that change something between epochs, and callbacks for batches."""

import itertools
import json
import signal
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import keras
import numpy as np
import pytest
from common import assert_same_training, fit, flat, floats, hash_of, regression, stack
from dlnode._data import _blocks
from dlnode._run._states import States
from dlnode.keras import TranslationError, _training
from dlnode.keras._callbacks._follow import Follower
from keras import callbacks, layers


def halve_rate(model: Any, arrays: dict[str, Any]) -> None:
    model.optimizer.learning_rate = float(model.optimizer.learning_rate.numpy()) / 2


def shrink_weights(model: Any, arrays: dict[str, Any]) -> None:
    model.set_weights([0.9 * weight for weight in model.get_weights()])


def reweigh(model: Any, arrays: dict[str, Any]) -> None:
    arrays["sample_weight"][:20] *= 3


def shift_validation(model: Any, arrays: dict[str, Any]) -> None:
    arrays["validation_data"][1][:] += 1


def changing(change: Callable[[Any, dict[str, Any]], None], hook: str = "on_epoch_end") -> tuple[Any, dict[str, Any]]:
    model, x, y = regression(keras.optimizers.Adam(0.05))
    arrays = {"x": x, "y": y, "sample_weight": np.ones(40, "float32"), "validation_data": (x[:9], y[:9].copy())}
    callback = callbacks.LambdaCallback(**{hook: lambda *_, **__: change(model, arrays)})
    return model, {**arrays, "batch_size": 16, "epochs": 3, "callbacks": [callback]}


@pytest.mark.parametrize("change", [halve_rate, shrink_weights, reweigh, shift_validation])
def test_a_change_after_an_epoch_takes_effect(change: Any) -> None:
    assert_same_training(lambda: changing(change))


@pytest.mark.parametrize(("change", "hook"), [(halve_rate, "on_epoch_begin"), (shrink_weights, "on_train_begin")])
def test_a_change_before_the_first_epoch_takes_effect(change: Any, hook: str) -> None:
    assert_same_training(lambda: changing(change, hook))


def test_a_rate_that_is_set_for_the_last_batch_takes_effect() -> None:
    model, arguments = changing(halve_rate, "on_train_batch_end")
    fit(model, **arguments | {"batch_size": 40})
    peer, arguments = changing(halve_rate)  # with JAX, Keras' own variables have no values within an epoch
    peer.fit(**arguments | {"batch_size": 40, "verbose": 0})
    np.testing.assert_allclose(flat(model.weights), flat(peer.weights), atol=1e-4)


def test_a_rate_for_each_epoch_needs_at_most_one_more_run(tmp_path: Path) -> None:
    model, arguments = changing(halve_rate)
    fit(model, **arguments | {"epochs": 5}, dir=tmp_path)
    assert sorted(path.name for path in tmp_path.glob("fit-*")) == ["fit-1", "fit-2"]


def test_freezing_a_layer_continues_as_a_second_fit() -> None:
    model, x, y = regression()
    freeze = callbacks.LambdaCallback(on_epoch_end=lambda *_: setattr(model.layers[0], "trainable", False))
    fit(model, x, y, epochs=3, shuffle=False, callbacks=[freeze])
    peer = regression()[0]
    fit(peer, x, y, shuffle=False)
    peer.layers[0].trainable = False
    fit(peer, x, y, epochs=2, shuffle=False)
    assert np.array_equal(flat(model.weights), flat(peer.weights))


def test_unfreezing_needs_a_new_optimizer_as_in_keras() -> None:
    def train(compiles: bool) -> Any:
        def unfreeze(epoch: int, logs: Any) -> None:
            model.layers[0].trainable = True
            if compiles and epoch == 0:
                model.compile("sgd", "mse")

        model, x, y = regression()
        model.layers[0].trainable = False
        start = flat(model.layers[0].weights)
        fit(model, x, y, epochs=3, callbacks=[callbacks.LambdaCallback(on_epoch_end=unfreeze)])
        return np.array_equal(start, flat(model.layers[0].weights))

    assert not train(compiles=True)
    with pytest.raises(RuntimeError, match="after epoch 1(.|\n)*compile the model with a new optimizer"):
        train(compiles=False)


def test_rates_that_python_decides() -> None:
    def program() -> Any:
        model, x, y = regression()
        by_loss = callbacks.LearningRateScheduler(lambda epoch: float(model.history.history["loss"][-1] / 9))
        late = callbacks.LambdaCallback(on_train_begin=lambda _: model.history.history.update(loss=[1.0]))
        plateau = callbacks.ReduceLROnPlateau("loss", min_delta=9, patience=1)
        return model, {"x": x, "y": y, "epochs": 4, "callbacks": [late, by_loss, plateau]}

    assert_same_training(program)


def test_early_stopping_spans_the_runs_of_a_fit() -> None:
    def program() -> Any:
        model, arguments = changing(shrink_weights)
        stopping = callbacks.EarlyStopping(min_delta=9, patience=2, restore_best_weights=True)
        return model, arguments | {"epochs": 9, "callbacks": [stopping, *arguments["callbacks"]]}

    assert_same_training(program)


@pytest.mark.parametrize("change", [halve_rate, shrink_weights])
def test_a_fit_of_several_runs_resumes(change: Any, tmp_path: Path) -> None:
    def train(fails_in: int | None, **where: Any) -> Any:
        def fail(epoch: int, logs: Any) -> None:
            if epoch == fails_in:
                raise KeyError(epoch)

        model, arguments = changing(change)
        failing = callbacks.LambdaCallback(on_epoch_end=fail, on_batch_end=lambda batch, logs: None)
        arguments["callbacks"].insert(0, failing)
        return fit(model, **arguments | {"epochs": 4}, **where).history, flat(model.weights)

    with pytest.raises(KeyError):
        train(2, dir=tmp_path)
    (history, weights), (wanted_history, wanted) = train(None, dir=tmp_path), train(None)
    assert history == wanted_history
    assert np.array_equal(weights, wanted)
    assert len(list(tmp_path.glob("fit-*"))) == (2 if change is halve_rate else 4)


class Trail(callbacks.Callback):
    """Records all hooks with their losses."""

    def __init__(self) -> None:
        super().__init__()
        self.calls: list[tuple[str, Any]] = []
        self.losses: list[float] = []
        for kind, edge in itertools.product(["epoch", "train_batch", "test_batch"], ["begin", "end"]):
            setattr(self, f"on_{kind}_{edge}", self._recorder(f"{kind}_{edge}"))

    def _recorder(self, name: str) -> Callable[..., None]:
        def record(number: int, logs: Any = None) -> None:
            self.calls.append((name, number))
            self.losses += [float(logs["loss"])] if logs else []

        return record


@pytest.mark.parametrize("nodes", [None, 3])
def test_callbacks_for_batches_get_the_logs_of_keras_in_order(nodes: int | None, monkeypatch: Any) -> None:
    monkeypatch.delattr(States, "after")  # a logger causes no recomputation
    trails: list[Trail] = []

    def program() -> Any:
        model, x, y = regression()
        trails.append(Trail())
        return model, {"x": x, "y": y, "batch_size": 7, "validation_split": 0.25, "callbacks": trails[-1:]}

    assert_same_training(program, nodes=nodes)
    assert trails[0].calls == trails[1].calls
    np.testing.assert_allclose(trails[0].losses, trails[1].losses, rtol=1e-4)


def endless() -> Iterator[Any]:
    return itertools.repeat((floats(4, 3), floats(4, 1)))


class Stop(callbacks.Callback):  # type: ignore[misc]
    """Stops in a hook of the second epoch."""

    def __init__(self, hook: str) -> None:
        super().__init__()
        self.hook = hook

    def on_epoch_begin(self, epoch: int, logs: Any = None) -> None:
        self.epoch = epoch
        self.model.stop_training |= self.hook == "epoch" and epoch == 1

    def on_train_batch_end(self, batch: int, logs: Any = None) -> None:
        self.model.stop_training |= self.hook == "batch" and (self.epoch, batch) == (1, 5)


@pytest.mark.parametrize(("hook", "is_fed"), [("batch", False), ("batch", True), ("epoch", False)])
def test_a_stop_leaves_the_model_and_the_logs_of_its_step(hook: str, is_fed: bool) -> None:
    def program() -> Any:
        model, x, y = regression()
        data = {"x": (batch for batch in endless()), "steps_per_epoch": 300} if is_fed else {"x": x, "y": y}
        return model, data | {"batch_size": 4, "epochs": 3, "validation_data": (x, -y), "callbacks": [Stop(hook)]}

    assert_same_training(program)


def test_a_stop_at_the_start_needs_no_hook_for_batches() -> None:
    model, x, y = regression()
    stop = callbacks.LambdaCallback(on_train_begin=lambda _: setattr(model, "stop_training", True))
    assert hash_of(fit(model, x, y, batch_size=4, epochs=3, callbacks=[stop]))
    assert flat([model.optimizer.iterations]) == 1


class Reader(callbacks.Callback):  # type: ignore[misc]
    """Records the state around some batches, in each of the ways in which a hook can use it."""

    def __init__(self, x: Any) -> None:
        super().__init__()
        self.x, self.seen = x, list[Any]()

    def on_train_batch_begin(self, batch: int, logs: Any = None) -> None:
        if batch % 3 == 0:
            self.seen += list(flat(self.model.weights))

    def on_train_batch_end(self, batch: int, logs: Any = None) -> None:
        if batch % 3 == 0:
            self.seen += list(self.model.predict_on_batch(self.x).ravel())
        elif batch == 4:
            self.seen += [*flat(self.model.optimizer.variables), float(self.model.get_metrics_result()["loss"])]


@pytest.mark.parametrize(
    ("optimizer", "is_fed"), [("adam", False), pytest.param("nadam", True, marks=pytest.mark.traced)]
)
def test_a_hook_for_batches_reads_the_state_of_its_step(optimizer: str, is_fed: bool, monkeypatch: Any) -> None:
    monkeypatch.setattr(_blocks, "_SAVE_BATCHES", 2)  # the feed deletes its blocks early
    readers: list[Reader] = []

    def program() -> Any:
        model, x, y = regression(optimizer)
        readers.append(Reader(x[:2]))
        batches = ((x[at % 10 :: 10], y[at % 10 :: 10]) for at in itertools.count())
        data = {"x": batches, "steps_per_epoch": 10} if is_fed else {"x": x, "y": y, "batch_size": 4}
        return model, data | {"epochs": 3, "callbacks": readers[-1:]}

    assert_same_training(program, nodes=None if is_fed else 2)
    np.testing.assert_allclose(readers[0].seen, readers[1].seen, rtol=1e-3, atol=1e-5)


def test_a_resumed_run_saves_the_weights_of_a_batch_beside_large_frozen_ones(tmp_path: Path) -> None:
    def train(name: str) -> None:
        keras.utils.set_random_seed(1)
        model = stack((1100,), layers.Dense(1000, trainable=False), layers.Dense(1), optimizer="sgd")
        saver = callbacks.ModelCheckpoint(tmp_path / f"{name}.weights.h5", save_weights_only=True, save_freq=3)
        fit(model, batches(), steps_per_epoch=8, callbacks=[saver], dir=tmp_path / name)
        model.load_weights(saver.filepath)
        saved.append(flat(model.trainable_weights))

    def batches() -> Iterator[Any]:
        yield from itertools.repeat((floats(2, 1100) / 30, floats(2, 1)), counts.pop())
        raise KeyError

    saved: list[Any] = []
    counts = [9, 9, 3]
    with pytest.raises(KeyError):
        train("resumed")
    train("resumed")
    train("whole")
    assert np.array_equal(*saved)


@pytest.mark.traced
def test_a_validation_uses_the_weights_that_a_hook_has_swapped_in() -> None:
    def program() -> Any:
        model, x, y = regression(keras.optimizers.SGD(0.1, use_ema=True, ema_momentum=0.9))
        return model, {"x": x, "y": y, "validation_data": (x, y), "callbacks": [callbacks.SwapEMAWeights()]}

    assert_same_training(program)


def test_the_state_of_an_epoch_has_only_that_epoch(tmp_path: Path) -> None:
    def read(epoch: int, logs: Any) -> None:
        meta = tmp_path / f"fit-1/checkpoints/epoch-states/epoch-{epoch + 1}/meta.json"
        assert [entry["epoch"] for entry in json.loads(meta.read_bytes())["history"]] == [epoch + 1]

    hooks = [callbacks.LambdaCallback(on_epoch_end=read)]
    assert fit(*regression(), epochs=3, callbacks=hooks, dir=tmp_path).epoch == [0, 1, 2]


def test_a_change_for_the_first_batch_is_refused() -> None:
    model, arguments = changing(halve_rate, "on_train_batch_begin")
    with pytest.raises(TranslationError, match="LambdaCallback: it changes the learning rate for a batch"):
        fit(model, **arguments)
    assert flat([model.optimizer.iterations, model.optimizer.learning_rate]) == pytest.approx([0, 0.05])


@pytest.mark.parametrize("change", [halve_rate, shrink_weights])
def test_a_later_change_for_a_batch_is_an_error_that_leaves_the_saved_weights(change: Any) -> None:
    model, arguments = changing(change, "on_train_batch_end")
    with pytest.raises(RuntimeError, match="has changed the .* for a batch"):
        fit(model, **arguments, shuffle=False)
    peer, arguments = changing(change)
    batches = [(arguments["x"][at : at + 16], arguments["y"][at : at + 16]) for at in (0, 16, 32)]
    fit(peer, itertools.cycle(batches), steps_per_epoch=int(flat([model.optimizer.iterations])[0]))
    np.testing.assert_allclose(flat(model.weights), flat(peer.weights), rtol=1e-5)


def test_a_change_of_the_data_for_a_batch_is_an_error() -> None:
    model, arguments = changing(reweigh, "on_train_batch_end")
    with pytest.raises(RuntimeError, match="has changed x for a batch"):
        fit(model, **arguments)


def test_a_hook_that_is_added_in_an_epoch_gets_each_batch_with_its_step() -> None:
    class Late(callbacks.Callback):  # type: ignore[misc]
        def on_epoch_begin(self, epoch: int, logs: Any = None) -> None:
            self.on_batch_end = lambda batch, logs: steps.append(int(self.model.optimizer.iterations.numpy()))

    steps: list[int] = []
    model, x, y = regression()
    fit(model, x, y, batch_size=16, epochs=2, callbacks=[Late()])
    assert steps == [1, 2, 3, 4, 5, 6]


@pytest.mark.traced
def test_an_annealed_variable_needs_no_second_trace(monkeypatch: Any) -> None:
    class Penalty(layers.Layer):  # type: ignore[misc]
        def build(self, shape: Any) -> None:
            self.beta = self.add_weight(shape=(), initializer="zeros", trainable=False)

        def call(self, x: Any) -> Any:
            self.add_loss(self.beta * keras.ops.mean(x**2))
            return x

    def program() -> Any:
        model = stack((3,), layers.Dense(1), penalty := Penalty())
        anneal = callbacks.LambdaCallback(on_epoch_begin=lambda epoch, logs: penalty.beta.assign(epoch + 1))
        return model, {"x": floats(40, 3), "y": floats(40, 1), "epochs": 3, "callbacks": [anneal]}

    once = iter([_training.choose])
    monkeypatch.setattr(_training, "choose", lambda *arguments: next(once)(*arguments))
    assert_same_training(program)


@pytest.mark.traced
def test_a_callback_reads_the_variables_of_a_metric() -> None:
    def program() -> Any:
        recall = keras.metrics.Recall()
        model = stack((3,), layers.Dense(1, "sigmoid"), loss="binary_crossentropy", metrics=[recall])
        reader = callbacks.LambdaCallback(on_epoch_end=lambda _, logs: logs.update(n=flat([recall.true_positives])[0]))
        return model, {"x": floats(40, 3), "y": np.ones((40, 1)), "callbacks": [reader]}

    assert_same_training(program)


@pytest.mark.parametrize("last", [1, 3])
def test_a_backup_of_keras_is_continued(last: int, tmp_path: Path) -> None:
    directories = iter([tmp_path / "got", tmp_path / "want"])

    def program() -> Any:
        (model, x, y), directory = regression(), next(directories)
        backup = callbacks.BackupAndRestore(directory, delete_checkpoint=False)
        model.fit(x, y, epochs=last, shuffle=False, verbose=0, callbacks=[backup])
        return regression()[0], {"x": x, "y": y, "epochs": 3, "callbacks": [callbacks.BackupAndRestore(directory)]}

    assert_same_training(program)
    assert not list(tmp_path.glob("got"))


def test_a_stop_does_not_hide_a_changed_rate() -> None:
    def find_rate(batch: int, logs: Any) -> None:
        model.optimizer.learning_rate = 0.01 * (batch + 1)
        model.stop_training = batch == 1

    model, x, y = regression()
    with pytest.raises(RuntimeError, match="has changed the learning rate for a batch"):
        fit(model, x, y, batch_size=4, callbacks=[callbacks.LambdaCallback(on_train_batch_end=find_rate)])


@pytest.mark.parametrize(
    ("hook", "flag"),
    [
        ("on_test_batch_end", "stop_training"),
        ("on_test_batch_end", "stop_evaluating"),
        ("on_test_begin", "stop_evaluating"),
    ],
)
def test_a_stop_within_a_validation_takes_effect(hook: str, flag: str) -> None:
    def program() -> Any:
        model, x, y = regression()
        stop = callbacks.LambdaCallback(**{hook: lambda *_, **__: setattr(model, flag, True)})
        return model, {"x": x, "y": y, "batch_size": 8, "validation_data": (x, -y), "callbacks": [stop]}

    assert_same_training(program)


@pytest.mark.parametrize("is_fed", [False, True])
def test_a_stop_survives_ctrl_c_while_its_step_is_recomputed(is_fed: bool, tmp_path: Path, monkeypatch: Any) -> None:
    def train(**where: Any) -> Any:
        model, x, y = regression()
        data = {"x": endless(), "steps_per_epoch": 10} if is_fed else {"x": x, "y": y, "batch_size": 4}
        history = fit(model, **data, epochs=3, callbacks=[Stop("batch")], **where)
        return hash_of(history), history.history, flat(model.weights).tolist()

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(States, "after", lambda *_: signal.raise_signal(signal.SIGINT))
        train(dir=tmp_path)
    monkeypatch.setattr(Follower, "_follow", None)  # the nodes may have saved any later step
    resumed = train(dir=tmp_path)
    monkeypatch.undo()
    assert resumed == train(dir=tmp_path / "whole")


def test_no_callback_reads_an_outdated_variable_of_a_metric(tmp_path: Path) -> None:
    def read(epoch: int, logs: Any) -> None:
        model.save(tmp_path / "model.keras")
        seen.append(epoch)
        flat([getattr(model.metrics[0], name)])

    (model, x, y), name, seen = regression(), "total", []
    with pytest.raises(RuntimeError, match="uses a variable of a metric"):
        fit(model, x, y, callbacks=[callbacks.LambdaCallback(on_epoch_end=read)])
    assert seen == [0]


@pytest.mark.traced
def test_an_eager_step_follows_a_value_that_a_callback_holds() -> None:
    class Annealer(callbacks.Callback):  # type: ignore[misc]
        beta = 1.0

        def on_epoch_end(self, epoch: int, logs: Any = None) -> None:
            self.beta += 1

    def program() -> Any:
        annealer = Annealer()
        model = stack((3,), layers.Dense(1), loss=lambda y, guess: annealer.beta * (y - guess) ** 2, run_eagerly=True)
        return model, {"x": floats(8, 3), "y": floats(8, 1), "callbacks": [annealer]}

    assert_same_training(program)
