"""The directory in which the fits of a script keep their runs.

    data-1/     arrays, which all runs on equal data share
    fit-1/      an ordinary run directory with its job.yaml, and fit.json, which is a `Run`
    fit-2/      the next fit
    cluster-1/  the logbook of a cluster, whose runs are deleted when they end

A restarted script repeats its fits in order. A fit resumes the oldest unfinished run with its key. If it finds a
finished run that led to an unfinished one, it takes that result, so that the script gets back to where it was.
A front end may also take any other finished run that it knows to be the same fit.
Runs that a live fit holds are left to that fit.
"""

import contextlib
import errno
import glob
import itertools
import json
import os
import shutil
import socket
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from types import TracebackType
from typing import Any

import numpy as np
import platformdirs

from dlnode._json import Json
from dlnode._messages import say
from dlnode._run import _locks
from dlnode._run._child import ProgramError

# This file marks a finished run while its result is handed over, and while the next fit has no run of its own.
_NEEDED = "needed"
_LOCK = "fit.lock"  # held by the live fit that uses the run

# This file marks a private directory whose fit an exception has ended, until someone passes it as `dir`.
_ABANDONED = ".dlnode-abandoned"
_KEPT_ABANDONED = 2  # the newest in the cache

_completed: list[Path] = []  # the runs whose results this process has returned, in order

_CHUNK_BYTES = 1 << 20

_NO_ROOM = errno.EACCES, errno.EDQUOT, errno.ENOSPC, errno.EROFS


