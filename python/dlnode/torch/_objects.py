"""Keeps the user's objects truthful during a call, in which the nodes and the tracer are ahead of the loop.

The tensors that the step changes are out of date, so a tripwire guards them. If the loop's body, a signal handler or a
thread uses one, all get the values of the last result first. If the source of the batches uses one, that is refused.
So is any change that the body makes to what the step uses.
"""

import contextlib
import threading
from collections.abc import Callable, Collection, Iterator, Mapping
from typing import Any, NamedTuple

import torch

from dlnode._refusals import TranslationError
from dlnode.torch import _lost
from dlnode.torch._trace._code import users_line
from dlnode.torch._trace._reach import Snapshot, numbers_in
from dlnode.torch._trace._steps import Trace, Variable
from dlnode.torch._trace._tracer import Tracer
from dlnode.torch._trace._watch import Moment, Watch, repeat
from dlnode.torch._tripwire import Tripwire, bypassing
from dlnode.torch._turns import Turns, pausing_threads

Values = Mapping[Variable, torch.Tensor]

_ELSEWHERE = (
    "Move that into the step, or let the batch bring it, as enumerate(batches) does. "
    "To do it only every n steps, train on itertools.islice(batches, n) at a time"
)


class Shown(NamedTuple):
    """The state that goes with a result."""

    moment: Moment
    lacking: frozenset[Variable]  # whose values the nodes do not keep
    counters: Mapping[Variable, Any]  # the values that Python knows


