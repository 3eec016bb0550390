"""Locks on files, which exclude other threads and processes, and end with the process that holds them."""

import contextlib
import errno
from collections.abc import Iterator
from pathlib import Path

import filelock

_PATIENCE_SECONDS = 0.05  # since `is_held` takes a free lock for a moment
_POLL_SECONDS = 0.005


@contextlib.contextmanager
def holding(path: Path) -> Iterator[bool]:
    """Hold a lock during the block, unless another one has it. The value says whether that has succeeded."""
    with contextlib.ExitStack() as stack:
        is_own = True
        try:
            stack.enter_context(filelock.FileLock(path, thread_local=False).acquire(_PATIENCE_SECONDS, _POLL_SECONDS))
        except filelock.Timeout:
            is_own = False
        except OSError as error:  # on a file system without locks, the program's own lock still protects a run
            if error.errno not in (errno.ENOLCK, errno.EOPNOTSUPP):
                raise
        yield is_own


def is_held(path: Path) -> bool:
    if not path.exists():
        return False
    with holding(path) as was_free:
        return not was_free
