"""Finds the traces for the batches of `machines=`, and decides which of them share an update.

The batches of an update find the optimizers and the gradients as the first one does. All else goes on from batch to
batch. Their traces may compute the gradients in different ways, but must then change the tensors alike. A batch whose
trace does not, as when a moving average begins, ends the update early.
"""

import math
import weakref
from typing import Any

import torch

from dlnode._refusals import TranslationError
from dlnode.torch._trace._batches import Batch
from dlnode.torch._trace._changes import Change, change_of
from dlnode.torch._trace._code import line_of
from dlnode.torch._trace._conditions import Outcomes
from dlnode.torch._trace._reach import Snapshot
from dlnode.torch._trace._steps import Trace
from dlnode.torch._trace._tracer import Position, Taken, Tracer

_LEAST_UPDATES = 16  # between two that end early for the same reason, since the nodes then hand over their state


class Rows:
    """`most` is the number of the batches of a full update."""

    def __init__(self, tracer: Tracer, most: int) -> None:
        self.tracer, self.most = tracer, most
        self._update: list[Trace] = []  # of its batches so far
        self._start = self._end = tracer.snapshot  # before and after these
        self._start_counters = tracer.counters
        self._start_numbers: dict[str, Any] = {}  # by path
        self._count = 0  # of all batches
        self._changes: weakref.WeakKeyDictionary[Trace, Change] = weakref.WeakKeyDictionary()
        self._early_ends: dict[tuple[int, int], int] = {}  # the latest batch at which one change has followed another

    def take(self, batch: Batch, outcomes: Outcomes | None = None) -> Taken:
        """As `Tracer.take` does. If the source has changed more than numbers, the batch begins an update."""
        tracer = self.tracer
        tracer.follow_source()
        may_join = 0 < len(self._update) < self.most and not self._changed_since(self._end)
        taken = may_join and self._joining(batch, outcomes) or self._beginning(batch, outcomes)
        taken.row, self._end = len(self._update), tracer.snapshot
        self._update.append(taken.trace)
        self._count += 1
        return taken

    def _changed_since(self, snapshot: Snapshot) -> list[str]:
        tracer = self.tracer
        return [] if snapshot is tracer.snapshot else tracer.watch_of(snapshot).changes(tracer.watch)

    def _beginning(self, batch: Batch, outcomes: Outcomes | None) -> Taken:
        """Take the first batch of an update. If it shows that a number changes, it too gets that as an input."""
        tracer = self.tracer
        self._update, self._start, lifted = [], tracer.snapshot, tracer.subject.lifted
        self._start_numbers = {place.path: place.get() for place in tracer.watch.numbers}
        taken = tracer.take(batch, outcomes)
        self._start_counters = taken.start.counters
        if tracer.subject.lifted == lifted:
            return taken
        tracer.take_back(taken.trace.before, taken.start)
        return self._beginning(batch, outcomes)

    def _joining(self, batch: Batch, outcomes: Outcomes | None) -> Taken | None:
        """Take a further batch of the update, unless it must begin the next one."""
        tracer = self.tracer
        snapshot, end = tracer.snapshot, tracer.position()
        if not self._rewind_optimizers():
            return None
        known = set(tracer.counters)
        taken = tracer.take(batch, outcomes)
        first, trace = self._update[0], taken.trace
        if trace is first or self._change(trace).digest == self._change(first).digest:
            return taken
        self._require_rare(first, trace)
        found = {variable: x for variable, x in taken.start.counters.items() if variable not in known}  # by a new trace
        tracer.take_back(snapshot, Position(end.moment, end.counters | found))
        return None

    def _rewind_optimizers(self) -> bool:
        """Give optimizers, scalers and gradients their state before the update. Report whether that is possible."""
        tracer, now = self.tracer, self.tracer.snapshot
        owners = *now.all(torch.optim.Optimizer), *now.all(torch.amp.GradScaler)
        prefixes = tuple(f"{now.path_of(owner)}." for owner in owners)
        changed = (path for path in self._changed_since(self._start) if not path.endswith(".grad"))
        others = [path for path in changed if not path.removeprefix("the length of ").startswith(prefixes)]
        if not all(path in now.places and now.places[path].is_assignable for path in others):
            return False
        tracer.move_to(self._start)
        if others:
            for path in others:
                now.places[path].set(now.places[path].value)
            tracer.snapshot = tracer.subject.snapshot()
        for place in tracer.watch.numbers:
            if place.key in tracer.variables.counters and place.path.startswith(prefixes):
                place.set(self._start_numbers.get(place.path, place.value))
        own = {variable: x for variable, x in tracer.counters.items() if variable.role != "optimizer"}
        tracer.counters = own | {v: x for v, x in self._start_counters.items() if v.role == "optimizer"}
        return True

    def _change(self, trace: Trace) -> Change:
        if trace not in self._changes:
            self._changes[trace] = change_of(trace)
        return self._changes[trace]

    def _require_rare(self, first: Trace, other: Trace) -> None:
        one, another = self._change(first), self._change(other)
        cause = "machines= pools several batches in one update, so the step must change the same tensors alike for each"
        if bool(first.optimizers) != bool(other.optimizers):
            remedy = "Only some batches step an optimizer. Remove the accumulation, or machines="
            raise TranslationError(f"{line_of('', [], self.tracer.subject.step)}: {cause}. {remedy}")
        reason = one.digest, another.digest
        is_rare = self._count - self._early_ends.get(reason, -math.inf) >= _LEAST_UPDATES * self.most
        self._early_ends[reason] = self._count
        if is_rare:
            return
        remedy = "Choose with torch.where in place of a branch, or remove machines="
        if variable := one.difference(another):
            cause += f", but {variable.path} differs"
            if variable.role != "weight" and (variable in first.writes) != (variable in other.writes):
                remedy = "Add 0 * parameter.sum() to the loss for each unused parameter, or remove machines="
        raise TranslationError(f"{line_of('', [], self.tracer.subject.step)}: {cause}. {remedy}")
