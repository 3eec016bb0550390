"""The batches that reach a traced step are those that reach it in Keras."""

from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any, NamedTuple

import keras
import numpy as np
import pytest
import tensorflow as tf
from common import assert_same_training, fit, floats, hash_of, stack, tokens
from dlnode._data import _further
from dlnode.keras import TranslationError
from dlnode.keras._data import _order
from dlnode.keras._data._source import Reading
from keras import layers, ops

pytestmark = pytest.mark.traced

ROOM = 64  # for the batches that a Recorder keeps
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


def residues(values: Any) -> Any:
    """Return small integers that depend on the last bits of some values."""
    dtype = keras.backend.standardize_dtype(values.dtype)
    if dtype.startswith("float"):
        values = values * 4
    if dtype in ("float32", "float64", "int32", "int64"):
        values = values - values // PRIME * PRIME
    return ops.cast(values, "int32")


def checksum(tensor: Any) -> Any:
    """Return an integer that depends on the values of a tensor, and on their positions."""
    values = residues(ops.reshape(tensor, (-1,)))
    return ops.sum(values * ops.cumsum(ops.ones_like(values)) % PRIME) + PRIME * ops.size(values)


def sorted_by_number(x: Any, y: Any) -> Any:
    return tf.nest.map_structure(lambda tensor: tf.gather(tensor, tf.argsort(x[0])), (x, y))


class Row(NamedTuple):
    """What a Recorder keeps of a batch."""

    is_training: int
    size: int
    members: int  # a bit for each sample
    is_sorted: int  # whether the numbers of the samples ascend
    checksum: int  # of its tensors
    sample_checksums: int  # a sum over the samples, which does not depend on their order


class Recorder(keras.Model):  # type: ignore[misc]
    """Keeps a Row for each batch."""

    def __init__(self) -> None:
        super().__init__(autocast=False)  # which would round float64
        self.gain = self.add_weight((), "ones")
        self.count = self.add_weight((), "zeros", "int32", trainable=False)
        self.rows = self.add_weight((ROOM, len(Row._fields)), "zeros", "int32", trainable=False)

    def call(self, x: Any, training: bool = False) -> Any:
        numbers = ops.cast(x[0], "int32")
        members = ops.sum(ops.left_shift(ops.ones_like(numbers), numbers))
        is_sorted = ops.cast(ops.all(numbers[1:] > numbers[:-1]), "int32")
        checksums = sum(checksum(tensor) for tensor in x if tensor is not None)
        samples = ops.sum((residues(x[1]) + ops.sum(residues(x[2]), (1, 2))) * (numbers + 1))
        row = ops.stack([int(bool(training)), ops.size(numbers), members, is_sorted, checksums, samples])
        self.rows.assign_add(ops.cast(ops.arange(ROOM) == self.count, "int32")[:, None] * row)
        # TensorFlow would also add a constant at the end of data whose length is unknown.
        self.count.assign_add(ops.minimum(members, 1))
        return self.gain * ops.cast(numbers, "float32")[:, None]


