"""Reads the batches of a call ahead of the nodes, and groups them into updates."""

import collections
import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Any

from dlnode._data._waits import Reminder
from dlnode._refusals import TranslationError, require
from dlnode.torch._trace._batches import Batch
from dlnode.torch._trace._code import line_of
from dlnode.torch._trace._generators import Seeds
from dlnode.torch._trace._steps import Step, Variable
from dlnode.torch._trace._tracer import Taken, Tracer


@dataclass
class Update:
    """The batches that the nodes take from one state: one, or several with `machines=`."""

    batches: list[Taken]
    first: int  # the number of its first batch within the call
    dropped: frozenset[Variable] = frozenset()  # that its steps write, and that the nodes need not keep

    @property
    def steps(self) -> list[Step]:
        return [taken.trace.step(self.dropped) for taken in self.batches]

    @property
    def bytes(self) -> int:
        return sum(tensor.nbytes for taken in self.batches for tensor in taken.batch.tensors)


class Updates:
    """An error of the source or of a trace ends the updates, and waits in `error` until those before it are done.

    `reading` surrounds the code of the source.
    """

    def __init__(
        self, tracer: Tracer, source: Iterable[Any], axis: int, is_training: bool, reading: Callable[[], Any]
    ) -> None:
        self.tracer, self.source, self.axis, self.is_training, self.reading = tracer, source, axis, is_training, reading
        self.error: Exception | None = None
        self.count = 0  # of the batches that were read
        self.samples, self.seconds = 0, 0.0  # in these, and the time for them without that of the traces
        self.seeds = Seeds()
        self.reminder = Reminder()
        self._ready: collections.deque[Update] = collections.deque()
        self._complete = self._with_dropped(self._grouped())

    @property
    def seed(self) -> int | None:
        """That of the call, once a step has drawn from the global generator."""
        return self.seeds.of_call

    def peek(self, count: int) -> list[Update]:
        """Return the next updates, of which there are fewer only at the end."""
        while len(self._ready) < count and (update := next(self._complete, None)):
            self._ready.append(update)
        return list(self._ready)[:count]

    def pop(self) -> Update:
        return self._ready.popleft()

    def _with_dropped(self, updates: Iterator[Update]) -> Iterator[Update]:
        """Only the next update shows which of the gradients and activations that one leaves will be read."""
        update = next(updates, None)
        while update:
            following = next(updates, None)
            traces = {taken.trace for taken in update.batches}
            if not self.is_training:
                dropped = set().union(*(trace.writes for trace in traces))
            else:
                consumed = set().union(*(trace.consumed for trace in traces))
                unread = (self._without_unused_gradients(self.tracer.overwritten) | consumed) - self.tracer.read
                dropped = set().union(*(trace.disposable for trace in traces))
                dropped &= following.batches[0].trace.overwritten | unread if following else unread
            update.dropped = frozenset(dropped)
            yield update
            update = following

    def _without_unused_gradients(self, variables: set[Variable]) -> set[Variable]:
        """If no step changes a parameter, then the code after the call may need its gradient for that."""
        used = {f"{variable.path}.grad" for variable in self.tracer.variables.written}
        return {variable for variable in variables if not variable.is_gradient or variable.path in used}

    def _grouped(self) -> Iterator[Update]:
        pooling = self.tracer.subject.pooling
        batches: list[Taken] = []
        try:
            for taken in self._taken():
                if batches and taken.trace.writes.keys() != batches[0].trace.writes.keys():
                    cause = "machines= needs a step that changes the same tensors for each batch"
                    line = line_of("", [], self.tracer.subject.step)
                    raise TranslationError(f"{line}: {cause}. Remove the accumulation, or machines=")
                batches.append(taken)
                self.count += 1
                if not pooling or len(batches) == pooling.batches:
                    yield Update(batches, self.count - len(batches))
                    batches = []
        except Exception as error:
            self.error = error
        if batches:
            yield Update(batches, self.count - len(batches))

    def _taken(self) -> Iterator[Taken]:
        tracer, items, end = self.tracer, self.reminder.watching("the call", self.source), object()
        while True:
            began, traced = time.monotonic(), tracer.seconds
            with self.reading():
                item = next(items, end)
                if item is end:
                    return
                batch = Batch(item, self.axis)
            taken = tracer.take(batch)
            remedy = "Write x = x - mean in place of x -= mean"
            is_kept = tracer.changes_batches and isinstance(self.source, (list, tuple))
            require(not is_kept, f"the step changes a tensor of its batch in place, which the list keeps. {remedy}")
            batch.keys = self.seeds.take(taken.trace.generators, self.count, tracer.snapshot.places)
            self.samples += taken.trace.samples
            self.seconds += time.monotonic() - began - (tracer.seconds - traced)
            yield taken