@dataclass
class Run:
    path: Path
    key: str  # equal for fits that differ only in their initial state
    follows: str | None  # the name of the run that the same process had completed before
    optimizer_step: int  # at the start
    result: Json | None = None  # once it is finished
    version: int = 1  # of the rules by which the client has written the job and the key
    converter: str = ""  # identifies the code that has written the job, if that is known
    has_exact_batches: bool = False  # in a run of an earlier release, they may be mixed, rounded and padded
    given: Json | None = None  # by which a front end recognizes it beside its key; runs of earlier releases lack it

    @property
    def has_work(self) -> bool:
        """Whether it has a checkpoint, or is on other machines."""
        return any(self.path.glob("checkpoints/*/[0-9]*")) or self.is_remote

    @property
    def is_remote(self) -> bool:
        return (self.path / "machines.json").exists()

    @property
    def was_returned(self) -> bool:
        """Whether this process has had its result."""
        return self.path in _completed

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
    """A directory of runs. Without a path, it is a private one in the user's cache.

    As a context manager, it closes itself, and tells the user what an exception has left.
    """

    def __init__(self, path: str | os.PathLike[str] | None) -> None:
        self.is_private = path is None
        self._owner = os.getpid()  # a fork leaves all files to that process
        given = platformdirs.user_cache_path() / "dlnode" / "fits" if path is None else Path(path)
        self.path = given.expanduser().absolute()
        self.runs: list[Run] = []  # that this fit has taken or added
        self.before_discarding: Callable[[Run], None] | None = None
        self._locks = contextlib.ExitStack()
        self._releases: dict[Path, Callable[[], None]] = {}  # of the lock of each run
        with self._explaining():
            self.path.mkdir(parents=True, exist_ok=True)
            prefix = f".scratch-{socket.gethostname()}@"
            self._remove_scratches(prefix)
            (self.path / _ABANDONED).unlink(missing_ok=True)
            if self.is_private:
                self.path = Path(tempfile.mkdtemp(prefix="", dir=self.path))
            self.scratch = Path(tempfile.mkdtemp(prefix=f"{prefix}{os.getpid()}@", dir=self.path))
        self.previous = next((run for run in reversed(_completed) if run.parent == self.path and run.exists()), None)
        if self.previous:
            self._hold(self.previous)  # so that no other process takes its result
            replace_file(self.previous / _NEEDED, "")

    def _remove_scratches(self, prefix: str) -> None:
        """Remove the temporary files of killed fits."""
        pattern = os.path.join(glob.escape(str(self.path)), f"*/{prefix}*" if self.is_private else f"{prefix}*")
        for old in map(Path, glob.glob(pattern)):  # Path.glob fails if another fit removes its directory meanwhile
            if not _has_ended(int(old.name.split("@")[1])):
                continue
            is_kept = not self.is_private or any(old.parent.glob("fit-*"))  # its nodes may still be saving
            shutil.rmtree(old if is_kept else old.parent, ignore_errors=True)  # another fit may be removing it too
            if self.is_private and is_kept:
                say(f"a killed fit has left {old.parent}. Pass that as dir= to resume it, or delete it")

    @contextlib.contextmanager
    def _explaining(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise self._explained(error) from None

    def _explained(self, error: OSError) -> OSError:
        """Add the directory and a remedy to an error that says that there is no room in it."""
        culprit = Path(os.fsdecode(error.filename or self.path))
        if error.errno not in _NO_ROOM or not (culprit.is_relative_to(self.path) or self.path.is_relative_to(culprit)):
            return error
        remedy = "pass dir= with a writable directory that has room for the data and the checkpoints"
        return OSError(error.errno, f"cannot write to {self.path}: {error.strerror}; {remedy}")

    def __enter__(self) -> Workspace:
        return self

    def __exit__(self, kind: Any, error: BaseException | None, traceback: TracebackType | None) -> None:
        if os.getpid() != self._owner:
            return
        run = next((run for run in self.runs if error and run.has_work), None)
        self.close(has_work=run is not None)
        if error and run:
            self._say_kept(run, error)
        elif isinstance(error, OSError) and (explained := self._explained(error)) is not error:
            raise explained from error

    def _say_kept(self, run: Run, error: BaseException) -> None:
        """Say how a run continues. A search may end any number of fits by exceptions, so only the last are kept."""
        may_succeed = getattr(error, "returncode", 1) <= 1  # by the program's exit code, or its signal
        is_interrupted = not isinstance(error, Exception) or isinstance(error, ProgramError) and may_succeed
        until = ""
        if self.is_private and not is_interrupted and not run.is_remote:
            with contextlib.suppress(OSError):  # the disk is full; the run then stays, and the caller gets its error
                replace_file(self.path / _ABANDONED, "")
            _remove_abandoned(self.path.parent)
            until = f", until {_KEPT_ABANDONED} later fits without dir= have failed too"
        advice = f". To resume it, repeat the call with dir={str(self.path)!r}" if may_succeed else ""
        say(f"the run is kept in {run.path}{until}{advice}")

    def close(self, has_work: bool) -> None:
        """Remove the temporary files, and a private directory unless it has work that could be resumed."""
        self._locks.close()
        shutil.rmtree(self.path if self.is_private and not has_work else self.scratch)

    def continue_after(self, run: Run) -> None:
        """Make the next run of this fit follow one that it has completed."""
        self.previous = run.path
        replace_file(run.path / _NEEDED, "")
        self.runs.remove(run)
        _completed.remove(run.path)  # if the fit is interrupted, this process may take the result again

    def keep_data(self, new: Path) -> Path:
        """Return a data directory with the same arrays as `new`, which is moved there if there is none."""
        for old in sorted(self.path.glob("data-*")):
            if _is_equal(old, new):
                shutil.rmtree(new)
                return old
        if self.is_private:
            self._share(new)
        return self._keep(new, "data")

    def _share(self, new: Path) -> None:
        """Replace the files of a data directory by links to equal ones of another private directory."""
        for old in map(Path, glob.glob(os.path.join(glob.escape(str(self.path.parent)), "*", "data-*"))):
            with contextlib.suppress(OSError):  # its fit is removing it, or the file system has no hard links
                if _is_equal(old, new):
                    for name in _files(new):
                        os.link(old / name, new / "link")
                        (new / "link").replace(new / name)
                    return

    def candidates(self) -> list[Run]:
        """Return the runs that a fit may continue, the oldest first."""
        own = {run.path for run in self.runs}  # whose locks would be waited for in vain
        runs = [run for run in read_runs(self.path) if run.path not in own and not _locks.is_held(run.path / _LOCK)]
        needed: set[str | None] = {mark.parent.name for mark in self.path.glob(f"*/{_NEEDED}")}
        for run in reversed(runs):
            if run.result is None or run.path.name in needed:
                needed |= {run.path.name, run.follows}
        return [run for run in runs if run.path.name in needed and (run.result is None or run.path not in _completed)]

    def killed_private_runs(self) -> list[Run]:
        """For a private directory, return the runs on other machines that killed fits have left beside it."""
        pattern = os.path.join(glob.escape(str(self.path.parent)), "*", "fit-*", "machines.json")
        paths = (Path(record).parent for record in glob.glob(pattern) if self.is_private)
        return [run for path in paths if not _locks.is_held(path / _LOCK) for run in read_runs(path)]

    def finished(self) -> list[Run]:
        """Return the runs that have their results, the newest first."""
        runs = reversed(read_runs(self.path))
        return [run for run in runs if run.result and (run.path / run.result["checkpoint"]).exists()]

    def take(self, run: Run) -> bool:
        """Make a candidate this fit's own, unless another fit has just taken it."""
        if run.path != self.previous and not self._hold(run.path):
            return False
        self.runs.append(self._after_previous(run))
        return True

    def find(self, key: str) -> Run | None:
        """Take the oldest candidate with a key, or else say why a new run begins."""
        found = next((run for run in self.candidates() if run.key == key and self.take(run)), None)
        if not found:
            self.say_why_new({})
        return found

    def say_why_new(self, reasons: dict[Path, str]) -> None:
        """Name the unfinished runs beside which a new one begins. By default, the reason is another key."""
        own = [run.path for run in self.runs]
        paths = [run.path for run in read_runs(self.path) if run.result is None and run.path not in own]
        live = {path: f"a running fit holds {path.name}" for path in paths if _locks.is_held(path / _LOCK)}
        texts = list((reasons | live).values())
        if others := [path.name for path in paths if path not in reasons | live]:
            texts.append(f"another job or other data began {', '.join(others)}")
        if texts:
            say(f"starting a new run in {self.path}, and keeping the others: {'; '.join(texts)}")

    def add(self, new: Path, key: str, optimizer_step: int, **fields: Any) -> Run:
        """Make a run of the directory `new`, which has a job. `fields` are further ones of the run."""
        follows = self.previous.name if self.previous else None
        run = Run(self._keep(new, "fit"), key, follows, optimizer_step, **fields)
        run.has_exact_batches = True
        self._hold(run.path)  # other fits know a run only once it is saved
        run.save()
        self.runs.append(self._after_previous(run))
        return run

    def directory_for(self, prefix: str, is_own: Callable[[Path], bool]) -> Path:
        """Hold a directory that is no run: one of the caller's own that no live script holds, or else a new one."""
        for old in sorted(self.path.glob(f"{prefix}-*")):
            if is_own(old) and self._hold(old):
                return old
        new = Path(tempfile.mkdtemp(dir=self.scratch))
        (new / _LOCK).touch()  # so that no other script renames its directory to the same name
        kept = self._keep(new, prefix)
        self._hold(kept)
        return kept

    def _hold(self, run: Path) -> bool:
        lock = self._locks.enter_context(contextlib.ExitStack())
        self._releases[run] = lock.close
        return lock.enter_context(_locks.holding(run / _LOCK))

    def release(self, run: Run) -> None:
        """Leave a run that this fit has taken to any other."""
        self.runs.remove(run)
        self._releases.pop(run.path)()

    def discard(self, run: Run) -> None:
        """Delete a run of this fit that has nothing left that the user lacks."""
        if self.before_discarding:
            self.before_discarding(run)
        self.runs.remove(run)
        (run.path / "fit.json").unlink()  # other fits no longer know it
        self._releases.pop(run.path)()
        shutil.rmtree(run.path.rename(Path(tempfile.mkdtemp(dir=self.scratch)) / "run").parent)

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


def read_runs(path: Path) -> list[Run]:
    """Return the runs in a directory, the oldest first, or the run that it is."""
    records = [*path.glob("fit.json"), *path.glob("fit-*/fit.json")]
    return [_read(record) for record in sorted(records, key=lambda record: (len(str(record)), record))]


def has_runs_of_version(path: str | os.PathLike[str] | None, version: int) -> bool:
    """Report whether a directory has unfinished work that was written by a version of the rules."""
    return any(run.version == version for run in _unfinished(path))


def has_runs_with_inexact_batches(path: str | os.PathLike[str] | None) -> bool:
    return not all(run.has_exact_batches for run in _unfinished(path))


def _unfinished(path: str | os.PathLike[str] | None) -> list[Run]:
    runs = map(_read, Path(path).expanduser().glob("fit-*/fit.json")) if path else ()
    return [run for run in runs if run.result is None or (run.path / _NEEDED).exists()]


def replace_file(path: Path, text: str) -> None:
    """Write a file whole or not at all, and never through a link."""
    partial = path.with_suffix(".partial")
    partial.unlink(missing_ok=True)
    with partial.open("x", encoding="utf-8") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())
    partial.replace(path)


