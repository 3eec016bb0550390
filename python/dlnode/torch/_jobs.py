"""Finds the run that computes some updates: the one whose nodes are up, an interrupted one, or a new one.

A run is only a place to compute. The result of a call depends on the values of its variables and on its batches, and on
nothing else of the run (`feed.calls`). So a run serves any call whose values its state has.
"""

import collections
import hashlib
import json
import shlex
import tempfile
import weakref
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import numpy as np
import torch

from dlnode._data._samples import rows_of
from dlnode._data._store import store_batch
from dlnode._graph._file import as_text
from dlnode._graph._state import Entry, encoded, stored_name
from dlnode._json import Json
from dlnode._messages import say
from dlnode._refusals import TranslationError, require
from dlnode._run import _gain, _job_file
from dlnode._run._options import Options
from dlnode._run._pooling import Pooling
from dlnode._run._probe import plan_step
from dlnode._run._tensors import save_arrays
from dlnode._run._workspace import Workspace
from dlnode.torch._journal import Journal
from dlnode.torch._nodes import Form, Nodes, Slot
from dlnode.torch._trace._steps import FILLER, MOST_LOGS, Layout, Step, Variable, idle_program
from dlnode.torch._updates import Update

VERSION = 1001  # of the rules by which this front end writes and recognizes its runs; those of Keras count from 1

_LEAST_ROOM = 16  # for results, so that most steps of `evaluate` fit the run of a `train`
_EVALUATED_BYTES, _EVALUATED_SAMPLES = 32 << 20, 1024  # of the batches for which a run has room, likewise
_CONSTANT_BYTES = 1 << 20  # of the tensors that `evaluate` reads beside those of the run, and that its program can have
_HISTORY_VALUES = 200_000  # that the state of a run may collect, since it keeps the last results of each call


def digest_of(tensor: torch.Tensor) -> str:
    return hashlib.sha256(tensor.detach().contiguous().numpy().reshape(-1).view("uint8")).hexdigest()


def digests_of(variables: list[Variable]) -> dict[Variable, str]:
    valued = {variable: variable.value for variable in variables if variable.value is not None}
    with ThreadPoolExecutor() as pool:
        return dict(zip(valued, pool.map(digest_of, valued.values())))


class Demand:
    """What a run needs for the next updates of a call, and for all later ones that are like them."""

    def __init__(self, updates: list[Update], is_training: bool) -> None:
        self.first, self.is_training = updates[0], is_training
        counts = collections.Counter(step for update in updates for step in update.steps)
        self.variables = list(dict.fromkeys(variable for step in counts for variable in step.variables))
        self.written = {variable for step in counts for variable in step.writes}
        self.size = max(step.samples for step in counts)
        self.room = max(_LEAST_ROOM, *(step.trace.room for step in counts))
        full = [step for step in reversed(counts) if step.samples == self.size]
        self.main = max(full, key=lambda step: (len(_trained(step)), counts[step]))
        self.example = next(t for update in updates for t in update.batches if t.trace is self.main.trace)
        self.digests = digests_of(self.variables)
        self._covered = weakref.WeakSet(counts)

    def covers(self, update: Update) -> bool:
        """Report whether a later update needs no more."""
        for step in (step for step in update.steps if step not in self._covered):
            has_room = step.samples <= self.size and step.trace.room <= self.room
            if not (has_room and set(self.variables).issuperset(step.variables) and self.written >= set(step.writes)):
                return False
            self._covered.add(step)
        return True

    def key(self, plan: Json) -> str:
        """Return a hash by which a restarted script recognizes this call, apart from its data."""
        values = [self.digests.get(variable) for variable in self.variables]
        text = json.dumps([values, self.main.digest, self.first.batches[0].settings, plan["batch"], plan.get("sync")])
        return hashlib.sha256(text.encode()).hexdigest()


def _trained(step: Step) -> list[tuple[int, ...]]:
    return [variable.shape for variable in step.writes if variable.role == "trainable"]


