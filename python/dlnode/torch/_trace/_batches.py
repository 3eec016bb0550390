"""A batch of the user's, as a step gets it on the nodes."""

import collections
from typing import Any, NoReturn

import numpy as np
import torch

from dlnode._refusals import TranslationError
from dlnode.torch._nests import map_leaves
from dlnode.torch._trace._code import Place
from dlnode.torch._trace._numbers import is_plain
from dlnode.torch._trace._tensors import HALVES, card_of, dtype_of

_HUGE_FROM = 4 << 20  # bytes of an array


class Batch:
    """Its tensors and numbers are inputs of the step. Its booleans and single texts select a trace.

    It has copies of the tensors on the CPU, since a source may reuse them. Each has its samples first in memory.
    """

    def __init__(self, given: Any, axis: int) -> None:
        self.axis, self.has_halves = axis, False
        self.tensors: list[torch.Tensor] = []
        self.cards: list[torch.device | None] = []  # from which they have come
        self.numbers: list[float] = []
        self.keys: dict[Any, list[int]] = {}  # of its random numbers, unless the seed of the call gives them
        form: list[Any] = []
        self.nest = map_leaves(lambda leaf: self._take(leaf, form), given, form)
        self.form = tuple(form)

    def order(self, tensor: torch.Tensor) -> list[int]:
        """Return the axes of a tensor, with that of the samples first."""
        return sorted(range(tensor.ndim), key=lambda axis: axis != self.axis)

    def _take(self, leaf: Any, form: list[Any]) -> Any:
        if isinstance(leaf, np.ndarray) and leaf.dtype.kind in "biuf":
            leaf = torch.tensor(np.ascontiguousarray(leaf).reshape(leaf.shape))
        if isinstance(leaf, torch.Tensor) and leaf.layout == torch.strided and (leaf.is_cpu or leaf.is_cuda):
            self.cards.append(card_of(leaf))
            self.has_halves |= leaf.dtype in HALVES
            dtype = torch.float32 if leaf.dtype in HALVES else leaf.dtype
            self.tensors.append(_copy(leaf.detach(), dtype).requires_grad_(leaf.requires_grad))
            form.append((leaf.shape, leaf.dtype, leaf.requires_grad))
            return self.tensors[-1]
        if is_plain(leaf):
            self.numbers.append(leaf)
            form.append(isinstance(leaf, (int, np.integer)))
        else:
            form.append(repr(leaf) if selects_trace(leaf) else type(leaf))
        return leaf

    def array(self, index: int) -> Any:
        tensor = self.tensors[index]
        array = tensor.detach().permute(self.order(tensor)).contiguous().numpy()
        return array.astype(dtype_of(tensor), copy=False)

    def samples(self, indices: list[int]) -> int:
        """Return the most frequent length of some of its tensors, or 0 if they have none."""
        tensors = (self.tensors[index] for index in indices)
        lengths = collections.Counter(x.shape[self.order(x)[0]] for x in tensors if x.ndim and x.numel())
        return max(lengths, key=lengths.__getitem__, default=0)


def _copy(tensor: torch.Tensor, dtype: torch.dtype) -> torch.Tensor:
    """A large copy gets its memory from NumPy, which asks for huge pages. Page faults would take most of the time."""
    size = tensor.numel() * dtype.itemsize
    if size < _HUGE_FROM:
        return tensor.to("cpu", dtype, copy=True)
    memory = torch.from_numpy(np.empty(size, "uint8")).view(dtype)
    return memory.as_strided(tensor.shape, torch.empty_like(tensor, device="meta").stride()).copy_(tensor)


def selects_trace(leaf: Any) -> bool:
    return leaf is None or isinstance(leaf, (bool, np.bool_, str, torch.dtype, torch.device))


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
