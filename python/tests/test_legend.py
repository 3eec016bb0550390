"""The legend that a fit stores for the live page."""

import json

import keras
import numpy as np
import pytest
from common import fit, floats, regression, stack
from dlnode._run import _job_file
from dlnode.keras._runs import _legend
from keras import layers, metrics

pytestmark = pytest.mark.traced  # `legend_of` checks the way of each fit


class Sine(layers.Layer):
    """The table has no translation of this layer, so a model that has it after a trained layer is traced."""

    def call(self, x):
        return keras.ops.sin(x)


def legend_of(directory, model, *data, is_traced=False, **options):
    fit(model, *data, dir=directory, **options)
    assert ("\nprogram:" in (directory / "fit-1" / "job.yaml").read_text()) == is_traced
    return json.loads((directory / "fit-1" / "legend.json").read_text())


def described(legend):
    return {metric["name"]: (metric["better"], metric["definition"]) for metric in legend["metrics"]}


def test_a_metric_has_one_name_however_it_is_spelled_and_trained(tmp_path):
    x, y = floats(40, 3), np.arange(40) % 2
    spelled = ["mae", "mse", "accuracy", "AUC", metrics.Precision(0.3, name="strict")]
    named = [metrics.MeanAbsoluteError(name="error"), metrics.mean_squared_error, metrics.BinaryAccuracy()]
    named += [metrics.AUC(name="roc"), metrics.Precision(0.3)]
    translated = stack((3,), layers.Dense(1, "sigmoid"), loss="binary_crossentropy", metrics=spelled)
    parts = layers.Dense(2), Sine(), layers.Dense(1, "sigmoid")
    traced = stack((3,), *parts, loss=keras.losses.BinaryCrossentropy(), metrics=named)
    first = legend_of(tmp_path / "a", translated, x, y, validation_split=0.25)
    second = legend_of(tmp_path / "b", traced, x, y, validation_split=0.25, is_traced=True)
    assert described(first) == described(second)
    assert {name: better for name, (better, _) in described(first).items()} == {
        "loss": "lower",
        "mean_absolute_error": "lower",
        "mean_squared_error": "lower",
        "accuracy": "higher",
        "auc": "higher",
        "precision(0.3)": "higher",
    }
    assert first["set"] == second["set"] != ""
    assert second["settings"] == {"optimizer": "adam", "optimizer.learning_rate": 0.001, "loss": "binary_crossentropy"}
    assert "layers" not in first


def test_a_traced_job_has_no_placeholders_and_its_legend_has_the_layers(tmp_path):
    parts = layers.Dense(2, name="first", trainable=False), layers.Dense(4, name="second"), Sine(name="wave")
    schedule = keras.optimizers.schedules.CosineDecay(0.01, 10)
    for name, rate in ("constant", 0.25), ("scheduled", schedule):
        model = stack((3,), *parts, optimizer=keras.optimizers.Adam(rate), loss="mse")
        legend = legend_of(tmp_path / name, model, floats(16, 3), floats(16, 4), is_traced=True)
        job = _job_file.read(tmp_path / name / "fit-1" / "job.yaml")
        assert "optimizer" not in job and "targets" not in job["data"]["arrays"]
        assert job["program"].get("learning_rate") == (None if rate is schedule else rate)
        assert legend["layers"] == [
            {"name": "first", "kind": "dense", "shape": [2], "parameters": 8, "frozen": True},
            {"name": "second", "kind": "dense", "shape": [4], "parameters": 12, "frozen": False},
            {"name": "wave", "kind": "sine", "shape": [4], "parameters": 0, "frozen": False},
        ]


def test_outputs_with_made_up_names_are_told_by_their_positions(tmp_path):
    def program(*front):
        x = hidden = keras.Input((3,))
        for layer in front:
            hidden = layer(hidden)
        model = keras.Model(x, [layers.Dense(1)(hidden), layers.Dense(1, name="price")(hidden)])
        model.compile("adam", ["mse", "mae"], metrics=[["mae"], ["mape"]])
        return model, floats(16, 3), [floats(16, 1), floats(16, 1)]

    translated = described(legend_of(tmp_path / "a", *program()))
    assert translated == described(legend_of(tmp_path / "b", *program(layers.Dense(2), Sine()), is_traced=True))
    outputs = {"output_1_loss", "output_1_mean_absolute_error", "price_loss", "price_mean_absolute_percentage_error"}
    assert set(translated) == {"loss", *outputs}


