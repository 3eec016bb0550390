"""Locks on files, which exclude other threads and processes, and end with the process that holds them."""

import contextlib
import errno
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import filelock

_PATIENCE_SECONDS = 0.05  # since `is_held` takes a free lock for a moment
_POLL_SECONDS = 0.005
_ENDING_SECONDS = 60.0  # that a program may take to save its state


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


def await_program(run: Path) -> bool:
    """Wait until no program uses a run, as that of a killed script does while it ends. Report whether none does."""
    if sys.platform == "win32":
        return True
    import fcntl

    deadline = time.monotonic() + _ENDING_SECONDS
    try:
        with (run / ".lock").open("rb") as file:  # filelock would truncate it
            while time.monotonic() < deadline:
                with contextlib.suppress(BlockingIOError):
                    fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
                    return True
                time.sleep(10 * _POLL_SECONDS)
    except OSError as error:
        if error.errno not in (errno.ENOENT, errno.ENOLCK, errno.EOPNOTSUPP):
            raise
        return True
    return False
