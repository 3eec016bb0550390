"""Traced fits whose data is not just numbers of one shape: strings, large IDs, and sequences of several lengths."""

from collections.abc import Iterator
from typing import Any

import keras
import numpy as np
import pytest
from common import assert_same_training, fit, flat, floats, regression, stack, tokens
from dlnode._graph import _check
from dlnode.keras import DifferenceWarning, TranslationError
from dlnode.keras._data import _opening, _sources
from keras import layers, ops

pytestmark = pytest.mark.traced

needs_tensorflow = pytest.mark.skipif(keras.backend.backend() != "tensorflow", reason="needs the backend tensorflow")


def quartic(truth: Any, guess: Any) -> Any:
    """A loss that the table lacks."""
    return ops.mean((truth - guess) ** 4)


def texts(*lengths: int) -> Any:
    return np.array([" ".join(np.random.choice(list("abcd"), length)) for length in lengths], object)


def averaging(*first: Any, loss: Any = quartic) -> Any:
    """Return a model for sequences of any length."""
    parts = layers.Embedding(9, 3, mask_zero=True), layers.GlobalAveragePooling1D(), layers.Dense(1)
    model = keras.Sequential([*first, *parts])
    model.compile(keras.optimizers.SGD(0.1), loss)
    return model


@needs_tensorflow
@pytest.mark.parametrize("length", [4, None])
def test_a_sequential_model_takes_texts(length: int | None) -> None:
    def program() -> Any:
        vectorization = layers.TextVectorization(vocabulary=list("abc"), output_sequence_length=length)
        model = averaging(keras.Input((), dtype="string"), vectorization)
        return model, {"x": texts(1, 3, 5, 2), "y": floats(4, 1), "batch_size": 2}

    assert_same_training(program)


@needs_tensorflow
def test_a_functional_model_looks_up_some_of_its_inputs() -> None:
    """One lookup has two inputs, one number is also read as it is, and float32 cannot hold the IDs."""
    tf = pytest.importorskip("tensorflow")

    def program() -> Any:
        x = {"from": texts(*[1] * 8), "to": texts(*[1] * 8), "id": 2**40 + np.arange(8), "day": np.arange(8) % 3}
        inputs = {name: keras.Input((1,), dtype="string" if name in ("from", "to") else "int64") for name in x}
        places = layers.StringLookup(vocabulary=list("abc"), output_mode="one_hot")
        upper = layers.Lambda(tf.strings.upper, output_shape=(1,))
        features = [
            places(inputs["from"]),
            places(inputs["to"]),
            layers.Hashing(3, output_mode="one_hot")(upper(inputs["to"])),
            layers.CategoryEncoding(5, "multi_hot")(layers.Hashing(5)(inputs["id"])),
            layers.IntegerLookup(vocabulary=[2, 1], output_mode="one_hot")(inputs["day"]),
            inputs["day"],
        ]
        model = keras.Model(inputs, layers.Dense(1)(layers.concatenate([ops.cast(f, "float32") for f in features])))
        model.compile("sgd", quartic)
        return model, {"x": x, "y": floats(8, 1), "batch_size": 4}

    assert_same_training(program)


@needs_tensorflow
def test_a_step_of_the_user_cannot_take_strings() -> None:
    class Own(keras.Sequential):
        def compute_loss(self, x: Any, y: Any, y_pred: Any, **_: Any) -> Any:
            return quartic(y, y_pred)

    model = Own([layers.StringLookup(vocabulary=["a"], output_mode="one_hot"), layers.Dense(1)])
    model.compile("sgd")
    with pytest.raises(TranslationError, match="cannot take strings. Convert them to numbers in the data"):
        fit(model, texts(1, 1), floats(2, 1))


@needs_tensorflow
def test_fit_names_a_loss_that_runs_python_or_depends_on_a_masked_length() -> None:
    tf = pytest.importorskip("tensorflow")

    def in_numpy(truth: Any, guess: Any) -> Any:
        return quartic(truth, guess) * tf.ensure_shape(tf.numpy_function(np.std, [truth], "float32"), [])

    def mirrored(truth: Any, guess: Any) -> Any:
        chosen = tf.boolean_mask(guess, truth > 0)
        return tf.reduce_mean(chosen * tf.reverse(chosen, [0]))

    for loss, advice in (in_numpy, "tf.numpy_function runs Python"), (mirrored, "tf.boolean_mask.*with tf.where"):
        with pytest.raises(TranslationError, match=f"the loss {loss.__name__}: .*{advice}"):
            fit(stack((3,), layers.Dense(1), loss=loss), floats(4, 3), floats(4, 1))


