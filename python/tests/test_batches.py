"""The batches that reach a traced step are those that reach it in Keras."""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import keras
import numpy as np
import pytest
import tensorflow as tf
from common import assert_same_training, fit, floats, hash_of, stack, tokens
from keras import layers, ops

pytestmark = pytest.mark.traced

ROOM = 40  # for the batches that a Recorder keeps
PRIME = 8191
GROUP = 2  # consecutive samples that belong together

Batch = tuple[tuple[Any, ...], Any]  # the inputs, of which the first numbers the samples, and the targets


class Listed(keras.utils.PyDataset):  # type: ignore[misc]
    def __init__(self, batches: list[Any]) -> None:
        super().__init__()
        self.batches = batches

    def __len__(self) -> int:
        return len(self.batches)

    def __getitem__(self, index: int) -> Any:
        return self.batches[index]


def checksum(tensor: Any) -> Any:
    """Return an integer that depends on the positions of the values, and on the last bits of large ones."""
    values = ops.reshape(tensor, (-1,))
    dtype = keras.backend.standardize_dtype(values.dtype)
    if dtype.startswith("float"):
        values = values * 4
    if dtype in ("float32", "float64", "int32", "int64"):
        values = values - values // PRIME * PRIME
    values = ops.cast(values, "int32")
    return ops.sum(values * ops.cumsum(ops.ones_like(values)) % PRIME) + PRIME * ops.size(values)


class Recorder(keras.Model):  # type: ignore[misc]
    """Keeps a row for each training batch: its size, its samples as bits, and the checksum of its tensors."""

    def __init__(self) -> None:
        super().__init__()
        self.gain = self.add_weight((), "ones")
        self.count = self.add_weight((), "zeros", "int32", trainable=False)
        self.rows = self.add_weight((ROOM, 3), "zeros", "int32", trainable=False)

    def call(self, x: Any, training: bool = False) -> Any:
        numbers = ops.cast(x[0], "int32")
        if training:
            checksums = sum(checksum(tensor) for tensor in x if tensor is not None)
            row = ops.stack([ops.size(numbers), ops.sum(ops.left_shift(ops.ones_like(numbers), numbers)), checksums])
            self.rows.assign_add(ops.cast(ops.arange(ROOM) == self.count, "int32")[:, None] * row)
            # TensorFlow would also add a constant at the end of data whose length is unknown.
            self.count.assign_add(ops.minimum(row[1], 1))
        return self.gain * ops.cast(numbers, "float32")[:, None]


