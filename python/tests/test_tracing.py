"""Fits whose step is traced, because the table cannot translate their model."""

import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import keras
import numpy as np
import pytest
from common import assert_same_training, fit, flat, floats, hash_of, stack
from dlnode.keras import DifferenceWarning, ProgramError, TranslationError
from dlnode.keras._traced import _check
from keras import callbacks, layers, ops

pytestmark = pytest.mark.traced


class Gate(layers.Layer):  # type: ignore[misc]
    def build(self, shape: tuple[int, ...]) -> None:
        self.gain = self.add_weight((shape[-1],), "ones")

    def call(self, x: Any) -> Any:
        self.add_loss(0.01 * ops.mean(ops.square(x)))
        return x * ops.sigmoid(self.gain * x)


def dice(truth: Any, guess: Any) -> Any:
    return 1 - 2 * ops.sum(truth * guess) / (ops.sum(truth + guess) + 1)


def gated(optimizer: Any = None, **arguments: Any) -> tuple[Any, dict[str, Any]]:
    """Return a model whose samples are coupled, and data whose last batches are short."""
    parts = layers.Dense(4, use_bias=False), layers.BatchNormalization(), Gate(), layers.Dense(2, "sigmoid")
    model = stack((3,), *parts, optimizer=optimizer or keras.optimizers.Nadam(0.02), loss=dice, **arguments)
    x, y = floats(50, 3), np.float32(floats(50, 2) > 0)
    return model, {"x": x[:37], "y": y[:37], "batch_size": 16, "validation_data": (x[37:], y[37:])}


def seeded(**more: Any) -> tuple[Any, dict[str, Any]]:
    keras.utils.set_random_seed(1)
    model, arguments = gated()
    return model, arguments | {"epochs": 3} | more


def test_own_code_trains_as_in_keras() -> None:
    def program() -> Any:
        metrics = [keras.metrics.F1Score(threshold=0.5), keras.metrics.TruePositives()]  # the first is a vector
        model, arguments = gated(metrics=metrics)
        return model, arguments | {"validation_batch_size": 6}

    assert_same_training(program, second=fit, microbatch=4)


def test_a_metric_may_return_its_variable() -> None:
    class Seen(keras.metrics.Metric):  # type: ignore[misc]
        def __init__(self) -> None:
            super().__init__(name="seen")
            self.samples = self.add_variable((), "zeros")

        def update_state(self, truth: Any, guess: Any, sample_weight: Any = None) -> None:
            self.samples.assign_add(ops.shape(truth)[0])

        def result(self) -> Any:
            return self.samples

    model, arguments = gated(metrics=[Seen()])
    history = fit(model, **arguments).history
    assert (history["seen"], history["val_seen"]) == ([37], [13])


def test_a_step_in_tensorflow() -> None:
    if keras.backend.backend() != "tensorflow":
        pytest.skip("the step needs the backend tensorflow")
    tf = pytest.importorskip("tensorflow")

    class Autoencoder(keras.Sequential):  # type: ignore[misc]
        def train_step(self, x: Any) -> dict[str, Any]:
            with tf.GradientTape() as tape:
                loss = tf.reduce_mean(tf.square(self(x) - x))
            self.optimizer.apply(tape.gradient(loss, self.trainable_weights), self.trainable_weights)
            return {"error": loss}

    def program() -> Any:
        model = Autoencoder([keras.Input((3,)), layers.Dense(2), layers.Dense(3)])
        model.compile("adam")
        return model, {"x": floats(21, 3), "batch_size": 10}

    assert_same_training(program)


def test_nodes_give_one_hash_and_fit_says_why_it_traces(capfd: pytest.CaptureFixture[str]) -> None:
    hashes = set()
    for placement in {}, {"nodes": 3}:
        model, arguments = seeded(microbatch=4, verbose=2, **placement)
        hashes.add(hash_of(fit(model, **arguments)))
    assert len(hashes) == 1
    said = capfd.readouterr().err.splitlines()
    assert sum("tracing the training step, because" in line for line in said) == 2
    assert not any("panic" in line for line in said)


def test_callbacks_decide_and_change_as_in_keras() -> None:
    def program() -> Any:
        model, arguments = gated(keras.optimizers.Adamax(0.05, use_ema=True, ema_momentum=0.5))
        plateau = callbacks.ReduceLROnPlateau(patience=1, min_delta=1, factor=0.5)
        stopping = callbacks.EarlyStopping("loss", mode="max", patience=3, restore_best_weights=True)
        shrink = callbacks.LambdaCallback(
            on_epoch_end=lambda epoch, _: epoch == 1 and model.set_weights([w / 2 for w in model.get_weights()])
        )
        return model, arguments | {"epochs": 6, "callbacks": [plateau, stopping, shrink]}

    assert_same_training(program)


