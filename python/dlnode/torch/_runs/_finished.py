"""Keeps the finished calls of a script in `dir`, until the script succeeds.

    calls/HASH/        named by the start and the batches of the call
        call.*         its journal
        end.json       an `End`
        state/         the state after it, if that is kept
        needed         exists if the script has used that state
        doubted        exists if a script has differed from the call, and could not compute it again

The newest state is always kept, and so are the latest of those that the script has needed. A call without its state is
given back only on the way to one that has it. The calls of other scripts are left alone.
"""

import atexit
import contextlib
import os
import shutil
import sys
import tempfile
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

from dlnode._json import Json
from dlnode._messages import say
from dlnode._run._workspace import Workspace, link_or_copy
from dlnode.torch._runs._identity import Identity
from dlnode.torch._runs._journal import CorruptError, Head, Journal, read_checked, write_checked
from dlnode.torch._runs._slots import Slot, State, files_of

MOST_STATES = 8  # beside the newest
_SHARE_OF_DISK = 4  # those take at most the inverse of this of the free space

_END, _STATE, _SLOTS, _NEEDED, _DOUBTED = "end.json", "state", "slots.json", "needed", "doubted"

_spent: dict[Path, int] = {}  # the calls of clusters that have ended without an error, each with its process


@dataclass
class End:
    """How a call has ended. A variable is given by its index in the call."""

    batches: int
    is_cut: bool  # whether it has ended before its last batch
    digests: list[tuple[int, str]]  # of the variables that it has written
    values: list[tuple[int, str]]  # the bytes of those that must never lag
    failure: tuple[int, str, int] | None = None  # the end of the next update, its error, and the exit code
    follows: str = ""  # the name of the previous call that trained
    depth: int = 0  # the number of those
    weights: list[tuple[int, str]] = field(default_factory=list)  # the SHA-256 of each after a call that has trained


@dataclass(eq=False)
class Finished:
    path: Path
    head: Head
    end: End

    @property
    def has_state(self) -> bool:
        return (self.path / _STATE).exists()

    @property
    def is_needed(self) -> bool:
        return (self.path / _NEEDED).exists()

    def state(self) -> State:
        fields = read_checked(self.path / _STATE / _SLOTS)
        return State(self.path / _STATE, list(map(Slot.from_json, fields["slots"])), fields["digests"])


class Candidate(NamedTuple):
    call: Finished
    indices: list[int | None]  # of each variable of the new call in the finished one


