"""Leaves a large state on the nodes after a call, until someone uses it. The user's tensors lag meanwhile.

The nodes hand the state over on request while they are idle. If they are busy or dead, this machine computes it again
from the feed. To bound that work, a call hands its state over unasked if the last one that did is some time ago.
"""

import os
import shutil
import sys
import tempfile
import time
import weakref
from collections.abc import Callable, Collection, Mapping
from pathlib import Path
from typing import Any

import torch

from dlnode._data import _blocks
from dlnode._messages import say
from dlnode._run._child import ProgramError
from dlnode._run._history import History
from dlnode._run._states import States
from dlnode._run._workspace import Workspace, link_or_copy
from dlnode.torch._nodes import Nodes
from dlnode.torch._runs._hashes import ModelHash
from dlnode.torch._runs._lag import Lag
from dlnode.torch._runs._slots import State
from dlnode.torch._trace._reach import Snapshot
from dlnode.torch._trace._steps import Variable
from dlnode.torch._tripwire import is_guardable, report_all_reads, seal_outdated
from dlnode.torch._turns import uninterrupted

_LEAST_BYTES = 16 << 20  # a smaller state travels in less time than a trace takes
_SECONDS_PER_BYTE = 100 * 5e-9  # for which a state may stay: a hundred times as long as it takes to hand it over
_MOST_SECONDS = 60.0


class _Left:
    """The state that a call has left on the nodes."""

    def __init__(self, nodes: Nodes, model_hash: ModelHash, scratch: Path) -> None:
        self.nodes, self.model_hash, self.scratch = nodes, model_hash, scratch
        self.step, self.digests, self.places = nodes.writer.position.steps, list(nodes.digests), nodes.layout.places
        self._copy: Path | None = None  # of all that it follows from
        self._remove_own: Callable[[], Any] = lambda: None

    def before_base(self, step: int) -> None:
        """A later call may fail, and has to return to this state, after the run has dropped its batches."""
        if step > self.step:
            self._copied()

    def _copied(self) -> Path:
        if not self._copy:
            run, copy = self.nodes.run.path, Path(tempfile.mkdtemp(dir=self.scratch))
            for name in self.nodes.form.files:
                (copy / name).parent.mkdir(parents=True, exist_ok=True)
                link_or_copy(run / name, copy / name)
            for directory in filter(Path.exists, [_blocks.directory(run), self.nodes.states.base_directory]):
                shutil.copytree(directory, copy / directory.relative_to(run), copy_function=link_or_copy)
            self._copy = copy
        return self._copy

    def _copied_for_use(self) -> Path:
        if not self._copy:
            self.nodes.states.keep_checkpoint(self.step)
        return self._copied()

    def outlast_run(self) -> None:
        """Move all that it follows from to a directory of its own, which stays as long as a tensor lags."""
        copy, own = self._copied_for_use(), Workspace(None)
        self._remove_own = weakref.finalize(self, own.__exit__, None, None, None)
        self._copy = Path(shutil.move(copy, own.scratch))

    def recomputed(self) -> Path:
        """Return a checkpoint, which `discard` deletes."""
        states = States(copy := self._copied_for_use(), History(copy), self.nodes.placement)
        states.find_base()
        try:
            return states.after(self.step)
        finally:
            states.end_process()

    def discard(self) -> None:
        self.nodes.states.before_base = None
        if self._copy:
            shutil.rmtree(self._copy)
        self._remove_own()


