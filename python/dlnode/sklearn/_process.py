"""The child process `dlnode frames`. The Go package cmd/dlnode/internal/frames describes its messages."""

import inspect
import json
import os
import threading
import warnings
import weakref
from collections.abc import Callable, Sequence

from dlnode._json import Json
from dlnode._run._child import Child

MOST_PROCESSES = 4  # that wait for requests; each holds three open files, and its models


class DataWarning(UserWarning):
    """dlnode has accepted some input that may degrade the model or a prediction."""


def warn(text: str) -> None:
    """Issue a DataWarning for the line that has called the estimator."""
    level, frame = 1, inspect.currentframe()
    while frame and frame.f_globals.get("__package__") == __package__:
        level, frame = level + 1, frame.f_back
    warnings.warn(text, DataWarning, stacklevel=level)


class _Connection:
    """A running process, which ends with this object."""

    def __init__(self, flags: Sequence[str]) -> None:
        self.flags = flags
        self._child = Child(["frames", *flags])
        self.process = self._child.process
        self.close = weakref.finalize(self, _end, self._child)

    def exchange(self, request: Json, parts: Sequence[bytes]) -> tuple[Json, list[bytearray]]:
        try:
            self._write((1 + len(parts)).to_bytes(8, "little"))
            for part in (json.dumps(request).encode(), *parts):
                self._write(len(part).to_bytes(8, "little") + part)
            head, *rest = (self._read(self._read_number()) for _ in range(self._read_number()))
        except (BrokenPipeError, EOFError):
            raise self._child.error() from None
        return json.loads(head), rest

    def _write(self, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            rest = rest[self._child.input.write(rest) :]

    def _read(self, size: int) -> bytearray:
        data = bytearray(size)
        rest = memoryview(data)
        while rest:
            count = self._child.output.readinto(rest)
            if not count:
                raise EOFError
            rest = rest[count:]
        return data

    def _read_number(self) -> int:
        return int.from_bytes(self._read(8), "little")


def _end(child: Child) -> None:
    child.kill()
    child.close_output()


class Client:
    """Sends requests, one at a time, to a process that has some models. It starts one whenever there is none.

    Only the clients that were last used keep their processes.
    """

    def __init__(self, models: Sequence[bytes] = ()) -> None:
        self._models = models
        self._lock = threading.Lock()
        self._child: _Connection | None = None
        _clients.add(self)

    def ask(
        self, flags: Sequence[str], request: Json, parts: Sequence[bytes] = (), reword: Callable[[str], str] = str
    ) -> tuple[Json, list[bytearray]]:
        """Return the reply of a process with these flags. Raise ValueError if the request is invalid."""
        reply, results = self.exchange(flags, request, parts)
        check(reply, reword)
        return reply, results

    def exchange(self, flags: Sequence[str], request: Json, parts: Sequence[bytes]) -> tuple[Json, list[bytearray]]:
        """Like `ask`, but leave the error and the warnings in the reply."""
        with self._lock:
            # The child is put back only after a whole exchange, so that no call reads the reply to an interrupted one.
            child, self._child = self._child, None
            try:
                if not child or child.flags != flags or child.process.poll() is not None:
                    child = _Connection(flags)
                    check(child.exchange({"do": "load"}, self._models)[0], str)
                reply, results = child.exchange(request, parts)
            except BaseException:
                if child:
                    child.close()
                raise
            self._child = child
        for unused in _recent.add(self):
            unused.close()
        return reply, results

    def close(self) -> None:
        """End the process, unless another thread is using it. That one will add this client to the recent ones."""
        if not self._lock.acquire(blocking=False):
            return
        try:
            child, self._child = self._child, None
            if child:
                child.close()
        finally:
            self._lock.release()


class _Recent:
    """The clients that may keep their processes, with the last used at the end. It keeps no client alive."""

    def __init__(self) -> None:
        self.clear()

    def clear(self) -> None:
        self._lock = threading.Lock()
        self._clients: list[weakref.ref[Client]] = []

    def add(self, client: Client) -> list[Client]:
        """Return the clients that have to make room."""
        with self._lock:
            others = (reference() for reference in self._clients)
            clients = [*(other for other in others if other and other is not client and other._child), client]
            self._clients = [weakref.ref(kept) for kept in clients[-MOST_PROCESSES:]]
        return clients[:-MOST_PROCESSES]


def check(reply: Json, reword: Callable[[str], str]) -> None:
    """Raise the error of a reply, or issue its warnings."""
    if reply.get("is_system"):
        raise OSError(reply["error"])
    if "error" in reply:
        raise ValueError(reword(reply["error"]))
    for text in reply.get("warnings", ()):
        warn(reword(text))


def _after_fork() -> None:
    """Replace the locks, which other threads may hold. Those do not exist here."""
    for client in _clients:
        client._lock = threading.Lock()
    _recent.clear()


_recent = _Recent()
_clients: weakref.WeakSet[Client] = weakref.WeakSet()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
