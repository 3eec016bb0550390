"""The two long waits of a feed, for disk space and for a source. Each says what it waits for."""

import errno
import io
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

from dlnode._messages import say

_RETRY_SECONDS = 0.25
_FIRST_REMINDER_SECONDS = 30.0  # of a source; the interval then doubles


class Disk:
    """Creates files whose writes wait while the disk is full. `make_room` is called before each further attempt."""

    def __init__(self, make_room: Callable[[], None]) -> None:
        self.make_room = make_room
        self.has_been_full = False

    def create(self, path: Path) -> io.BufferedWriter:
        """Return a new file. Closing its attribute `raw` drops what it has not written yet."""
        return io.BufferedWriter(self.awaiting_space(lambda: _PatientFile(path, self), path))

    def awaiting_space[T](self, action: Callable[[], T], path: Path) -> T:
        has_waited = False
        while True:
            try:
                return action()
            except OSError as error:
                if error.errno not in (errno.ENOSPC, errno.EDQUOT):
                    raise
            if not has_waited:
                say(f"the disk of {path.parent} is full. The fit continues as soon as it has space, or Ctrl-C ends it")
            has_waited = self.has_been_full = True
            time.sleep(_RETRY_SECONDS)
            self.make_room()


class _PatientFile(io.FileIO):
    def __init__(self, path: Path, disk: Disk) -> None:
        super().__init__(path, "x")
        self.path, self.disk = path, disk
        self.has_failed = False

    def write(self, data: Any) -> int:
        if self.has_failed:  # the buffer is flushed while that error propagates, which must not wait again
            return memoryview(data).nbytes
        write = super().write
        try:
            return self.disk.awaiting_space(lambda: write(data), self.path)
        except BaseException:
            self.has_failed = True
            raise


class Reminder:
    """Says that a source takes long for a batch. It needs a thread, since the fit reads no events meanwhile."""

    def __init__(self) -> None:
        self._awaited: tuple[str, float] | None = None  # the name of a source, and since when
        self._is_closed = threading.Event()
        self._thread = threading.Thread(target=self._remind, daemon=True)

    def start(self) -> None:
        self._thread.start()

    def close(self) -> None:
        self._is_closed.set()
        if self._thread.is_alive():
            self._thread.join()

    def watching[T](self, name: str, items: Iterable[T]) -> Iterator[T]:
        try:
            self._awaited = name, time.monotonic()
            for item in items:
                self._awaited = None
                yield item
                self._awaited = name, time.monotonic()
        finally:
            self._awaited = None

    def _remind(self) -> None:
        latest, due = None, _FIRST_REMINDER_SECONDS
        while not self._is_closed.wait(_FIRST_REMINDER_SECONDS / 10):
            awaited = self._awaited
            if awaited is not latest:
                latest, due = awaited, _FIRST_REMINDER_SECONDS
            if awaited and (seconds := time.monotonic() - awaited[1]) >= due:
                say(f"still waiting for the next batch of {awaited[0]}, after {seconds:.0f} s. Ctrl-C shows where")
                due = 2 * seconds
