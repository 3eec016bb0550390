"""Copies the tensors of batches. For a large one, fresh memory and PyTorch's threads would cost more than the copy."""

import collections
import ctypes
import weakref
from typing import Any

import numpy as np
import torch

_LARGE_BYTES = 1 << 18
_MOST_SPARE = 16  # buffers; an update of machines= frees those of all its batches at once


class Copier:
    """It reuses the memory of a large copy once nothing refers to that."""

    def __init__(self) -> None:
        self._spare = collections.deque[Any](maxlen=_MOST_SPARE)  # any thread may append

    def copy(self, tensor: torch.Tensor, dtype: torch.dtype) -> torch.Tensor:
        """Return a copy on the CPU, with the same order of the axes in memory."""
        size = tensor.numel() * dtype.itemsize
        if size < _LARGE_BYTES:
            return tensor.to("cpu", dtype, copy=True)
        memory = torch.from_numpy(self._memory(size)).view(dtype)
        if tensor.dtype == dtype and _is_plain_memory(tensor):
            ctypes.memmove(memory.data_ptr(), tensor.data_ptr(), size)
            return memory.as_strided(tensor.shape, tensor.stride())
        return memory.as_strided(tensor.shape, torch.empty_like(tensor, device="meta").stride()).copy_(tensor)

    def close(self) -> None:
        """Free the spare memory, and from now on that of each copy which is no longer used."""
        self._spare = collections.deque(maxlen=0)

    def _memory(self, size: int) -> Any:
        """Return a view of a buffer. The storage of a tensor keeps that view alive."""
        for _ in range(len(self._spare)):
            buffer = self._spare.popleft()
            if size <= len(buffer) <= 2 * size:
                break
            self._spare.append(buffer)
        else:
            buffer = np.empty(size, "uint8")  # NumPy asks for huge pages
        view = buffer[:size]
        weakref.finalize(view, self._keep, buffer).atexit = False
        return view

    def _keep(self, buffer: Any) -> None:
        self._spare.append(buffer)


def _is_plain_memory(tensor: torch.Tensor) -> bool:
    """Report whether the elements of a tensor are the bytes at its address."""
    is_dense = tensor.is_contiguous() or tensor.is_contiguous(memory_format=torch.channels_last)
    is_lazy = tensor.is_conj() or tensor.is_neg() or tensor.is_quantized
    return type(tensor) is torch.Tensor and tensor.is_cpu and is_dense and not is_lazy and bool(tensor.data_ptr())
