"""Finds the run that computes some updates: the one whose nodes are up, an interrupted one, or a new one.

A run is only a place to compute. The result of a call depends on the values of its variables and on its batches, and on
nothing else of the run (`feed.calls`). So a run serves any call whose values its state has.
"""

import collections
import contextlib
import functools
import shlex
import tempfile
import weakref
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np
import torch

from dlnode._data._samples import rows_of
from dlnode._data._store import store_batch
from dlnode._graph._file import as_text
from dlnode._graph._state import FROZEN
from dlnode._json import Json
from dlnode._messages import say
from dlnode._refusals import TranslationError, require
from dlnode._run import _gain, _job_file, _plans
from dlnode._run._child import ProgramError
from dlnode._run._options import Options
from dlnode._run._pooling import Pooling
from dlnode._run._probe import plan_step
from dlnode._run._tensors import save_variables
from dlnode._run._workspace import Run, Workspace
from dlnode.torch._nodes import Nodes, Outcome
from dlnode.torch._runs import _interrupted
from dlnode.torch._runs._deferred import Deferral
from dlnode.torch._runs._finished import Candidate, End, Shelf
from dlnode.torch._runs._hashes import digests_of
from dlnode.torch._runs._identity import Identity, hash_of_code, hash_of_json, hash_of_tensors, this_tracer
from dlnode.torch._runs._journal import CorruptError, Head, Journal
from dlnode.torch._runs._lag import Lag
from dlnode.torch._runs._lineage import Lineage, is_name
from dlnode.torch._runs._old_journal import COMPARED_UPDATES, OldJournal
from dlnode.torch._runs._replay import Replay
from dlnode.torch._runs._slots import Form, Slot, State, entries_of
from dlnode.torch._trace._changes import line_of_change
from dlnode.torch._trace._results import room_for
from dlnode.torch._trace._steps import Layout, Step, Variable, frozen_among
from dlnode.torch._trace._tensors import bits_of
from dlnode.torch._updates import Update

_EVALUATED_BYTES, _EVALUATED_SAMPLES = 32 << 20, 1024  # so that most batches of `evaluate` fit the run of a `train`
_CONSTANT_BYTES = 1 << 20  # of the tensors that `evaluate` reads beside those of the run, and that its program can have
_HISTORY_VALUES = 200_000  # that the state of a run may collect, since it keeps the last results of each call

_OLD_TRACER = "785c273"  # stands for this one, while it follows the rules of that release


class OtherRulesError(Exception):
    """A call was traced by the old rules of `machines=`, but is not the interrupted one. It must begin again."""


class Demand:
    """What a run needs for the next updates of a call, and for all later ones that are like them."""

    def __init__(self, updates: list[Update], is_training: bool) -> None:
        self.first, self.is_training = updates[0], is_training
        self.updates = updates[:COMPARED_UPDATES]
        counts = collections.Counter(step for update in updates for step in update.steps)
        self.variables = list(dict.fromkeys(variable for step in counts for variable in step.variables))
        self.written = {variable for step in counts for variable in step.writes}
        self.size = max(step.samples for step in counts)
        full = [step for step in reversed(counts) if step.samples == self.size]
        self.main = max(full, key=lambda step: (len(_trained(step)), counts[step]))
        self.example = next(t for update in updates for t in update.batches if t.trace is self.main.trace)
        self.digests: dict[Variable, str] = {}  # or the names of the values that only the nodes have
        self._covered = weakref.WeakSet(counts)

    def covers(self, update: Update) -> bool:
        """Report whether a later update needs no more."""
        for step in (step for step in update.steps if step not in self._covered):
            has_room = step.samples <= self.size
            if not (has_room and set(self.variables).issuperset(step.variables) and self.written >= set(step.writes)):
                return False
            self._covered.add(step)
        return True

    def identity(self, plan: Json, code: str) -> Identity:
        """Return that by which a repeated script recognizes this call."""
        paths, values = [v.path for v in self.variables], [self.digests.get(v) for v in self.variables]
        key = self.key(plan, self.digests)
        return Identity(key, this_tracer(), code, paths, values, hash_of_tensors(self.first), self.is_training)

    def key(self, plan: Json, digests: dict[Variable, str]) -> str:
        steps, settings = [self.main.computation, self.first.steps[0].computation], self.first.batches[0].settings
        values = list(map(digests.get, self.variables))
        return hash_of_json([values, steps, settings, plan.get("batch"), plan.get("sync")])


