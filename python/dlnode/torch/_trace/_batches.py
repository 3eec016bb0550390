"""A batch of the user's, as a step gets it on the nodes."""

import collections
import copy
import weakref
import zlib
from collections.abc import Callable, Mapping, MutableMapping
from typing import Any, NoReturn

import numpy as np
import torch

from dlnode._graph._functions import TYPES
from dlnode._refusals import TranslationError
from dlnode.torch._nests import map_leaves
from dlnode.torch._trace._code import Place
from dlnode.torch._trace._copies import Copier
from dlnode.torch._trace._numbers import is_plain
from dlnode.torch._trace._tensors import HALVES, card_of, dtype_of

_from_numpy = torch.from_numpy  # as it is outside of a trace


class Batch:
    """Its tensors, arrays and numbers are inputs of the step. Its booleans select a trace, and so may its texts.

    It has copies of the tensors on the CPU, since a source may reuse them. Each has its samples first in memory.
    """

    def __init__(self, given: Any, axis: int, copier: Copier | None = None) -> None:
        self.axis, self.has_halves, self._copier = axis, False, copier or Copier()
        self.tensors: list[torch.Tensor] = []  # also one for each array
        self.leaves: list[Any] = []  # the tensor or the array that `nest` has for each of those
        self.cards: list[torch.device | None] = []  # from which they have come
        self.numbers: list[float] = []
        self.texts: list[str] = []  # the single ones
        self.keys: dict[Any, list[int]] = {}  # of its random numbers, unless the seed of the call gives them
        self.trainable: list[int] = []  # the indices of the tensors whose gradients would reach a parameter
        self._storages: list[int] = []  # the address of the memory from which each has come
        self._origins: dict[int, tuple[Any, int]] = {}  # a weak reference to that memory, and the offset, by the index
        form: list[Any] = []
        taken: dict[int, tuple[Any, int]] = {}  # each tensor or array with its index, by its id
        self.nest = map_leaves(lambda leaf: self._take(leaf, form, taken), given, form)
        self.form = *form, *self.trainable

    def order(self, tensor: torch.Tensor) -> list[int]:
        """Return the axes of a tensor, with that of the samples first."""
        return sorted(range(tensor.ndim), key=lambda axis: axis != self.axis)

    def _take(self, leaf: Any, form: list[Any], taken: dict[int, tuple[Any, int]]) -> Any:
        is_array = isinstance(leaf, np.ndarray) and leaf.dtype.name in TYPES
        is_dense = isinstance(leaf, torch.Tensor) and leaf.layout == torch.strided and (leaf.is_cpu or leaf.is_cuda)
        if is_array or is_dense:
            _, index = taken.setdefault(id(leaf), (leaf, len(self.tensors)))
            if index == len(self.tensors):
                (self._add_array if is_array else self._add_tensor)(leaf)
            form.append((index, leaf.shape, str(leaf.dtype), self.tensors[index].requires_grad))
            return self.leaves[index]
        if is_plain(leaf):
            self.numbers.append(leaf)
            form.append(type(leaf))
        elif type(leaf) is str:
            self.texts.append(leaf)
            form.append(str)
        else:
            form.append(repr(leaf) if selects_trace(leaf) else type(leaf))
        return leaf

    def _add_array(self, array: Any) -> None:
        self.leaves.append(np.array(array, order="C"))
        self.tensors.append(tensor_of(self.leaves[-1]))
        self.cards.append(None)
        self._storages.append(id(array if array.base is None else array.base))
        self.has_halves |= array.dtype == np.float16

    def _add_tensor(self, tensor: torch.Tensor) -> None:
        if tensor.grad_fn or isinstance(tensor, torch.nn.Parameter):
            self.trainable.append(len(self.tensors))
        storage = tensor.untyped_storage()
        self._origins[len(self.tensors)] = weakref.ref(storage), tensor.storage_offset()
        dtype = torch.float32 if tensor.dtype in HALVES else tensor.dtype
        if tensor.requires_grad:
            self.tensors.append(self._copier.copy(tensor.detach(), dtype).requires_grad_())
        else:
            self.tensors.append(self._copier.copy(tensor, dtype))
        self.leaves.append(self.tensors[-1])
        self.cards.append(card_of(tensor))
        self._storages.append(storage.data_ptr())
        self.has_halves |= tensor.dtype in HALVES

    def shares_memory(self, index: int) -> bool:
        """Report whether a tensor has come from the same memory as another one."""
        return index < len(self._storages) and self._storages.count(self._storages[index]) > 1

    def has_come_before(self, index: int, seen: MutableMapping[Any, set[Any]]) -> bool:
        """Report whether the source has given the same values from the same memory. `seen` learns this tensor."""
        reference, offset = self._origins.pop(index, (None, 0))  # the same batch may be taken again
        if not reference or (storage := reference()) is None:
            return False
        marks, mark = seen.setdefault(storage, set()), (offset, zlib.crc32(np.ascontiguousarray(self.array(index))))
        has_come = mark in marks
        marks.add(mark)
        return has_come

    def extended(self, arrays: Mapping[int, Any]) -> Batch:
        """Return the batch with further tensors at some indices, for the arrays that NumPy has computed from it."""
        if not arrays:
            return self
        extended, further = copy.copy(self), range(len(self.leaves), max(arrays) + 1)
        extended.tensors = self.tensors[: len(self.leaves)] + [tensor_of(arrays.get(i, np.empty(0))) for i in further]
        return extended

    def first(self, count: int, samples: int) -> Batch:
        """Return a batch in which each tensor with so many samples has only the first ones."""

        def cut(leaf: Any) -> Any:
            axis = self.axis if leaf.ndim > self.axis else 0
            if not leaf.ndim or leaf.shape[axis] != samples:
                return leaf
            return leaf[(slice(None),) * axis + (slice(count),)]

        return self._with(cut)

    def shortened(self, tokens: int) -> Batch | None:
        """Return a batch whose texts have only so many tokens, or None if it has none that is twice as long.

        Any matrix of integers counts as texts. The tokens are spread evenly, so that some have labels.
        """
        axis = 0 if self.axis else 1
        matrices = (x.shape for x in self.tensors if x.ndim == 2 and not x.is_floating_point())
        shapes = {shape for shape in matrices if shape[axis] >= 2 * tokens}

        def cut(leaf: Any) -> Any:
            if leaf.shape[:2] not in shapes:
                return leaf
            return leaf[(slice(None),) * axis + ([i * leaf.shape[axis] // tokens for i in range(tokens)],)]

        return self._with(cut) if shapes else None

    def _with(self, cut: Callable[[Any], Any]) -> Batch:
        def part_of(leaf: Any) -> Any:
            part = cut(leaf)
            return part if isinstance(part, np.ndarray) else part.detach().requires_grad_(leaf.requires_grad)

        parts = {id(leaf): part_of(leaf) for leaf in self.leaves}
        batch = Batch(map_leaves(lambda leaf: parts.get(id(leaf), leaf), self.nest), self.axis)
        batch.cards, batch.has_halves, batch.trainable = self.cards, self.has_halves, self.trainable
        return batch

    def as_given(self) -> Any:
        """Return a copy of the nest that a step may change."""
        copies = {id(x): x.copy() if isinstance(x, np.ndarray) else clone_of(x) for x in self.leaves}
        return map_leaves(lambda leaf: copies.get(id(leaf), leaf), self.nest)

    def array(self, index: int) -> Any:
        tensor = self.tensors[index]
        if self.axis or tensor.requires_grad or not tensor.is_contiguous():
            tensor = tensor.detach().permute(self.order(tensor)).contiguous()
        return tensor.numpy().astype(dtype_of(tensor), copy=False)

    def samples(self, indices: list[int]) -> int:
        """Return the most frequent length of some of its tensors, or 0 if they have none."""
        tensors = (self.tensors[index] for index in indices)
        lengths = collections.Counter(x.shape[self.order(x)[0]] for x in tensors if x.ndim and x.numel())
        return max(lengths, key=lengths.__getitem__, default=0)


def tensor_of(array: Any) -> torch.Tensor:
    return _from_numpy(np.require(array, "float32" if array.dtype == np.float16 else None, ["C", "W"]))


def clone_of(tensor: torch.Tensor) -> torch.Tensor:
    return tensor.detach().clone().requires_grad_(tensor.requires_grad)


def selects_trace(leaf: Any) -> bool:
    return leaf is None or isinstance(leaf, (bool, np.bool_, str, type, torch.dtype, torch.device))


class Opaque:
    """Stands for a part of a batch that the nodes do not get. A step may ignore it, but not use it."""

    def __init__(self, leaf: Any) -> None:
        self._what = "a list of texts" if isinstance(leaf, (list, tuple)) else f"a {type(leaf).__name__}"
        if isinstance(leaf, torch.Tensor):
            self._what = f"a {leaf.layout} tensor on {leaf.device}"

    def refuse(self, *_: Any, **__: Any) -> NoReturn:
        remedy = "Convert it to dense tensors on the CPU where the batches are made"
        raise TranslationError(f"{Place.here()}: the step uses {self._what} of its batch. {remedy}")

    __getattr__ = __getitem__ = __iter__ = __len__ = __call__ = __array__ = __str__ = refuse