class Lengths(keras.utils.PyDataset):
    """Each batch is padded only to its own longest sequence."""

    def __init__(self, samples: int, *lengths: int) -> None:
        super().__init__()
        self.batches = [(tokens(samples, length), floats(samples, 1)) for length in lengths]

    def __len__(self) -> int:
        return len(self.batches)

    def __getitem__(self, index: int) -> Any:
        return self.batches[index]


@pytest.mark.parametrize(
    ("training", "validation"),
    [((3, 7, 3), (3,)), ((3, 3, 3, 3, 3, 7), (3,)), ((3, 3), (7,))],
    ids=["at once", "only in a later batch", "only in validation"],
)
def test_sequences_of_several_lengths(training: tuple[int, ...], validation: tuple[int, ...]) -> None:
    """The table could translate this model, but its jobs have one shape."""
    if keras.backend.backend() == "tensorflow" and training[0] == training[1] != training[-1]:
        pytest.skip("with TensorFlow, Keras takes the shapes from the first batches")

    def program() -> Any:
        model = averaging(keras.Input((None,)), loss="mse")
        return model, {"x": Lengths(16, *training), "validation_data": Lengths(16, *validation)}

    assert_same_training(program, microbatch=8)


def test_a_later_sample_may_be_far_longer_than_the_first_ones() -> None:
    def program() -> Any:
        model, batches = averaging(), Lengths(2, 2, 3, 3, 3, 5000).batches
        model(batches[0][0])
        return model, {"x": (batch for batch in batches), "steps_per_epoch": len(batches), "epochs": 1}

    assert_same_training(program)


@needs_tensorflow
def test_a_cache_after_a_prefetch_is_full_before_an_iterator_is_dropped(monkeypatch: pytest.MonkeyPatch) -> None:
    """TensorFlow would sometimes keep only the batches that the dropped iterator has read."""
    tf = pytest.importorskip("tensorflow")
    model, x, y = regression()
    read: list[int] = []

    def batches() -> Iterator[Any]:
        for start in range(0, len(x), 4):
            read.append(start)
            yield x[start : start + 4], y[start : start + 4]

    def open_source(*arguments: Any) -> Any:
        assert len(read) == 10
        return _sources.open_source(*arguments)

    monkeypatch.setattr(_opening, "open_source", open_source)
    signature = tf.TensorSpec((4, 3)), tf.TensorSpec((4, 1))
    fit(model, tf.data.Dataset.from_generator(batches, output_signature=signature).prefetch(2).cache().shuffle(3))
    assert (len(read), flat([model.optimizer.iterations])) == (10, 10)


@needs_tensorflow
@pytest.mark.parametrize("loss", ["mse", quartic])
def test_fit_warns_that_tensorflow_counts_the_end_of_a_pass_as_a_step(loss: Any) -> None:
    tf = pytest.importorskip("tensorflow")
    data = tf.data.Dataset.from_tensor_slices((floats(4, 3), floats(4, 1))).filter(lambda *_: True).batch(2)
    model = stack((3,), layers.Dense(1), loss=loss)
    with pytest.warns(DifferenceWarning, match="one more step at the end of each pass"):
        fit(model, data, epochs=2)
    assert flat([model.optimizer.iterations]) == 4


@pytest.mark.parametrize(
    ("errors", "agree"),
    [
        ([0.004, 0.005, 0.06], True),  # a value has crossed a kink
        ([1e-6, 1e-6, 0.06], False),  # one gradient is wrong
        ([0.06, 0.06, 0.06], False),  # all are
        ([0.01, 0.01, 0.2], False),
    ],
)
def test_one_gradient_may_differ_more_only_if_rounding_has_disturbed_all(errors: list[float], agree: bool) -> None:
    assert (max(errors) <= _check.gradient_tolerance(errors)) == agree
