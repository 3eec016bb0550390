"""Lists that hold scalar tensors, which PyTorch would read without the dispatcher."""

import functools
from collections.abc import Sequence
from typing import Any

import numpy as np
import torch
from torch import Tensor

from dlnode.torch._trace._numbers import Number

_LONGEST_TUPLE = 31  # of the lists that PyTorch may take for a tuple of indices


def is_list(x: Any) -> bool:
    return isinstance(x, Sequence) and not isinstance(x, (str, bytes, range))


def has_tensors(data: Any) -> bool:
    return isinstance(data, Tensor) or is_list(data) and any(map(has_tensors, data))


def stacked(data: Any, dtype: torch.dtype | None = None) -> Tensor:
    """Return what `torch.tensor` does."""
    if not has_tensors(data):
        return torch.tensor(data, dtype=dtype)
    if isinstance(data, Tensor):
        is_float = type(data) is Number and data.is_floating_point()
        return data.detach().reshape(()).to(dtype or (torch.get_default_dtype() if is_float else data.dtype), copy=True)
    parts = [stacked(part, dtype) for part in data]
    common = functools.reduce(torch.promote_types, (part.dtype for part in parts))
    return torch.stack([part.to(common) for part in parts])


def as_index(index: Any) -> Any:
    """Return an index with tensors in place of such lists."""
    if not is_list(index) or not has_tensors(index):
        return index
    if not isinstance(index, tuple) and (len(index) > _LONGEST_TUPLE or not any(map(_is_for_an_axis, index))):
        return stacked(index)
    return tuple(stacked(item) if is_list(item) and has_tensors(item) else item for item in index)


def _is_for_an_axis(item: Any) -> bool:
    """Report whether an item lets PyTorch take its list for a tuple."""
    is_array = isinstance(item, (Tensor, np.ndarray, Sequence, slice)) and type(item) is not Number
    return is_array or item is None or item is Ellipsis
