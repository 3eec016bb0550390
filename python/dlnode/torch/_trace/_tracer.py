"""Finds the trace for each batch of a call, and does in Python what the step would do there.

A trace is a function of the form of its batch and of the Python state that the step can reach. It leads to another such
state, as when an optimizer creates its moments. So the traces are the transitions of a small state machine, which this
module runs ahead of the nodes.

A Python number is a constant of the traces until something changes it. It is then *lifted*: each batch brings it.
Python computes the next values of such numbers, and of counters in tensors, by the scalar operations of the trace.
"""

import collections
import contextlib
import itertools
import time
import weakref
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass
from typing import Any, NamedTuple

import numpy as np
import torch

from dlnode._graph import _scalars
from dlnode._graph._functions import Value
from dlnode._patching import without_collections
from dlnode._refusals import TranslationError, require
from dlnode._run._pooling import Pooling
from dlnode.torch import _private
from dlnode.torch._cuda._cards import Cards
from dlnode.torch._rules._table import BATCH, NUMBER, RANDOM
from dlnode.torch._trace import _kept
from dlnode.torch._trace._attempts import Attempts, try_retrace
from dlnode.torch._trace._batches import Batch
from dlnode.torch._trace._conditions import FAILED_GUARD, Outcomes, contradicts
from dlnode.torch._trace._experience import Experience
from dlnode.torch._trace._formulas import Plain
from dlnode.torch._trace._pooled_steps import POOLED_BATCHES
from dlnode.torch._trace._rate_limits import add_memory
from dlnode.torch._trace._reach import Snapshot, numbers_in
from dlnode.torch._trace._recording import Manner, Origin, Recording, Subject
from dlnode.torch._trace._schedulers import schedulers_of
from dlnode.torch._trace._steps import Phase, Trace, Variable
from dlnode.torch._trace._variables import Variables
from dlnode.torch._trace._watch import Moment, Watch, watch_of

_MOST_MISSES = 12  # batches of known forms in a row that each need a trace
_MOST_TRACES = 256  # that are kept

_Inputs = tuple[Batch, list[float]]  # a batch with the arrays of its formulas, and the numbers of a trace


class Position(NamedTuple):
    """All that the tracer knows of the state between two steps."""

    moment: Moment
    counters: dict[Variable, Any]


@dataclass
class Taken:
    """A batch with its trace."""

    batch: Batch
    trace: Trace
    numbers: list[float]  # for Trace.numbers
    start: Position  # before its step
    end: Position
    row: int = 0  # its number within its update

    @property
    def moment(self) -> Moment:
        """That after its step."""
        return self.end.moment

    @property
    def settings(self) -> list[float]:
        """Those of the numbers that are no part of the batch."""
        return [x for value, x in zip(self.trace.numbers, self.numbers) if value not in self.trace.batch_numbers]


