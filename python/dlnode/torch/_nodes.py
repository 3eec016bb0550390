"""A run whose nodes are up. Each call is one epoch of its feed, or several if its later batches need more."""

import contextlib
import hashlib
import math
import os
import re
import shutil
import weakref
from collections.abc import Callable, Collection, Container, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

from dlnode._data import _blocks
from dlnode._data._encoding import Flags, Tensors, hash_of, short_hash
from dlnode._data._further import Programs
from dlnode._data._results import Reported, take_reported
from dlnode._graph._file import as_text
from dlnode._json import Json
from dlnode._messages import say
from dlnode._run import _checkpoints, _events, _job_file
from dlnode._run._child import ProgramError
from dlnode._run._history import History
from dlnode._run._options import Options
from dlnode._run._states import States
from dlnode._run._workspace import Run
from dlnode.torch._runs._hashes import FixedWeights, ModelHash, digest_of, is_intact
from dlnode.torch._runs._identity import Fed, Mark, encode_numbers, hash_of_json
from dlnode.torch._runs._journal import Journal
from dlnode.torch._runs._lineage import name_of
from dlnode.torch._runs._slots import Form, Reader, Slot, State
from dlnode.torch._trace._results import Words
from dlnode.torch._trace._steps import Layout, Step, Variable, idle_test
from dlnode.torch._updates import Update

_SAVES_PER_STATE = 16  # the feed has so many times the bytes of the state between two checkpoints that it asks for
_SHARE_OF_DISK = 8  # at most the inverse of this
_HASHING_THREADS = 4


class Outcome(NamedTuple):
    """What an epoch has led to."""

    batches: int
    is_cut: bool  # whether it has ended before its last batch
    values: Mapping[Variable, Any]  # of the variables that it has written
    digests: dict[Variable, str]  # of those
    state: State | None  # None for an evaluation
    failure: tuple[int, str, int] | None  # the end of the next update, its error, and the exit code
    model_hash: ModelHash | None  # if it has trained to its end


