"""Programs whose call of `model.fit` is within a library, and models on which the attempt to translate fails."""

import inspect
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import dlnode.keras
import keras
import numpy as np
import pytest
from common import assert_same_training, fit, flat, floats, hash_of, regression, stack
from dlnode.keras import Cluster, TranslationError
from keras import layers


def is_from_dlnode(history: Any) -> bool:
    return hasattr(history, "model_sha256")


def trained_by_library() -> Any:
    model, x, y = regression()
    return model.fit(x, y, 8, verbose=0)


def test_fits_in_a_cluster_train_on_dlnode_and_others_do_not(tmp_path: Path) -> None:
    original, signature = keras.Model.fit, inspect.signature(keras.Model.fit)
    with pytest.raises(ZeroDivisionError), Cluster(nodes=2, dir=tmp_path / "runs"), ThreadPoolExecutor(1) as pool:
        assert inspect.signature(keras.Model.fit) == signature
        with Cluster():
            inner = trained_by_library()
        assert not (tmp_path / "runs").exists()
        assert hash_of(pool.submit(trained_by_library).result()) == hash_of(inner)
        assert (tmp_path / "runs/fit-1/job.yaml").exists()
        raise ZeroDivisionError
    assert keras.Model.fit is original and "fit" not in vars(keras.Model)


def test_fit_takes_the_arguments_of_the_cluster_that_it_lacks(tmp_path: Path) -> None:
    with Cluster(hosts=["unused.invalid"], dir=tmp_path / "runs"):
        fit(*regression(), nodes=1)
    assert (tmp_path / "runs/fit-1/job.yaml").exists()


def test_help_shows_the_arguments_of_keras_and_of_a_cluster() -> None:
    names = list(inspect.signature(dlnode.keras.fit).parameters)
    of_keras = list(inspect.signature(keras.Model.fit).parameters)[1:]
    assert names == ["model", *of_keras, *inspect.signature(dlnode.keras.Cluster).parameters]


def test_a_cluster_checks_its_arguments_at_once() -> None:
    with pytest.raises(ValueError, match="nodes and hosts cannot be combined"):
        Cluster(nodes=2, hosts="a,b")


def test_a_fit_within_a_callback_stays_in_keras() -> None:
    model, x, y = regression()
    inner: list[Any] = []
    probe = keras.callbacks.LambdaCallback(on_train_end=lambda logs: inner.append(trained_by_library()))
    with Cluster():
        outer = model.fit(x, y, callbacks=[probe], verbose=0)
    assert list(map(is_from_dlnode, [outer, *inner])) == [True, False]


class Task(keras.Sequential):  # type: ignore[misc]
    """Like a task of KerasHub, it preprocesses its data."""

    def fit(self, x: Any, y: Any, scale: float, validation_data: Any = None, **kwargs: Any) -> Any:
        held_out = validation_data and (validation_data[0] / scale, validation_data[1])
        return super().fit(x / scale, y, validation_data=held_out, **kwargs)

    def evaluate(self, x: Any, y: Any, **kwargs: Any) -> Any:
        return super().evaluate(x / 255, y, **kwargs)


def of_class(kind: Any) -> Any:
    keras.utils.set_random_seed(1)
    model = kind([keras.Input((3,)), layers.Dense(1)])
    model.compile("sgd", "mse")
    return model


def test_an_own_fit_runs_with_its_own_arguments() -> None:
    x, y = 9 * floats(16, 3), floats(16, 1)
    arguments = {"validation_data": (x[:4], y[:4]), "epochs": 2, "shuffle": False, "verbose": 0}
    got, wanted = fit(of_class(Task), x, y, 9, **arguments), of_class(Task).fit(x, y, 9, **arguments)
    assert is_from_dlnode(got) and not is_from_dlnode(wanted)
    assert got.history == {key: pytest.approx(values, rel=1e-4) for key, values in wanted.history.items()}


def test_a_validation_in_python_does_not_preprocess_again() -> None:
    def program() -> Any:
        model, x, y = of_class(Task), 9 * floats(16, 3), floats(16, 1)
        stop = keras.callbacks.LambdaCallback(on_batch_end=lambda _, logs: setattr(model, "stop_training", True))
        return model, {"x": x, "y": y, "scale": 9, "batch_size": 4, "validation_data": (x, y), "callbacks": [stop]}

    (model, arguments), (peer, same) = program(), program()
    wanted = peer.fit(**same, shuffle=False, verbose=0).history["val_loss"]
    assert fit(model, **arguments, shuffle=False).history["val_loss"] == pytest.approx(wanted, rel=1e-4)


def test_an_own_fit_that_never_reaches_keras_is_named() -> None:
    with pytest.warns(RuntimeWarning, match="dlnode has trained nothing"):
        dlnode.keras.fit(of_class(type("Loop", (keras.Sequential,), {"fit": lambda self: None})))


