"""Reads the batches of a framework's loop ahead of it, and lets the nodes compute their results."""

import collections
import functools
from collections.abc import Callable, Generator, Iterable, Iterator
from typing import Any, NamedTuple

from dlnode._refusals import TranslationError
from dlnode.torch._frameworks._attributes import View
from dlnode.torch._names import Key, Part
from dlnode.torch._sharing import Fingerprint, reach_of

_END: Any = object()

type Parts = dict[Key, Part]


def state_of(*makers: Any) -> Parts:
    """Return all that some makers of batches may read, such as a dataset and a collator."""
    return reach_of(makers).parts


class Item[T](NamedTuple):
    batch: Any  # for the step
    note: T  # for the loop
    ends_call: bool = False  # whether the loop will use the model after this batch, as to evaluate or save it


class Ahead[T]:
    """The items of one loop. They are divided into calls, each of which begins when the loop asks for its first result.

    Args:
        call: Starts a call for some batches, as `functools.partial(cluster.train, step)` does.
        items: They are read with the attributes that the loop sees.
        view: The attributes that the step and the tracer see.
        data: Returns the state from which the batches are made. The loop must not change it during a call.
    """

    def __init__(
        self,
        call: Callable[[Iterable[Any]], Any],
        items: Iterator[Item[T]],
        view: View,
        data: Callable[[], Parts] = dict,
    ) -> None:
        self._call, self._items, self._view, self._data = call, items, view, data
        self._unanswered = collections.deque[Item[T]]()  # that have been read, and whose results the loop has not got
        self._answered = 0  # the number of all earlier ones
        self._error: Exception | None = None  # that has ended the items; it waits until the loop gets there
        self._results: Generator[Any] | None = None  # of the running call
        self._data_before: Fingerprint | None = None  # when the loop got the last result, if items were read ahead

    def peek(self) -> Item[T] | None:
        """Return the item of the next result, or None at the end."""
        if not (item := self._item(self._answered)) and self._error:
            raise self._error
        return item

    def result(self) -> Any:
        """Return the result of the item that `peek` has returned."""
        self._require_same_data()
        with self._view.switched():
            if not self._results or (result := next(self._results, _END)) is _END:
                results = self._results = self._call(_Batches(self._batches_of_call))
                result = next(results)
        self.skip()
        self._data_before = Fingerprint(self._parts_of_data, is_thorough=False) if self._unanswered else None
        return result

    def skip(self) -> None:
        """Pass over the item that `peek` has returned. No call may be running."""
        self._unanswered.popleft()
        self._answered += 1

    def end_call(self) -> None:
        """Give the model the state after the last result. The next call gets the items that were read ahead."""
        results, self._results = self._results, None
        if results:
            with self._view.switched():
                results.close()

    def _item(self, number: int) -> Item[T] | None:
        if number == self._answered + len(self._unanswered) and not self._error:
            try:
                self._unanswered.append(next(self._items))
            except StopIteration:
                return None
            except Exception as error:
                self._error = error
        return self._unanswered[number - self._answered] if number < self._answered + len(self._unanswered) else None

    def _batches_of_call(self) -> Iterator[Any]:
        number = self._answered
        while True:
            with self._view.switched():
                item = self._item(number)
            if item:
                yield item.batch
            if not item or item.ends_call:
                return
            number += 1

    @functools.cached_property
    def _parts_of_data(self) -> Parts:
        return self._data()

    def _require_same_data(self) -> None:
        if self._data_before and (changed := self._data_before.changed()):
            name = self._parts_of_data[changed[0]].path.removeprefix("the batches.")
            cause = f"{name} has changed between two steps, but the batches that depend on it are read ahead"
            raise TranslationError(f"{cause}. Change it between two epochs")


class _Batches:
    """Those of one call. Unlike an iterator, it makes the cluster keep nothing of what a call has read in vain."""

    def __init__(self, read: Callable[[], Iterator[Any]]) -> None:
        self._read = read

    def __iter__(self) -> Iterator[Any]:
        return self._read()
