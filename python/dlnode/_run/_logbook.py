"""Tells the live page what a fit or a cluster is to its user: one run, however many compute it.

Package internal/launch/logbook of the program defines the entries, and `dlnode view` shows them. No failure here may
affect the training, so a logbook only says what it cannot do.
"""

import contextlib
import itertools
import json
import math
import os
import socket
import sys
import tempfile
import time
from collections.abc import Generator, Iterator, Mapping
from pathlib import Path
from typing import Any

from dlnode._json import Json
from dlnode._messages import say
from dlnode._run import _job_file
from dlnode._run._child import Child
from dlnode._run._process import environment
from dlnode._run._workspace import Run, Workspace, link_or_copy

_NAME = "logbook.jsonl"
_EARLIER = "logbook.earlier"  # that of an earlier process, while this one repeats its steps
_JOURNALS = "journal.jsonl", "*/journal.jsonl"

_FLUSH_SECONDS = 0.25
_LONGEST_ERROR = 2000  # characters


class Logbook:
    """It collects its entries until it is opened. Steps and epochs count over all runs."""

    def __init__(self, workspace: Workspace) -> None:
        self.directory: Path | None = None
        self.step = 0  # the last one that is known to be done
        self._owner = os.getpid()  # a fork leaves all files to that process
        self._origin = self._flushed = time.monotonic()
        self._pending = bytearray()
        self._has_failed = False
        self._run: Path | None = None  # the latest that was announced
        self._earlier: Iterator[Json] | None = None  # the next entries of a process whose steps this one repeats
        self._cleanup = contextlib.ExitStack()
        name, host = _script_name() if workspace.is_private else workspace.path.name, socket.gethostname()
        self._begin = {"t": "begin", "time": time.time(), "name": name, "pid": self._owner, "host": host}

    def open(self, directory: Path, key: str = "") -> None:
        """Replace the logbook of a directory. With a key, which `key_of` returns, the steps may repeat its own."""
        self.directory = directory
        self._pending[:0] = _line(self._begin | {"key": key})
        with self._tolerating(), contextlib.suppress(FileNotFoundError):
            (directory / _NAME).replace(directory / _EARLIER)
            self._cleanup.callback((directory / _EARLIER).unlink, missing_ok=True)
            if key:
                self._earlier = self._cleanup.enter_context(contextlib.closing(_entries(directory / _EARLIER)))
        self._flush()

    def serve(self) -> None:
        """Serve the live page until the logbook is closed, and print its link."""
        try:
            viewer = Child(["view", "--lifeline", str(self.directory)], env=environment("python"))
        except OSError as error:
            say(f"there is no live page: {error}")
            return
        self._cleanup.callback(viewer.close_output)
        self._cleanup.callback(viewer.end)
        link = viewer.output.readline().decode().strip()
        say(f"live page: {link}" if link else f"there is no live page: {viewer.error()}")

    def close(self, error: BaseException | None, **outcome: Any) -> None:
        """Say how the run has ended, and stop serving the page. `outcome` has the fields of a finished run."""
        if os.getpid() != self._owner:
            return
        try:
            self._stop_repeating([])
            if error is None:
                self.set_state("finished", **outcome)
            else:
                text = f"{type(error).__name__}: {error}" if isinstance(error, Exception) else ""
                self.set_state("stopped", error=text[:_LONGEST_ERROR])
        finally:
            with self._tolerating():
                self._cleanup.close()
            self.directory = None

    # The entries

    def describe(self, **legend: Any) -> None:
        """Replace some fields of the legend."""
        self._add("legend", legend=legend)

    def set_state(self, state: str, **fields: Any) -> None:
        self._add("state", state=state, step=self.step, **fields)
        self._flush()

    def add_run(self, run: Run, has_curves: bool = False) -> None:
        """Say which run computes from now on. With `has_curves`, its journals have the steps and the epochs."""
        if run.path != self._run and not self._earlier:
            self._run = run.path
            self._add("run", run=run.path.name, step=self.step, curves=has_curves)
            self._flush()

    def keep_journals(self, run: Run) -> None:
        """Save what the nodes of a run have recorded, since that run is about to be deleted."""
        if run.path != self._run or not self.directory:
            return
        self._run = None
        with self._tolerating():
            kept = Path(tempfile.mkdtemp(prefix="journals-", dir=self.directory))
            for journal in (path for pattern in _JOURNALS for path in run.path.glob(pattern)):
                copy = kept / journal.relative_to(run.path)
                copy.parent.mkdir(exist_ok=True)
                link_or_copy(journal, copy)
            self._add("kept", run=run.path.name, kept=kept.name)
        self._flush()

    def add_step(self, run: Run, samples: int, values: Mapping[str, float]) -> None:
        entry = {"t": "step", "step": self.step + 1, "samples": samples, "values": _encoded(values)}
        if not self._repeats(entry):
            self.add_run(run)
        self.step += 1
        self._append(entry | {"at": round(time.monotonic() - self._origin, 3)})
        if time.monotonic() - self._flushed >= _FLUSH_SECONDS:
            self._flush()

    def _repeats(self, step: Json) -> bool:
        """Report whether the earlier process has had the same steps so far. Its times and its runs then stay."""
        runs = []
        for entry in self._earlier or ():
            if entry.get("t") in ("run", "kept"):
                runs.append(entry)
            elif entry.get("t") == "step":
                if not (entry.items() >= step.items() and isinstance(entry.get("at"), float)):
                    break
                self._origin = time.monotonic() - entry["at"]
                self._pending += b"".join(map(_line, runs))
                return True
        self._stop_repeating(runs)
        return False

    def _stop_repeating(self, skipped: list[Json]) -> None:
        """Say where the journals of the last repeated run are."""
        earlier, self._earlier = self._earlier, None
        for entry in itertools.chain(skipped, earlier or ()):
            if entry.get("t") in ("run", "kept"):
                self._pending += _line(entry) if entry["t"] == "kept" else b""
                return

    def add_epoch(self, number: int, values: Mapping[str, float], rate: float | None = None) -> None:
        """Say that an epoch has ended with the last step, or add to its values. Epoch 0 precedes the training."""
        known = _encoded({} if rate is None else {"learning_rate": rate})
        self._add("epoch", epoch=number, step=self.step, values=_encoded(values), **known)
        self._flush()

    # The file

    def _add(self, kind: str, **fields: Any) -> None:
        self._append({"t": kind, "time": time.time(), "at": round(time.monotonic() - self._origin, 3), **fields})

    def _append(self, entry: Json) -> None:
        self._pending += _line(entry)

    def _flush(self) -> None:
        """Write the pending entries. What a full disk rejects is tried again with the next ones."""
        self._flushed = time.monotonic()
        if not self.directory or os.getpid() != self._owner:
            return
        with self._tolerating(), open(self.directory / _NAME, "ab", buffering=0, opener=_without_links) as file:
            while self._pending:
                del self._pending[: file.write(bytes(self._pending))]

    @contextlib.contextmanager
    def _tolerating(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            if not self._has_failed:
                say(f"the live page may not be up to date: {error}")
            self._has_failed = True


def key_of(directory: Path) -> str | None:
    """Return the key of the logbook in a directory, if it has one."""
    with contextlib.closing(_entries(directory / _NAME)) as entries:
        return next(entries, {}).get("key")


def is_finished(directory: Path) -> bool:
    """Report whether a directory has the logbook of a finished run."""
    return any(entry.get("state") == "finished" for entry in _entries(directory / _NAME))


def _entries(path: Path) -> Generator[Json]:
    """Yield the entries of a logbook, as far as it can be read. A killed process may have cut the last one."""
    with contextlib.suppress(OSError, ValueError), open(path, "rb", opener=_without_links) as file:
        for line in file:
            entry = json.loads(line)
            if isinstance(entry, dict):
                yield entry


def _line(entry: Json) -> bytes:
    return f"{_job_file.encode(entry)}\n".encode()


def _without_links(path: str, flags: int) -> int:
    return os.open(path, flags | getattr(os, "O_NOFOLLOW", 0), 0o666)


def _encoded(values: Mapping[str, float]) -> dict[str, Any]:
    """JSON has only finite numbers, so the others are texts."""
    return {name: value if math.isfinite(value) else str(value) for name, value in values.items()}


def _script_name() -> str:
    """Return the name of the running script. A notebook has none."""
    file = getattr(sys.modules.get("__main__"), "__file__", None)
    return Path(file).stem if file and Path(file).stem != "__main__" else "python"
