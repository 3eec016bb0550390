"""The directory in which the fits of a script keep their runs.

    data-1/   arrays, which all runs on equal data share
    fit-1/    an ordinary run directory with its job.yaml, and fit.json, which is a `Run`
    fit-2/    the next fit

A restarted script repeats its fits in order. A fit resumes the oldest unfinished run with its key. If it finds a
finished run that led to an unfinished one, it takes that result, so that the script gets back to where it was.
"""

from __future__ import annotations

import contextlib
import filecmp
import glob
import itertools
import json
import os
import shutil
import socket
import sys
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from dlnode._program import Json, say

# This file marks a finished run while its result is handed over, and while the next fit has no run of its own.
_NEEDED = "needed"

_completed: list[Path] = []  # the runs whose results this process has returned, in order


@dataclass
class Run:
    path: Path
    key: str  # equal for fits that differ only in their initial state
    follows: str | None  # the name of the run that the same process had completed before
    optimizer_step: int  # at the start
    result: Json | None = None  # once it is finished

    @property
    def has_work(self) -> bool:
        """Whether it has a checkpoint, or is on other machines."""
        return any(self.path.glob("checkpoints/*/[0-9]*")) or (self.path / "machines.json").exists()

    def save(self) -> None:
        fields = {name: value for name, value in vars(self).items() if name != "path"}
        replace_file(self.path / "fit.json", json.dumps(fields))

    @contextlib.contextmanager
    def completing(self, result: Json) -> Iterator[None]:
        """Store the result, while the block hands it to the caller."""
        replace_file(self.path / _NEEDED, "")
        self.result = result
        self.save()
        yield
        (self.path / _NEEDED).unlink(missing_ok=True)
        _completed.append(self.path)


class Workspace:
    """A directory of runs. Without a path, it is a private one in the user's cache."""

    def __init__(self, path: str | os.PathLike[str] | None) -> None:
        self.is_private = path is None
        parent = _cache() / "dlnode" / "fits" if path is None else Path(path).expanduser().absolute()
        parent.mkdir(parents=True, exist_ok=True)
        self.path = Path(tempfile.mkdtemp(prefix="", dir=parent)) if self.is_private else parent
        prefix = f".scratch-{socket.gethostname()}@"
        pattern = os.path.join(glob.escape(str(parent)), f"*/{prefix}*" if self.is_private else f"{prefix}*")
        for old in map(Path, glob.glob(pattern)):  # Path.glob fails if another fit removes its directory meanwhile
            if _has_ended(int(old.name.split("@")[1])):
                shutil.rmtree(old, ignore_errors=True)  # another fit may be removing it too
                if self.is_private:
                    say(f"a killed fit has left {old.parent}. Pass that as dir= to resume it, or delete it")
        self.scratch = Path(tempfile.mkdtemp(prefix=f"{prefix}{os.getpid()}@", dir=self.path))
        self.previous = next((run for run in reversed(_completed) if run.parent == self.path and run.exists()), None)
        if self.previous:
            replace_file(self.previous / _NEEDED, "")

    def close(self, has_work: bool) -> None:
        """Remove the temporary files, and a private directory unless it has work that could be resumed."""
        shutil.rmtree(self.path if self.is_private and not has_work else self.scratch)

    def keep_data(self, new: Path) -> Path:
        """Return a data directory with the same files as `new`, which is moved there if there is none."""
        names = _files(new)
        for old in sorted(self.path.glob("data-*")):
            if _files(old) == names and all(filecmp.cmp(old / name, new / name, shallow=False) for name in names):
                shutil.rmtree(new)
                return old
        return self._keep(new, "data")

    def find(self, key: str) -> Run | None:
        """Return the run that a fit continues, or None."""
        records = sorted(self.path.glob("fit-*/fit.json"), key=lambda path: (len(str(path)), path))
        runs = [_read(record) for record in records]
        unfinished = [run.path.name for run in runs if run.result is None]
        needed: set[str | None] = {*unfinished, *(mark.parent.name for mark in self.path.glob(f"*/{_NEEDED}"))}
        for run in reversed(runs):
            if run.path.name in needed:
                needed.add(run.follows)
        for run in runs:
            is_used = run.result is not None and run.path in _completed
            if run.key == key and run.path.name in needed and not is_used:
                return self._after_previous(run)
        if unfinished:
            say(f"starting a new run in {self.path}; another job or other data began {', '.join(unfinished)}")
        return None

    def add(self, new: Path, key: str, optimizer_step: int) -> Run:
        """Make a run of the directory `new`, which has a job."""
        run = Run(self._keep(new, "fit"), key, self.previous.name if self.previous else None, optimizer_step)
        run.save()
        return self._after_previous(run)

    def _after_previous(self, run: Run) -> Run:
        if self.previous:
            (self.previous / _NEEDED).unlink(missing_ok=True)
        return run

    def _keep(self, new: Path, prefix: str) -> Path:
        """Move a directory to the first free name, for which other processes may compete."""
        names = (self.path / f"{prefix}-{number}" for number in itertools.count(1))
        while True:
            target = next(names)
            try:
                return new.rename(target)  # fails if the target has files
            except OSError:
                if not target.exists():
                    raise


def replace_file(path: Path, text: str) -> None:
    """Write a file whole or not at all, and never through a link."""
    partial = path.with_suffix(".partial")
    partial.unlink(missing_ok=True)
    with partial.open("x", encoding="utf-8") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())
    partial.replace(path)


def _read(record: Path) -> Run:
    try:
        return Run(record.parent, **json.loads(record.read_bytes()))
    except (TypeError, ValueError) as error:
        raise ValueError(f"{record} is corrupt ({error}); move its directory away, or choose another dir") from None


def _has_ended(pid: int) -> bool:
    """Report whether a process is known to have ended."""
    try:
        if os.name == "posix":
            os.kill(pid, 0)
    except OSError as error:
        return isinstance(error, ProcessLookupError)
    return False


def _files(directory: Path) -> list[Path]:
    return sorted(path.relative_to(directory) for path in directory.rglob("*.npy"))


def _cache() -> Path:
    if sys.platform == "win32":
        return Path(os.environ["LOCALAPPDATA"])
    if sys.platform == "darwin":
        return Path.home() / "Library" / "Caches"
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache").absolute()
