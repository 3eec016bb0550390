import dlnode.keras
import keras
import numpy as np
import pytest
from common import fit, flat, floats, regression, stack
from dlnode.keras import TranslationError
from dlnode.keras._table import _layers
from keras import callbacks, layers, ops


class Custom(layers.Layer):
    def __init__(self, function):
        super().__init__(name="culprit")
        self.function, self.dense = function, layers.Dense(3)

    def build(self, shape):
        self.dense.build(shape)

    def call(self, x, training=False):
        return self.function(self, self.dense(x), training)


class Dense(layers.Dense):
    pass


def relu(x):
    return ops.sin(x)


LAYERS = {
    "subclass": lambda: Dense(3, name="culprit"),
    "activation with a known name": lambda: layers.Dense(3, relu, name="culprit"),
    "constraint": lambda: layers.Dense(3, kernel_constraint="non_neg", name="culprit"),
    "activity": lambda: layers.Dense(3, activity_regularizer="l2", name="culprit"),
    "dtype": lambda: layers.Dense(3, dtype="mixed_float16", name="culprit"),
    "noise": lambda: layers.GaussianNoise(0.1, name="culprit"),
    "late preprocessing": lambda: layers.Discretization([0.0], name="culprit"),
    "stop_gradient": lambda: layers.Lambda(ops.stop_gradient, name="culprit"),
    "mean of the batch": lambda: Custom(lambda self, h, training: h - ops.mean(h, 0, keepdims=True)),
    "branch": lambda: Custom(lambda self, h, training: h * 2 if training else h),
    "random": lambda: Custom(lambda self, h, training: h + np.random.rand()),
    "weight as a constant": lambda: Custom(lambda self, h, training: h * ops.exp(self.dense.bias)),
    "add_loss": lambda: Custom(lambda self, h, training: self.add_loss(ops.sum(h)) or h),
}


@pytest.mark.parametrize("name", LAYERS)
def test_a_layer_is_named_and_nothing_is_trained(name, cache):
    model = stack((3,), layers.Dense(3), LAYERS[name](), layers.Dense(1))
    start = flat(model.weights)
    with pytest.raises(TranslationError, match="culprit"):
        fit(model, floats(8, 3), floats(8))
    assert np.array_equal(flat(model.weights), start)
    assert not list(cache.glob("*"))


def test_one_error_names_all_parts():
    parts = layers.LSTM(2, go_backwards=True), layers.GaussianNoise(0.1), layers.Dense(1)
    model = stack((4, 3), *parts, optimizer=keras.optimizers.Adam(amsgrad=True), loss="log_cosh", metrics=["poisson"])
    model.train_step = lambda *arguments: None
    timing = callbacks.TensorBoard("unused", write_steps_per_second=True)
    with pytest.raises(TranslationError) as caught:
        fit(model, floats(8, 4, 3), floats(8), callbacks=[timing])
    names = "go_backwards", "GaussianNoise", "amsgrad", "log_cosh", "poisson", "train_step", "TensorBoard"
    assert [name for name in names if name not in str(caught.value)] == []
    assert len(caught.value.parts) == len(names)


@pytest.mark.parametrize("scale", [1, 1e-12])
def test_the_check_finds_a_wrong_translation_also_if_the_outputs_are_nearly_constant(scale, monkeypatch):
    model = stack((3,), layers.Dense(4), layers.LeakyReLU(0.1), layers.Rescaling(scale), layers.Dense(1, "sigmoid"))
    start = flat(model.weights)
    with monkeypatch.context() as patch, pytest.raises(TranslationError, match="outputs of Keras and dlnode differ"):
        patch.setitem(_layers.LAYERS, layers.LeakyReLU, _layers.Rule("leaky_relu", read="negative_slope"))
        fit(model, floats(8, 3), floats(8))
    assert np.array_equal(flat(model.weights), start)
    fit(model, floats(8, 3), floats(8))


@pytest.mark.traced
def test_fit_warns_of_a_wrong_translation_and_traces_the_step(monkeypatch, tmp_path):
    monkeypatch.setitem(_layers.LAYERS, layers.LeakyReLU, _layers.Rule("leaky_relu", read="negative_slope"))
    model = stack((3,), layers.Dense(4), layers.LeakyReLU(0.1), layers.Dense(1))
    with pytest.warns(RuntimeWarning, match="bug in dlnode.*outputs of Keras and dlnode differ") as caught:
        fit(model, floats(8, 3), floats(8), dir=tmp_path)
    assert [w.filename for w in caught if "bug in dlnode" in str(w.message)] == [fit.__code__.co_filename]
    assert "\nprogram:" in (tmp_path / "fit-1" / "job.yaml").read_text()


def test_differences_that_one_batch_need_not_show():
    a, b = keras.Input((1,), name="user"), keras.Input((1,), name="item")
    model, x = keras.Model([a, b], layers.Dense(1)(a - b)), floats(8, 1) / 99
    model.compile("sgd", keras.losses.Huber(2.0))
    with pytest.raises(TranslationError, match="delta=1\n.*the form of x"):
        fit(model, [x, x], x, validation_data=({"user": x, "item": x}, x))


def test_tracing_leaves_the_graph_as_it_was():
    model, x, y = regression()
    before = [len(layer._inbound_nodes) for layer in model.layers], keras.Operation.__call__
    fit(model, x, y)
    assert ([len(layer._inbound_nodes) for layer in model.layers], keras.Operation.__call__) == before


def test_an_invalid_value_is_named():
    model, x, y = regression()
    x[37, 1] = np.nan
    with pytest.raises(dlnode.keras.ProgramError, match="37.*NaN"):
        fit(model, x, y)
