"""Obstacles that only the structure of a program shows, and the error that names them all."""

import functools

import dlnode.keras
import keras
import numpy as np
import pytest
from common import assert_same_training, fit, flat, floats, hash_of, regression, stack, tokens
from dlnode.keras import TranslationError
from dlnode.keras._versions import keras_release
from keras import callbacks, layers, ops


def parts_of(model, *args, **kwargs):
    with pytest.raises(TranslationError) as caught:
        fit(model, *args, **kwargs)
    return caught.value.parts


def assert_names(parts, *names):
    """Assert that each name has one of the parts, and that there are no others."""
    assert [name for name in names if not any(name in part for part in parts)] == [], parts
    assert len(parts) == len(names), parts


@pytest.mark.parametrize(
    ("name", "value"),
    [("constraint", keras.constraints.NonNeg()), ("regularizer", keras.regularizers.L2(1e-9))],
)
@pytest.mark.parametrize("index", [0, 1])
def test_a_setting_of_a_variable(name, value, index):
    model, x, y = regression()
    setattr(model.weights[index], name, value)
    assert_names(parts_of(model, x, y), f"{model.weights[index].path!r}: its {name}")


def test_an_assignment_is_refused_before_it_happens():
    class Halving(layers.Layer):
        def __init__(self):
            super().__init__()
            self.inner = layers.Dense(2)

        def build(self, shape):
            self.inner.build(shape)

        def call(self, x):
            self.inner.kernel.assign(self.inner.kernel / 2)
            return self.inner(x)

    model = stack((3,), Halving())
    start = flat(model.weights)
    assert_names(parts_of(model, floats(8, 3), floats(8, 2)), "assigns to the variable")
    assert np.array_equal(flat(model.weights), start)


@pytest.mark.parametrize("name", ["compute_loss", "get_metrics_result", "make_train_function", "reset_metrics"])
def test_an_overridden_method_of_the_model(name):
    mixin = type("Mixin", (), {name: lambda self, *args, **kwargs: getattr(keras.Model, name)(self, *args, **kwargs)})
    model = type("Own", (mixin, keras.Sequential), {})([keras.Input((3,)), layers.Dense(1)])
    model.compile("sgd", "mse")
    assert_names(parts_of(model, floats(8, 3), floats(8)), f"its own {name}")


def test_an_own_fit_may_call_dlnode():
    class InThousands(keras.Sequential):
        def fit(self, x, y):
            return fit(self, x, y / 1000)

    model = InThousands([keras.Input((3,)), layers.Dense(1, kernel_initializer="zeros")])
    model.compile("sgd", "mse")
    assert model.fit(floats(8, 3), np.full(8, 2000)).history["loss"] == [4]


def test_the_method_fit_may_be_that_of_dlnode():
    model, x, y = regression()
    model.fit = functools.partial(dlnode.keras.fit, model)
    assert hash_of(model.fit(x, y, verbose=0))


def test_replaced_methods_of_objects():
    recurrent, error, optimizer = layers.LSTM(2), keras.metrics.MeanAbsoluteError(), keras.optimizers.SGD()
    model = stack((4, 3), recurrent, optimizer=optimizer, metrics=[error])
    for thing, name in (recurrent.cell, "call"), (error, "update_state"), (optimizer, "update_step"):
        setattr(thing, name, getattr(thing, name))
    assert_names(parts_of(model, floats(8, 4, 3), floats(8, 2)), "call", "update_state", "update_step")


class Words(layers.Layer):
    def __init__(self, mask_zero, padding):
        super().__init__(name="culprit")
        self.table, self.padding = layers.Embedding(9, 4, mask_zero=mask_zero), padding

    def call(self, ids):
        return self.table(ids) * 2

    def compute_mask(self, ids, mask=None):
        return ops.not_equal(ids, self.padding)


class Supporting(layers.Layer):
    def __init__(self, inner, name="culprit"):
        super().__init__(name=name)
        self.inner, self.supports_masking = inner, True

    def call(self, x):
        return self.inner(x)


def embedded(ids):
    return layers.Embedding(9, 4, mask_zero=True)(ids)


def late_padding(body, head):
    """Return a program whose first 32 samples have no padding, so that the check before training shows nothing."""
    ids = keras.Input((6,), dtype="int32")
    model = keras.Model(ids, layers.Dense(1)(head(body(ids))))
    model.compile(keras.optimizers.SGD(0.5), "mse")
    y = floats(40, *model.output.shape[1:])
    return model, {"x": np.vstack([np.random.randint(2, 9, (32, 6)), tokens(8, 6)]), "y": y}


def need_masks_in_concatenate():
    if keras_release() == (3, 10):
        pytest.skip("this Keras itself fails to use the mask of a Concatenate")


OTHER_MASKS = {
    "compute_mask": lambda ids: Words(mask_zero=False, padding=0)(ids),
    "another padding": lambda ids: Words(mask_zero=True, padding=1)(ids),
    "supports_masking": lambda ids: Supporting(layers.Conv1D(2, 3, padding="same"))(embedded(ids)),
    "concatenated": lambda ids: layers.Concatenate(1, name="culprit")([embedded(ids), embedded(ids)]),
}


@pytest.mark.filterwarnings("ignore:Layer .* mask")
@pytest.mark.parametrize("name", OTHER_MASKS)
def test_another_mask_is_refused_only_where_it_is_used(name):
    if name == "concatenated":
        need_masks_in_concatenate()
    for head in layers.GlobalAveragePooling1D(), layers.Identity():  # with the second, the loss uses it
        model, arguments = late_padding(OTHER_MASKS[name], head)
        (part,) = parts_of(model, **arguments)
        assert "mask after" in part and "culprit" in part
    assert_same_training(lambda: late_padding(OTHER_MASKS[name], layers.Flatten()))