class Tracer:
    """`unguarded` surrounds each use of the user's tensors. With `cards`, the step may use CUDA."""

    def __init__(
        self,
        step: Callable[[Any], Any],
        pooling: Pooling | None,
        experience: Experience,
        unguarded: Callable[[], contextlib.AbstractContextManager[None]],
        cards: Cards | None = None,
    ) -> None:
        self.subject = Subject(step, pooling, Variables(), cards)
        self.experience, self.unguarded = experience, unguarded
        self.attempts = Attempts(self.subject, experience)
        self.subject.variables.is_pooled = bool(pooling)
        self.of_batches: set[Variable] = set()  # those that a trace has given values of its batch or of its noise
        self.variables = self.subject.variables
        self.names: frozenset[str] = frozenset()  # of all that the step's code may read
        self.traces: list[Trace] = []  # all of the call, the latest last
        self.forms: set[Any] = set()  # of their batches
        self.latest_taken: collections.deque[Taken] = collections.deque(maxlen=pooling.batches if pooling else 1)
        self.seconds = 0.0  # that the traces have taken
        self.read: set[Variable] = set()
        self.overwritten: set[Variable] = set()

        self.is_current = False  # whether the source is known to have changed only lifted numbers for the next batch
        self.counters: dict[Variable, Any] = {}  # the scalar variables whose values Python knows
        self.counts_exactly = True  # whether these have the same bits as on the nodes
        self.outcomes: dict[str, bool] = {}  # the usual one of each condition that the nodes test

        self.origins = weakref.WeakKeyDictionary[Trace, Origin]()
        self._widenings: list[Moment] = []  # before each trace that has read places which no earlier one has
        self._wanted: Outcomes = {}  # for the batch that is being taken
        self._cached: dict[Any, list[tuple[Trace, Snapshot]]] = collections.defaultdict(list)  # by form
        self._untrusted: list[tuple[Any, Trace]] = []  # with their forms; they lack nothing else to be cached
        self._earliest: dict[str, tuple[Batch, Trace]] = {}  # of those that are costly, for each structure
        self._witnesses: list[tuple[Trace, _kept.Family, list[Any]]] = []  # with its form, and those adopted since
        self._recorded_texts: set[tuple[Any, ...]] = set()  # each with the form of its batch
        self._placeholders: dict[Variable, Any] = {}
        self._misses, self._cause = 0, ""
        self._latest: tuple[Any, Trace] | None = None  # the form and the trace of the last batch
        self._unforeseen: list[str] = []  # the paths of constants that schedulers have changed in the last replay

        self.snapshot = self.subject.snapshot()
        self._lift_settings()
        self.first_moment = Moment(Watch(self.snapshot, None, frozenset()), self.schedulers)

    def _lift_settings(self) -> None:
        """Rates and the counters of schedulers change often, so they are inputs from the start."""
        groups = [group for optimizer in self.snapshot.all(torch.optim.Optimizer) for group in optimizer.param_groups]
        if self.subject.pooling:
            for group in groups:
                group.setdefault(POOLED_BATCHES, 0)
            for optimizer in self.snapshot.all(torch.optim.Optimizer):
                add_memory(optimizer)
            self.snapshot = self.subject.snapshot()
        cycled = {id(group): ("betas", "momentum") if "max_momentum" in group else () for group in groups}
        places = [place for place in self.snapshot.places.values() if id(place.container) in cycled]
        keys = "lr", POOLED_BATCHES
        rates = frozenset(p.path for p in places if p.key in (*keys, *cycled[id(p.container)]))
        self.subject.lifted = rates | self.snapshot.scheduled_paths
        self.schedulers = schedulers_of(self.snapshot)

    @property
    def watch(self) -> Watch:
        return self.watch_of(self.snapshot)

    def watch_of(self, snapshot: Snapshot) -> Watch:
        return watch_of(snapshot, self.names, self.subject.lifted)

    def moment(self) -> Moment:
        return Moment(self.watch, self.schedulers, len(self._widenings))

    def is_older(self, trace: Trace, other: Trace) -> bool:
        """Report whether one trace was made before another. That of an earlier call is as old as its witness."""
        return self.origins[trace].number < self.origins[other].number

    def position(self) -> Position:
        return Position(self.moment(), self.counters)

    def show(self, moment: Moment, present: Moment | None = None) -> Moment:
        """Give Python the state of an earlier moment. Return one that also watches what later traces have read."""
        later = self._widenings[moment.age :]
        for widening in reversed(later):
            widening.restore()
        moment.restore(present.watch if present and not later else None)
        if not later:
            return moment
        return Moment(self.watch_of(self.subject.snapshot()), self.schedulers, len(self._widenings))

    def rewind(self, position: Position) -> None:
        """Continue from an earlier position, which Python must have already."""
        self.snapshot = self.subject.snapshot()
        self.counters = dict(position.counters)
        self._latest, self._misses, self.is_current = None, 0, False

    def take_back(self, snapshot: Snapshot, position: Position) -> None:
        """Return to the state before the latest batch. Its trace may have read places that the position lacks."""
        self.latest_taken.pop()
        self.snapshot, self.counters = snapshot, position.counters
        self.watch.restore()
        position.moment.restore(position.moment.watch)

    def set_free(self, paths: Collection[str]) -> None:
        self.subject.free.update(paths)
        self._forget_traces()

    def _forget_traces(self) -> None:
        self._cached = collections.defaultdict(list, {form: [] for form in self._cached})
        self._untrusted.clear()
        self._earliest.clear()
        self._witnesses.clear()

    def changes(self, watch: Watch) -> tuple[Snapshot, list[str], list[str]]:
        """Return the present state, the paths at which it differs from an earlier one, and those of new tensors."""
        now = self.subject.snapshot()
        later = watch_of(now, watch.names, watch.lifted)
        return now, watch.changes(later), watch.replaced_tensors(later)

    def take(self, batch: Batch, outcomes: Outcomes | None = None) -> Taken:
        """With `outcomes`, the batch gets a new trace, which has those in place of the usual ones."""
        self.follow_source()
        self.is_current = False
        start, self._wanted = self.position(), {**self.outcomes, **(outcomes or {})}
        found = self._find(batch) if outcomes is None else None
        if not found and outcomes is None and self._confirm_traces_like(batch):
            found = self._find(batch)
        trace, (batch, numbers) = found or self._record(batch)
        self._latest = batch.form, trace
        self.latest_taken.append(Taken(batch, trace, numbers, start, self.position()))
        return self.latest_taken[-1]

    # The Python state

    def follow_source(self) -> None:
        """Take over what the source of the batches has changed."""
        if not self.traces or self.is_current or self.watch.is_current():
            return
        now, changed, replaced = self.changes(self.watch)
        if replaced:
            raise TranslationError(f"the source of the batches replaces {replaced[0]}. Let the batch bring that tensor")
        others = self._lift(changed, self.snapshot, now)
        if others:
            self._cause = f"the source of the batches changes {others[0]}, so each batch needs a trace of its own"
        self.snapshot = now

    def _lift(self, paths: list[str], before: Snapshot, after: Snapshot) -> list[str]:
        """Lift the numbers among some places that have changed. Return the other paths."""

        def has_numbers(path: str) -> bool:
            places = [snapshot.places.get(path) for snapshot in (before, after)]
            return all(place and numbers_in(place.value) and place.is_assignable for place in places)

        if numbers := set(filter(has_numbers, paths)) - self.subject.lifted:
            self.subject.lifted |= numbers
            self._forget_traces()
        others = [path for path in paths if path not in self.subject.lifted]
        return sorted(others, key=lambda path: path in after.places)  # a length names the container itself

    def move_to(self, snapshot: Snapshot) -> None:
        """Give Python another state, in which the lifted numbers keep their present values."""
        if snapshot is self.snapshot:
            return
        numbers, self.snapshot = {place.path: place.get() for place in self.watch.numbers}, snapshot
        self.watch.restore()
        for place in self.watch.numbers:
            place.set(numbers.get(place.path, place.value))

    # Known traces

    def _find(self, batch: Batch) -> tuple[Trace, _Inputs] | None:
        self._extend_steady_trace(batch)
        self._adopt(batch.form)
        signature = self.watch.signature
        for trace, before in self._cached.get(batch.form, ()):
            is_suitable = self.watch_of(before).signature == signature and not contradicts(trace.outcomes, self._wanted)
            if is_suitable and self._suits_texts(trace, batch) and (inputs := self._replay(trace, batch)):
                self._misses = 0
                return trace, inputs
        return None

    def _suits_texts(self, trace: Trace, batch: Batch) -> bool:
        texts = self.origins[trace].texts
        return all(batch.texts[i] == text for i, text in texts.items()) and self._known_texts(batch) <= texts.keys()

    def _known_texts(self, batch: Batch) -> set[int]:
        """Return the indices of those that the step has too. It could compare them by `is`, which nothing notices."""
        return {index for index, text in enumerate(batch.texts) if text in self.names or text in self.watch.texts}

    def _adopt(self, form: Any) -> None:
        """Take the traces for a form from the families that are known to hold."""
        for witness, family, forms in self._witnesses:
            if form in family.members and form not in forms:
                forms.append(form)
                self.forms.add(form)
                for trace, origin in family.traces_for(form, witness, self.origins[witness]):
                    self.origins[trace] = origin
                    self._cached[form].append((trace, trace.before))

    def keep_traces(self) -> None:
        """Offer them to later calls. An audit must have shown that they still hold, or else no code has run."""
        if len(self.forms) == 1 and not self._witnesses:
            return
        traces = [(form, x, self.origins[x]) for form, pairs in self._cached.items() for x, _ in pairs]
        witnesses = ((forms[0], x, self.origins[x], family) for x, family, forms in self._witnesses)
        _kept.keep(self.experience.families, traces, witnesses, self.names, self.subject.lifted)

    def _extend_steady_trace(self, batch: Batch) -> None:
        """The first batch of a call finds no gradients. Its trace holds for the next too, if it has in other calls."""
        if not self._latest or self._latest[0] != batch.form or len(self.traces) != 1:
            return
        trace, known = self.traces[0], self._cached[batch.form]
        if len(known) == 1 and self.snapshot is trace.after and trace.digest in self.experience.steady:
            changed = self.watch_of(trace.before).changes(self.watch)
            if all(path in trace.after.tensors for path in changed):
                known.append((trace, trace.after))
                self.overwritten |= trace.writes.keys() - trace.reads.keys()

    def _replay(self, trace: Trace, batch: Batch, is_new: bool = False) -> _Inputs | None:
        """Do in Python what a trace does, and return its inputs. If a guard fails, nothing has changed."""
        counters = self.counters
        known: _scalars.Known = {x: counters[v] for v, x in trace.scalar_reads if v in counters}
        plain: Plain = {value: batch.leaves[i] for i, value in trace.arrays.items() if i < len(batch.leaves)}
        _give(known, plain, trace.batch_numbers, batch.numbers)
        start, self._unforeseen = self.moment() if len(trace.phases) > 1 else None, []
        for phase in trace.phases:
            if not self._evaluate(trace, phase, known, plain, is_new):
                if start:
                    start.restore(None if self._unforeseen else self.watch)
                return None
            if phase.scheduler:
                self._apply(phase, known, plain)
                self._step_scheduler(trace, phase, _resolved(phase.arguments, known, plain))
        if is_new or self._differs_from(trace.after):
            self.move_to(trace.after)
        self._apply(trace.phases[-1], known, plain)
        self._count(trace, known)
        extended = batch.extended({index: plain[value] for index, value in trace.arrays.items()})
        return extended, [float(known[value]) for value in trace.numbers]

    def _differs_from(self, snapshot: Snapshot) -> bool:
        return snapshot is not self.snapshot and self.watch_of(snapshot).signature != self.watch.signature

    def _evaluate(self, trace: Trace, phase: Phase, known: _scalars.Known, plain: Plain, is_new: bool) -> bool:
        """Compute the numbers of a phase, and report whether the trace holds for them."""
        if self._unforeseen and not is_new:
            return False
        for path, values in phase.inputs.items():
            numbers = numbers_in(self.snapshot.places[path].get())
            if not _fit(values, numbers):
                self._cause = f"{path} keeps changing its type. Let it always be a float"
                require(not is_new, self._cause)
                return False
            _give(known, plain, values, numbers)
        for formula in phase.formulas:
            if not formula.holds(plain):
                cause = f"the result of {formula.name} keeps changing its type or its shape"
                self._cause = f"{formula.line}: {cause}. Compute it where the batches are made"
                require(not is_new, self._cause)
                return False
            if formula.result and not isinstance(plain[formula.result], np.ndarray):
                _give(known, plain, [formula.result], [plain[formula.result]])
        trace.evaluator.evaluate(known)
        failed = [guard for guard in phase.guards if known.get(guard.value) != guard.expected]
        if failed and not is_new:
            remedy = "Use it only in arithmetic, or let the batch bring the result"
            self._cause = f"{failed[0].place}: the step needs the value of a number that keeps changing. {remedy}"
        return is_new or not failed

    def _step_scheduler(self, trace: Trace, phase: Phase, arguments: tuple[Any, ...]) -> None:
        """A scheduler may change more than the lifted numbers. The rest of the trace then holds only if it is new."""
        if trace.optimizers and hasattr(phase.scheduler, "optimizer"):  # which may be a wrapper, as that of accelerate
            _private.mark_as_stepped(phase.scheduler.optimizer)
        phase.scheduler.step(*arguments)
        if not self.watch.is_current():
            _, changed, _ = self.changes(self.watch)
            self._unforeseen = [path for path in changed if not path.endswith(_private.HAS_STEPPED)]

    def _apply(self, phase: Phase, known: _scalars.Known, plain: Plain) -> None:
        for path, effect in phase.effects.items():
            self.snapshot.places[path].set(_resolved(effect, known, plain))

    def _count(self, trace: Trace, known: _scalars.Known) -> None:
        """Earlier positions keep their own dictionary."""
        self.counters = counters = self.counters.copy()
        for variable, value in trace.scalar_writes:
            if value in known:
                counters[variable] = known[value]
            else:
                counters.pop(variable, None)

    # New traces

    def _record(self, batch: Batch) -> tuple[Trace, _Inputs]:
        texts = batch.form, *batch.texts
        self._misses = self._misses + 1 if batch.form in self._cached and texts in self._recorded_texts else 0
        self._recorded_texts.add(texts)
        require(self._misses <= _MOST_MISSES, self._cause)
        watched = len(self.watch.places)
        with self.unguarded(), without_collections():
            with self.calling(batch, self.snapshot, self.counters):
                recording, trace = self._new_trace(batch)
            self.snapshot = recording.before
            if self.traces and len(self.watch.places) > watched:
                self._widenings.append(self.moment())
            inputs = self._replay(trace, batch, is_new=True)
            assert inputs, "a new trace holds for its own batch"
            self._remember(recording, trace)
        return trace, inputs

    @contextlib.contextmanager
    def calling(self, batch: Batch, snapshot: Snapshot, counters: dict[Variable, Any]) -> Iterator[None]:
        """Surround calls of the step. Python must have the state of a snapshot, and its tensors must be unguarded."""
        began, cards = time.monotonic(), self.subject.cards
        self.attempts.collect(snapshot)
        self.variables.prepare(snapshot, counters)
        with without_collections(), contextlib.ExitStack() as stack:
            if cards:
                tensors = [*self.subject.snapshot().tensors.values(), *self._placeholders.values()]
                stack.enter_context(cards.on_cpu(tensors, batch.cards))
            yield
        self.seconds += time.monotonic() - began

    def _new_trace(self, batch: Batch) -> tuple[Recording, Trace]:
        """Call the step, and leave Python as it was before."""
        recording, trace, origin = self._record_truly(batch)
        try:
            self.origins[trace] = origin
            self._admit(recording, trace)
            if not recording.manner.is_dry:
                self.attempts.check(recording, trace)
            self._share_placeholders(trace)
            recording.fill_blanks(trace)
            if self.subject.cards:
                self.subject.cards.adopt(trace.before, trace.after, self.variables.unnamed)
        except BaseException:
            recording.undo()
            raise
        recording.undo_in_python()
        recording.close()
        return recording, trace

    def _record_truly(self, batch: Batch) -> tuple[Recording, Trace, Origin]:
        """If outdated values may have led to an error or have chosen a branch, load the true ones and record again."""
        arguments = batch, self._wanted, self._unknown(self.counters), self.snapshot, self._known_texts(batch)
        dry_attempts = dict(self.experience.dry_attempts)
        try:
            recording, trace, origin = self.attempts.record(*arguments)
        except Exception:
            if not self.variables.load():
                raise
        else:
            if not _depends_on_outdated(trace):
                return recording, trace, origin
            recording.undo()
            recording.close()
            self.variables.load()
        self.experience.dry_attempts = dry_attempts
        return self.attempts.record(*arguments)

    def _unknown(self, counters: Collection[Variable]) -> frozenset[Variable]:
        return frozenset(self.variables.written.difference(counters))

    def _share_placeholders(self, trace: Trace) -> None:
        """Let the traces for all shapes leave the same gradients and activations, so that each keeps little memory."""
        trace.after.restore()  # a check may have undone the step
        is_changed = False
        for variable in trace.disposable:
            place, own = trace.after.places[variable.path], variable.tensor_in(trace.after)
            if (first := self._placeholders.setdefault(variable, own)) is not own and place.is_assignable:
                place.set(first)
                is_changed = True
        if is_changed:
            trace.after = self.subject.snapshot()

    def _admit(self, recording: Recording, trace: Trace) -> None:
        """Take over what a trace has found, unless it must be refused."""
        experience = self.experience
        require(recording.obstacle not in experience.obstacles, recording.obstacle)
        if recording.obstacle:
            experience.obstacles.add(recording.obstacle)
        self.subject.free.update(trace.copies)
        if used := sorted(trace.used_paths & self.subject.free):
            cause = f"the step uses {used[0]}, which the body of the loop changes"
            raise TranslationError(f"{recording.line_of(used[0])}: {cause}. Let the batch bring it")
        if recording.has_halves:
            weights = "A weight of 16 bits keeps its type, and each write to it rounds"
            experience.warn_once(f"dlnode ignores autocast, and computes in float32. {weights}")
        self.outcomes = trace.outcomes | self.outcomes
        for variable, start in recording.starts.items():
            if start.numel() == 1 and variable not in self.variables.written:
                self.counters[variable] = variable.stored(start).flat[0]
        self.counts_exactly &= _scalars.are_exact(trace.scalar_ops, (value for _, value in trace.scalar_writes))
        self.names |= recording.observer.names
        self.read |= trace.reads.keys()
        self.overwritten |= trace.overwritten
        sources, varying = recording.graph.sources, BATCH | RANDOM | NUMBER
        self.of_batches |= {variable for variable, value in trace.writes.items() if sources[value] & varying}
        self.variables.written |= trace.writes.keys()
        self.variables.require_apart(trace.after, self.read)

    def _remember(self, recording: Recording, trace: Trace) -> None:
        """Keep a trace for later batches, once another call of the step has shown that it has no hidden state."""
        experience, form = self.experience, recording.batch.form
        changed = self.watch_of(trace.before).changes(self.watch_of(trace.after))
        if trace.digest in experience.digests:
            experience.trusted.add(trace.structure)
            self._cache_since_equal(trace)
        experience.digests.add(trace.digest)
        if self._latest and self._latest[0] == form and self._latest[1].digest == trace.digest and not changed:
            experience.steady.add(trace.digest)
        self.traces = [*self.traces[-_MOST_TRACES:], trace]
        self.forms.add(form)

        lifted, cached = self.subject.lifted, self._cached.pop(form, [])
        others = self._lift([*changed, *trace.phases[-1].effects], trace.before, trace.after)
        if self.subject.pooling and (scheduled := [path for path in others if path in self._unforeseen]):
            cause = f"with machines=, a scheduler may change only numbers, and not {scheduled[0]}"
            raise TranslationError(f"{recording.line_of(scheduled[0])}: {cause}")
        if others:
            cause = f"the step changes {others[0]} in Python, so each batch needs a trace of its own"
            self._cause = f"{recording.line_of(others[0])}: {cause}. Do that in the loop"
        elif trace.structure not in experience.trusted:
            remedy = "Let the batch bring what changes"
            self._cause = f"{recording.line_of('')}: the step does something else in each call. {remedy}"
        may_serve = not recording.obstacle and not self._unforeseen
        if lifted != self.subject.lifted:
            cached = []
        elif may_serve and trace.structure not in experience.trusted:
            if self.origins[trace].is_costly and all(x.structure != trace.structure for _, x in self._untrusted):
                self._earliest[trace.structure] = recording.batch, trace
            self._untrusted = [*self._untrusted[-_MOST_TRACES:], (form, trace)]
        elif may_serve:
            cached.append((trace, trace.before))
            origin = self.origins[trace]
            families = (family for family in experience.families if family.has_witness(form, trace, origin, lifted))
            known = [family for _, family, _ in self._witnesses]
            self._witnesses += ((trace, family, [form]) for family in families if family not in known)
        self._cached[form] = cached[-_MOST_TRACES:]
        if len(self._cached) > _MOST_TRACES:
            del self._cached[next(iter(self._cached))]

    def _confirm_traces_like(self, batch: Batch) -> bool:
        """If a form returns whose trace is not trusted yet, call the step again for the earliest form with that code.

        That vouches for all forms since. Report whether it has.
        """
        structure = next((trace.structure for form, trace in reversed(self._untrusted) if form == batch.form), "")
        if structure not in self._earliest:
            return False
        first, trace = self._earliest.pop(structure)
        if first.form == batch.form or self._differs_from(trace.before):
            return False
        with self.unguarded(), self.calling(first, self.snapshot, self.counters):
            again = try_retrace(first, self.origins[trace], Manner(is_dry=True))
            if not again or again.digest != trace.digest:
                return False
        self.experience.trusted.add(structure)
        self._cache_since_equal(trace)
        self._cached[first.form].append((trace, trace.before))
        return True

    def _cache_since_equal(self, trace: Trace) -> None:
        """Two equal traces show that no hidden state has changed between them, so those for other forms hold too."""
        self._earliest.pop(trace.structure, None)
        alike = [pair for pair in self._untrusted if pair[1].structure == trace.structure]
        self._untrusted = [pair for pair in self._untrusted if pair[1].structure != trace.structure]
        for form, earlier in itertools.dropwhile(lambda pair: pair[1].digest != trace.digest, alike):
            if earlier.digest != trace.digest:
                self._cached[form].append((earlier, earlier.before))


def _depends_on_outdated(trace: Trace) -> bool:
    """The outcome that a trace expects of a condition decides where an epoch ends, and so affects the bits."""
    has_conditions = any(FAILED_GUARD in message for message in trace.violations)
    return has_conditions and any(variable.is_outdated for variable in trace.reads)


def _fit(values: list[Value], numbers: list[Any]) -> bool:
    """Report whether the inputs of a trace can hold some numbers. A rate of 1 may have become 0.5."""
    are_held = (value.dtype == "float64" or isinstance(x, (int, np.integer)) for value, x in zip(values, numbers))
    return len(values) == len(numbers) and all(are_held)


def _give(known: _scalars.Known, plain: Plain, values: list[Value], numbers: list[Any]) -> None:
    for value, number in zip(values, numbers):
        known[value], plain[value] = np.dtype(value.dtype).type(number), number


def _resolved(x: Any, known: _scalars.Known, plain: Plain) -> Any:
    if isinstance(x, tuple):
        return tuple(_resolved(part, known, plain) for part in x)
    if not isinstance(x, Value):
        return x
    return plain[x] if x in plain else known[x].item()
