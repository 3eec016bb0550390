"""The live page shows a fit as one run, with what Keras' own History and model have."""

import keras
import numpy as np
import pytest
from common import fit, floats, regression, stack
from keras import callbacks, layers
from pages import ask, link_in, shown, viewed


def values(run, name):
    return [epoch["values"][name] for epoch in run["epochs"]]


def test_a_fit_of_two_runs_has_one_link_and_one_curve(tmp_path, capsys):
    model, x, y = regression()
    links = []

    def on_epoch_end(epoch, logs):
        if epoch == 0:
            links.append(link_in(capsys.readouterr().err))
            model.set_weights([weights / 2 for weights in model.get_weights()])
        if epoch == 2:
            assert shown(links[0], lambda run: len(run.get("epochs", ())) == 3)["state"] == "training"
            with ask(links[0].partition("#")[0]) as answer:
                assert answer.status == 401

    observer = callbacks.LambdaCallback(on_epoch_end=on_epoch_end)
    history = fit(model, x, y, epochs=3, verbose=2, dir=tmp_path / "runs", callbacks=[observer])
    assert "live page" not in capsys.readouterr().err
    with pytest.raises(ConnectionError):
        ask(links[0])
    run = viewed(tmp_path / "runs")
    assert (tmp_path / "runs" / "fit-2").exists()
    assert (run["name"], run["state"], run["steps"]["step"]) == ("runs", "finished", [1, 2, 3, 4, 5, 6])
    assert values(run, "loss") == history.history["loss"]
    assert run["result"] == {"best_epoch": 3, "model_sha256": history.model_sha256}


def test_a_fit_that_python_stops_is_finished_with_its_restored_epoch(tmp_path, capsys):
    for _ in range(2):  # the second fit takes the result of the first
        model, x, _ = regression(keras.optimizers.SGD(0.05))
        held_out = x, np.full((len(x), 1), -5, "float32")
        printing = callbacks.LambdaCallback(on_epoch_end=lambda epoch, logs: print(epoch))
        stopping = callbacks.EarlyStopping(patience=2, restore_best_weights=True)
        arguments = {"validation_data": held_out, "callbacks": [printing, stopping], "dir": tmp_path / "runs"}
        fit(model, x, -held_out[1], epochs=9, **arguments)
        run = viewed(tmp_path / "runs")
        assert (run["state"], len(run["epochs"]), run["result"]["best_epoch"]) == ("finished", 3, 1)
        assert values(run, "val_loss")[0] == pytest.approx(model.evaluate(*held_out, verbose=0), rel=1e-5)
    assert "live page" not in capsys.readouterr().err  # verbose=0


def test_a_fit_that_a_callback_ends_with_an_error_has_failed(tmp_path):
    with pytest.raises(ZeroDivisionError):
        fit(*regression(), dir=tmp_path, callbacks=[callbacks.LambdaCallback(on_epoch_end=lambda *_: 1 / 0)])
    run = viewed(tmp_path)
    assert (run["state"], run["error"]) == ("stopped", "ZeroDivisionError: division by zero")


@pytest.mark.traced
def test_a_traced_fit_has_the_loss_of_each_step_and_the_rate_of_its_schedule(tmp_path):
    schedule = keras.optimizers.schedules.ExponentialDecay(1e-12, 1, 0.5)  # too small to change the weights
    model, x, y = stack((3,), layers.Dense(1), optimizer=keras.optimizers.SGD(schedule)), floats(20, 3), floats(20, 1)
    errors = np.square(keras.ops.convert_to_numpy(model(x)) - y)
    fit(model, x, y, batch_size=8, epochs=2, shuffle=False, device="cpu", dir=tmp_path)
    run = viewed(tmp_path)
    assert run["steps"]["loss"] == pytest.approx([errors[i : i + 8].mean() for i in (0, 8, 16)] * 2, rel=1e-4)
    assert [epoch["learning_rate"] / 1e-12 for epoch in run["epochs"]] == pytest.approx([0.5**2, 0.5**5], rel=1e-5)