def test_a_schedule_and_class_weights_are_parts_of_the_step() -> None:
    def program() -> Any:
        optimizer = keras.optimizers.Lion(keras.optimizers.schedules.CosineDecay(0.01, 5), use_ema=True)
        parts = Gate(), layers.Dense(3, "softmax")
        model = stack((3,), *parts, optimizer=optimizer, loss="sparse_categorical_crossentropy")
        x, y = floats(33, 3), np.arange(33) % 3  # the last batch has one sample
        return model, {"x": x, "y": y, "batch_size": 16, "class_weight": {0: 3, "1": 0.5}}

    assert_same_training(program)


def batches_of(sizes: list[int]) -> Iterator[tuple[Any, Any]]:
    random = np.random.default_rng(0)
    for size in sizes:
        yield random.normal(size=(size, 3)).astype("float32"), random.random((size, 2), "float32")


def test_a_feed_brings_the_steps_for_other_sizes() -> None:
    def program() -> Any:
        return gated()[0], {"x": batches_of([8, 8, 8, 8, 5, 8, 5, 2]), "steps_per_epoch": 4}

    assert_same_training(program, microbatch=3)


@pytest.mark.parametrize("is_fed", [False, True])
def test_a_loss_may_ignore_labels_that_are_not_finite(is_fed: bool) -> None:
    def known_error(truth: Any, guess: Any) -> Any:
        return ops.mean(ops.square(ops.where(ops.isfinite(truth), truth, guess) - guess), axis=-1)

    def program() -> Any:
        model = stack((3,), layers.Dense(2), loss=known_error)
        x, y = floats(24, 3), floats(24, 2)
        y[1::3, 0], y[10::5, 1] = np.nan, -np.inf
        batches = ((x[first : first + 8], y[first : first + 8]) for first in [0, 8, 16] * 2)
        data = {"x": batches, "steps_per_epoch": 3} if is_fed else {"x": x, "y": y, "batch_size": 8}
        return model, data | {"validation_data": (x[:5], y[:5].astype("float64"))}

    assert_same_training(program, microbatch=4)


def test_a_label_that_spoils_the_gradient_ends_the_fit() -> None:
    x, y = floats(16, 3), floats(16, 2)
    y[12] = np.nan
    with pytest.raises(ProgramError, match="step 1: .* look for NaN and infinite values in the data"):
        fit(stack((3,), Gate(), layers.Dense(2)), x, y, batch_size=8, shuffle=False)


class LeastError(keras.metrics.Metric):  # type: ignore[misc]
    def __init__(self) -> None:
        super().__init__(name="least")
        self.least = self.add_variable((), keras.initializers.Constant(np.inf))

    def update_state(self, truth: Any, guess: Any, sample_weight: Any = None) -> None:
        self.least.assign(ops.minimum(self.least, ops.min(ops.abs(truth - guess))))

    def result(self) -> Any:
        return self.least + 0

    def reset_state(self) -> None:
        self.least.assign(np.inf)


class MaskedSoftmax(layers.Layer):  # type: ignore[misc]
    def build(self, shape: tuple[int, ...]) -> None:
        self.offsets = self.add_weight((3,), keras.initializers.Constant([0, 0, -np.inf]), trainable=False)

    def call(self, x: Any) -> Any:
        return ops.softmax(x + self.offsets)


def test_variables_may_be_infinite(tmp_path: Path) -> None:
    x, y = floats(20, 3), floats(20, 3)
    results = []
    for function, more in (keras.Model.fit, {}), (fit, {"nodes": 2, "microbatch": 4, "dir": tmp_path}):
        keras.utils.set_random_seed(1)
        model = stack((3,), layers.Dense(3), MaskedSoftmax(), metrics=[LeastError()])
        history = function(model, x, y, 8, 2, verbose=0, shuffle=False, validation_data=(y, x), **more).history
        results.append([*history["least"], *history["val_least"], *flat(model.weights)])
    np.testing.assert_allclose(results[1], results[0], rtol=1e-3, atol=1e-5)


class Groups(keras.utils.PyDataset):  # type: ignore[misc]
    def __init__(self) -> None:
        super().__init__()
        self.batches = list(batches_of([4, 4, 4]))

    def __len__(self) -> int:
        return len(self.batches)

    def __getitem__(self, index: int) -> tuple[Any, Any]:
        return self.batches[index]


def test_shuffled_batches_keep_their_samples() -> None:
    model = gated(keras.optimizers.Nadam(0.0))[0]  # the loss of each batch then depends only on its samples
    wanted = model.fit(Groups(), verbose=0).history["loss"]
    np.testing.assert_allclose(fit(model, Groups(), epochs=2).history["loss"], wanted * 2, rtol=1e-5)


def test_a_dataset_with_missing_labels_is_stored(tmp_path: Path) -> None:
    data = Groups()
    data.batches[0][1][2] = np.nan
    model = stack((3,), layers.Dense(2), loss=lambda truth, guess: dice(ops.nan_to_num(truth), guess))
    fit(model, data, shuffle=False, dir=tmp_path)
    assert "\nfeed:" not in (tmp_path / "fit-1" / "job.yaml").read_text()