def _remove_abandoned(cache: Path) -> None:
    """Remove the abandoned directories of all processes, apart from the newest."""
    marked = []
    for mark in map(Path, glob.glob(os.path.join(glob.escape(str(cache)), "*", _ABANDONED))):
        with contextlib.suppress(FileNotFoundError):  # another fit has just removed it
            marked.append((mark.stat().st_mtime_ns, mark.parent))
    for _, old in sorted(marked)[:-_KEPT_ABANDONED]:
        shutil.rmtree(old, ignore_errors=True)  # another fit may be removing it too


def link_or_copy(source: str | Path, target: str | Path) -> None:
    try:
        os.link(source, target)
    except OSError:  # the file system has no hard links; any other error is raised again
        shutil.copyfile(source, target)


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


def _is_equal(old: Path, new: Path) -> bool:
    """Report whether two data directories have the same arrays."""
    names = _files(new)
    return _files(old) == names and all(_is_same_array(old / name, new / name) for name in names)


def _is_same_array(old: Path, new: Path) -> bool:
    """Compare two .npy files, whose headers may have different lengths."""
    with old.open("rb") as one, new.open("rb") as other:
        try:
            np.lib.format.read_magic(one)
            header = np.lib.format.read_array_header_1_0(one)
        except ValueError:  # it is corrupt, so the new one must be kept
            return False
        np.lib.format.read_magic(other)
        if header != np.lib.format.read_array_header_1_0(other):
            return False
        while chunk := one.read(_CHUNK_BYTES):
            if chunk != other.read(_CHUNK_BYTES):
                return False
        return not other.read(1)


def _files(directory: Path) -> list[Path]:
    """Return the arrays of a data directory, without the zeros that some releases stored as a traced job's target."""
    return sorted(path.relative_to(directory) for path in directory.rglob("*.npy") if path.name != "unused.npy")
