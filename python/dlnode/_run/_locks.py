"""Locks on files, which exclude other threads and processes, and end with the process that holds them."""

from __future__ import annotations

import contextlib
import errno
import os
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

# The system's locks belong to a whole process, and closing any descriptor of a file releases them. So a thread opens a
# file only if no other has it. In return, a child that the process forks does not inherit them.
_held: set[str] = set()
_changing = threading.RLock()
if sys.platform != "win32":  # a child must not inherit it from a thread that does not exist there
    os.register_at_fork(before=_changing.acquire, after_in_parent=_changing.release, after_in_child=_changing.release)


@contextlib.contextmanager
def holding(path: Path) -> Iterator[bool]:
    """Hold a lock during the block, without waiting for it. The value says whether that has succeeded."""
    name = os.path.realpath(path)
    with _changing:
        descriptor = None if name in _held else _acquire(path)
        if descriptor is not None:
            _held.add(name)
    try:
        yield descriptor is not None
    finally:
        if descriptor is not None:
            with _changing:
                os.close(descriptor)
                _held.remove(name)


def is_held(path: Path) -> bool:
    if not path.exists():
        return False
    with _changing, holding(path) as was_free:
        return not was_free


def _acquire(path: Path) -> int | None:
    """Return the descriptor of a locked file, or None if another process has the lock."""
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT | getattr(os, "O_NOFOLLOW", 0), 0o666)
    try:
        if sys.platform == "win32":
            import msvcrt

            msvcrt.locking(descriptor, msvcrt.LK_NBLCK, 1)
        else:
            import fcntl

            fcntl.lockf(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:  # on a file system without locks, the program's own lock still protects a run
        if error.errno in (errno.EACCES, errno.EAGAIN):
            os.close(descriptor)
            return None
    return descriptor
