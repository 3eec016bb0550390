"""Tells quickly whether the Python state that a step reads has changed, and returns to an earlier moment of it."""

import gc
import hashlib
import itertools
import operator
import types
from typing import Any

import numpy as np
import torch

from dlnode.torch import _private
from dlnode.torch._trace._reach import Place, Scheduler, Snapshot, checksum, is_leaf, numbers_in, restore_all

_SMALL_ARRAY = 1 << 14  # bytes up to which an array of NumPy is compared for each batch
_SMALL_SET = 1 << 10  # members, likewise


def schedulers_of(snapshot: Snapshot) -> list[Any]:
    """Return those of a step's optimizers. The source may step one that the step does not reach."""
    optimizers, kinds, pending = set(map(id, snapshot.all(torch.optim.Optimizer))), set(), [Scheduler]
    while pending:
        kinds.add(kind := pending.pop())
        pending += kind.__subclasses__()
    everything = gc.get_objects() if optimizers else []
    found = itertools.compress(everything, map(kinds.__contains__, map(type, everything)))
    own = (scheduler for scheduler in found if id(vars(scheduler).get("optimizer")) in optimizers)
    return list({id(scheduler): scheduler for scheduler in (*snapshot.all(Scheduler), *own)}.values())


def watch_of(snapshot: Snapshot, names: frozenset[str] | None, lifted: frozenset[str]) -> Watch:
    """Return the part that code with some names can read, or else all. The numbers at the paths `lifted` may change."""
    watch: Watch | None = snapshot.latest_watch
    if not watch or (watch.names, watch.lifted) != (names, lifted):
        watch = snapshot.latest_watch = Watch(snapshot, names, lifted)
    return watch


class Watch:
    """The part of a snapshot that a step may read.

    Two parts with equal `signature` give the step the same trace, since their tensors differ at most in their values.
    """

    def __init__(self, snapshot: Snapshot, names: frozenset[str] | None, lifted: frozenset[str]) -> None:
        self.snapshot, self.names, self.lifted = snapshot, names, lifted
        self._holders = holders = snapshot.reached(names)
        places = [place for holder in holders for place in holder.places if place.path]
        self.numbers = [place for place in places if place.path in lifted and numbers_in(place.value)]
        with _private.ignoring_subclasses():
            self.descriptions = {place.path: self._describe(place) for place in places}
        self._sized = [holder.container for holder in holders if holder.is_whole]
        self._lengths = [holder.length for holder in holders if holder.is_whole]
        counted = (holder for holder in holders if holder.is_whole and not holder.is_named)
        self.descriptions |= {f"the length of {holder.path}": str(holder.length) for holder in counted}
        self.signature = hashlib.sha256(repr(sorted(self.descriptions.items())).encode()).digest()

        free = {place.path for place in self.numbers}
        fixed = [place for place in places if place.path not in free and place.is_assignable]
        in_dicts = [place for place in fixed if isinstance(place.container, dict)]
        self._dicts, self._keys = [place.container for place in in_dicts], [place.key for place in in_dicts]
        self._values = [place.value for place in in_dicts]
        self._others = [place for place in fixed if not isinstance(place.container, dict)]
        self._contents = [(place.value, held) for place in places if (held := _contents(place.value)) is not None]
        self._large_arrays = [place for place in places if isinstance(place.value, np.ndarray)]
        self._leaves = [place.value for place in places if isinstance(place.value, torch.nn.Parameter)]
        self._are_trained = self._read_trained()

    def _describe(self, place: Place) -> str:
        value = place.value
        if place.path in self.lifted and numbers_in(value):
            return f"numbers {[isinstance(x, (int, np.integer)) for x in numbers_in(value)]}"
        if isinstance(value, torch.Tensor) and not torch.nn.parameter.is_lazy(value):
            return f"{self.snapshot.path_of(value)} {value.dtype} {tuple(value.shape)} {_trained(value)}"
        if is_leaf(value) or isinstance(value, (torch.dtype, torch.device)):
            return repr(value)
        if (contents := _contents(value)) is not None:
            return f"{getattr(value, 'shape', '')} {hash(contents)}"
        if _is_code(value):
            return f"{getattr(value, '__qualname__', '')} {id(getattr(value, '__code__', None))}"
        return type(value).__name__

    def _read_trained(self) -> list[tuple[bool, int]]:
        with _private.ignoring_subclasses():
            return list(map(_trained, self._leaves))

    def is_current(self) -> bool:
        """Report quickly whether nothing but the lifted numbers has been assigned since the snapshot."""
        with _private.ignoring_subclasses():
            return (
                list(map(len, self._sized)) == self._lengths
                and all(map(operator.is_, map(dict.get, self._dicts, self._keys), self._values))
                and all(place.get() is place.value for place in self._others)
                and all(_contents(thing) == before for thing, before in self._contents)
                and self._read_trained() == self._are_trained
            )

    def changes(self, later: Watch) -> list[str]:
        """Return the paths at which a later part has another description. The most telling one is the first."""
        paths = {**self.descriptions, **later.descriptions}
        changed = [path for path in paths if self.descriptions.get(path) != later.descriptions.get(path)]
        return sorted(changed, key=lambda path: (path not in self.descriptions, len(path)))

    def replaced_tensors(self, later: Watch) -> list[str]:
        tensors = self.snapshot.tensors.items()
        return [path for path, x in tensors if path in self.descriptions and later.snapshot.tensors.get(path) is not x]

    def changed_arrays(self) -> list[str]:
        """Return the paths of the arrays of NumPy that are too large for `is_current`, and have other values now."""
        snapshot, large = self.snapshot, (place for place in self._large_arrays if _contents(place.value) is None)
        return [p.path for p in large if checksum(p.value) != snapshot.progress.get(snapshot.path_of(p.value))]

    def restore(self) -> None:
        restore_all(self._holders, self.names)


def _contents(value: Any) -> Any:
    """Return a copy of what a small array or set holds, or else None. These change without an assignment."""
    if isinstance(value, np.ndarray) and value.nbytes <= _SMALL_ARRAY and value.dtype != object:
        return value.tobytes()
    return frozenset(value) if isinstance(value, set) and len(value) <= _SMALL_SET else None


def _trained(tensor: torch.Tensor) -> tuple[bool, int]:
    return tensor.requires_grad, _private.count_hooks(tensor)


def _is_code(value: Any) -> bool:
    return isinstance(value, (types.FunctionType, types.BuiltinFunctionType, types.MethodType, type))


class Moment:
    """The Python state that a step may read, between two batches."""

    def __init__(self, watch: Watch, schedulers: list[Any]) -> None:
        self.watch = watch
        self._numbers = [place.get() for place in watch.numbers]
        self._schedulers = [(scheduler, dict(vars(scheduler))) for scheduler in schedulers]

    def restore(self, present: Watch | None = None) -> None:
        """`present` describes the state now, if that is known."""
        if self.watch is not present:
            self.watch.restore()
        for place, value in zip(self.watch.numbers, self._numbers):
            place.set(value)
        for scheduler, attributes in self._schedulers:
            vars(scheduler).clear()
            vars(scheduler).update(attributes)

    def changed_numbers(self) -> list[str]:
        """Return the paths of the schedulers and the lifted numbers that have changed since."""
        stepped = [s for s, before in self._schedulers if any(vars(s).get(k) is not v for k, v in before.items())]
        numbers = [place.path for place, value in zip(self.watch.numbers, self._numbers) if place.get() != value]
        return [*(self.watch.snapshot.path_of(s) or f"its {type(s).__name__}" for s in stepped), *numbers]