class Nodes:
    """Batches count from the start of the running epoch. An update is known by its `end`: the batches up to there."""

    journal: Journal
    layout: Layout

    def __init__(self, run: Run, form: Form, options: Options) -> None:
        self.run, self.form, self.same_data, self.placement = run, form, options.same_data, options.placement
        self.digests: list[str | None] = [None] * len(form.slots)  # of the values that the nodes have
        self.on_progress: Callable[[Json], None] = _ignore
        self.on_end: Callable[[Outcome], None] = _ignore  # is called before the journal ends
        self.on_state: Callable[[Path, Collection[Variable]], None] = lambda *_: None  # that has become the variables'
        self.may_keep_state = False  # whether the running epoch waits for the choice of `keep_state` or `last_state`
        self.lineage = ""  # a hash of the start of the running epoch, by the names of its values
        self.code = self.tracer = ""  # as in the Identity of the running call
        self.has_trained = False  # whether an epoch has changed its state
        self.model_hash: ModelHash | None = None  # once the latest epoch has trained to its end
        self.sent = 0
        self.shown = 0  # the batches whose state the user's code may ask for; no earlier one is needed
        self._owner = os.getpid()
        self._main = _job_file.read(run.path / "job.yaml")["program"]["steps"].encode()
        self._programs, self._fixed_weights = Programs(), FixedWeights()
        self._keys: weakref.WeakKeyDictionary[Step, tuple[bytes, str]] = weakref.WeakKeyDictionary()  # in this epoch
        self._marks = hashlib.sha256()  # of the batches of this epoch
        self._indices: dict[Variable, int] = {}  # in the call
        self._is_open = self._is_stopped = False
        self._earlier = 0  # the batches that an earlier process has sent
        self._reported = 0.0  # the batches that the nodes are known to have passed
        self._state: Path | None = None  # at the end of the running epoch
        self._failure: tuple[int, str, int] | None = None  # as in Outcome

        state_bytes = sum(entry.array_bytes for entry in form.entries)
        room = shutil.disk_usage(run.path).free // _SHARE_OF_DISK
        save_bytes = max(_blocks.LEAST_SAVE_BYTES, min(_SAVES_PER_STATE * state_bytes, room))
        self.writer = _blocks.Writer(run.path, _blocks.Layout([], True, True), save_bytes, state_bytes, room)
        self.states = States(run.path, History(run.path), options.placement)
        self.states.find_base()
        self._hashing = ThreadPoolExecutor(_HASHING_THREADS)
        self._events: _events.Events | None = None

    def launch(self) -> None:
        self._events = _events.Events(self.run.path, self.placement, has_batch_logs=True)
        self._reports = self._events.read()

    @property
    def has_died(self) -> bool:
        """Whether its program has ended by itself, as when the kernel has killed it for memory."""
        return bool(self._events and self._events.has_exited)

    @property
    def is_up(self) -> bool:
        return not self._is_stopped and not self.has_died

    @property
    def is_waiting(self) -> bool:
        """Whether it can begin another epoch."""
        return self.is_up and not self._is_open and self.writer.position.epoch <= self.form.calls

    @property
    def is_idle(self) -> bool:
        """Whether it can take another call. If it has kept a state, it needs a further epoch to hand that over."""
        return self.is_waiting and self.writer.position.epoch + bool(self.states.before_base) <= self.form.calls

    @property
    def can_keep_state(self) -> bool:
        return self.may_keep_state and self.writer.position.epoch < self.form.calls

    def find_slot(
        self, free: Mapping[int, Slot], variable: Variable, digest: str | None, is_written: bool, wants_path: bool
    ) -> int | None:
        """Return a slot that has the value of a variable, or any of its type if it has no value yet."""
        wanted = Slot.of(variable)
        for index, slot in free.items():
            if (slot.path == wanted.path or not wants_path) and slot[2:] == wanted[2:]:
                if digest in (None, self.digests[index]) and (slot.role == wanted.role or not is_written):
                    return index
        return None

    # Feeding

    def begin(self, variables: list[Variable], places: dict[Variable, int], journal: Journal) -> None:
        form, self.journal, self._is_open = self.form, journal, True
        is_training = journal.head.identity.is_training
        self.layout = Layout(form.entries, places, form.room, form.pooled, "train" if is_training else "test")
        self.sent, self.shown, self._reported = 0, 0, 0
        self._earlier = self.writer.position.batches - journal.head.first_batch
        self._indices = {variable: index for index, variable in enumerate(variables)}
        self._state = self._failure = self.model_hash = None
        self._keys.clear()
        self._marks, self.may_keep_state = hashlib.sha256(), False

    def send(self, update: Update, is_last: bool, seed: int | None) -> None:
        """Give the nodes an update, unless an earlier process has."""
        seed = seed if self.journal.head.seed is None else self.journal.head.seed
        is_training = self.layout.kind == "train"
        words = Words.of((taken.trace.logged for taken in update.batches), self.form.room, self.form.pooled)
        for row, (taken, step) in enumerate(zip(update.batches, update.steps)):
            arrays = step.arrays(taken.batch, taken.numbers, row, [seed or 0, 0, (update.first + row) << 32])
            flags = Flags.IS_LAST * (is_last and taken is update.batches[-1]) | Flags.VALIDATES * (not is_training)
            program, computation = self._program(step, words)
            batch, numbers = self._divided(arrays, step.samples, program), arrays[len(step.trace.tensors) :]
            data, settings = short_hash(batch.part_hashes), short_hash(repr(taken.settings).encode())
            facts = encode_numbers(numbers), settings, computation, self.tracer, flags, batch.uses_blake3
            mark = Mark(data, self.form.part, *facts)
            self._append(Fed(batch, mark))
            self._marks.update(f"{data}{computation}".encode())
            self.sent += 1
        if is_last and is_training and not self.may_keep_state and self.writer.position.epoch == self.journal.epoch:
            self._ask_for_state()

    def _ask_for_state(self) -> None:
        """The nodes offer the state after an epoch whose validation is empty."""
        self._write(Tensors([], 0).divided(1), Flags.VALIDATES | Flags.IS_LAST)

    def _program(self, step: Step, words: Words) -> tuple[bytes, str]:
        """Return the program of a step, and a hash of what it computes."""
        layout = self.layout
        if step not in self._keys:
            places = tuple(layout.places.get(variable) for variable in step.variables)
            epoch = self.journal.epoch if None in places else 0  # a constant may change between two calls
            computation = hash_of_json([step.computation, list(map(self._indices.get, step.variables))])
            self._keys[step] = hash_of([repr([step.digest, places, layout.kind, epoch]).encode()]), computation
        key, computation = self._keys[step]
        return self._programs.get((key, words), lambda: as_text(step.encode(layout, words))), computation

    def _divided(self, arrays: list[Any], samples: int, program: bytes) -> Tensors:
        own = b"" if program == self._main else program
        uses_blake3 = not self.form.is_old  # the hash keys the noise of a quantization, so a stored run keeps its own
        tensors = Tensors(arrays, samples, own, is_for_step=True, uses_blake3=uses_blake3)
        return tensors.divided(self.form.part or samples, self._hashing.map)

    def _append(self, fed: Fed) -> None:
        if self.sent >= self._earlier:
            self.journal.note_batch(self.sent, fed.mark)
            self._write(fed.batch, fed.mark.flags)
        else:
            self.journal.require_batch(self.sent, fed, self.code, self.same_data)

    def _write(self, batch: Tensors, flags: int) -> None:
        self._require_owner()
        self.writer.append(batch, flags)

    def _require_owner(self) -> None:
        if os.getpid() != self._owner:
            raise RuntimeError("a forked process cannot use a call of its parent. Fork between two calls")

    @property
    def is_full(self) -> bool:
        """Whether the feed takes so much of the disk that the next update should wait for a checkpoint."""
        return self.writer.is_full(self.states.base_batches)

    # Results

    def values(self, end: int) -> Reported:
        """Wait for what the nodes report for an update. If that was lost with a node, this machine computes it."""
        try:
            return self._values(end)
        except ProgramError as error:
            if error.returncode > 1:  # another attempt would fail alike
                self._failure = end, str(error), error.returncode
            raise

    def _values(self, end: int) -> Reported:
        while end not in self.journal.results and self._reported < end and not self._state:
            self.wait()
        if end not in self.journal.results:
            self._keep_checkpoint()
            steps = end if self.layout.kind == "train" else 0
            self.journal.note_reported(
                {end: self.states.logs_after(self.journal.first_step + steps, self._in_feed(end))}
            )
        reported = self.journal.take(end)
        while not reported.values[0] > 0:  # the step has failed, and the program will say why
            self.wait()
        return reported

    def _in_feed(self, end: int) -> int:
        """Return the number of all batches of the feed up to an update."""
        return self.journal.head.first_batch + end

    def _keep_checkpoint(self) -> None:
        """Let the feed delete the batches that nobody can ask for any more."""
        self.states.keep_checkpoint(most_batches=self._in_feed(self.shown))

    def wait(self) -> None:
        """Handle the next event."""
        self._require_owner()
        self.writer.seal()
        event = next(self._reports, None)
        if event is None:
            raise ProgramError("the run was stopped before the end of the call")
        if isinstance(event, _events.Message):
            _show(event)
        elif isinstance(event, _events.BatchLogs):
            self._take_logs(event.logs)
        elif isinstance(event, _events.Progress):
            self._take_progress(event.report)
        elif isinstance(event, _events.EpochState):
            self._take_state(event.path)
        elif isinstance(event, _events.Epoch) and event.report["epoch"] >= self.journal.epoch:
            self._reported = math.inf

    def _take_logs(self, logs: list[Json]) -> None:
        wanted = self.journal.epoch, self.layout.kind == "test"
        for log in (log for log in logs if log["epoch"] < self.journal.epoch and "results_file" in log):
            take_reported(self.run.path, log)  # the nodes repeat a finished call, whose files nobody else deletes
        own = (log for log in logs if (log["epoch"], bool(log.get("validation"))) == wanted)
        if results := {log["batch"] + 1: take_reported(self.run.path, log) for log in own}:
            self._reported = max(self._reported, *results)
            self.journal.note_reported({end: reported for end, reported in results.items() if reported})

    def _take_progress(self, report: Json) -> None:
        self.journal.sync(only_if_due=True)
        self._keep_checkpoint()
        if self.layout.kind == "train":
            self.on_progress(report)
            if report.get("waiting"):  # they have sent all logs that they will
                self._reported = max(self._reported, report["step"] - self.journal.first_step)

    def _take_state(self, path: Path) -> None:
        if self._is_open and _checkpoints.manifest(path)["epoch"] >= self.journal.epoch:
            self._state = path
        else:  # it is that of an earlier call, which a killed process has left or which is computed again
            self._pass_state(path)

    def _pass_state(self, path: Path) -> None:
        if is_intact(path):
            self.states.keep_epoch(path)
        else:
            shutil.rmtree(path)

    # States

    def last_state(self, variables: list[Variable]) -> dict[Variable, str]:
        """End the epoch, give some variables their values after it, and return the digests of these."""
        if self.may_keep_state:
            self._ask_for_state()
        while self.layout.kind == "train" and not self._state:
            self.wait()
        offered, self.on_progress = self._state, _ignore
        state = offered and self._verified(offered, self.journal.first_step + self.sent)
        values = {}
        if state:
            for variable, value in self._read(state, variables):  # one at a time, so that no second state is in memory
                values[variable] = variable.value = value
            self.on_state(state, variables)
            self.model_hash = self.hash_of_model(variables)
        outcome = self._outcome(self.sent, False, values, state)
        if outcome.state:
            self.digests, self.has_trained = outcome.state.digests, True
        self.on_end(outcome)
        self.journal.end()
        self.states.end_process()
        if offered and offered == state:
            self.states.keep_epoch(offered)
        self._is_open = False
        return outcome.digests

    def keep_state(self, variables: list[Variable], known: Mapping[Variable, Any]) -> dict[Variable, str]:
        """End the epoch, whose state stays on the nodes. Return the names of its values, or the digests if known."""
        self.journal.end()  # first, since a resumed call would wait for its state
        self.on_progress = _ignore
        idle = self._divided([np.zeros(1, "uint8")], 1, as_text(idle_test(self.layout)))
        self._write(idle, Flags.VALIDATES | Flags.IS_LAST)
        digests = self.names_of(variables) | {variable: digest_of(value) for variable, value in known.items()}
        for variable in variables:
            variable.value = known[variable] if variable in known else variable.outdated_value()
            self.digests[self.layout.places[variable]] = digests[variable]
        self.states.end_process()
        self._is_open = False
        return digests

    @contextlib.contextmanager
    def handing_over(self) -> Iterator[Path]:
        """Give a block the state that the nodes have kept. They must be waiting."""
        self._is_open, self._state = True, None
        self._ask_for_state()
        while not (offered := self._state):
            self.wait()
        state = self._verified(offered, self.writer.position.steps)
        yield state
        self.states.end_process()
        if offered == state:
            self.states.keep_epoch(offered)
        self._is_open = False

    def names_of(self, variables: list[Variable]) -> dict[Variable, str]:
        """Return those of the values that the epoch has given to some variables. A scalar has none."""
        trail = self.lineage + self._marks.hexdigest()
        return {v: name_of(trail, self._indices[v]) for v in variables if math.prod(v.shape) > 1}

    def hash_of_model(
        self, written: list[Variable], lagging: Container[Variable] = (), load: Callable[[], None] | None = None
    ) -> ModelHash:
        """The other arguments are as for a ModelHash."""
        fixed = (variable for variable in self._indices.keys() - written if variable not in lagging)
        return ModelHash(self._indices, self._fixed_weights.parts(fixed), lagging, load)

    def _verified(self, offered: Path, step: int) -> Path:
        """Return the state of an epoch. If that is corrupt, this machine computes it again."""
        if is_intact(offered):
            return offered
        say(f"{offered} is corrupt, so this machine computes that state again")
        shutil.rmtree(offered)
        self.states.keep_checkpoint(step)
        return self.states.after(step)

    def _outcome(self, end: int, is_cut: bool, values: Mapping[Variable, Any], state: Path | None) -> Outcome:
        digests, of_slots = {variable: digest_of(value) for variable, value in values.items()}, list(self.digests)
        for variable, digest in digests.items():
            of_slots[self.layout.places[variable]] = digest
        described = State(state, self.form.slots, of_slots) if state else None
        return Outcome(end, is_cut, values, digests, described, self._failure, self.model_hash)

    def state_after(self, end: int, variables: list[Variable]) -> dict[Variable, Any]:
        """Return the values of some variables after an update, which this machine computes again.

        After `stop`, the epoch ends with that update.
        """
        self._require_owner()
        step = self.journal.first_step + end
        self.states.keep_checkpoint(step)
        state = self.states.after(step)
        values = dict(self._read(state, variables))
        self.on_state(state, variables)
        if self._is_stopped and self.on_end is not _ignore:
            self.has_trained = True
            self.on_end(self._outcome(end, True, values, state))
        return values

    def has_state_after(self, end: int) -> bool:
        """Report whether `state_after` can answer. In a resumed call, the earlier states are gone."""
        return self.states.base_step <= self.journal.first_step + end

    def _read(self, state: Path, variables: list[Variable]) -> Iterator[tuple[Variable, Any]]:
        reader = Reader(state, self.form.slots)
        return ((variable, reader.read(self.layout.places[variable])) for variable in variables)

    def stop(self) -> None:
        """End the nodes, which save their state. The run keeps all that it needs to resume."""
        if os.getpid() != self._owner:
            return
        events, self._events, self._is_stopped = self._events, None, True
        with contextlib.ExitStack() as stack:
            stack.callback(self.states.end_process)
            stack.callback(self._hashing.shutdown)
            stack.callback(self.writer.close)
            if events:
                stack.callback(events.close)
                self.writer.seal()
                if self._is_open:
                    self.journal.sync()
                try:
                    events.stop(_show_warning)
                except ProgramError as error:
                    if not self._is_open:  # otherwise it concerns a step that no longer counts, or the caller has it
                        say(str(error))

    def close(self) -> None:
        """Like `stop`, once nobody asks for a state any more."""
        self.stop()


def _ignore(_: Any) -> None:
    """Stands for a listener that nobody has set."""


def _is_for_user(message: _events.Message) -> bool:
    """Report False for two warnings of the nodes.

    This machine computes their unsaved steps again from the feed. Their wait for Python is over by the time that Python
    reads of it, and the call has said itself what took long.
    """
    return not re.search(r"in no checkpoint of this node|still waiting for batch \d+ from Python", message.text)


def _show(message: _events.Message) -> None:
    if _is_for_user(message) and (message.is_warning or message.is_news):
        say(message.text)


def _show_warning(message: _events.Message) -> None:
    if _is_for_user(message) and message.is_warning:
        say(message.text)