class Deferral:
    """That of a cluster. It is true while the nodes have a state that Python lacks."""

    def __init__(self, lag: Lag, workspace: Workspace, is_enabled: bool) -> None:
        self.lag, self.workspace, self.is_enabled = lag, workspace, is_enabled
        self._left: _Left | None = None
        self._resolved: dict[str, str] = {}  # the digests for the names of loaded values
        self._handed_at = 0.0
        self._owner = os.getpid()
        _all.add(self)

    def __bool__(self) -> bool:
        return self._left is not None

    def note_read(self, variable: Variable, tensor: torch.Tensor) -> None:
        if self:
            self.lag.note_read(variable, tensor)

    def considers(self, nodes: Nodes, written: Collection[Variable]) -> bool:
        """Report whether an epoch that begins may leave its state. The script probably uses that of a single call."""
        return self.is_enabled and nodes.has_trained and _bytes_of(written) >= _LEAST_BYTES

    def allows(self, nodes: Nodes, written: list[Variable], known: Collection[Variable], snapshot: Snapshot) -> bool:
        """Report whether an epoch leaves its state at its end. Python has computed the values of `known` itself."""
        seconds = min(_MOST_SECONDS, _SECONDS_PER_BYTE * _bytes_of(written))
        if not (self.is_enabled and nodes.can_keep_state) or time.monotonic() - self._handed_at >= seconds:
            return False
        tensors = (variable.tensor_in(snapshot) for variable in written if variable not in known)
        return self.lag.can_lag(written, known) and all(is_guardable(x) for x in tensors if x is not None)

    def leave(self, nodes: Nodes, written: list[Variable], counters: Mapping[Variable, Any]) -> dict[Variable, str]:
        """End an epoch without its state. Return the digests of the counters, and the names of the other values."""
        values = {v: torch.full(v.shape, counters[v].item(), dtype=getattr(torch, v.dtype)) for v in counters}
        digests = nodes.keep_state(written, {variable: values[variable] for variable in written if variable in values})
        self.lag.note_written(written, {variable: digests[variable] for variable in written if variable not in values})
        self._discard()
        nodes.model_hash = nodes.hash_of_model(written, self.lag.variables, self.load_if_any)
        self._left = _Left(nodes, nodes.model_hash, self.workspace.scratch)
        nodes.states.before_base = self._left.before_base
        return digests

    def note_state(self, state: Path, written: Collection[Variable]) -> None:
        """Take the values that still lag from a later state, which has given the written variables theirs."""
        self._handed_at = time.monotonic()
        if left := self._left:
            self.lag.note_written(written)
            replaced = {left.nodes.layout.places[variable] for variable in written}
            self._fill(state, [None if index in replaced else x for index, x in enumerate(left.digests)])

    def load_if_any(self) -> None:
        """Load the state from any thread, also during a call."""
        if self:
            with self.lag.wire.turn():
                self.lag.use("the script needs its state")

    def give_up(self) -> bool:
        """Load the state, and report whether there was one. Leave no further one, which the script would need too."""
        self.is_enabled, has_state = False, bool(self)
        self.load_if_any()
        return has_state

    def load(self) -> None:
        """Only the Lag may call it, which then ends its watch."""
        if not (left := self._left):
            return
        if os.getpid() != self._owner:
            raise RuntimeError("this tensor lacks its trained values, which only the parent of this process can load")
        if not self._fetch(left):
            self.is_enabled = False
            cause = "the nodes are busy" if left.nodes.is_up else "the nodes have ended"
            say(f"the script needs the state after an earlier call, and {cause}. So this machine repeats its steps")
            self._take(left, left.recomputed())
        self._handed_at = time.monotonic()

    def _fetch(self, left: _Left) -> bool:
        if not left.nodes.is_waiting:
            return False
        try:
            with left.nodes.handing_over() as state:
                self._take(left, state)
        except ProgramError:
            left.nodes.stop()
        return self._left is not left

    def _take(self, left: _Left, state: Path) -> None:
        with uninterrupted():
            if self._left is left:  # a signal handler may have loaded it meanwhile
                reader = State(state, left.nodes.form.slots, left.digests).reader()
                left.model_hash.take(lambda variable: reader.read(left.places[variable]))
                self._fill(state, left.digests)

    def _fill(self, state: Path, digests: list[str | None]) -> None:
        assert self._left, "something lags"
        self._resolved |= self.lag.fill(State(state, self._left.nodes.form.slots, digests), has_names=True)
        assert not self.lag, "the run has all values that lag"
        seal_outdated()  # a running call may have passed these values
        self._discard()

    def _discard(self) -> None:
        left, self._left = self._left, None
        if left:
            report_all_reads(False)
            left.discard()

    def take_resolved(self) -> dict[str, str]:
        """Return the digests for the names of all values that were loaded since the last call."""
        resolved, self._resolved = self._resolved, {}
        return resolved

    def begin_call(self) -> None:
        """Load the states of all other clusters, since a call of this one disarms the tripwire of a common tensor."""
        for other in list(_all):
            if other is not self and other._owner == os.getpid():
                other.load_if_any()
        report_all_reads(False)

    def end_call(self) -> None:
        if self:
            report_all_reads(True)

    def close(self) -> None:
        """If Ctrl-C or an error has kept the end of the cluster from loading the state, its first use still can."""
        if self._left:
            self._left.outlast_run()
        else:
            self.lag.close()


def _bytes_of(variables: Collection[Variable]) -> int:
    return sum(torch.Size(x.shape).numel() * getattr(torch, x.dtype).itemsize for x in variables)


def _load_before_fork() -> None:
    """A child, such as a worker of a DataLoader, cannot ask the nodes."""
    for deferral in list(_all):
        if deferral._owner == os.getpid():
            deferral.load_if_any()


_all: weakref.WeakSet[Deferral] = weakref.WeakSet()
if sys.platform != "win32":
    os.register_at_fork(before=_load_before_fork)