def record(function: Callable[..., Any], arguments: dict[str, Any]) -> list[list[tuple[int, ...]]]:
    """Return the rows of the batches of two epochs."""
    model = Recorder()
    model.compile(keras.optimizers.SGD(1e-4), "mse")
    function(model, **arguments, epochs=2, verbose=0)
    rows = list(map(tuple, model.rows.numpy()[: int(model.count.numpy())].tolist()))
    return [rows[: len(rows) // 2], rows[len(rows) // 2 :]]


def draw_array(random: Any, dtype: str, shape: tuple[int, ...]) -> Any:
    """Return values that need all bits of their type, or more than those of float32."""
    limits = {"bool": 2, "uint8": 256, "float32": 1000, "int32": 2**31}
    is_narrowed = keras.backend.backend() == "jax"  # its steps get 32 bits
    wide = {"int64": 2**31 if is_narrowed else 2**60, "float64": 1000 if is_narrowed else 2**40}
    values = random.integers((limits | wide)[dtype], size=shape)
    return (values / 4 if dtype.startswith("float") else values).astype(dtype)


class Drawn:
    """A random source of data, and what its order guarantees."""

    KINDS = "arrays", "tf.data", "PyDataset", "generator"

    def __init__(self, seed: int) -> None:
        self.random = random = np.random.default_rng(seed)
        self.kind = self.KINDS[seed % len(self.KINDS)]
        self.size, self.count = GROUP * int(random.integers(1, 4)), GROUP * int(random.integers(7, 13))
        self.types = list(random.choice(["bool", "uint8", "int32", "int64", "float32", "float64"], 2))
        shapes = (self.count,), (self.count, *random.integers(1, 4, 2))
        arrays = [draw_array(random, dtype, shape) for dtype, shape in zip(self.types, shapes)]
        self.data = (np.arange(self.count, dtype="int32"), *arrays), np.zeros((self.count, 1), "float32")
        orders = {
            "arrays": ["given", "within batches", "any"],
            "tf.data": ["given", "any", "buffer", "groups"],
            "PyDataset": ["given", "batches"],
            "generator": ["given"],
        }[self.kind]
        self.order = orders[seed // len(self.KINDS) % len(orders)]
        self.drops = self.kind == "tf.data" and bool(random.integers(2))
        self.batches = [self._batch(first) for first in range(0, self.count, self.size)]

    def _batch(self, first: int) -> Batch:
        """Return some samples, and a tensor with a length of its own."""
        x, y = keras.tree.map_structure(lambda array: array[first : first + self.size], self.data)
        shape = int(self.random.choice([1, 3 * len(y), len(y) + 1])), 2
        return (*x, draw_array(self.random, self.types[0], shape)), y

    def arguments(self) -> dict[str, Any]:
        x, y = self.data
        if self.kind == "arrays":
            shuffle = {"given": False, "within batches": "batch", "any": True}[self.order]
            return {"x": (*x, None), "y": y, "batch_size": self.size, "shuffle": shuffle}
        if self.kind == "PyDataset":
            return {"x": Listed(self.batches), "shuffle": self.order == "batches"}
        if self.kind == "generator":
            return {"x": (batch for batch in self.batches * 3), "steps_per_epoch": len(self.batches)}
        dataset = tf.data.Dataset.from_tensor_slices(self.data)
        if self.order == "groups":
            dataset = dataset.batch(GROUP).shuffle(self.count).unbatch()
        elif self.order != "given":
            dataset = dataset.shuffle(self.count if self.order == "any" else 2)
        return {"x": dataset.batch(self.size, drop_remainder=self.drops)}

    def invariant(self, epoch: list[tuple[int, ...]]) -> Any:
        """Return what all epochs of this source have in common."""
        sizes, members = [row[0] for row in epoch], [row[1] for row in epoch]
        if self.order in ("given", "batches"):
            return epoch if self.order == "given" else sorted(epoch)
        if self.order == "within batches":
            return members
        is_kept = {
            "any": True,
            "buffer": all(bits < 2 << self.size * (index + 1) for index, bits in enumerate(members)),
            "groups": all(bits & 0x555555 == bits >> 1 & 0x555555 for bits in members),
        }[self.order]
        return sizes, bin(sum(members)).count("1"), is_kept


@pytest.mark.filterwarnings("ignore:Your input ran out of data")
def test_a_step_gets_the_batches_that_it_gets_in_keras(seed: int) -> None:
    source = Drawn(seed)
    wanted, got = (record(function, source.arguments()) for function in (keras.Model.fit, fit))
    assert len(wanted[0]) >= 2
    assert list(map(source.invariant, got)) == list(map(source.invariant, wanted)), vars(source)


class GraphNetwork(keras.Model):  # type: ignore[misc]
    def __init__(self) -> None:
        super().__init__()
        self.embed, self.head = layers.Dense(4, "tanh"), layers.Dense(1)

    def call(self, inputs: Any) -> Any:
        nodes, edges, graph = inputs
        hidden = self.embed(nodes)
        messages = ops.take(hidden, edges[:, 0], axis=0)
        hidden += ops.segment_sum(messages, edges[:, 1], ops.shape(hidden)[0])
        return self.head(ops.segment_sum(hidden, graph, 4))


def graphs() -> Any:
    """Return a model, and batches of four graphs with different numbers of nodes and edges."""
    random = np.random.default_rng(0)
    inputs = [(floats(n, 3), random.integers(n, size=(e, 2)), np.arange(n) % 4) for n, e in [(9, 13), (12, 8), (7, 3)]]
    model = GraphNetwork()
    model(inputs[0])
    model.compile(keras.optimizers.SGD(0.01), "mse")
    batches = [(x, floats(4, 1)) for x in inputs]
    return model, {"x": Listed(batches), "validation_data": Listed(batches[:2])}


def test_graphs_train_as_in_keras_with_one_hash_on_any_nodes() -> None:
    assert_same_training(graphs, microbatch=1)
    hashes = set()
    for nodes in 1, 3:
        keras.utils.set_random_seed(1)
        model, arguments = graphs()
        hashes.add(hash_of(fit(model, **arguments, epochs=2, microbatch=1, nodes=nodes)))
    assert len(hashes) == 1


def test_each_length_has_one_program_and_only_its_own_values(tmp_path: Path) -> None:
    def failing() -> Iterator[Any]:
        for size, length in [(2, 3), (2, 4), (2, 3), (2, 4), (3, 5000)] * 8:
            yield tokens(size, length).astype("int32"), floats(size, 2)
        raise KeyError

    model = stack((None,), layers.Embedding(9, 2), layers.GlobalAveragePooling1D())
    with pytest.raises(KeyError):
        fit(model, failing(), dir=tmp_path)
    feed = tmp_path / "fit-1/checkpoints/feed"
    assert int(model.optimizer.iterations.numpy()) == 40
    assert len(list(feed.glob("*.program"))) == 2
    assert sum(path.stat().st_size for path in feed.glob("*.block")) < 8 * 3 * 5000 * 4 + 40 * 300


def test_sparse_inputs_train_as_dense_ones() -> None:
    x, y = floats(12, 5) * (floats(12, 5) > 0), floats(12, 1)
    sparse = tf.sparse.from_dense(x)
    hashes = set()
    for data in (x, y), (sparse, y), (tf.data.Dataset.from_tensor_slices((sparse, y)).batch(4),):
        keras.utils.set_random_seed(1)
        hashes.add(hash_of(fit(stack((5,), layers.Dense(1)), *data, batch_size=4, shuffle=False)))
    assert len(hashes) == 1


class LoggingSamples(keras.Sequential):  # type: ignore[misc]
    def compute_metrics(self, x: Any, y: Any, y_pred: Any, sample_weight: Any = None) -> Any:
        return {"errors": ops.abs(y - y_pred)}


def test_a_log_has_a_value_for_each_sample_of_the_last_batch() -> None:
    def program() -> Any:
        model = LoggingSamples([keras.Input((3,)), layers.Dense(2)])
        model.compile("sgd", "mse")
        validation = Listed([(floats(size, 3), floats(size, 2)) for size in (5, 2, 3)])
        return model, {"x": floats(11, 3), "y": floats(11, 2), "batch_size": 8, "validation_data": validation}

    assert_same_training(program)


@pytest.mark.skipif(keras.backend.backend() != "tensorflow", reason="JAX rounds float64")
@pytest.mark.parametrize("is_looked_up", [False, True])
def test_a_model_with_a_float64_input_gets_exact_times(is_looked_up: bool) -> None:
    def program() -> Any:
        times = keras.Input((2,), dtype="float64")
        features = times[:, 1:] - times[:, :1]
        if is_looked_up:
            seconds = layers.IntegerLookup(vocabulary=list(range(1, 4)), output_mode="one_hot")
            features = seconds(ops.cast(features, "int64"))
        model = keras.Model(times, layers.Dense(1)(features))
        model.compile("sgd", "mse")
        x = 1.7e9 + np.random.uniform(0, 2, (8, 2)).cumsum(axis=1)
        return model, {"x": tf.data.Dataset.from_tensor_slices((x, np.diff(x))).batch(4)}

    assert_same_training(program)
