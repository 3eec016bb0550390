"""What the rest of the package knows of the training or the validation data."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any

import keras
import numpy as np

from dlnode._json import Json
from dlnode.keras._data._batches import FIRST_SAMPLES, Batch
from dlnode.keras._data._reader import Reader

SEVERAL_SHAPES = "its batches have several shapes"  # a reason for a feed


@dataclass
class Reading:
    """How a program reads its training or validation data."""

    batch_size: int | None
    steps: int | None  # in each epoch
    epochs: int
    shuffle: bool | str = False  # as in `model.fit`
    is_validation: bool = False
    may_change: bool = False  # whether a callback could change the data
    shares_state: bool = False  # whether the data reaches the model, or state of the hooks for batches
    is_building: bool = False  # whether Keras would begin an epoch to build the model
    is_inexact: bool = False  # whether it may resume a run of an earlier release, which mixed and rounded batches
    prefers_storing: bool = False  # whether that run needs stored data, as with machines=

    @property
    def may_mix(self) -> bool:
        """Whether data that shuffles in any way is stored, and shuffled by sample."""
        return self.prefers_storing or self.is_inexact

    @property
    def may_freeze(self) -> bool:
        """Whether data that may change is stored once, as an earlier release did if the run needed stored data."""
        return self.prefers_storing and self.is_inexact

    @property
    def keeps_float64(self) -> bool:
        """Whether a step gets such an array as it is. JAX usually rounds it."""
        dtype = keras.backend.standardize_dtype(keras.ops.convert_to_tensor(np.zeros(1, "float64")).dtype)
        return dtype == "float64" and not self.is_inexact


@dataclass
class Fed:
    """Data that Python reads while the nodes train."""

    reader: Reader
    reason: str  # why it is not stored
    leading: Batch  # its first batch
    example: Batch  # the largest of its first batches
    is_uneven: bool  # whether those have different sizes
    has_several_shapes: bool  # whether the samples of some batches are known to have other shapes


@dataclass
class Source:
    read: Callable[[int], Iterable[Batch]]  # makes a pass for storing; arrays come in batches of the given size
    first: Batch
    batch_size: int
    shuffle: bool
    fed: Fed | None = None  # None if the data is stored
    is_stream: bool = False  # whether each pass may give other samples, or another order
    augment: Json = field(default_factory=dict)
    scale: float = 1  # `read` gives the inputs times this number, so that pixels take one byte
    may_mix: bool = False  # as in Reading
    keeps_batches: bool = False  # whether, even then, a stream that shuffles whole batches is not stored
    has_length: bool = True  # whether Keras knows the number of batches before it has read them
    is_sized_by_steps: bool = False  # whether the batch size is derived from a number of steps
    is_readable: bool = True  # False for a stand-in, which has only a first batch
    differences: list[str] = field(default_factory=list)  # from Keras, as warnings
    notes: list[str] = field(default_factory=list)  # on how `may_mix` changes its batches

    # Returns what the stored samples depend on, so that the changes of a callback can be found.
    parts: Callable[[], list[Any]] = list

    @property
    def first_size(self) -> int:
        """The number of samples in the batch that the model gets first."""
        return self.batch_size if self.first.size >= FIRST_SAMPLES else min(self.batch_size, self.first.size)
