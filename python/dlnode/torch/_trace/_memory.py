"""Keeps the copies that traces make of a large state from adding up."""

import ctypes
import gc
import mmap
import platform

import numpy as np
import torch

from dlnode.torch import _private
from dlnode.torch._trace._reach import Snapshot

_LARGE_TENSOR = 1 << 16  # elements
_LARGE_STATE = 1 << 29  # bytes
_HUGE_BYTES = 4 << 20

_GLIBC = ctypes.CDLL(None) if platform.libc_ver()[0] == "glibc" else None


def is_large(tensor: torch.Tensor) -> bool:
    return not torch.nn.parameter.is_lazy(tensor) and tensor.numel() > _LARGE_TENSOR


def clone(tensor: torch.Tensor) -> torch.Tensor:
    """Like `Tensor.clone`, but NumPy allocates a large copy. It asks for huge pages, which are three times as fast."""
    if not (is_large(tensor) and tensor.is_cpu and tensor.is_contiguous()):
        return tensor.clone()
    memory = torch.frombuffer(np.empty(tensor.nbytes, "uint8"), dtype=tensor.dtype)  # a recording replaces from_numpy
    return memory.view(tensor.shape).copy_(tensor)


def fill_with_zeros(storage: torch.UntypedStorage) -> None:
    """Most of the time for untouched memory goes into page faults, so ask for huge pages as NumPy does."""
    if _GLIBC and storage.nbytes() >= _HUGE_BYTES:
        start = storage.data_ptr() // mmap.PAGESIZE * mmap.PAGESIZE
        _GLIBC.madvise(ctypes.c_void_p(start), ctypes.c_size_t(storage.nbytes()), mmap.MADV_HUGEPAGE)  # only a hint
    storage.fill_(0)


def has_large_state(snapshot: Snapshot) -> bool:
    with _private.ignoring_subclasses():
        return bool(sum(x.numel() * x.element_size() for x in snapshot.tensors.values() if is_large(x)) > _LARGE_STATE)


def trim() -> None:
    """The small objects of a graph land in the holes that tensors leave, so no later tensor fits into these."""
    if _GLIBC:
        _GLIBC.malloc_trim(0)


def collect(snapshot: Snapshot, has_ended: bool = True) -> None:
    """Free the copies of the latest recordings, which lie in cycles of references.

    A trace pauses the garbage collector, so these are young objects. All others would take seconds to search.
    """
    if has_large_state(snapshot):
        gc.collect(1 if has_ended else 0)  # so that a running one does not grow old
        trim()
