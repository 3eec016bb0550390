"""Finds out from its graph whether a tf.data.Dataset can be stored, and whether it is safe to read a part of it."""

from collections.abc import Iterator
from typing import Any

from dlnode.keras import _private

_INFINITE, _UNKNOWN = -1, -2  # cardinalities

# A dataset may give other samples in each pass if the name of one of its operations has one of these words.
_CHANGING = {
    "PyFunc": "it runs Python code",
    "Variable": "it reads a variable, such as the seed of a random layer",
    "Random": "it draws random numbers",
    "Multinomial": "it draws random numbers",
    "SampleDistorted": "it draws random numbers",
    "TruncatedNormal": "it draws random numbers",
}


def is_dataset(x: Any) -> bool:
    return any(base.__name__ == "DatasetV2" for base in type(x).__mro__)


def has_length(dataset: Any) -> bool:
    return int(dataset.cardinality()) != _UNKNOWN


def is_endless(dataset: Any) -> bool:
    """Report whether a dataset is infinite. If its length is unknown, as after a filter, that of its inputs counts."""
    length = int(dataset.cardinality())
    return length == _INFINITE or length == _UNKNOWN and any(map(is_endless, _private.dataset_inputs(dataset)))


def why_changing(dataset: Any) -> str:
    """Say why a dataset may give other samples in a later pass, or return an empty text."""
    operations = set(_operations(dataset))
    return next((why for word, why in _CHANGING.items() if any(word in name for name in operations)), "")


def stages(dataset: Any) -> Iterator[Any]:
    """Yield the stages that run in each pass, from the last one backward. Those before a cache run only once."""
    yield dataset
    if not _is_cache(dataset):
        for earlier in _private.dataset_inputs(dataset):
            yield from stages(earlier)


def runs_python(dataset: Any) -> bool:
    return any("PyFunc" in name for name in _operations(dataset))


def fill_fragile_caches(dataset: Any) -> None:
    """Complete each cache that follows a prefetch, as the first epoch would.

    If an iterator is dropped while such a cache fills, TensorFlow may take the cancelled prefetch for the end of the
    data. The cache then has only the first batches, for good. `fit` drops iterators when it examines the data.
    """
    if not _is_cache(dataset) or not _prefetches(dataset) or is_endless(dataset):
        for earlier in _private.dataset_inputs(dataset):
            fill_fragile_caches(earlier)
        return
    for _ in dataset:
        pass


def _is_cache(dataset: Any) -> bool:
    return "CacheDataset" in type(dataset).__name__


def _prefetches(dataset: Any) -> bool:
    return "PrefetchDataset" in type(dataset).__name__ or any(map(_prefetches, _private.dataset_inputs(dataset)))


def _operations(dataset: Any) -> Iterator[str]:
    """Yield the operations that run in each pass."""
    for stage in stages(dataset):
        yield from operations_of(stage)


def operations_of(stage: Any) -> Iterator[str]:
    """Yield the operations in the functions of one stage."""
    for graph in _private.dataset_graphs(stage):
        yield from (node.op for node in graph.node)
        yield from (node.op for function in graph.library.function for node in function.node_def)