class Objects:
    """`fetch` returns the values after the last result. `set_free` lets the body change numbers that no step uses."""

    tracer: Tracer

    def __init__(
        self, is_training: bool, fetch: Callable[[], Values], set_free: Callable[[Collection[str]], bool]
    ) -> None:
        self.is_training, self.fetch, self.set_free = is_training, fetch, set_free
        self.turns = Turns(self._visiting)
        self.tripwire = Tripwire(self._on_use, self._is_outdated, self.turns.using)
        self.is_loaded = False  # whether the tensors have the values of the last result
        self._last: Shown | None = None
        self._watched: Moment | None = None  # what Python has while the body or a handler runs
        self._loaded: Values = {}
        self._touched: dict[Variable, None] = {}  # by the running code of the user
        self._guarded: Trace | None = None  # the latest trace whose tensors the tripwire has
        self._knows_aliases = False
        self._failure: BaseException | None = None  # that the next use of a tensor raises
        self._reader: int | None = None  # the thread that runs the source

    @property
    def is_in_body(self) -> bool:
        return self._watched is not None

    @property
    def last(self) -> Shown:
        return self._last or Shown(self.tracer.first_moment, frozenset(), {})

    def arm(self) -> None:
        tracer = self.tracer
        if not tracer.traces or tracer.traces[-1] is self._guarded and self._knows_aliases:
            self.tripwire.arm()
            return
        with pausing_threads():
            self._guarded, variables = tracer.traces[-1], tracer.variables.all.values()
            self.tripwire.disarm()
            snapshots = self._guarded.before, self._guarded.after
            self.tripwire.add((x, v) for v in variables for each in snapshots if (x := v.tensor_in(each)) is not None)
            if not self._knows_aliases:
                self.tripwire.find_aliases()
            self._knows_aliases = True
            self.tripwire.arm()

    @contextlib.contextmanager
    def unguarded(self) -> Iterator[None]:
        """Surround a use of the tensors by dlnode, which leaves them with values that no code of the user's may see."""
        with pausing_threads():
            self.tripwire.disarm()
            try:
                yield
            finally:
                self.is_loaded = False
                self.arm()

    def fail_on_use(self, failure: BaseException) -> None:
        """Keep the script from going on with a model that lacks some steps, after an error that had no caller."""
        self._failure = failure
        self.tripwire.arm()

    def _is_outdated(self, variable: Variable) -> bool:
        return self.is_training and variable in self.tracer.variables.written

    def _on_use(self, variable: Variable) -> None:
        if self._failure:
            self.tripwire.disarm()
            raise self._failure
        is_written = variable in self.tracer.variables.written
        if is_written and self.is_training and self._reader == threading.get_ident() and not self._watched:
            cause = f"the source of the batches uses {variable.path}, which the nodes are changing"
            raise TranslationError(f"{users_line().quoted}: {cause}. Use it in the step, or between two calls of train")
        if variable in self._unkept(self.last.lacking):
            raise TranslationError(_lost.refusal(_lost.describe(variable.path)))
        is_known = variable in self.last.counters and not self.tracer.subject.pooling  # or the nodes count otherwise
        if is_written and is_known and not self.is_loaded:
            self._load_counter(variable)
        elif is_written and self.is_training:
            self._load_last()
        self._touched[variable] = None

    def _unkept(self, lacking: frozenset[Variable]) -> set[Variable]:
        """The others are constants that an evaluation leaves, such as the tables of a cache."""
        return {variable for variable in lacking if variable.is_gradient or variable in self.tracer.of_batches}

    # The user's code

    @contextlib.contextmanager
    def reading(self) -> Iterator[None]:
        """Surround the code of the source."""
        self.arm()
        self._reader = threading.get_ident()
        try:
            with self.turns.given():
                yield
        finally:
            self._reader = None
        if changed := self._changed_tensors(self.tracer.snapshot):
            raise TranslationError(f"the source of the batches changes {changed[0]}. Let the batch bring that value")

    @contextlib.contextmanager
    def _visiting(self) -> Iterator[None]:
        """Surround a signal handler. Outside of the body, it gets the same state as the last body."""
        if self._watched or not self.tracer.traces:
            yield
            return
        present = self.tracer.moment()
        unfinished = present.changes()  # of the source
        self._show(None)
        try:
            yield
            self._require_no_changes("a signal handler")
        finally:
            self._watched = None
            present.restore()
            repeat(unfinished)
            self.arm()

    def begin_body(self, shown: Shown, present: Moment) -> None:
        self._last = shown
        self._show(present)

    def _show(self, present: Moment | None) -> None:
        self._watched, self.is_loaded = self.tracer.show(self.last.moment, present), False
        self.arm()

    def end_body(self, present: Moment) -> None:
        """Return to the tracer's state. Raise TranslationError if the body has changed what the step uses."""
        assert self._watched, "a body has run"
        watch = self._watched.watch
        is_current = self._require_no_changes("the body of the loop", present)
        self._watched = None
        present.restore(watch if is_current else None)

    def _require_no_changes(self, who: str, present: Moment | None = None) -> bool:
        """Report whether Python has assigned nothing but lifted numbers since `_show`."""
        assert self._watched, "something is shown"
        moment, watch = self._watched, self._watched.watch
        stepped, numbers = moment.stepped_schedulers(), [place.path for place in moment.changed_places()]
        others, is_current = self._changed_tensors(watch.snapshot), watch.is_current()
        if not is_current:
            now, described, replaced = self.tracer.changes(watch)
            for path in *described, *replaced:
                places = [snapshot.places.get(path) for snapshot in (watch.snapshot, now)]
                is_number = all(place and place.is_assignable and numbers_in(place.value) for place in places)
                (numbers if is_number else others).append(path)
        if numbers and present and not stepped and not others:
            changes = moment.changes()
            is_free = self.set_free(numbers)  # which returns to the tracer's state
            moment.restore()
            repeat(changes)
            if is_free:
                return False
        if changed := [*stepped, *others, *numbers]:
            remedy = _ELSEWHERE if others and not stepped else "Do that in the step, or where the batches are made"
            cause = f"{who} changes {changed[0]}, but the nodes have passed its batch"
            raise TranslationError(f"{users_line().quoted}: {cause}. {remedy}")
        return is_current

    def _changed_tensors(self, snapshot: Snapshot) -> list[str]:
        """Return the paths of the variables that the user's code has written. All count as out of date again."""
        touched, self._touched = self._touched, {}
        variables, lacking = self.tracer.variables, self.last.lacking
        if self.is_loaded:
            candidates = [variable for variable in variables.all.values() if variable not in lacking]
        else:
            candidates = [v for v in touched if v not in variables.written or v in self._loaded]
        changed = [v.path for v in candidates if _differs(v.tensor_in(snapshot), self._loaded.get(v, v.value))]
        if not changed:
            self.is_loaded, self._loaded = False, {}
        return changed

    def require_unchanged(self) -> None:
        """Refuse changes that no tripwire notices, since they go through NumPy."""
        tracer, first = self.tracer, self.tracer.traces[0].before
        constants = (v for v in tracer.read if v not in tracer.variables.written and not v.is_outdated)
        changed = [v.path for v in constants if _differs(v.tensor_in(tracer.snapshot), v.value)]
        changed += Watch(first, tracer.names, tracer.subject.lifted).changed_arrays() if first.progress else ()
        if changed:
            cause = f"{changed[0]} has changed during the call, but the nodes have computed with its first values"
            raise TranslationError(f"{users_line().quoted}: {cause}. Let the batch bring it")

    # Loading

    def _load_counter(self, variable: Variable) -> None:
        """Load a scalar that Python has computed itself, such as the scale of a GradScaler. No step is repeated."""
        value = torch.full(variable.shape, self.last.counters[variable].item(), dtype=getattr(torch, variable.dtype))
        if (tensor := variable.tensor_in(self.last.moment.watch.snapshot)) is not None:
            with bypassing(tensor):
                _assign(tensor, value)
        self._loaded = {**self._loaded, variable: value}

    def _load_last(self) -> None:
        """Give the tensors their values after the last result. Those without any stay guarded."""
        if not self.is_loaded:
            self._loaded = self.fetch()
            self.load(self._loaded, self.last)
            self.tripwire.arm(self._unkept(self.last.lacking))
            self.is_loaded, self._knows_aliases = True, False

    def load(self, values: Values, shown: Shown) -> None:
        """Give each tensor that a trace has written its value, which by default is that before the running epoch."""
        self.tripwire.disarm()
        for variable in self.tracer.variables.written - shown.lacking:
            tensor, value = variable.tensor_in(shown.moment.watch.snapshot), values.get(variable, variable.value)
            if variable.is_outdated and variable not in values:
                _lost.find(tensor)
            elif tensor is not None and value is not None:
                _assign(tensor, value)

    def release(self, shown: Shown, lost: Collection[str]) -> None:
        """End the call. The tensors that lack their values, and those at some paths, then refuse any use themselves."""
        self.tripwire.disarm()
        snapshot = shown.moment.watch.snapshot
        tensors = {variable.path: variable.tensor_in(snapshot) for variable in self._unkept(shown.lacking)}
        for path, tensor in (tensors | {path: snapshot.tensors.get(path) for path in lost}).items():
            if tensor is not None:
                _lost.lose(tensor, path)
        self._watched = None


def _differs(tensor: torch.Tensor | None, value: torch.Tensor | None) -> bool:
    if tensor is None or value is None:
        return False
    with bypassing(tensor):
        tensor = tensor.detach().cpu()
    if torch.equal(tensor, value):
        return False
    return not torch.allclose(tensor, value.to(tensor.dtype), 0, 0, equal_nan=True)


def _assign(tensor: torch.Tensor, value: torch.Tensor) -> None:
    """Write in place, so that all aliases get the value."""
    _lost.find(tensor)
    if 0 in tensor.stride() or tensor.is_inference():
        tensor.data = value.to(tensor.device, tensor.dtype, copy=True)
    else:
        tensor.detach().copy_(value)