def record(function: Callable[..., Any], arguments: dict[str, Any]) -> tuple[list[list[Row]], list[Row]]:
    """Return the rows of two epochs of training, and those of their validations."""
    model = Recorder()
    model.compile(keras.optimizers.SGD(1e-4), "mse")
    function(model, **arguments, epochs=2, verbose=0)
    rows = [Row(*row) for row in model.rows.numpy()[: int(model.count.numpy())].tolist()]
    trained, validated = ([row for row in rows if row.is_training == kind] for kind in (1, 0))
    return [trained[: len(trained) // 2], trained[len(trained) // 2 :]], validated


def draw_array(random: Any, dtype: str, shape: tuple[int, ...]) -> Any:
    """Return values that need all bits of their type, or more than those of float32."""
    limits = {"bool": 2, "uint8": 256, "float32": 1000, "int32": 2**31}
    is_narrowed = keras.backend.backend() == "jax"  # its steps get 32 bits
    wide = {"int64": 2**31 if is_narrowed else 2**60, "float64": 1000 if is_narrowed else 2**40}
    values = random.integers((limits | wide)[dtype], size=shape)
    return (values / 4 if dtype.startswith("float") else values).astype(dtype)


class Drawn:
    """A random source of data, and what its order guarantees."""

    SOURCES = (
        *(("arrays", order) for order in ("given", "within batches", "any")),
        *(("tf.data", order) for order in ("given", "any", "buffer", "groups", "sorted")),
        *(("PyDataset", order) for order in ("given", "batches")),
        ("generator", "given"),
    )

    def __init__(self, seed: int) -> None:
        self.random = random = np.random.default_rng(seed)
        self.kind, self.order = self.SOURCES[seed % len(self.SOURCES)]
        self.size, self.count = GROUP * int(random.integers(1, 4)), GROUP * int(random.integers(7, 13))
        self.types = list(random.choice(["bool", "uint8", "int32", "int64", "float32", "float64"], 2))
        shapes = (self.count,), (self.count, *random.integers(1, 4, 2))
        arrays = [draw_array(random, dtype, shape) for dtype, shape in zip(self.types, shapes)]
        self.data = (np.arange(self.count, dtype="int32"), *arrays), np.zeros((self.count, 1), "float32")
        self.drops = self.kind == "tf.data" and bool(random.integers(2))
        self.batches = [self._batch(first) for first in range(0, self.count, self.size)]

    def _batch(self, first: int) -> Batch:
        """Return some samples, and a tensor with a length of its own."""
        x, y = keras.tree.map_structure(lambda array: array[first : first + self.size], self.data)
        shape = int(self.random.choice([1, 3 * len(y), len(y) + 1])), 2
        return (*x, draw_array(self.random, self.types[0], shape)), y

    def arguments(self) -> dict[str, Any]:
        """Validate on the same kind of data, unshuffled. Keras would repeat some batches of a generator."""
        x, y = self.data
        if self.kind == "arrays":
            shuffle = {"given": False, "within batches": "batch", "any": True}[self.order]
            data = (*x, None), y
            return {"x": data[0], "y": y, "batch_size": self.size, "shuffle": shuffle, "validation_data": data}
        if self.kind == "tf.data":
            return {"x": self._dataset(self.order), "validation_data": self._dataset("given")}
        validation = {"validation_data": Listed(self.batches[-3:])}
        if self.kind == "PyDataset":
            return {"x": Listed(self.batches), "shuffle": self.order == "batches"} | validation
        return {"x": (batch for batch in self.batches * 3), "steps_per_epoch": len(self.batches)} | validation

    def _dataset(self, order: str) -> Any:
        dataset = tf.data.Dataset.from_tensor_slices(self.data)
        if order == "groups":
            dataset = dataset.batch(GROUP).shuffle(self.count).unbatch()
        elif order != "given":
            dataset = dataset.shuffle(2 if order == "buffer" else self.count)
        dataset = dataset.batch(self.size, drop_remainder=self.drops)
        return dataset.map(sorted_by_number) if order == "sorted" else dataset

    def invariant(self, epoch: list[Row]) -> Any:
        """Return what all epochs of this source have in common."""
        sizes, members = [row.size for row in epoch], [row.members for row in epoch]
        if self.order in ("given", "batches"):
            return epoch if self.order == "given" else sorted(epoch)
        has_values = all(row.sample_checksums == self._sample_checksums(row.members) for row in epoch)
        assert has_values, "a batch has other values than its samples"
        if self.order == "within batches":
            return members
        is_kept = {
            "any": True,
            "buffer": all(bits < 2 << self.size * (index + 1) for index, bits in enumerate(members)),
            "groups": all(bits & 0x555555 == bits >> 1 & 0x555555 for bits in members),
            "sorted": all(row.is_sorted for row in epoch),
        }[self.order]
        return sizes, bin(sum(members)).count("1"), is_kept

    def _sample_checksums(self, members: int) -> int:
        """Return Row.sample_checksums for some samples."""
        numbers, *arrays = self.data[0]
        if self.kind == "arrays":  # Keras rounds their float64
            arrays = [array.astype("float32") if array.dtype.kind == "f" else array for array in arrays]
        integers = [ops.convert_to_numpy(residues(ops.convert_to_tensor(array))) for array in arrays]
        terms = (integers[0] + integers[1].sum((1, 2))) * (numbers + 1)
        return int(terms[members >> numbers & 1 == 1].sum())


@pytest.mark.filterwarnings("ignore:Your input ran out of data")
def test_a_step_gets_the_batches_that_it_gets_in_keras(seed: int) -> None:
    source = Drawn(seed)
    (wanted, wanted_tests), (got, tests) = (record(function, source.arguments()) for function in (keras.Model.fit, fit))
    assert len(wanted[0]) >= 2
    assert list(map(source.invariant, got)) == list(map(source.invariant, wanted)), vars(source)
    assert len(wanted_tests) >= 4
    assert tests == wanted_tests, vars(source)


def test_a_shuffled_dataset_is_stored_only_if_nothing_reorders_its_batches() -> None:
    def is_stored(data: Any) -> bool:
        return _order.of(data, Reading(None, None, 1)).is_any

    batches = tf.data.Dataset.from_tensor_slices((floats(8, 4, 4, 1), np.arange(8))).shuffle(8).batch(3)
    assert is_stored(batches.map(lambda x, y: (tf.image.resize(x, (2, 2)) / 255, tf.one_hot(y, 8))).prefetch(1))
    assert not is_stored(batches.map(lambda x, y: (tf.gather(x, tf.argsort(y)), tf.sort(y))).prefetch(1))

    def default_collate() -> None:
        """Stands for that of PyTorch, as the classes below do."""

    sampler = type("RandomSampler", (list,), {"replacement": False})(range(8))
    batching = type("BatchSampler", (), {"sampler": sampler, "drop_last": False})()
    for collate in default_collate, sorted:
        loader = SimpleNamespace(batch_sampler=batching, dataset=range(8), collate_fn=collate)
        assert is_stored(loader) == (collate is default_collate)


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


def test_a_fit_resumes_although_its_first_batches_have_other_shapes(tmp_path: Path) -> None:
    def train(length: int, batches: int) -> Any:
        def padded() -> Iterator[Any]:
            yield from ((tokens(2, length + index % 2), floats(2, 2)) for index in range(batches))
            raise KeyError

        keras.utils.set_random_seed(1)
        model = stack((None,), layers.Embedding(9, 2), layers.GlobalAveragePooling1D())
        fit(model, padded(), steps_per_epoch=8, dir=tmp_path, same_data=True)

    with pytest.raises(KeyError):
        train(length=3, batches=6)
    train(length=6, batches=20)
    assert [path.name for path in tmp_path.glob("fit-*")] == ["fit-1"]


class TwoBranches(keras.Model):  # type: ignore[misc]
    def __init__(self) -> None:
        super().__init__()
        self.head = layers.Dense(1)

    def call(self, inputs: Any) -> Any:
        labelled, unlabelled = inputs
        return self.head(labelled) + ops.mean(self.head(unlabelled))


def test_the_last_pair_of_zipped_batches_may_have_large_tensors_of_two_lengths() -> None:
    width = 3072
    sizes = [(64, 64)] * 5 + [(52, 64), (1, 64)]

    def program() -> Any:
        batches = [((floats(n, width), floats(m, width)), floats(n, 1)) for n, m in sizes]
        model = TwoBranches()
        model(batches[0][0])
        model.compile(keras.optimizers.SGD(1e-3), "mse")
        return model, {"x": (batch for batch in batches), "steps_per_epoch": len(sizes), "epochs": 1}

    assert_same_training(program, microbatch=16, nodes=2)


def test_only_the_latest_programs_stay_in_memory(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_further, "_MOST_BYTES", 30)
    programs = _further.Programs()
    for form in 0, 1, 2, 0, 3:
        programs.get(form, lambda: bytes(10))
    assert list(programs.texts) == [2, 0, 3]


def test_sample_weights_without_targets_are_refused_unless_keras_ignores_them() -> None:
    class Penalty(layers.Layer):  # type: ignore[misc]
        def call(self, x: Any) -> Any:
            self.add_loss(ops.mean(x * x))
            return x

    def program() -> Any:
        model = stack((3,), layers.Dense(2), Penalty(), loss=None)
        return model, {"x": floats(8, 3), "sample_weight": np.abs(floats(8))}

    assert_same_training(program)
    with pytest.raises(TranslationError, match="sample weights without targets"):
        fit(program()[0], iter([(floats(8, 3), None, np.ones(8))] * 3))
