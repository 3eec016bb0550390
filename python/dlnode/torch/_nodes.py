"""A run whose nodes are up. Each call is one epoch of its feed, or several if its later batches need more."""

import contextlib
import math
import shutil
import weakref
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

from dlnode._data import _blocks
from dlnode._data._encoding import Flags, Tensors, hash_of
from dlnode._data._further import Programs
from dlnode._graph._file import as_text
from dlnode._graph._layouts import pick
from dlnode._graph._state import Entry, decoded, stored_name
from dlnode._json import Json
from dlnode._messages import say
from dlnode._run import _checkpoints, _events, _job_file
from dlnode._run._child import ProgramError
from dlnode._run._history import History
from dlnode._run._options import Options
from dlnode._run._states import States
from dlnode._run._tensors import read_arrays
from dlnode._run._workspace import Run
from dlnode.torch._journal import Journal, Mark
from dlnode.torch._trace._steps import FILLER, Layout, Step, Variable, idle_program
from dlnode.torch._updates import Update

_SAVES_PER_STATE = 16  # the feed has so many times the bytes of the state between two checkpoints that it asks for
_SHARE_OF_DISK = 8  # at most the inverse of this
_HASHING_THREADS = 4


class Slot(NamedTuple):
    """A variable of a run."""

    path: str  # of the tensor with which the run has begun
    role: str
    dtype: str
    shape: tuple[int, ...]
    order: tuple[int, ...]

    @staticmethod
    def of(variable: Variable) -> Slot:
        return Slot(variable.path, variable.role, variable.dtype, variable.shape, tuple(variable.order))


@dataclass
class Form:
    """What the job of a run fixes."""

    slots: list[Slot]
    size: int  # the most samples in a training batch
    largest: int  # in any batch
    room: int  # for the results of a batch
    pooled: int
    microbatch: int
    calls: int  # that it can take
    numerics: list[Any]  # all that affects the bits of a call; empty if the job only evaluates

    @property
    def entries(self) -> list[Entry]:
        slots = enumerate(self.slots)
        own = (Entry(f"v/{i}", s.role, s.dtype, tuple(pick(s.shape, s.order)), None, s.path, False) for i, s in slots)
        return [*own, FILLER]

    def as_json(self) -> Json:
        return asdict(self)

    @staticmethod
    def from_json(fields: Json) -> Form:
        form = Form(**fields)
        form.slots = [Slot._make([*slot[:3], *map(tuple, slot[3:])]) for slot in fields["slots"]]
        return form


