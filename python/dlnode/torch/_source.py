"""Reads the batches of a call, and keeps each one until the loop has its result.

A read also notes what the source has assigned in the state of the step. So it can be repeated without the source: when
the call returns to an earlier batch, and when a later call gets the batches that a loop has left.
"""

import collections
import contextlib
import sys
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any, NamedTuple

from dlnode._data._waits import Reminder
from dlnode._refusals import TranslationError
from dlnode.torch import _private
from dlnode.torch._sharing import IN_PIECES, Fingerprint, Sharing, reach_of
from dlnode.torch._trace._batches import Batch
from dlnode.torch._trace._code import users_line
from dlnode.torch._trace._copies import Copier
from dlnode.torch._trace._tracer import Tracer
from dlnode.torch._trace._watch import Change, Moment, repeat

_END: Any = object()
_UNWATCHED = contextlib.nullcontext()
_OWN_REFERENCES = 2  # to an item of a list: that of the list, and the argument of getrefcount


class Read(NamedTuple):
    batch: Batch | None  # None at the end, and with an error
    error: Exception | None
    changes: list[Change]
    before: Moment


class Source:
    """`reading` surrounds the user's code."""

    def __init__(self, given: Iterable[Any], axis: int, tracer: Tracer, reading: Callable[[], Any]) -> None:
        self.given, self.axis, self.tracer, self.reading = given, axis, tracer, reading
        self.reminder = Reminder()
        self.sharing: Sharing | None = None  # once the first batch has its trace
        self.is_in_step = False  # whether no batch may be read before the loop has the result of the one before
        self._items = self.reminder.watching("the call", given)
        self._reads = collections.deque[Read]()  # whose results the loop has not got
        self._copier = Copier()
        self._position = 0  # of the next one that the tracer gets

    def open(self) -> None:
        self._reads = _take_leftovers(self.given, self.axis)
        self.reminder.start()

    def close(self) -> None:
        """Keep for a later call what the loop has not got. Python must have the state of the last result."""
        self.reminder.close()
        self._copier.close()
        given, self.given, self._items, self.sharing = self.given, (), iter(()), None
        if not self._reads or not self._reads[0].batch:
            return
        reads, self._reads, reach = self._reads, collections.deque(), reach_of(given)
        if reach.iterators:
            parts = {key: part for key, part in reach.parts.items() if part.read() is not given}
            state = Fingerprint(parts) if reach.iterators[0] is given else None
            counts = list(map(_private.batches_read, reach.iterators))
            _leftovers.append(_Leftover(reach.iterators, counts, reads if state else collections.deque(), state))

    def next(self) -> Read:
        """Return the next read. Python has its changes only if it has a batch."""
        if self._position == len(self._reads):
            self._reads.append(self._read())
        elif self._reads[self._position].batch:
            self._repeat(self._reads[self._position])
        self._position += 1
        return self._reads[self._position - 1]

    def upcoming(self, count: int) -> list[Batch]:
        """Return the batches from the latest one on, as far as they have been read."""
        return [read.batch for read in list(self._reads)[self._position - 1 :][:count] if read.batch]

    def _read(self) -> Read:
        tracer, batch, error = self.tracer, None, None
        moment = tracer.moment() if tracer.traces else tracer.first_moment
        try:
            with self._watching(False, bool(self._reads)), self.reading():
                item = next(self._items, _END)
                batch = None if item is _END else Batch(item, self.axis, self._copier)
        except Exception as raised:
            batch, error = None, raised
        is_current = moment.watch.is_current()
        changes, tracer.is_current = moment.changes(is_current), is_current
        if changes and not batch:
            moment.restore()
        return Read(batch, error, changes, moment)

    def _repeat(self, read: Read) -> None:
        stale = [change.place.path for change in read.changes if not change.is_repeatable]
        if others := read.before.changed_places():
            used = self.sharing.of_source if self.sharing else reach_of(self.given).parts.keys()
            stale += (place.path for place in others if not used.isdisjoint(place.keys_of_memory))
        if stale:
            cause = f"the source of the batches has used {stale[0]} ahead of the loop, which now gives it another value"
            raise TranslationError(f"{users_line().quoted}: {cause}. Use that only in the step")
        repeat(read.changes)

    def find_sharing(self) -> Sharing:
        self.sharing = Sharing(self.given, lambda: self.tracer.moment().memory)
        return self.sharing

    def in_body(self) -> Any:
        """Return a context manager for the body of the loop."""
        is_ahead = any(read.batch for read in self._reads)
        return self._watching(True, is_ahead)

    def _watching(self, is_body: bool, is_ahead: bool) -> Any:
        sharing = self.sharing
        return sharing.watching(is_body) if sharing and sharing.has_common and is_ahead else _UNWATCHED

    def confirm(self, count: int) -> None:
        """Forget the first batches, whose results the loop gets now."""
        for _ in range(count):
            self._reads.popleft()
        self._position -= count

    def rewind(self) -> None:
        """Begin again with the first batch whose result the loop has not got."""
        self._position = 0

    def pass_end(self) -> None:
        """Do what the source has done after its last batch, now that the loop asks for a further result."""
        if self._reads and not self._reads[0].batch:
            repeat(self._reads.popleft().changes)


@dataclass(eq=False)
class _Leftover:
    """What a call has read from an iterator in vain."""

    iterators: list[Any]  # that one, and those that it takes its items from
    counts: list[int | None]  # of the batches of each, if it belongs to a DataLoader
    reads: collections.deque[Read]
    state: Fingerprint | None  # of all that they have used; None once no call can get the reads

    def forget_unused(self) -> None:
        """Let go of the outer iterators that nothing else refers to, and of one that a DataLoader has restarted."""
        while self.iterators:
            is_restarted = any(count and not _private.batches_read(x) for x, count in zip(self.iterators, self.counts))
            if sys.getrefcount(self.iterators[0]) > _OWN_REFERENCES and not is_restarted:
                return
            self.reads.clear()
            self.state = None
            del self.iterators[0], self.counts[0]


_leftovers: list[_Leftover] = []  # an iterator may outlive its cluster


def _take_leftovers(source: Any, axis: int) -> collections.deque[Read]:
    for each in _leftovers:
        each.forget_unused()
    _leftovers[:] = [each for each in _leftovers if each.iterators]
    own = set(map(id, reach_of(source).iterators)) if _leftovers else set()
    leftover = next((each for each in _leftovers if not own.isdisjoint(map(id, each.iterators))), None)
    if not leftover:
        return collections.deque()
    if leftover.iterators[0] is not source or not leftover.state:
        cause = "an earlier call has read batches of this iterator ahead, and only the same iterator can return them"
        raise TranslationError(f"{users_line().quoted}: {cause}. Give both calls the same one. Or: {IN_PIECES}")
    if changed := leftover.state.changed():
        cause = f"an earlier call has read batches ahead, and {leftover.state.parts[changed[0]].path} has changed since"
        raise TranslationError(f"{users_line().quoted}: {cause}. {IN_PIECES}, in place of leaving the loop")
    _leftovers.remove(leftover)
    for read in leftover.reads:
        if read.batch:
            read.batch.axis = axis
    return leftover.reads
