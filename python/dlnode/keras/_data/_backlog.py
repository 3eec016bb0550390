"""Keeps what a fit has taken from an iterator without using it, so that the next fit on that iterator gets it."""

import collections
import itertools
import sys
import weakref
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import keras
import numpy as np


@dataclass
class Left:
    """The unused elements of an iterator."""

    elements: collections.deque[Any] = field(default_factory=collections.deque)
    run: Path | None = None  # that has left them; its feed may have the first ones too
    first_step: int = 0  # of that run, in which it would train on the first element
    given: int = 0  # how many of them its feeder has had


_left: dict[int, Left] = {}  # by the ids of their iterators
_owners: dict[int, Any] = {}  # those iterators that allow no weak reference, so that no other object gets their ids


def copied(element: Any) -> Any:
    """Return an element that stays as it is if its source reuses its arrays."""
    return keras.tree.map_structure(_copied_part, element)


def _copied_part(part: Any) -> Any:
    if isinstance(part, np.ndarray):
        return part.copy()
    return part.clone() if hasattr(part, "detach") else part


class Backlog:
    """The elements of an iterator, from the time when they are taken until a fit has surely used them."""

    def __init__(self, iterator: Iterator[Any]) -> None:
        self.iterator = iterator
        self.left = _left.pop(id(iterator), Left())  # by an earlier fit; its elements come first
        self.taken: collections.deque[Any] = collections.deque()
        self.given = 0  # how many of those the feeder has had

    def elements(self) -> Iterator[Any]:
        while self._take():
            yield self.taken[-1]

    def _take(self) -> bool:
        if self.left.elements:
            self.taken.append(self.left.elements.popleft())
            return True
        count = len(self.taken)
        self.taken.extend(map(copied, itertools.islice(self.iterator, 1)))
        return len(self.taken) > count

    def give(self) -> None:
        """Count an element for the feeder. Keras repeats the first ones of an iterator that has ended."""
        self.given = min(self.given + 1, len(self.taken))

    def forget_given(self) -> None:
        """Forget the element that the feeder has just had."""
        if self.given > 0:
            self.given -= 1
            del self.taken[self.given]

    def keep_last(self, count: int) -> None:
        """Forget the elements that the feeder has had, apart from so many."""
        while self.given > max(count, 0):
            self.taken.popleft()
            self.given -= 1

    def first(self, count: int | None) -> list[Any]:
        """Return some or all of the elements, from the first one that is kept. They then count as given."""
        while (count is None or len(self.taken) < count) and self._take():
            pass
        elements = list(itertools.islice(self.taken, count))
        self.given = max(self.given, len(elements))
        return elements

    def leave(self, run: Path | None, first_step: int) -> None:
        """Keep the unused elements for as long as the iterator exists."""
        key, elements = id(self.iterator), self.taken + self.left.elements
        self.taken, self.left.elements = collections.deque(), collections.deque()
        if key in _left:  # it has served for both training and validation
            _left[key].elements += elements
        elif elements or run:
            _left[key] = Left(elements, run, first_step, max(self.given, 0))
            _forget_with(self.iterator)


def _forget_with(iterator: Iterator[Any]) -> None:
    for key in [key for key in _owners if sys.getrefcount(_owners[key]) <= 2]:  # the dictionary's and the argument
        del _owners[key]
        _left.pop(key, None)
    try:
        weakref.finalize(iterator, _left.pop, id(iterator), None)
    except TypeError:
        _owners[id(iterator)] = iterator
