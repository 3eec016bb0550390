import keras
import numpy as np
import pytest
from common import assert_same_training, fit, flat, regression
from keras import callbacks


class Recorder(callbacks.Callback):
    def __init__(self, last=None):
        super().__init__()
        self.last, self.calls, self.weights = last, [], []

    def on_epoch_begin(self, epoch, logs=None):
        self.calls.append(("begin", epoch))

    def on_epoch_end(self, epoch, logs=None):
        self.calls.append(("end", epoch, sorted(logs)))
        self.weights.append(flat(self.model.weights))
        if epoch == self.last:
            self.model.stop_training = True


def compare(make, options=None, **arguments):
    """Train with the callbacks of `make` in both ways, and return both lists."""
    made = []

    def program():
        model, x, y = regression(keras.optimizers.Adam(0.05))
        made.append(make())
        return model, {"x": x, "y": y, "epochs": 30, "validation_data": (x, -y), "callbacks": made[-1], **arguments}

    assert_same_training(program, **(options or {}))
    return made


def test_early_stopping_and_the_plateau():
    got, want = compare(
        lambda: [
            callbacks.EarlyStopping(patience=4, restore_best_weights=True, start_from_epoch=3),
            callbacks.ReduceLROnPlateau(factor=0.5, patience=1, cooldown=2),
        ],
        initial_epoch=2,
    )
    assert 0 < got[0].stopped_epoch == want[0].stopped_epoch


def test_a_rate_for_each_epoch():
    compare(lambda: [callbacks.LearningRateScheduler(lambda epoch, rate: rate / (1 + 99 * (epoch > 6)))], epochs=13)


@pytest.mark.parametrize("nodes", [1, 2])
def test_observers_get_each_epoch_and_can_stop(nodes, tmp_path):
    folders = iter([tmp_path / "got", tmp_path / "want"])

    def make():
        folder = next(folders)
        folder.mkdir()
        saver = callbacks.ModelCheckpoint(folder / "best.keras", save_best_only=True)
        stopping = callbacks.EarlyStopping(patience=20, restore_best_weights=True)
        return [Recorder(last=7), saver, callbacks.CSVLogger(folder / "log.csv"), stopping]

    got, want = compare(make, {"nodes": nodes, "microbatch": 8})
    assert got[0].calls == want[0].calls
    np.testing.assert_allclose(got[0].weights, want[0].weights, atol=1e-4)
    saved = [keras.saving.load_model(tmp_path / side / "best.keras") for side in ("got", "want")]
    np.testing.assert_allclose(*(flat(model.weights + model.optimizer.variables) for model in saved), atol=1e-4)
    logs = [np.loadtxt(tmp_path / side / "log.csv", delimiter=",", skiprows=1) for side in ("got", "want")]
    np.testing.assert_allclose(*logs, rtol=1e-4)


def test_a_stopped_run_has_the_hash_of_a_shorter_one():
    stopped = fit(*regression(), epochs=50, callbacks=[Recorder(last=2)])
    assert stopped.model_sha256 == fit(*regression(), epochs=3).model_sha256


def test_an_observer_that_changes_the_rate_fails():
    model, x, y = regression()
    changing = callbacks.LambdaCallback(on_epoch_end=lambda *_: model.optimizer.learning_rate.assign(0.5))
    with pytest.raises(RuntimeError, match="LambdaCallback.on_epoch_end has changed"):
        fit(model, x, y, epochs=3, callbacks=[changing])


def test_each_epoch_is_shown_once(capsys):
    history = fit(*regression(), epochs=3, verbose=2)
    lines = capsys.readouterr().out.splitlines()
    assert lines[::2] == ["Epoch 1/3", "Epoch 2/3", "Epoch 3/3"]
    assert [line.split(" - ")[-1] for line in lines[1::2]] == [f"loss: {x:.4f}" for x in history.history["loss"]]


def test_early_stopping_on_a_value_that_an_observer_logs():
    def make():
        scoring = callbacks.LambdaCallback(on_epoch_end=lambda epoch, logs: logs.update(score=abs(epoch - 2)))
        return [scoring, callbacks.EarlyStopping("score", mode="min", patience=2, restore_best_weights=True)]

    assert compare(make)[0][1].stopped_epoch == 4
