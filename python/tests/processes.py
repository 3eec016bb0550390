"""Handles of processes on Linux. Python lacks `os.pidfd_open` if it was built for an old kernel."""

import ctypes
import os
from pathlib import Path

_PIDFD_OPEN = 434  # the number of that system call on every processor


def open_process(pid: int) -> int:
    """Return a file descriptor that becomes readable when a process has ended."""
    handle: int = ctypes.CDLL(None, use_errno=True).syscall(_PIDFD_OPEN, pid, 0)
    if handle < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return handle


def descendants(pid: int) -> list[int]:
    lists = Path(f"/proc/{pid}/task").glob("*/children")
    return [p for path in lists for child in map(int, path.read_text().split()) for p in (child, *descendants(child))]
