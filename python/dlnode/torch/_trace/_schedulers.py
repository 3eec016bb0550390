"""Finds the schedulers of an optimizer, which has no reference to them.

Only a search of all objects shows those that exist already, and that takes long beside a large dataset. So it is done
once for each optimizer. While a cluster is open, later schedulers are noted when they set their attributes.
"""

import contextlib
import gc
import itertools
import weakref
from collections.abc import Iterator
from typing import Any

import torch

from dlnode.torch._trace._reach import Scheduler, Snapshot

_known = weakref.WeakValueDictionary[int, Any]()  # all schedulers, by their ids
_searched = weakref.WeakValueDictionary[int, Any]()  # the optimizers for which that has been done, likewise
_users: set[object] = set()  # of `noting_new_schedulers`


@contextlib.contextmanager
def noting_new_schedulers() -> Iterator[None]:
    """Spare `schedulers_of` repeated searches within a block. The blocks of several clusters may overlap."""
    _users.add(user := object())
    Scheduler.__setattr__ = _set_and_note
    try:
        yield
    finally:
        _users.remove(user)
        if not _users:
            del Scheduler.__setattr__
            _searched.clear()


def schedulers_of(snapshot: Snapshot) -> list[Any]:
    """Return those of a step's optimizers. The source may step one that the step does not reach."""
    optimizers = {id(optimizer): optimizer for optimizer in snapshot.all(torch.optim.Optimizer)}
    if optimizers.keys() - _searched.keys():
        _search()
        _searched.update(optimizers if _users else {})
    own = (scheduler for scheduler in _known.values() if id(vars(scheduler).get("optimizer")) in optimizers)
    return list({id(scheduler): scheduler for scheduler in (*snapshot.all(Scheduler), *own)}.values())


def _search() -> None:
    kinds, pending = set(), [Scheduler]
    while pending:
        kinds.add(kind := pending.pop())
        pending += kind.__subclasses__()
    everything = gc.get_objects()
    for scheduler in itertools.compress(everything, map(kinds.__contains__, map(type, everything))):
        _known[id(scheduler)] = scheduler


def _set_and_note(scheduler: Any, name: str, value: Any) -> None:
    if name == "optimizer":
        _known[id(scheduler)] = scheduler
    super(Scheduler, scheduler).__setattr__(name, value)