class Jobs:
    """The runs of a cluster. The nodes of at most one are up."""

    def __init__(self, options: Options, workspace: Workspace) -> None:
        self.options, self.workspace = options, workspace
        self.pooling = Pooling(options.machines) if options.machines > 1 else None
        self.nodes: Nodes | None = None
        self._plans: dict[str, Json] = {}  # by the digest of a step
        self._largest = self._room = 0  # that an earlier call has needed
        self._said: set[str] = set()
        self._explained: set[Path] = set()  # the interrupted runs of which the user knows why they do not resume
        self._has_started = False

    def end(self, keeps_call: bool = False) -> None:
        """Stop the nodes, and delete their run. With `keeps_call`, it stays if it has a call that can be resumed."""
        if nodes := self.nodes:
            self.nodes = None
            nodes.stop()
            if not (keeps_call and Journal.read(nodes.run.path)) and not nodes.run.is_remote:
                self.workspace.discard(nodes.run)

    def nodes_for(self, demand: Demand, seed: int | None) -> Nodes:
        """Return nodes that have begun an epoch for some updates."""
        most = MOST_LOGS // (1 + self.pooling.batches) if self.pooling else MOST_LOGS
        remedy = "Use smaller batches, or return less, such as a count in place of the outputs"
        require(demand.room <= most, f"the step returns {demand.room - 1} values, want fewer than {most}. {remedy}")
        self._largest, self._room = max(self._largest, demand.size), max(self._room, demand.room)
        key = demand.key(self._plan(demand)) if demand.is_training else ""
        if key and self._resume(demand, key):
            assert self.nodes, "they have just been started"
            return self.nodes
        places = self._places(self.nodes, demand) if self.nodes else None
        if not self.nodes or places is None:
            self.end()
            self.nodes, places = self._start(demand), {variable: i for i, variable in enumerate(demand.variables)}
        journal = Journal.begin(self.nodes.run.path, key, self.nodes.writer.position, [*places.values()], seed)
        self.nodes.begin(places, journal, demand.is_training)
        return self.nodes

    def _say_once(self, text: str) -> None:
        if text and text not in self._said:
            self._said.add(text)
            say(text)

    # The plan

    def _plan(self, demand: Demand) -> Json:
        """Return how the batch is divided, as `dlnode job plan` does."""
        step = demand.main
        if step.digest not in self._plans:
            plan = self._pooled_plan if self.pooling and demand.is_training else self._divided_plan
            with tempfile.TemporaryDirectory(dir=self.workspace.scratch) as directory:
                self._plans[step.digest] = plan(step, Path(directory))
        return self._plans[step.digest]

    def _divided_plan(self, step: Step, directory: Path) -> Json:
        if self.pooling:
            batch = {"global": step.samples, "microbatch": step.samples, "pooled": self.pooling.batches}
            return {"batch": batch, "notes": []}
        plan = plan_step(directory, step.alone())
        if not self.options.microbatch:
            return plan
        microbatch = min(self.options.microbatch, step.samples)
        changes = {"nodes": -(-step.samples // microbatch), "limit": "of its microbatch"}
        return plan | changes | {"batch": plan["batch"] | {"microbatch": microbatch}}

    def _pooled_plan(self, step: Step, directory: Path) -> Json:
        pooling, optimizers = Pooling(self.options.machines), step.trace.optimizers
        require(optimizers, "machines= scales the learning rate, so the step must call an optimizer of torch.optim")
        flags = f"--machines={pooling.batches}", f"--link={self.options.link or '1Gbit'}"
        try:
            plan = plan_step(directory, step.alone(pooling.batches), *flags)
        except TranslationError as error:
            cause = error.parts[0].rpartition(": ")[2]
            for index, variable in enumerate(step.variables):
                cause = cause.replace(f" v/{index} ", f" {variable.path} ")
            raise TranslationError(f"machines=: {cause}. Remove machines=") from None
        description = pooling.describe(plan, (isinstance(optimizer, torch.optim.SGD) for optimizer in optimizers))
        return plan | {"notes": [description, *plan["notes"]]}

    def _numerics(self, demand: Demand) -> list[Any]:
        """Return all of a job that affects the bits of a call."""
        plan = self._plan(demand)
        return [plan["batch"], plan.get("sync"), demand.main.structure]

    # The run whose nodes are up

    def _places(self, nodes: Nodes, demand: Demand) -> dict[Variable, int] | None:
        """Return the slot of each variable, or None if the run cannot take the call."""
        form = nodes.form
        if not nodes.is_idle or demand.room > form.room or demand.size > form.largest:
            return None
        if demand.is_training and form.numerics != self._numerics(demand):
            return None
        free, places = dict(enumerate(form.slots)), {}
        for wants_path in True, False:  # among equal values, such as zeros, the same path gives the same program
            for variable in (variable for variable in demand.variables if variable not in places):
                digest, is_written = demand.digests.get(variable), variable in demand.written
                index = nodes.find_slot(free, variable, digest, is_written, wants_path)
                if index is not None:
                    places[variable] = index
                    del free[index]
        missing = [variable.value for variable in demand.variables if variable not in places]
        if missing and (demand.is_training or sum(x.nbytes for x in missing if x is not None) > _CONSTANT_BYTES):
            return None
        return {variable: places[variable] for variable in demand.variables if variable in places}

    # Interrupted runs

    def _resume(self, demand: Demand, key: str) -> bool:
        for run in self.workspace.candidates():
            journal = Journal.read(run.path) if run.version == VERSION and run.given else None
            if not journal or journal.key != key or not run.given:
                continue
            if not self.options.same_data and not journal.began_with(demand.first):
                cause = f"this call restarts, since the interrupted one in {run.path} had another first batch"
                self._say_once(f"{cause}. To resume that one, shuffle alike or pass same_data=True")
                self._explained.add(run.path)
            elif self.workspace.take(run):
                self.end()
                say(f"resuming the interrupted call in {run.path}")
                self.nodes = Nodes(run, Form.from_json(run.given), self.options)
                self.nodes.begin(dict(zip(demand.variables, journal.places)), journal, True)
                return True
        return False

    # New runs

    def _start(self, demand: Demand) -> Nodes:
        for old in self.workspace.candidates():
            if old.version == VERSION and old.path not in self._explained and Journal.read(old.path):
                condition = "once the script reaches it with the same weights and settings"
                self._say_once(f"keeping {old.path}. Its interrupted call resumes {condition}, which this call has not")
        plan, pooled, main = self._plan(demand), self.options.machines, demand.main
        slots = [Slot.of(variable) for variable in demand.variables]
        arrays = main.arrays(demand.example.batch, demand.example.numbers, 0, [0, 0, 0])
        sample_bytes = max(1, sum(array.nbytes for array in arrays) // demand.size)
        largest = max(self._largest, min(_EVALUATED_SAMPLES, _EVALUATED_BYTES // sample_bytes))
        numerics = self._numerics(demand) if demand.is_training else []
        calls = max(16, _HISTORY_VALUES // (self._room * (1 + pooled)))
        form = Form(slots, demand.size, largest, self._room, pooled, plan["batch"]["microbatch"], calls, numerics)

        layout = Layout(form.entries, {variable: i for i, variable in enumerate(demand.variables)}, form.room, pooled)
        program = as_text(main.encode(layout) if demand.is_training else idle_program(layout, demand.size))
        directory = Path(tempfile.mkdtemp(dir=self.workspace.scratch))
        examples = {f"x{number}": _example(array, demand.size) for number, array in enumerate(arrays, 1)}
        store_batch(directory / "example", examples)
        values = [variable.stored(variable.value) for variable in demand.variables]
        _save_state(directory / _job_file.WEIGHTS, form.entries, [*values, np.zeros(FILLER.shape)])
        _job_file.write_job(directory / "job.yaml", _job(form, plan, program, list(examples)), {})
        run = self.workspace.add(directory, "torch", 0, version=VERSION, given=form.as_json())

        nodes = Nodes(run, form, self.options)
        if self.options.placement.is_remote and not self._has_started:
            stop = shlex.join(["dlnode", "stop", str(run.path)])
            say(f"if Python is killed, the machines keep a checkpoint and wait for its data. To stop them: {stop}")
        self._has_started = True
        nodes.digests = [demand.digests.get(variable) for variable in demand.variables]
        if demand.is_training:
            for note in plan["notes"] if self.pooling or self.options.placement.size > 1 else ():
                self._say_once(note)
            self._say_once(_gain.disappointment(plan, run.path, self.options.placement, pooled))
        return nodes


def _example(array: Any, samples: int) -> Any:
    """Return a tensor of a batch as the job's samples, on which the nodes compute their spot checks."""
    rows = rows_of(np.atleast_1d(array), samples)
    return rows.astype("float32") if rows.dtype.kind == "u" else rows


def _save_state(path: Path, entries: list[Entry], values: list[Any]) -> None:
    save_arrays(path, {stored_name(entry): encoded(entry, value) for entry, value in zip(entries, values)})


def _job(form: Form, plan: Json, program: bytes, inputs: list[str]) -> Json:
    arrays = {"path": "example", "inputs": [{"name": name} for name in inputs], "allow_nonfinite": True}
    return {
        "name": "torch",
        "definitions": "keras",
        "data": {"arrays": arrays},
        "weights": {"from": _job_file.WEIGHTS},
        "program": {"steps": program.decode()},
        **{name: plan[name] for name in ("batch", "sync") if name in plan},
        "feed": {"training": True, "validation": True, "largest_batch": form.largest, "calls": True},
        "epochs": form.calls + 1,
        "checkpoint": {"epoch_states": True},
        "batch_logs": True,
    }