def adding_a_log(self: Any, **kwargs: Any) -> Any:
    logs = keras.Model.evaluate(self, **kwargs)
    return logs | {"perplexity": np.exp(logs["loss"])} if "loss" in logs else logs


def with_other_weights(self: Any, **kwargs: Any) -> Any:
    self.set_weights(self.get_weights())
    return keras.Model.evaluate(self, **kwargs)


def in_another_mode(self: Any, **kwargs: Any) -> Any:
    self.layers[0].mode = "validation"
    return keras.Model.evaluate(self, **kwargs)


def on_other_data(self: Any, x: Any, y: Any, **kwargs: Any) -> Any:
    return keras.Model.evaluate(self, x / 2, y, return_dict=True)


@pytest.mark.parametrize(
    ("evaluate", "reason"),
    [
        (adding_a_log, "uses the logs"),
        (with_other_weights, "assigns to weights"),
        (in_another_mode, "changes the model's attributes"),
        (on_other_data, "does not pass the keyword arguments"),
    ],
)
def test_an_own_evaluate_that_affects_a_validation_is_refused(evaluate: Any, reason: str) -> None:
    model = of_class(type("Own", (keras.Sequential,), {"evaluate": evaluate}))
    with pytest.raises(TranslationError, match=f"its own evaluate, which {reason}"):
        fit(model, floats(8, 3), floats(8, 1), validation_split=0.5)
    assert "evaluate" not in vars(keras.Model)


class ForFortySamples(layers.Layer):  # type: ignore[misc]
    def call(self, x: Any) -> Any:
        return keras.ops.reshape(keras.ops.reshape(x, (40 * 3,)), (-1, 3))


class WithoutConfig(keras.regularizers.Regularizer):  # type: ignore[misc]
    def __call__(self, x: Any) -> Any:
        return 0.01 * keras.ops.sum(keras.ops.abs(x))


@pytest.mark.traced
@pytest.mark.parametrize("layer", [ForFortySamples, lambda: layers.Dense(3, activity_regularizer=WithoutConfig())])
def test_an_error_of_the_translation_leads_to_tracing(layer: Any) -> None:
    def program() -> Any:
        model = keras.Sequential([keras.Input((3,), batch_size=40), layer(), layers.Dense(1)])
        model.compile("sgd", "mse")
        return model, {"x": floats(80, 3), "y": floats(80, 1), "batch_size": 40}

    assert_same_training(program)


@pytest.mark.traced
@pytest.mark.parametrize(("columns", "targets"), [(2, 2), (3, 5)])
def test_a_mistake_that_keras_would_report_is_not_traced(columns: int, targets: int) -> None:
    with pytest.raises((ValueError, RuntimeError, TypeError), match="shape") as caught:
        fit(stack((3,), layers.Dense(2)), floats(8, columns), floats(8, targets))
    assert not isinstance(caught.value, TranslationError)


@pytest.mark.traced
@pytest.mark.skipif(not hasattr(keras.optimizers, "MultiOptimizer"), reason="this Keras lacks it")
def test_a_multi_optimizer_follows_a_callback_and_applies_its_averages() -> None:
    def program() -> Any:
        head, body = keras.optimizers.SGD(0.1, use_ema=True), keras.optimizers.Adam(0.01)
        optimizer = keras.optimizers.MultiOptimizer(keras.optimizers.OptimizerMap(head, {".*body/.*": body}))
        model = stack((3,), layers.Dense(4, name="body"), layers.Dense(1), optimizer=optimizer)
        faster = keras.callbacks.LambdaCallback(on_epoch_end=lambda epoch, logs: body.learning_rate.assign(0.1))
        return model, {"x": floats(64, 3), "y": floats(64, 1), "callbacks": [faster]}

    assert_same_training(program)


def test_a_flip_may_be_any_true_value() -> None:
    generator = dlnode.keras._private.legacy_image.ImageDataGenerator(horizontal_flip=0.4)
    model = stack((4, 4, 3), layers.Flatten(), layers.Dense(1))
    fit(model, generator.flow(floats(8, 4, 4, 3), floats(8, 1), batch_size=4))
    assert flat([model.optimizer.iterations]) == 2


@pytest.mark.traced
def test_the_accuracy_of_a_batch_of_one_sample_is_traced() -> None:
    def program() -> Any:
        loss = "sparse_categorical_crossentropy"
        model = stack((3,), layers.Dense(2, "softmax"), optimizer="nadam", loss=loss, metrics=["accuracy"])
        return model, {"x": floats(5, 3), "y": np.arange(5) % 2, "batch_size": 4}

    assert_same_training(program)