def test_only_the_data_with_weights_gives_them_to_its_step() -> None:
    def program() -> Any:
        model = stack((3,), Gate(), layers.Dense(1, "sigmoid"), weighted_metrics=["mae"])
        x, y = floats(20, 3), np.arange(20) % 2
        validation = {"validation_data": (x[:7], y[:7]), "validation_freq": 2}
        return model, {"x": x, "y": y, "batch_size": 8, "class_weight": {0: 3, 1: 1}, **validation}

    assert_same_training(program)


def test_fed_batches_of_other_sizes_resume_and_another_setting_does_not(tmp_path: Path) -> None:
    def failing(sizes: list[int]) -> Iterator[Any]:
        yield from batches_of(sizes)
        raise KeyboardInterrupt

    for sizes, share, runs in ([5, 3, 5, 4, 5], 0.5, 1), ([2, 6, 2, 2, 2, 6, 2], 0.5, 1), ([5, 3, 5, 4, 5], 0.25, 2):
        keras.utils.set_random_seed(1)
        setting = keras.Variable(share, trainable=False)
        model = stack((3,), layers.Dense(2), loss=lambda truth, guess, s=setting: s * ops.square(truth - guess))
        with pytest.raises(KeyboardInterrupt):
            fit(model, failing(sizes), steps_per_epoch=50, dir=tmp_path, same_data=True)
        assert len(list(tmp_path.glob("fit-*"))) == runs


def test_a_fit_resumes_although_a_variable_is_nan(tmp_path: Path) -> None:
    def interrupt(*_: Any) -> None:
        raise KeyboardInterrupt

    for _ in range(2):
        keras.utils.set_random_seed(1)
        scales = keras.Variable([2, np.nan], trainable=False)
        model = stack((3,), layers.Dense(2), loss=lambda y, guess, s=scales: ops.nan_to_num(s) * ops.square(y - guess))
        stop = callbacks.LambdaCallback(on_epoch_end=interrupt)
        with pytest.raises(KeyboardInterrupt):
            fit(model, floats(8, 3), floats(8, 2), epochs=40, callbacks=[stop], dir=tmp_path)
    assert [path.name for path in tmp_path.glob("fit-*")] == ["fit-1"]


def test_an_interrupted_fit_resumes_to_the_same_hash(tmp_path: Path) -> None:
    def interrupt(epoch: int, _: Any) -> None:
        if epoch == 1:
            raise KeyboardInterrupt

    model, arguments = seeded(epochs=40)
    wanted = hash_of(fit(model, **arguments))
    model, arguments = seeded(epochs=40, dir=tmp_path)
    with pytest.raises(KeyboardInterrupt):
        fit(model, **arguments, callbacks=[callbacks.LambdaCallback(on_epoch_end=interrupt)])
    model, arguments = seeded(epochs=40, dir=tmp_path)
    history = fit(model, **arguments)
    assert (hash_of(history), len(history.epoch)) == (wanted, 40)
    assert [path.name for path in tmp_path.glob("fit-*")] == ["fit-1"]

    for command in "eval fit-1", "predict fit-1 data-1/training/x1.npy", "export fit-1 model.onnx":
        ended = subprocess.run(["dlnode", *command.split()], cwd=tmp_path, capture_output=True, text=True, check=False)
        assert ended.returncode != 0
        assert "is a traced step" in ended.stderr, ended.stderr
    subprocess.run(["dlnode", "audit", "fit-1"], cwd=tmp_path, check=True)


def test_mixed_precision_trains_in_float32() -> None:
    model = stack((3,), layers.Dense(2, dtype="mixed_bfloat16"))
    with pytest.warns(DifferenceWarning, match="float32"):
        fit(model, floats(8, 3), floats(8, 2))


def test_a_step_that_disagrees_with_keras_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    original = _check.run_step

    def with_another_gradient(*arguments: Any) -> Any:
        stepped = original(*arguments)
        stepped.logs["gradient:trainable/0"] = 1.2 * stepped.logs["gradient:trainable/0"]
        return stepped

    monkeypatch.setattr(_check, "run_step", with_another_gradient)
    model, arguments = seeded()
    before = flat(model.weights)
    with pytest.raises(TranslationError, match="the check on the first batch: the gradient of"):
        fit(model, **arguments)
    assert np.array_equal(flat(model.weights), before)


def test_another_backend_is_told_which_would_work(monkeypatch: pytest.MonkeyPatch) -> None:
    model, arguments = seeded()
    monkeypatch.setattr("dlnode.keras._choice.can_trace", lambda: False)
    with pytest.raises(TranslationError, match=r"(?s)Gate.*KERAS_BACKEND to jax, tensorflow or torch"):
        fit(model, **arguments)
