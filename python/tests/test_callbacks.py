import keras
import numpy as np
import pytest
from common import assert_same_training, fit, flat, hash_of, regression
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
    assert hash_of(stopped) == hash_of(fit(*regression(), epochs=3))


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


def correcting(key, values):
    return callbacks.LambdaCallback(on_epoch_end=lambda epoch, logs: logs.update({key: values[epoch]}))


def test_early_stopping_decides_on_corrected_logs():
    def make():
        stopping = callbacks.EarlyStopping(patience=3, restore_best_weights=True)
        return [correcting("val_loss", [5, 4, 3, 2, 3, 4, 5, 6]), stopping]

    assert compare(make)[0][1].stopped_epoch == 6


def test_who_stops_early_does_not_change_the_hash():
    def train(*others):
        model, x, y = regression(keras.optimizers.Adam(0.05))
        hooks = [*others, callbacks.EarlyStopping(patience=2, restore_best_weights=True)]
        return hash_of(fit(model, x, y, epochs=30, validation_data=(x, -y), callbacks=hooks))

    assert train() == train(Recorder()) is not None


def test_early_stopping_on_the_learning_rate():
    def make():
        scheduler = callbacks.LearningRateScheduler(lambda epoch: 0.01 / min(epoch + 1, 3))
        return [scheduler, callbacks.EarlyStopping("learning_rate", mode="min", patience=2)]

    assert compare(make)[0][1].stopped_epoch == 4


def test_a_reused_early_stopping():
    def program():
        model, x, y = regression(keras.optimizers.Adam(0.05))
        stopping = callbacks.EarlyStopping(patience=3)
        return model, {"x": x, "y": y, "epochs": 30, "validation_data": (x, -y), "callbacks": [stopping]}

    assert_same_training(program, second=fit)


def test_a_reused_plateau():
    def program():
        model, x, y = regression()
        plateau = callbacks.ReduceLROnPlateau(patience=1, min_delta=9, factor=0.5)
        return model, {"x": x, "y": y, "validation_data": (x, -y), "callbacks": [plateau]}

    assert_same_training(program, second=fit)


def test_a_best_value_that_survives_the_beginning_is_respected(monkeypatch):
    begin = callbacks.EarlyStopping.on_train_begin

    def keep_best(self, logs=None):  # as Keras 3.13 does
        best = self.best
        begin(self, logs)
        self.best = best

    def make():
        stopping = callbacks.EarlyStopping("loss", patience=3)
        stopping.best = 1e-9
        return [stopping]

    monkeypatch.setattr(callbacks.EarlyStopping, "on_train_begin", keep_best)
    assert compare(make)[0][0].stopped_epoch == 2


def test_the_plateau_leaves_the_rate_while_the_loss_falls():
    history = fit(*regression("sgd"), epochs=4, callbacks=[callbacks.ReduceLROnPlateau("loss", patience=1)])
    assert history.history["learning_rate"] == pytest.approx([0.01] * 4)


def test_the_plateau_decides_on_corrected_logs():
    def make():
        return [correcting("loss", [7, 8, 9, 1]), callbacks.ReduceLROnPlateau("loss", factor=0.5, patience=1)]

    assert float(compare(make, epochs=4)[0][1].model.optimizer.learning_rate.numpy()) == pytest.approx(0.0125)


def test_a_scheduler_may_read_the_optimizer():
    def program():
        model, x, y = regression("sgd")

        def schedule(epoch):
            rate, step = flat([model.optimizer.learning_rate, model.optimizer.iterations])
            return float(rate / 2 + step / 100)

        return model, {"x": x, "y": y, "epochs": 4, "callbacks": [callbacks.LearningRateScheduler(schedule)]}

    assert_same_training(program, second=fit)


@pytest.mark.parametrize("validation_split", [0, 0.5])
def test_metric_objects_have_the_values_of_the_epoch(validation_split):
    results = []
    for first in fit, keras.Model.fit:
        model, x, y = regression()
        score, seen = keras.metrics.R2Score(), []
        model.compile("sgd", "mse", metrics=[score])
        reader = callbacks.LambdaCallback(on_epoch_end=lambda *_, to=seen, m=score: to.append(float(m.result())))
        for train in first, first, keras.Model.fit:
            train(model, x, y, 8, 2, verbose=0, callbacks=[reader], validation_split=validation_split, shuffle=False)
            seen += map(float, model.get_metrics_result().values())
        results.append(seen)
    np.testing.assert_allclose(*results, rtol=1e-3, atol=1e-5)


def test_the_end_of_training_gets_the_original_logs():
    seen = []
    compare(lambda: [callbacks.ReduceLROnPlateau(), callbacks.LambdaCallback(on_train_end=seen.append)], epochs=1)
    assert seen[0] == pytest.approx(seen[1], rel=1e-4)


def test_verbose_none_is_silent(capsys):
    fit(*regression(), verbose=None)
    assert capsys.readouterr().out == ""