def _trained(step: Step) -> list[tuple[int, ...]]:
    return [variable.shape for variable in step.writes if variable.role == "trainable"]


class Jobs:
    """The runs of a cluster. The nodes of at most one are up."""

    def __init__(self, options: Options, workspace: Workspace) -> None:
        self.options, self.workspace = options, workspace
        self.pooling = Pooling(options.machines) if options.machines > 1 else None
        self.nodes: Nodes | None = None
        self._plans: dict[str, Json] = {}  # by the digest of a step
        self._largest = 0  # that an earlier call has needed
        self._said: set[str] = set()
        self._explained: set[Path] = set()  # the interrupted runs of which the user knows why they do not resume
        self._has_started = self._has_trained = False
        self._code = ""  # as in the Identity of the running call
        self._stopped: Run | None = None  # the latest with a call that the loop has left, perhaps by an error
        self._ended: Form | None = None  # of the latest run that has ended
        self.shelf = None if workspace.is_private else Shelf(workspace)
        self.lag, self.lineage = Lag(self._need_state, watches_always=bool(self.shelf)), Lineage()
        self.deferral = Deferral(self.lag, workspace, is_enabled=not (self.shelf or self.pooling or options.device))
        self._lineage = ""  # as in the Head of the next epoch
        _interrupted.remove_useless(workspace)

    def begin_call(self, step: Callable[[Any], Any], is_training: bool) -> None:
        """The first training call is traced by the old rules of `machines=`, if it may have to resume by these."""
        options = self.options
        if self.pooling:
            runs = _interrupted.left_runs(self.workspace) if is_training and not self._has_trained else ()
            self.pooling = Pooling(options.machines, any(_interrupted.is_old(run, options.machines) for run in runs))
        self._has_trained |= is_training
        self._code = hash_of_json([hash_of_code(step), options.machines, options.link, options.microbatch])

    def close(self, error: BaseException | None) -> None:
        """Stop the nodes. After an error, all stays that a repeated script can use."""
        has_failed = True
        try:
            if self.deferral or self.lag and not error:
                self.lag.use("the cluster ends")
            has_failed = bool(error)
        finally:
            try:
                self.deferral.close()
            finally:
                self._end(keeps_call=has_failed and not isinstance(error, TranslationError))
            if self.shelf:
                self.shelf.close(has_failed)
        if not has_failed:
            self._keep_stopped(None)
            self._stop_waiting()

    def _end(self, keeps_call: bool) -> None:
        """Stop the nodes, and delete their run. With `keeps_call`, it stays if it has a call that can be resumed."""
        if nodes := self.nodes:
            self.nodes, self._ended = None, nodes.form
            nodes.close()
            if keeps_call and _interrupted.has_call(nodes.run):
                _interrupted.stop_machines(nodes.run)
                self._keep_stopped(nodes.run)
            else:
                _interrupted.remove(self.workspace, nodes.run)

    def _keep_stopped(self, run: Run | None) -> None:
        earlier, self._stopped = self._stopped, run
        if earlier:
            _interrupted.remove(self.workspace, earlier)

    def _stop_waiting(self) -> None:
        if self.shelf or self.options.placement.is_remote:
            _interrupted.stop_waiting(self.workspace)

    def nodes_for(self, demand: Demand, seed: int | None) -> Nodes:
        """Return nodes that have begun an epoch for some updates."""
        self._largest = max(self._largest, demand.size)
        self._find_digests(demand)
        plan = self._plan(demand) if demand.is_training else {}
        identity = demand.identity(plan, self._code)
        self._lineage = demand.key(plan, self.lineage.names_of(demand.digests))
        has_old_rules = bool(self.pooling and self.pooling.is_guessing)
        identity.tracer = _OLD_TRACER if has_old_rules else identity.tracer
        if self._is_asleep and not self.lag:
            self._end(keeps_call=False)
        finished = [] if has_old_rules else self._finished(identity)
        if not (demand.is_training and self._resume(demand, identity, tries_old=not finished)):
            if has_old_rules and not demand.first.first:
                raise OtherRulesError
            remedy = "Train on the remaining batches in another call"
            fits = not has_old_rules or self.nodes and self._places(self.nodes, demand)
            require(fits, f"the resumed call of an earlier release cannot take batch {demand.first.first}. {remedy}")
            self._begin(demand, identity, finished, seed)
        assert self.nodes, "they have begun the epoch"
        self.nodes.code, self.nodes.tracer, self.nodes.lineage = self._code, identity.tracer, self._lineage
        self.nodes.on_state = self.deferral.note_state
        if self.shelf:
            self.nodes.on_end = functools.partial(self._keep, self.shelf, self.nodes.journal, demand.variables)
        return self.nodes

    def _find_digests(self, demand: Demand) -> None:
        self.lag.adopt()
        if resolved := self.deferral.take_resolved():
            self.lineage.resolve(resolved)
            if self.nodes:
                self.nodes.digests = [digest and resolved.get(digest, digest) for digest in self.nodes.digests]
        lagging = {v: content.digest for v, content in self.lag.variables.items() if content.digest}
        demand.digests = digests_of(variable for variable in demand.variables if variable not in lagging)
        demand.digests |= {variable: lagging[variable] for variable in demand.variables if variable in lagging}

    def _begin(self, demand: Demand, identity: Identity, finished: list[Candidate], seed: int | None) -> None:
        nodes = self.nodes
        places = self._places(nodes, demand) if nodes else None
        if nodes and self.deferral:
            if not self._keeps_lagging(nodes, places, demand):
                self.lag.use("the next call needs another run")
                places = places if nodes.is_idle else None
        elif nodes and places is None and nodes.has_trained and not nodes.has_died:
            self.lag.use("the next call needs another run")
        elif self.lag and not finished:
            self.lag.use("the script continues with a call that it has not finished before")
        elif nodes and places and self.lag and not self._spares_lagging(nodes, places, demand):
            self.lag.use("the next call needs the room of an earlier one")
        is_repeated = bool(finished) and (demand.is_training or places is None or self._is_asleep)
        if not nodes or places is None or is_repeated != self._is_asleep:
            self._end(keeps_call=bool(self.shelf))
            nodes = self.nodes = self._start(demand, is_repeated)
            places = {variable: index for index, variable in enumerate(demand.variables)}
        keeps_files = demand.is_training or self.shelf
        journal = Journal(nodes.run.path if keeps_files else None, _head(nodes, identity, demand, places, seed))
        journal.head.lineage = self._lineage if any(map(is_name, demand.digests.values())) else ""
        journal.clear()
        nodes.begin(demand.variables, places, journal)
        if isinstance(nodes, Replay) and nodes.is_asleep:
            nodes.expect(finished)
        else:
            journal.make_resumable()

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
        wanted = self.options.microbatch
        return _plans.with_microbatch(plan, plan["batch"], wanted) if wanted else plan

    def _pooled_plan(self, step: Step, directory: Path) -> Json:
        pooling, optimizers = Pooling(self.options.machines), step.trace.optimizers
        require(optimizers, "machines= scales the learning rate, so the step must call an optimizer of torch.optim")
        file, layout = step.alone(pooling.batches), step.own_layout()
        variables = {layout.entries[index].name: variable for variable, index in layout.places.items()}
        labels = {name: variable.path for name, variable in variables.items()}
        are_sgd = (isinstance(optimizer, torch.optim.SGD) for optimizer in optimizers)
        try:
            return _plans.pooled_plan(directory, file, pooling, self.options.link, are_sgd, labels)
        except _plans.UnpoolableError as error:
            line = line_of_change(step, map(variables.__getitem__, error.names))
            raise TranslationError(f"{line}: with machines=, {error}") from None

    def _numerics(self, demand: Demand) -> list[Any]:
        """Return all of a job that affects the bits of a call."""
        plan = self._plan(demand)
        return [plan["batch"], plan.get("sync"), demand.main.structure]

    # The run whose nodes are up

    def _has_rules_of(self, form: Form) -> bool:
        return not self.pooling or self.pooling.is_guessing == form.is_old

    def _places(self, nodes: Nodes, demand: Demand) -> dict[Variable, int] | None:
        """Return the slot of each variable, or None if the run cannot take the call."""
        form = nodes.form
        if not nodes.is_idle or demand.size > form.largest:
            return None
        if demand.is_training and (form.numerics != self._numerics(demand) or not self._has_rules_of(form)):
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

    # Finished calls

    @property
    def _is_asleep(self) -> bool:
        return isinstance(self.nodes, Replay) and self.nodes.is_asleep

    def _finished(self, identity: Identity) -> list[Candidate]:
        if not self.shelf:
            return []
        found, lacks_state = self.shelf.find(identity, self.options.same_data)
        if lacks_state:
            cause = f"the script needs a state that {self.shelf.directory} does not keep"
            self._say_once(f"{cause}, so the nodes train the finished calls before that state again")
        return found

    def _need_state(self, reason: str) -> None:
        if self.shelf:
            self.shelf.note_needed()
        if self.lag and isinstance(self.nodes, Replay):
            self.nodes.wake(reason)
        self.deferral.load()

    def _keeps_lagging(self, nodes: Nodes, places: dict[Variable, int] | None, demand: Demand) -> bool:
        """Report whether a call can do without the values that only the nodes have."""
        if places is None or not places.keys() >= self.lag.variables.keys() & set(demand.variables):
            return False
        return self._spares_lagging(nodes, places, demand)

    def _spares_lagging(self, nodes: Nodes, places: dict[Variable, int], demand: Demand) -> bool:
        """Report whether the run still has all lagging values after a call."""
        written, digests = set(map(places.get, demand.written)), nodes.digests
        left = [None if index in written else digest for index, digest in enumerate(digests)]
        return self.lag.outlasting(demand.written) <= State(nodes.run.path, nodes.form.slots, left).places().keys()

    def _keep(self, shelf: Shelf, journal: Journal, variables: list[Variable], outcome: Outcome) -> None:
        indices = {variable: index for index, variable in enumerate(variables)}
        digests = [(indices[variable], digest) for variable, digest in outcome.digests.items()]
        small = () if outcome.is_cut else self.lag.never_lagging(outcome.values)
        values = [(indices[variable], bits_of(outcome.values[variable]).tobytes().hex()) for variable in small]
        self.lag.note_written(outcome.values)
        end = End(outcome.batches, outcome.is_cut, digests, values, outcome.failure)
        if outcome.model_hash:  # a repeated script may lack the weights when it asks for their hash
            end.weights = [(indices[variable], part) for variable, part in outcome.model_hash.parts().items()]
        try:
            shelf.add(journal, end, outcome.state)
        except OSError as error:  # the script has its model all the same
            say(f"cannot keep the call in {shelf.directory}, so a repeated script would train it again: {error}")
            return
        if not outcome.is_cut:
            journal.end()  # first, since a restart within the call would need the state before it
        shelf.prune()

    # Interrupted runs

    def _resume(self, demand: Demand, identity: Identity, tries_old: bool) -> bool:
        for run in filter(_interrupted.has_call, _interrupted.left_runs(self.workspace)):
            try:
                if old := OldJournal.read(run):
                    if tries_old and self._convert(old, demand, identity) and self._resume_in(run, demand, identity):
                        return True
                elif self._resume_in(run, demand, identity):
                    return True
            except CorruptError as error:
                if run in self.workspace.runs or _interrupted.take(self.workspace, run):
                    say(f"{error}, so its interrupted call restarts")
                    _interrupted.remove(self.workspace, run)
        return False

    def _resume_in(self, run: Run, demand: Demand, identity: Identity) -> bool:
        try:
            head = Head.read(run.path)
        except FileNotFoundError:  # another script has just finished it
            return False
        has_same_lineage = head.lineage == self._lineage
        indices = list(range(len(demand.variables))) if has_same_lineage else identity.find_in(head.identity)
        if indices is None or not self._has_rules_of(_interrupted.form_of(run, head)):
            return False
        found = zip(demand.variables, (None if index is None else head.places[index] for index in indices))
        places = {variable: place for variable, place in found if place is not None}
        if not self.options.same_data and identity.first_data != head.identity.first_data:
            cause = f"this call restarts, since the interrupted one in {run.path} had another first batch"
            self._say_once(f"{cause}. To resume that one, shuffle alike or pass same_data=True")
            self._explained.add(run.path)
            return False
        if not demand.written <= places.keys() or not _interrupted.take(self.workspace, run):
            return False
        journal = Journal.read(run.path, head)
        nodes = Nodes(run, _interrupted.verified_form(run, head), self.options)
        _interrupted.recover(nodes, journal)
        if self.lag:
            self.lag.use("the script resumes its interrupted call")
        self._end(keeps_call=bool(self.shelf))
        say(f"resuming the interrupted call in {run.path}")
        self.nodes, nodes.digests, journal.is_resumable = nodes, list(head.digests), True
        for variable, place in places.items():
            nodes.digests[place] = demand.digests.get(variable)
        nodes.launch()
        nodes.begin(demand.variables, places, journal)
        return True

    def _convert(self, old: OldJournal, demand: Demand, identity: Identity) -> bool:
        """Give the call of an earlier release the identity of this one, if they begin with the same results."""
        places, form = old.places(demand.variables), old.form
        has_slots = all(place is not None or v not in demand.written for v, place in zip(demand.variables, places))
        fits = form.pooled == self.options.machines and demand.size <= form.size
        if not has_slots or not fits or not self._has_rules_of(form):
            return False
        if not old.agrees_with(self._first_results(demand, identity, old), form.room):
            return False
        if not _interrupted.take(self.workspace, old.run):
            return False
        arrays = demand.main.arrays(demand.example.batch, demand.example.numbers, 0, [0, 0, 0])
        steps = [*(step for update in demand.updates for step in update.steps), demand.main]
        with_formulas = [any(phase.formulas for phase in step.trace.phases) for step in steps]
        old.convert(identity, places, arrays[len(demand.main.trace.tensors) :], with_formulas)
        self.workspace.release(old.run)
        return True

    def _first_results(self, demand: Demand, identity: Identity, old: OldJournal) -> dict[int, list[float]]:
        """Compute the first updates of a call on this machine."""
        if self.lag:
            self.lag.use("the script compares its call with that of an earlier release")
        nodes, results = Nodes(*self._add_run(demand, old.form.room), Options()), {}
        places = {variable: index for index, variable in enumerate(demand.variables)}
        try:
            nodes.launch()
            nodes.begin(
                demand.variables, places, Journal(None, _head(nodes, identity, demand, places, old.fields["seed"]))
            )
            with contextlib.suppress(ProgramError):  # the call itself then reports that
                for update in demand.updates:
                    nodes.send(update, update is demand.updates[-1], None)
                    results[nodes.sent] = nodes.values(nodes.sent).values
        finally:
            nodes.close()
            self.workspace.discard(nodes.run)
        return results

    # New runs

    def _start(self, demand: Demand, is_repeated: bool) -> Nodes:
        run, form = self._add_run(demand, room_for(self.options.machines))
        nodes: Nodes
        if self.shelf and is_repeated:
            self._say_once(f"taking the results of the calls that have finished before from {self.shelf.directory}")
            nodes = Replay(run, form, self.options, self.shelf, self.lag, lambda: self._before_launch(run))
        else:
            nodes = Nodes(run, form, self.options)
            self._before_launch(run)
            nodes.launch()
        nodes.digests = [demand.digests.get(variable) for variable in demand.variables]
        if demand.is_training:
            plan = self._plan(demand)
            for note in plan["notes"] if self.pooling or self.options.placement.size > 1 else ():
                self._say_once(note)
            self._say_once(_gain.disappointment(plan, run.path, self.options.placement, form.pooled))
        return nodes

    def _before_launch(self, run: Run) -> None:
        self._stop_waiting()
        for old in filter(_interrupted.has_call, _interrupted.left_runs(self.workspace)):
            if old.path not in self._explained:
                condition = "once the script reaches it with the same weights and settings"
                self._say_once(f"keeping {old.path}. Its interrupted call resumes {condition}, which this call has not")
        if self.options.placement.is_remote and not self._has_started:
            stop = shlex.join(["dlnode", "stop", str(run.path)])
            say(f"if Python is killed, the machines keep a checkpoint and wait for its data. To stop them: {stop}")
        self._has_started = True

    def _add_run(self, demand: Demand, room: int) -> tuple[Run, Form]:
        plan, pooled, main = self._plan(demand), self.options.machines, demand.main
        if not demand.is_training and (ended := self._ended) and ended.part and demand.size <= ended.largest:
            # The last bits of the results must not depend on whether the nodes of that run are still up.
            plan = plan | {"batch": plan["batch"] | {"microbatch": min(ended.part, demand.size)}}
        frozen = frozen_among(demand.variables, demand.written)  # a call that writes one of these needs another run
        slots = [Slot.of(v)._replace(role=FROZEN) if v in frozen else Slot.of(v) for v in demand.variables]
        arrays = main.arrays(demand.example.batch, demand.example.numbers, 0, [0, 0, 0])
        sample_bytes = max(1, sum(array.nbytes for array in arrays) // demand.size)
        largest = max(self._largest, min(_EVALUATED_SAMPLES, _EVALUATED_BYTES // sample_bytes))
        numerics = self._numerics(demand) if demand.is_training else []
        calls = max(16, _HISTORY_VALUES // (room * (1 + pooled)))
        form = Form(slots, demand.size, largest, room, pooled, plan["batch"]["microbatch"], calls, numerics)

        entries, places = entries_of(slots), {variable: i for i, variable in enumerate(demand.variables)}
        program = as_text(main.encode(Layout(entries, places, room, pooled, "train" if demand.is_training else "test")))
        directory = Path(tempfile.mkdtemp(dir=self.workspace.scratch))
        examples = {f"x{number}": _example(array, demand.size) for number, array in enumerate(arrays, 1)}
        store_batch(directory / "example", examples)
        values = (variable.stored(variable.value, entry) for variable, entry in zip(demand.variables, entries))
        save_variables(directory / _job_file.WEIGHTS, entries, values)
        _job_file.write_job(directory / "job.yaml", _job(form, plan, program, list(examples), _published(main)), {})
        form.files = _interrupted.hashes_of_job(directory)
        return self.workspace.add(directory, "torch", 0, version=_interrupted.VERSION, given=form.as_json()), form


def _head(nodes: Nodes, identity: Identity, demand: Demand, places: dict[Variable, int], seed: int | None) -> Head:
    at, slots, form = nodes.writer.position, list(map(places.get, demand.variables)), hash_of_json(nodes.run.given)
    return Head(identity, at.epoch, at.batches, at.steps, slots, list(nodes.digests), form, nodes.form.room, seed)


def _example(array: Any, samples: int) -> Any:
    """Return a tensor of a batch as the job's samples, on which the nodes compute their spot checks."""
    rows = rows_of(np.atleast_1d(array), samples)
    return rows.astype("float32") if rows.dtype.kind == "u" else rows


def _published(step: Step) -> list[str]:
    """Return the names by which Transformers has loaded the step's models. Those of directories do no harm."""
    names = (vars(module).get("name_or_path") for module in step.trace.before.all(torch.nn.Module))
    return sorted({name for name in names if isinstance(name, str) and name.count("/") == 1})


def _job(form: Form, plan: Json, program: bytes, inputs: list[str], published: list[str]) -> Json:
    arrays = {"path": "example", "inputs": [{"name": name} for name in inputs], "allow_nonfinite": True}
    return {
        "name": "torch",
        "data": {"arrays": arrays},
        "weights": {"from": _job_file.WEIGHTS} | ({"published": published} if published else {}),
        "program": {"steps": program.decode()},
        **{name: plan[name] for name in ("batch", "sync") if name in plan},
        "feed": {"training": True, "validation": True, "largest_batch": form.largest, "calls": True},
        "epochs": form.calls + 1,
        "checkpoint": {"epoch_states": True},
        "batch_logs": True,
    }