def test_a_custom_layer_may_have_the_mask_of_the_job():
    def body(ids):
        return Supporting(lambda h: h + 1, name="next")(Words(mask_zero=True, padding=0)(ids))

    assert_same_training(lambda: late_padding(body, layers.GRU(2)))


def test_a_concatenation_with_an_unmasked_sequence_has_no_padding():
    need_masks_in_concatenate()

    def body(ids):
        return layers.concatenate([embedded(ids), layers.Embedding(9, 2)(ids)])

    assert_same_training(lambda: late_padding(body, layers.GRU(2)))


@pytest.mark.filterwarnings("ignore:Layer .* mask")
def test_mish_keeps_a_mask_but_not_the_masked_timesteps():
    def body(ids):
        return layers.Dense(3, "mish")(embedded(ids))

    assert_same_training(lambda: late_padding(body, layers.GlobalAveragePooling1D()))
    model, arguments = late_padding(body, layers.Flatten())
    assert_names(parts_of(model, **arguments), "masked timesteps after mish")


def test_a_mask_as_an_argument():
    def body(ids):
        return layers.GRU(2)(embedded(ids), mask=ops.greater(ids, 1))

    model, arguments = late_padding(body, layers.Identity())
    assert_names(parts_of(model, **arguments), "the argument mask")


def late_negative_weight(x, y):
    return {"x": np.tile(x, (9, 1)), "y": np.tile(y, 9), "sample_weight": np.r_[np.ones(71), -1]}


SOURCES = {
    "without targets": lambda x, y: {"x": x},
    "strings": lambda x, y: {"x": x, "y": y.astype(str)},
    "set is not supported": lambda x, y: {"x": {1, 2}},
    "negative sample weights": late_negative_weight,
}


@pytest.mark.parametrize("name", SOURCES)
def test_the_data_the_model_and_the_callbacks_have_one_error(name):
    parts = layers.Dense(1, kernel_constraint="non_neg"), layers.GaussianNoise(0.1)
    model = stack((3,), *parts, optimizer="adamax", loss="log_cosh", metrics=["poisson"])
    hooks = [callbacks.TensorBoard("unused", write_steps_per_second=True)]
    found = parts_of(model, **SOURCES[name](floats(8, 3), floats(8)), callbacks=hooks)
    assert_names(found, name, "GaussianNoise", "kernel_constraint", "Adamax", "log_cosh", "oisson", "TensorBoard")


def test_a_refused_generator_keeps_its_batches():
    batches = iter([(floats(4, 3), floats(4))] * 6)
    assert_names(parts_of(stack((3,), layers.Dense(1), optimizer="adamax"), batches), "Adamax")
    model = stack((3,), layers.Dense(1))
    fit(model, batches)
    assert flat([model.optimizer.iterations]) == 6


def test_a_model_that_cannot_be_built():
    class Adversarial(keras.Model):
        def __init__(self):
            super().__init__()
            self.critic = keras.Sequential([keras.Input((3,)), layers.Dense(1), layers.GaussianNoise(0.1)])

        def train_step(self, *arguments):
            raise AssertionError("it is not called")

    model = Adversarial()
    model.compile("adam")
    assert_names(parts_of(model, floats(8, 3), floats(8)), "train_step", "GaussianNoise")


def test_an_own_loss_of_two_outputs():
    class Twin(keras.Model):
        def compute_loss(self, x, y, y_pred, sample_weight=None, training=True):
            return super().compute_loss(x, y, y_pred[0] - y_pred[1], sample_weight, training)

    features = keras.Input((3,))
    model = Twin(features, [layers.Dense(1)(features), layers.Dense(1)(features)])
    model.compile("sgd", "mse")
    assert_names(parts_of(model, floats(8, 3), floats(8)), "compute_loss")


def test_add_loss_is_named_beside_a_missing_loss():
    class Penalty(layers.Layer):
        def compute_output_shape(self, shape):
            return shape

        def call(self, x):
            self.add_loss(ops.sum(x))
            return x

    model = stack((3,), layers.Dense(1), Penalty(), loss=None)
    assert_names(parts_of(model, floats(8, 3), floats(8)), "add_loss is not supported", "needs a loss")


def test_refused_validation_data_blames_no_callback():
    model, x, y = regression()
    hooks = [callbacks.LambdaCallback(on_epoch_end=print), callbacks.ReduceLROnPlateau()]
    assert_names(parts_of(model, x, y, validation_data=(x, y.astype(str)), callbacks=hooks), "validation_data")


def test_a_mistake_that_keras_would_report_is_no_obstacle():
    model, x, y = regression()
    with pytest.raises((ValueError, RuntimeError), match="shape") as caught:  # Keras 3.10 raises the latter
        fit(model, x[:, :2], y)
    assert not isinstance(caught.value, TranslationError)


def test_an_error_of_the_program_names_no_job():
    def body(ids):
        return layers.RMSNormalization(name="culprit")(layers.MultiHeadAttention(1, 2)(*[embedded(ids)] * 2))

    model, arguments = late_padding(body, layers.Flatten())
    (part,) = parts_of(model, **arguments)
    assert "culprit" in part
    assert [word for word in ("job", "yaml", "definitions", "--") if word in part] == []
