"""Gives a repeated script the results of its finished calls.

The calls go into the feed of a new run as always, but its nodes do not start. If the script then differs from a
finished call, or needs a state that was not kept, the nodes *wake*: they start, and train on all that the feed has. So
the script never gets the results of other code or data, and nothing that is stored has to be deleted.
"""

import os
import shutil
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from dlnode._data import _blocks
from dlnode._data._encoding import Tensors
from dlnode._data._results import Reported
from dlnode._messages import say
from dlnode._run import _checkpoints
from dlnode._run._child import ProgramError
from dlnode._run._options import Options
from dlnode._run._workspace import Run
from dlnode.torch._nodes import Nodes
from dlnode.torch._runs._finished import Candidate, Finished, Shelf
from dlnode.torch._runs._hashes import ModelHash, digest_of
from dlnode.torch._runs._identity import Fed
from dlnode.torch._runs._journal import CorruptError, Journal
from dlnode.torch._runs._lag import Lag
from dlnode.torch._runs._slots import Content, Form, State
from dlnode.torch._trace._steps import Variable

_SHARE_OF_DISK = 4  # the feed takes at most the inverse of this of the free space, or else it is dropped

_READ_ERRORS = FileNotFoundError, KeyError, ValueError, TypeError  # of a corrupt state


@dataclass
class _Match:
    """A finished call that the running one has equalled so far."""

    call: Finished
    journal: Journal
    variables: dict[int, Variable]  # of the running call, by their indices in the finished one
    batches: int = 0  # that are equal


