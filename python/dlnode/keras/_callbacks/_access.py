"""Notices when a hook first uses the values of some variables, so that those can be loaded only then."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from typing import Any

from dlnode.keras import _private


class Tripwire:
    """Calls a function just before any code reads or assigns one of some variables.

    While it is armed, each variable has a subclass of its own class, in which a property precedes the stored value.
    """

    def __init__(self, on_access: Callable[[], None]) -> None:
        self.on_access = on_access
        self.classes: dict[int, tuple[Any, type]] = {}  # of the objects that are armed, by their ids
        self.subclasses: dict[type, type] = {}

    @contextlib.contextmanager
    def watching(self) -> Iterator[None]:
        """Allow `arm` within a block, which ends disarmed."""
        with _private.noting_compiled_calls(self._trip):
            try:
                yield
            finally:
                self.disarm()

    @property
    def is_armed(self) -> bool:
        return bool(self.classes)

    def arm(self, variables: list[Any]) -> None:
        for owner, attribute in map(_private.storage, variables):
            if id(owner) not in self.classes:
                self.classes[id(owner)] = owner, type(owner)
                object.__setattr__(owner, "__class__", self._subclass(type(owner), attribute))

    def disarm(self) -> None:
        for owner, kind in self.classes.values():
            object.__setattr__(owner, "__class__", kind)
        self.classes = {}

    def _trip(self, owner: Any) -> None:
        if id(owner) in self.classes:
            self.disarm()
            with _private.outside_traces():
                self.on_access()

    def _subclass(self, kind: type, attribute: str) -> type:
        def read(owner: Any) -> Any:
            self._trip(owner)
            return getattr(owner, attribute)

        def write(owner: Any, value: Any) -> None:
            self._trip(owner)
            setattr(owner, attribute, value)

        if kind not in self.subclasses:
            self.subclasses[kind] = type(kind.__name__, (kind,), {"__slots__": (), attribute: property(read, write)})
        return self.subclasses[kind]
