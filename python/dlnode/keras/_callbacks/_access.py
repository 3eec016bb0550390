"""Notices when some code first uses the values of some variables, so that those can be loaded or refused then."""

import contextlib
from collections.abc import Callable, Iterator
from typing import Any

from dlnode.keras import _private
from dlnode.keras._callbacks._logs import is_served

_STALE = (
    "a callback uses a variable of a metric, but the nodes report only the result() of a translated model's metrics. "
    "Use that, or reach the variable through model.metrics_variables, so that the step is traced"
)


class Tripwire:
    """Calls a function just before any code reads or assigns one of some variables, unless it `ignores` that use.

    While it is armed, each variable has a subclass of its own class, in which a property precedes the stored value.
    It stays armed until the function disarms it.
    """

    def __init__(self, on_access: Callable[[], None], ignores: Callable[[Any], bool] | None = None) -> None:
        self.on_access, self.ignores = on_access, ignores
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
        if id(owner) in self.classes and not (self.ignores and self.ignores(owner)):
            with _private.outside_traces():
                self.on_access()

    def _subclass(self, kind: type, attribute: str) -> type:
        def read(owner: Any) -> Any:
            self._trip(owner)
            return vars(owner)[attribute]

        def write(owner: Any, value: Any) -> None:
            self._trip(owner)
            vars(owner)[attribute] = value

        if kind not in self.subclasses:
            self.subclasses[kind] = type(kind.__name__, (kind,), {"__slots__": (), attribute: property(read, write)})
        return self.subclasses[kind]


class StaleMetrics:
    """Keeps hooks from the variables of the metrics whose results the nodes have reported, since those are outdated."""

    def __init__(self, model: Any) -> None:
        self.model = model
        self.metrics: dict[int, Any] = {}  # by the ids of the objects that store their variables
        self.tripwire = Tripwire(self._refuse, self._is_harmless)

    @contextlib.contextmanager
    def guarding(self) -> Iterator[None]:
        metrics = [*self.model.metrics, *(logged.metric for logged in _private.logged_metrics(self.model))]
        pairs = [(variable, metric) for metric in filter(is_served, metrics) for variable in metric.variables]
        self.metrics = {id(_private.storage(variable)[0]): metric for variable, metric in pairs}
        self.tripwire.arm([variable for variable, _ in pairs])
        try:
            yield
        finally:
            self.tripwire.disarm()

    def _is_harmless(self, owner: Any) -> bool:
        """A metric that was reset is current again."""
        return not is_served(self.metrics[id(owner)]) or _private.is_saving_or_looping()

    def _refuse(self) -> None:
        raise RuntimeError(_STALE)