class Shelf:
    """The finished calls in a directory, as one cluster uses them."""

    def __init__(self, workspace: Workspace) -> None:
        self.directory, self._scratch = workspace.path / "calls", workspace.scratch
        self.latest: Finished | None = None  # of this script's calls that have trained
        self._calls: dict[str, Finished] = {}
        self._own: set[Finished] = set()
        for path in sorted(self.directory.glob("*")):
            try:
                self._calls[path.name] = Finished(path, Head.read(path), End(**read_checked(path / _END)))
            except (CorruptError, FileNotFoundError) as error:
                if path.exists():  # otherwise another script has just removed it
                    say(f"{error}, so its call is computed again")
                    self._remove(path)

    # Finding

    def find(self, identity: Identity, same_data: bool) -> tuple[list[Candidate], bool]:
        """Return the calls that may stand for a new one, and whether another would if its state had been kept."""
        calls = (call for call in self._calls.values() if call.path not in _spent)
        pairs = ((call, identity.find_in(call.head.identity)) for call in calls)
        alike = [Candidate(call, indices) for call, indices in pairs if indices is not None and call.path.exists()]
        found = [one for one in alike if one.call.head.identity.first_data == identity.first_data]
        if same_data and identity.is_training and not found:
            found = [one for one in alike if one.call not in self._own]
        found = [one for one in found if not (one.call.path / _DOUBTED).exists()]
        usable = [one for one in found if not identity.is_training or self._leads_to_state(one.call)]
        return usable, bool(found) and not usable

    def _leads_to_state(self, first: Finished) -> bool:
        """Report whether the script can get from a call to a kept state without needing another state."""
        successors, pending, seen = self._successors(), [first], {first}
        while pending:
            call = pending.pop()
            if call.has_state:
                return True
            if not call.is_needed and not call.end.is_cut:
                later = [one for one in successors.get(call.path.name, ()) if one not in seen]
                pending += (one for one in later if not (one.path / _DOUBTED).exists())
                seen.update(later)
        return False

    def _predecessors(self, call: Finished) -> set[Finished]:
        found: set[Finished] = set()
        while (earlier := self._calls.get(call.end.follows)) and earlier not in found:
            found.add(call := earlier)
        return found

    def _successors(self) -> dict[str, list[Finished]]:
        successors: dict[str, list[Finished]] = {}
        for call in self._calls.values():
            if call.head.identity.is_training:
                successors.setdefault(call.end.follows, []).append(call)
        return successors

    # Noting

    def note_passed(self, call: Finished) -> None:
        self._own.add(call)
        if call.head.identity.is_training:
            self.latest = call

    def note_needed(self) -> None:
        """Remember that the script uses the state after its latest call."""
        if self.latest:
            _touch(self.latest.path / _NEEDED)

    def note_doubted(self, call: Finished) -> None:
        _touch(call.path / _DOUBTED)

    def remove_state(self, call: Finished) -> None:
        self._remove(call.path / _STATE)

    def add(self, journal: Journal, end: End, state: State | None) -> None:
        """Store a call that the nodes have computed. `prune` then removes the states that it supersedes."""
        name = journal.chain[end.batches] + "-cut" * end.is_cut
        if self.latest and self.latest.path.name != name:
            end.follows, end.depth = self.latest.path.name, self.latest.end.depth + 1
        call, new = Finished(self.directory / name, journal.head, end), Path(tempfile.mkdtemp(dir=self._scratch))
        journal.copy_to(new)
        write_checked(new / _END, asdict(end))
        if state:
            _link(state, new / _STATE)
        if call.is_needed:
            _touch(new / _NEEDED)
        self.directory.mkdir(exist_ok=True)
        self._remove(call.path)
        self._move(new, call.path)
        self._own = {own for own in self._own if own.path != call.path}
        self._calls[name] = call
        self.note_passed(call)

        passed, successors = {f"{link}-cut" for link in journal.chain} - {name}, self._successors()
        for cut in (self._calls.keys() & passed) - successors.keys():  # an interruption has ended these
            self._remove(self._calls.pop(cut).path)

    def add_state(self, state: State) -> None:
        """Keep the state after the latest call, which has been computed again."""
        if self.latest and not self.latest.has_state:
            new = Path(tempfile.mkdtemp(dir=self._scratch))
            _link(state, new)
            self._move(new, self.latest.path / _STATE)
            self.prune()

    def prune(self) -> None:
        """Remove the states that this script has passed, as far as they are not to be kept."""
        if not (latest := self.latest) or not latest.has_state:
            return
        successors, later, pending = self._successors(), {latest}, [latest]
        while pending:
            pending += (found := set(successors.get(pending.pop().path.name, ())) - later)
            later |= found
        passed = [call for call in self._own - later if call.has_state]
        if latest.end.is_cut:  # if an error has cut it, a restart needs the state before it
            passed = [call for call in passed if call.path.name != latest.end.follows]
        size = 1 + sum(file.stat().st_size for file in files_of(latest.path / _STATE))
        needed = sorted((call for call in passed if call.is_needed), key=lambda call: -call.end.depth)
        room = (shutil.disk_usage(self.directory).free + size * len(passed)) // _SHARE_OF_DISK // size
        count = min(MOST_STATES, room) - sum(call.has_state for call in later - {latest})
        for call in set(passed) - set(needed[: max(0, count)]):
            self.remove_state(call)

    def _move(self, new: Path, target: Path) -> None:
        try:
            new.rename(target)
        except OSError:  # another script has just stored the same, or has removed the call
            if target.parent.exists() and not target.exists():
                raise

    def _remove(self, path: Path) -> None:
        """Remove a directory so that no reader finds a part of it."""
        if path.exists():
            bin_ = Path(tempfile.mkdtemp(dir=self._scratch))
            with contextlib.suppress(FileNotFoundError):
                path.rename(bin_ / path.name)
            shutil.rmtree(bin_)

    # The end

    def close(self, has_failed: bool) -> None:
        """The script may still fail after its cluster has ended, so its calls are removed only when Python exits."""
        if has_failed:
            for path in [path for path in _spent if path.parent == self.directory]:
                del _spent[path]
            if self._own:
                say(f"the finished calls are kept in {self.directory}, so a repeated script does not train them again")
        else:
            others = {
                call for call in self._calls.values() if call.path not in _spent and call.path.exists()
            } - self._own
            shared = {earlier for call in others for earlier in self._predecessors(call)}
            _spent.update(dict.fromkeys((call.path for call in self._own - shared), os.getpid()))
            if others:
                say(f"{self.directory} also has calls of another script, or of an earlier version. You may delete them")


def _link(state: State, target: Path) -> None:
    target.mkdir(exist_ok=True)
    for file in files_of(state.path):
        link_or_copy(file, target / file.name)
    fields: Json = {"slots": state.slots, "digests": state.digests}
    write_checked(target / _SLOTS, fields)


def _touch(path: Path) -> None:
    with contextlib.suppress(FileNotFoundError, FileExistsError):  # another script may have removed the call
        path.open("x").close()


def uncaught_error() -> Any:
    """Return the error with which the script ends, if it does."""
    return None if hasattr(sys, "ps1") else getattr(sys, "last_exc", None)


@atexit.register
def _remove_spent() -> None:
    own = [] if uncaught_error() else [path for path, owner in _spent.items() if owner == os.getpid()]
    for path in own:
        shutil.rmtree(path, ignore_errors=True)  # another script may be removing it too
    for directory in {path.parent for path in own}:
        with contextlib.suppress(OSError):  # it has the calls of other scripts
            directory.rmdir()
