"""Finds out whether the nodes could stand in for the shuffling of a dataset.

The nodes know two orders of stored samples: the given one, and any permutation with a short last batch. A loss or a
normalization may rely on which samples share a batch, so a dataset that shuffles in another way is fed. Its structure
decides that, since a few passes cannot show which orders are possible.
"""

import itertools
from typing import Any, NamedTuple

import keras

from dlnode.keras import _private
from dlnode.keras._data import _images, _tf_data
from dlnode.keras._data._source import Reading

# The stages of a tf.data.Dataset that keep the number and the order of its elements, and those that form batches.
_ONE_TO_ONE = {"_MapDataset", "_ParallelMapDataset", "_PrefetchDataset", "_OptionsDataset"}
_BATCHING = {"_BatchDataset", "_ParallelBatchDataset", "_PaddedBatchDataset"}

# The operations that cannot order the rows of a batch by their values, unlike a sort or a gather. Whether a row depends
# on the other rows of its batch shows while the dataset is stored.
_KEEPING_ROWS = """
    Abs Add AddV2 BiasAdd Cast ClipByValue ConcatV2 Const DivNoNan Equal Exp ExpandDims Fill Floor FloorDiv FloorMod
    Greater GreaterEqual Identity IdentityN Less LessEqual Log Log1p LogicalAnd LogicalNot LogicalOr Maximum Minimum
    MirrorPad Mul Neg NoOp NotEqual OneHot Pack Pad PadV2 PartitionedCall Placeholder Pow RealDiv Reshape ResizeArea
    ResizeBicubic ResizeBilinear ResizeNearestNeighbor ReverseV2 Round Rsqrt Select SelectV2 Shape Slice Split SplitV
    Sqrt Square Squeeze StridedSlice Sub Tile Transpose Unpack ZerosLike
""".split()

_DROPS = "it shuffles, and drops a remainder"


class Order(NamedTuple):
    is_any: bool = False  # whether a pass may have any permutation of the samples
    obstacle: str = ""  # why the nodes cannot form its batches


def of(x: Any, reading: Reading) -> Order:
    order = _of_kind(x, reading)
    if order.is_any and reading.is_validation and reading.steps:
        return Order(obstacle="it shuffles, so validation_steps takes other samples in each epoch")
    return order


def _of_kind(x: Any, reading: Reading) -> Order:
    if _images.is_image_iterator(x) and x.shuffle:
        return Order(is_any=True)
    if isinstance(x, keras.utils.PyDataset):
        is_shuffled = reading.shuffle and (x.num_batches or 0) > 1
        return Order(obstacle="Keras shuffles its batches, and keeps their samples together" if is_shuffled else "")
    if _tf_data.is_dataset(x):
        return _of_tf_data(x)
    return _of_data_loader(x) if hasattr(x, "batch_sampler") else Order()


def _of_tf_data(dataset: Any) -> Order:
    stages = [stage for stage in _tf_data.stages(dataset) if type(stage).__name__ not in _ONE_TO_ONE]
    if not any(map(_reshuffles, stages)):
        return Order()
    batching, shuffling = stages[:2]
    if type(batching).__name__ not in _BATCHING or not _reshuffles(shuffling):
        return Order(obstacle="it shuffles, but not as the last step before it forms batches")
    samples, buffer = int(shuffling.cardinality()), int(_private.dataset_setting(shuffling, "buffer_size"))
    if not 0 <= samples <= buffer:
        return Order(obstacle="its shuffle buffer may be smaller than the data")
    has_remainder = samples % int(_private.dataset_setting(batching, "batch_size"))
    if has_remainder and _private.dataset_setting(batching, "drop_remainder"):
        return Order(obstacle=_DROPS)
    later = itertools.takewhile(lambda stage: stage is not batching, _tf_data.stages(dataset))
    if any(name not in _KEEPING_ROWS for stage in later for name in _tf_data.operations_of(stage)):
        return Order(obstacle="it shuffles, and then maps its batches by a function that may reorder their samples")
    return Order(is_any=True)


def _reshuffles(stage: Any) -> bool:
    return bool(_private.dataset_setting(stage, "reshuffle_each_iteration"))


def _of_data_loader(loader: Any) -> Order:
    batching = loader.batch_sampler
    is_batched_by_loader = type(batching).__name__ == "BatchSampler"
    sampler = batching.sampler if is_batched_by_loader else batching or loader.sampler
    if type(sampler).__name__ in ("SequentialSampler", "_InfiniteConstantSampler"):
        return Order()
    is_random = is_batched_by_loader and type(sampler).__name__ == "RandomSampler"
    if not is_random or sampler.replacement or len(sampler) != len(loader.dataset):
        return Order(obstacle="its sampler chooses the batches")
    if batching.drop_last and len(sampler) % batching.batch_size:
        return Order(obstacle=_DROPS)
    if getattr(loader.collate_fn, "__name__", "") != "default_collate":
        return Order(obstacle="it shuffles, and its collate_fn may reorder the samples of a batch")
    return Order(is_any=True)