def test_only_keras_says_which_direction_is_better(tmp_path):
    def error(y_true, y_pred):
        return y_pred - y_true

    compiled = {"metrics": [error, metrics.CosineSimilarity(name="cos"), "msle", "mae"], "weighted_metrics": ["mae"]}
    model = stack((3,), layers.Dense(1, kernel_regularizer="l2"), loss=keras.losses.Huber(2.0), **compiled)
    found = described(legend_of(tmp_path / "a", model, floats(16, 3), floats(16, 1), is_traced=True))
    assert found.pop("loss")[1].startswith("huber(delta=2.0) + penalty ")
    assert {name: better for name, (better, _) in found.items()} == {
        "error": "",
        "cosine_similarity": "higher",
        "mean_squared_logarithmic_error": "lower",
        "mean_absolute_error": "lower",
        "weighted_mean_absolute_error": "lower",
    }


def test_the_legend_has_the_initial_epoch_and_tells_data_apart(tmp_path):
    model, x, y = regression()
    first = legend_of(tmp_path / "a", model, x, y, initial_epoch=3, epochs=5)
    assert (first["initial_epoch"], first["settings"]) == (3, {"initial_epoch": 3, "epochs": 5})
    assert legend_of(tmp_path / "b", model, x, y + 1)["set"] != first["set"]
    assert legend_of(tmp_path / "d", model, x + 1, y)["set"] != first["set"]
    batches = ((x, y) for _ in range(2))
    assert legend_of(tmp_path / "c", model, batches)["set"] == ""


def test_losses_of_one_name_differ_by_their_constants():
    def closure(scale):
        def loss(y_true, y_pred):
            return scale * keras.ops.square(y_true - y_pred)

        return stack((3,), layers.Dense(1), loss=loss)

    class Weighted(keras.Loss):
        def __init__(self, scale):
            super().__init__()
            self.scales = np.array([1.0, scale])

        def call(self, y_true, y_pred):
            return self.scales * keras.ops.square(y_true - y_pred)

    class Penalty(layers.Layer):
        def __init__(self, scale):
            super().__init__()
            self.scale = scale

        def call(self, x):
            self.add_loss(self.scale * keras.ops.sum(x))
            return x

    class Own(keras.Sequential):
        def compute_loss(self, x=None, y=None, y_pred=None, sample_weight=None, training=True):
            return self.scale * keras.ops.mean(keras.ops.square(y - y_pred))

    def own(scale):
        model = Own([keras.Input((3,)), layers.Dense(1)])
        model.scale = scale
        model.compile("sgd")
        return model

    def definition(model):
        x, y = floats(4, 3), floats(4, 2)
        model.compute_loss(x, y, keras.ops.convert_to_tensor(y))  # Keras builds its losses
        return _legend._describe_logs(model, {"loss"}, "train_step")["loss"].definition

    def weighted(scale):
        return stack((3,), layers.Dense(2), loss=Weighted(scale))

    for model_with in closure, weighted, own, lambda scale: stack((3,), layers.Dense(2), Penalty(scale)):
        assert definition(model_with(2.0)) == definition(model_with(2.0)) != definition(model_with(3.0))


@pytest.mark.skipif(keras.backend.backend() != "jax", reason="the step has the form for JAX")
@pytest.mark.parametrize("is_averaged", [False, True])
def test_the_loss_of_a_custom_step_is_a_running_mean_only_if_a_metric_gives_it(tmp_path, is_averaged):
    class Own(keras.Sequential):
        def train_step(self, state, data):
            *unchanged, (total, count, *others) = state
            loss = keras.ops.mean(keras.ops.square(data[0][:, :1] * state[0][1] - data[1]))
            total, count = total + loss, count + 1
            logs = {"loss": total / count if is_averaged else loss, "batch_loss": loss}
            return logs, (*unchanged, [total, count, *others])

    model = Own([keras.Input((3,)), layers.Dense(1)])
    model.compile("sgd", "mse")
    legend = legend_of(tmp_path, model, floats(8, 3), floats(8, 1), is_traced=True)
    assert legend["running_mean"] == ("batches" if is_averaged else "")


def test_the_set_does_not_depend_on_how_its_inputs_are_held(tmp_path):
    sparse = pytest.importorskip("scipy.sparse")
    model, x, y = regression()
    forms = x, x.astype("float64"), sparse.csr_matrix(x), keras.ops.convert_to_tensor(x)
    assert len({legend_of(tmp_path / str(i), model, form, y)["set"] for i, form in enumerate(forms)}) == 1