class Nodes:
    """Batches count from the start of the running epoch. An update is known by its `end`: the batches up to there."""

    journal: Journal
    layout: Layout

    def __init__(self, run: Run, form: Form, options: Options) -> None:
        self.run, self.form, self.same_data = run, form, options.same_data
        self.digests: list[str | None] = [None] * len(form.slots)  # of the values that the nodes have
        self.on_progress: Callable[[Json], None] = lambda report: None
        self.sent = 0
        self.shown = 0  # the batches whose state the user's code may ask for; no earlier one is needed
        self._main = _job_file.read(run.path / "job.yaml")["program"]["steps"].encode()
        self._programs = Programs()
        self._keys: weakref.WeakKeyDictionary[Step, bytes] = weakref.WeakKeyDictionary()  # of those, in this epoch
        self._is_open = False
        self._earlier = 0  # the batches that an earlier process has sent
        self._reported = 0.0  # the batches that the nodes are known to have passed
        self._state: Path | None = None  # at the end of the running epoch

        state_bytes = 4 * sum(math.prod(slot.shape) for slot in form.slots)
        wanted = min(_SAVES_PER_STATE * state_bytes, shutil.disk_usage(run.path).free // _SHARE_OF_DISK)
        self.writer = _blocks.Writer(run.path, _blocks.Layout([], True, True), max(_blocks.LEAST_SAVE_BYTES, wanted))
        self.states = States(run.path, History(run.path), options.placement)
        self.states.find_base()
        self._hashing = ThreadPoolExecutor(_HASHING_THREADS)
        self._events: _events.Events | None = _events.Events(run.path, options.placement, has_batch_logs=True)
        self._reports = self._events.read()

    @property
    def is_idle(self) -> bool:
        """Whether it can begin another epoch."""
        return bool(self._events) and not self._is_open and self.writer.position.epoch <= self.form.calls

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

    def begin(self, places: dict[Variable, int], journal: Journal, is_training: bool) -> None:
        form, self.journal, self._is_open = self.form, journal, True
        self.layout = Layout(form.entries, places, form.room, form.pooled, "train" if is_training else "test")
        self.sent, self.shown, self._reported = 0, 0, 0
        self._earlier = self.writer.position.batches - journal.first_batch
        self._state = None
        self._keys.clear()
        if not is_training:  # an epoch must begin with a train step
            program = as_text(idle_program(self.layout, form.size))
            self._append([np.zeros(form.size, "uint8")], form.size, program, Flags.IS_LAST)

    def send(self, update: Update, is_last: bool, seed: int | None) -> None:
        """Give the nodes an update, unless an earlier process has."""
        self.journal.note_first(update)
        seed = seed if self.journal.seed is None else self.journal.seed
        is_training = self.layout.kind == "train"
        for row, (taken, step) in enumerate(zip(update.batches, update.steps)):
            arrays = step.arrays(taken.batch, taken.numbers, row, [seed or 0, 0, (update.first + row) << 32])
            flags = Flags.IS_LAST * (is_last and taken is update.batches[-1]) | Flags.VALIDATES * (not is_training)
            self._append(arrays, step.samples, self._program(step), flags, taken.settings)
            self.sent += 1
        if is_last and is_training and self.writer.position.epoch == self.journal.epoch:
            self.writer.append(Tensors([], 0).divided(1), Flags.VALIDATES | Flags.IS_LAST)

    def _program(self, step: Step) -> bytes:
        layout = self.layout
        if step not in self._keys:
            places = tuple(layout.places.get(variable) for variable in step.variables)
            epoch = self.journal.epoch if None in places else 0  # a constant may change between two calls
            self._keys[step] = hash_of([repr([step.digest, places, layout.kind, epoch]).encode()])
        return self._programs.get(self._keys[step], lambda: as_text(step.encode(layout)))

    def _append(self, arrays: list[Any], samples: int, program: bytes, flags: int, settings: Any = ()) -> None:
        own = b"" if program == self._main else program
        part = samples if self.form.pooled > 1 else self.form.microbatch
        batch = Tensors(arrays, samples, own, is_for_step=True).divided(part, self._hashing.map)
        mark = Mark.of(batch.part_hashes, settings, flags)
        if self.sent >= self._earlier:
            self.journal.note_batch(self.sent, mark)
            self.writer.append(batch, flags)
        else:
            self.journal.require_batch(self.sent, mark, self.same_data)

    @property
    def is_full(self) -> bool:
        """Whether the feed takes so much of the disk that the next update should wait for a checkpoint."""
        return self.writer.is_full(self.states.base_batches)

    # Results

    def values(self, end: int) -> list[float]:
        """Wait for what the nodes report for an update. If that was lost with a node, this machine computes it."""
        while end not in self.journal.results and self._reported < end and not self._state:
            self.wait()
        values = self.journal.results.pop(end, None)
        if values is None:
            self._keep_checkpoint()
            steps = end if self.layout.kind == "train" else 1
            values = self.states.logs_after(self.journal.first_step + steps, self._in_feed(end))
        while not values[0] > 0:  # the step has failed, and the program will say why
            self.wait()
        return values

    def _in_feed(self, end: int) -> int:
        """Return the number of all batches of the feed up to an update. An evaluation follows an idle step."""
        return self.journal.first_batch + (self.layout.kind == "test") + end

    def _keep_checkpoint(self) -> None:
        """Let the feed delete the batches that nobody can ask for any more."""
        self.states.keep_checkpoint(most_batches=self._in_feed(self.shown))

    def wait(self) -> None:
        """Handle the next event."""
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
        own = (log for log in logs if (log["epoch"], bool(log.get("validation"))) == wanted)
        if results := {log["batch"] + 1: list(map(float, log["values"])) for log in own}:
            self._reported = max(self._reported, *results)
            self.journal.note_results(results)

    def _take_progress(self, report: Json) -> None:
        self._keep_checkpoint()
        if self.layout.kind == "train":
            self.on_progress(report)
            if report.get("waiting"):  # they have sent all logs that they will
                self._reported = max(self._reported, report["step"] - self.journal.first_step)

    def _take_state(self, path: Path) -> None:
        if _checkpoints.manifest(path)["epoch"] < self.journal.epoch:  # a killed process has left it
            self.states.keep_epoch(path)
        else:
            self._state = path

    # States

    def last_state(self, variables: list[Variable]) -> dict[Variable, Any]:
        """End the epoch, and return the values of some variables after it."""
        while self.layout.kind == "train" and not self._state:
            self.wait()
        values = self._read(self._state, variables) if self._state else {}
        self.journal.end()
        self.states.end_process()
        if self._state:
            self.states.keep_epoch(self._state)
        self._is_open = False
        return values

    def state_after(self, end: int, variables: list[Variable]) -> dict[Variable, Any]:
        """Return the values of some variables after an update, which this machine computes again."""
        step = self.journal.first_step + end
        self.states.keep_checkpoint(step)
        return self._read(self.states.after(step), variables)

    def has_state_after(self, end: int) -> bool:
        """Report whether `state_after` can answer. In a resumed call, the earlier states are gone."""
        return self.states.base_step <= self.journal.first_step + end

    def _read(self, state: Path, variables: list[Variable]) -> dict[Variable, Any]:
        entries, places = self.layout.entries, self.layout.places
        wanted = {stored_name(entries[places[variable]]): variable for variable in variables}
        files = _checkpoints.weights(state), state / "state.safetensors"
        pairs = ((wanted[name], array) for file in files for name, array in read_arrays(file, wanted))
        return {variable: variable.from_stored(decoded(entries[places[variable]], array)) for variable, array in pairs}

    def stop(self) -> None:
        """End the nodes, which save their state. The run keeps all that it needs to resume."""
        events, self._events = self._events, None
        with contextlib.ExitStack() as stack:
            stack.callback(self.states.end_process)
            stack.callback(self._hashing.shutdown)
            stack.callback(self.writer.close)
            if events:
                stack.callback(events.close)
                self.writer.seal()
                try:
                    events.stop(_show_warning)
                except ProgramError as error:
                    if not self._is_open:  # otherwise it concerns a step that no longer counts, or the caller has it
                        say(str(error))


def _is_for_user(message: _events.Message) -> bool:
    """Report False for the warning about unsaved steps, which this machine computes again from the feed."""
    return "in no checkpoint of this node" not in message.text


def _show(message: _events.Message) -> None:
    if _is_for_user(message) and (message.is_warning or message.is_news):
        say(message.text)


def _show_warning(message: _events.Message) -> None:
    if _is_for_user(message) and message.is_warning:
        say(message.text)