class Replay(Nodes):
    """Once it is awake, it is like any other Nodes. `before_launch` is called when it wakes."""

    def __init__(
        self, run: Run, form: Form, options: Options, shelf: Shelf, lag: Lag, before_launch: Callable[[], None]
    ) -> None:
        super().__init__(run, form, options)
        self.shelf, self.lag, self.before_launch = shelf, lag, before_launch
        self.is_asleep = True
        self._matches: list[_Match] = []
        self._difference = "the call continues beyond the one that has finished"
        self._obstacle = ""  # why the nodes cannot wake
        self._room = shutil.disk_usage(run.path).free // _SHARE_OF_DISK
        self._passed = 0  # the calls that have trained
        self._trained: tuple[int, int] | None = None  # the epoch and the last step of the latest, until it is computed

    def expect(self, candidates: list[Candidate]) -> None:
        """Name the finished calls of which the running one may be a repetition."""
        self._matches, self._difference = [], "the call continues beyond the one that has finished"
        for call, indices in candidates:
            variables = {index: variable for index, variable in zip(indices, self._indices) if index is not None}
            self._matches.append(_Match(call, Journal.read(call.path, call.head), variables))

    # Feeding

    def _append(self, fed: Fed) -> None:
        for match in self._matches if self.is_asleep else ():
            if match.batches == self.sent < len(match.journal.batches):
                has_same_code = self.code == match.call.head.identity.code
                difference = fed.difference(match.journal.batches[self.sent], has_same_code)
                if difference and difference.is_in_data and self.same_data and self.layout.kind == "train":
                    self._drop_feed("same_data=True has let it pass over other data")
                elif difference:
                    self._difference = f"at batch {self.sent}, the finished call had {difference.what}"
                    continue
                match.batches += 1
        super()._append(fed)

    def _write(self, batch: Tensors, flags: int) -> None:
        if self.is_asleep and self.writer.bytes > self._room:
            self._drop_feed("the disk had no room for its batches")
        if not self._obstacle:
            super()._write(batch, flags)

    def _drop_feed(self, obstacle: str) -> None:
        if not self._obstacle:
            self._obstacle = obstacle
            self.writer.close()
            _blocks.remove(self.run.path)

    @property
    def is_full(self) -> bool:
        return not self.is_asleep and super().is_full

    # Results

    def values(self, end: int) -> Reported:
        for match in (match for match in self._matches if self.is_asleep and match.batches >= end):
            ended = match.call.end
            if end <= ended.batches and end in match.journal.results:
                self.journal.note_reported({end: match.journal.reported(end)})
                break
            if ended.failure and ended.failure[0] == end:
                self._failure = end, *ended.failure[1:]
                raise ProgramError(*ended.failure[1:])
            if end <= ended.batches:
                self._difference = f"{match.call.path} lacks some results or is corrupt"
        else:
            self._wake_within(self._difference)
        return super().values(end)

    def wait(self) -> None:
        self._wake_within(self._difference)
        super().wait()

    # States

    def _ending_at(self, end: int, is_cut: bool, variables: list[Variable]) -> _Match | None:
        """Return a finished call that has ended as the running one does, preferably with its state."""
        matches = (match for match in self._matches if self.is_asleep and match.batches >= end)
        alike = [match for match in matches if (match.call.end.batches, match.call.end.is_cut) == (end, is_cut)]
        complete = (match for match in alike if self._digests(match).keys() >= set(variables))
        return max(complete, key=lambda match: match.call.has_state, default=None)

    def _digests(self, match: _Match) -> dict[Variable, str]:
        return {match.variables[index]: digest for index, digest in match.call.end.digests if index in match.variables}

    def last_state(self, variables: list[Variable]) -> dict[Variable, str]:
        if not (match := self._ending_at(self.sent, False, variables)):
            self._wake_within(self._difference)
            return super().last_state(variables)
        digests, stored = self._digests(match), {match.variables.get(i): text for i, text in match.call.end.values}
        for variable in variables:
            self.digests[self.layout.places[variable]] = digests[variable]
            if variable in stored:
                variable.value = variable.from_bytes(bytes.fromhex(stored[variable]))
            elif variable.value is None:
                variable.value = variable.from_bytes(None)
        self.lag.note_written(variables, {v: digests[v] for v in variables if v not in stored})
        self.shelf.note_passed(match.call)
        if self.layout.kind == "train":
            self._passed, self._trained = self._passed + 1, (self.journal.epoch, self.writer.position.steps)
            self.has_trained = True
        self._is_open, self.on_progress = False, lambda _: None
        self._fill_from(match.call)
        if self.layout.kind == "train":
            known = {match.variables[i]: part for i, part in match.call.end.weights if i in match.variables}
            self.model_hash = ModelHash(self._indices, known)
        return {variable: digests[variable] for variable in variables}

    def _fill_from(self, call: Finished) -> None:
        try:
            if call.has_state:
                self.lag.fill(call.state(), is_verified=False)
        except _READ_ERRORS:
            self._note_corrupt(call)

    def _note_corrupt(self, call: Finished) -> None:
        say(f"the state in {call.path} is corrupt, so it is computed again if the script needs it")
        self.shelf.remove_state(call)

    def has_state_after(self, end: int) -> bool:
        """After Ctrl-C, the script should not have to wait for the calls that are computed again."""
        if self.is_asleep and isinstance(sys.exception(), KeyboardInterrupt):
            return False
        return super().has_state_after(end)

    def state_after(self, end: int, variables: list[Variable]) -> dict[Variable, Any]:
        match = self._ending_at(end, True, variables) if self._is_stopped else None
        if match and match.call.has_state:
            try:
                values = _read(match.call.state(), {v: self._digests(match)[v] for v in variables})
            except _READ_ERRORS:
                self._note_corrupt(match.call)
            else:
                self.lag.note_written(variables)
                self.shelf.note_passed(match.call)
                self._fill_from(match.call)
                return values
        self._wake_within("the loop needs the model of a batch within a finished call")
        return super().state_after(end, variables)

    def stop(self) -> None:
        if self.is_asleep:  # a state may yet be asked for
            self._is_stopped = True
        else:
            super().stop()

    def close(self) -> None:
        super().stop()

    # Waking

    def _wake_within(self, reason: str) -> None:
        if self.is_asleep and self._obstacle:
            for match in self._matches:
                self.shelf.note_doubted(match.call)
        if self.is_asleep and self.lag:
            self.lag.use(reason)
        elif self.is_asleep:
            self.wake(reason)

    def wake(self, reason: str) -> None:
        """Start the nodes, and wait until they have the values that lag."""
        if self.is_asleep:
            self._start(reason)
        while self._trained:
            super().wait()
        if self._is_stopped:
            super().stop()

    def _start(self, reason: str) -> None:
        obstacle = self._obstacle if os.getpid() == self._owner else "this is a forked process"
        if obstacle:
            cause = f"{reason}, so dlnode would have to compute finished calls again. It cannot, since {obstacle}"
            raise ValueError(f"{cause}. Run the script again, which then trains these calls")
        if self._passed:
            say(f"{reason}. No state of that call is kept, so the nodes train {self._passed} finished calls again")
        elif self._is_open and self._matches:
            say(f"{reason}, so the nodes compute this call")
        self.before_launch()
        self.writer.seal()
        self.launch()
        self.is_asleep = False
        if self._is_open:
            self.journal.make_resumable()

    def _pass_state(self, path: Path) -> None:
        if not self._trained or _checkpoints.manifest(path)["epoch"] != self._trained[0]:
            super()._pass_state(path)
            return
        state = State(self._verified(path, self._trained[1]), self.form.slots, self.digests)
        self.lag.fill(state, is_verified=True)
        assert not self.lag, "the run has all values that lag"
        self._trained = None
        self.shelf.add_state(state)
        if state.path == path:
            self.states.keep_epoch(path)


def _read(state: State, digests: dict[Variable, str]) -> dict[Variable, Any]:
    places, reader = state.places(), state.reader()
    values = {v: reader.read(places[Content(digest, v.dtype, v.shape)]) for v, digest in digests.items()}
    if any(digest_of(values[variable]) != digest for variable, digest in digests.items()):
        raise CorruptError(f"{state.path} is corrupt")
    return values
