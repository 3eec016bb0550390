"""Finds what a step only writes to. It stays in Python, and the step gets stand-ins that record their use."""

import collections
import contextlib
import functools
import inspect
import sys
import weakref
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import torchmetrics

from dlnode._refusals import require
from dlnode.lightning import _private
from dlnode.lightning._later import Later, Tape, calls_of
from dlnode.torch._frameworks._attributes import assigned
from dlnode.torch._names import Names, names_of

_OF_METRICS = "forward", "update", "compute", "reset", _private.SHARING_STATES
_BEFORE_ANY_STEP = "__init__", "setup", "configure_optimizers"
_FUNCTIONAL = "torchmetrics.functional", "torchmetrics.functional.classification"

_lists_of_modules = weakref.WeakKeyDictionary[Any, set[str]]()  # the names of those that have been empty


class Outside:
    """The logs, loggers, metrics and lists of outputs of a module, and of the callbacks that are traced with it."""

    def __init__(self, trainer: Any, callbacks: Sequence[Any]) -> None:
        module = trainer.lightning_module
        self._module, self._callbacks = module, callbacks
        kinds = torchmetrics.Metric, torchmetrics.MetricCollection
        self._metrics = {f"self.{name}": part for name, part in module.named_modules() if isinstance(part, kinds)}
        self._loggers = {f"trainer.loggers[{i}]": logger for i, logger in enumerate(trainer.loggers)}
        self._places = [*_lists(module, callbacks), *_functional_metrics(module)]
        self.targets: dict[str, Any] = {
            "self.log": functools.partial(_private.log_in_hook, module),
            "self.print": module.print,
            "the progress": _private.optimizer_progress(trainer),
            **self._metrics,
            **self._loggers,
            **{name: vars(owner)[attribute] for name, owner, attribute in self._places},
        }

    def loggers(self, tape: Tape) -> list[Later]:
        return [tape.later(name, is_inspectable=True) for name in self._loggers]

    def replaced_lists(self) -> list[str]:
        return [name for name, owner, key in self._places if vars(owner).get(key) is not self.targets[name]]

    @contextlib.contextmanager
    def recording(self, tape: Tape) -> Iterator[None]:
        """Put the stand-ins in their places."""
        module, places = self._module, [(owner, key, tape.later(name)) for name, owner, key in self._places]

        def log(method: str, /, *args: Any, **kwargs: Any) -> None:
            tape.later("self.log")(_private.running_hook(module), method, *args, **kwargs)

        def use_metric(name: str, method: str, /, *args: Any, **kwargs: Any) -> Any:
            return getattr(tape.later(name), method)(*args, **kwargs)

        logs = {method: functools.partial(log, method) for method in ("log", "log_dict")}
        with contextlib.ExitStack() as stack:
            stack.enter_context(assigned(module, print=tape.later("self.print")))
            for owner in module, *self._callbacks:
                stack.enter_context(assigned(owner, **logs))
            for name, metric in self._metrics.items():
                methods = {method: functools.partial(use_metric, name, method) for method in _OF_METRICS}
                stack.enter_context(assigned(metric, **methods))
                stack.enter_context(_deferring_states(metric, tape.later(name)))
            for owner, attribute, stand_in in places:
                stack.enter_context(assigned(owner, **{attribute: stand_in}))
            yield
            for owner, attribute, stand_in in places:
                remedy = "Use its methods, such as append, extend and clear"
                require(vars(owner).get(attribute) is stand_in, f"the step replaces the list {attribute}. {remedy}")


@contextlib.contextmanager
def _deferring_states(metric: Any, stand_in: Later) -> Iterator[None]:
    """Record each read and each assignment of a metric's state, at its place among the updates."""

    def deferred(name: str) -> property:
        return property(lambda _: getattr(stand_in, name), lambda _, value: setattr(stand_in, name, value))

    kind, names = type(metric), names_in_methods([metric])
    changed = (name for name in vars(metric) if name in names.changed or f".{name}" in names.assigned)
    members = {name: deferred(name) for name in (*_private.states_of(metric), *changed)}
    by_identity = {"__hash__": object.__hash__}  # the hash of a metric reads its states
    metric.__class__ = type(kind.__name__, (kind,), {**members, **by_identity})
    try:
        yield
    finally:
        metric.__class__ = kind


def logged(result: Mapping[str, Any]) -> dict[str, Any]:
    """Return the values that a step has logged, by their names, and its loss unless that is among them."""
    values: dict[str, Any] = {}
    for (_, method, *args), kwargs in calls_of(result, "self.log"):
        given = dict(zip(("name", "value") if method == "log" else ("dictionary",), args)) | kwargs
        named = {given.get("name"): given.get("value")} if method == "log" else given.get("dictionary")
        values |= named if isinstance(named, dict) else {}
    output = result["output"]
    loss = output.get("loss") if isinstance(output, dict) else output
    return values if any("loss" in str(name) for name in values) else {"loss": loss, **values}


def names_in_methods(owners: Sequence[Any]) -> Names:
    """Return those in the code of some objects that a step may run, apart from that of the frameworks."""
    libraries = "torch.", "torchmetrics.", *(f"{package}." for package in _private.PACKAGES)
    kinds = (kind for owner in owners for kind in type(owner).__mro__ if not kind.__module__.startswith(libraries))
    members = (member for kind in kinds for name, member in vars(kind).items() if name not in _BEFORE_ANY_STEP)
    functions = (member.fget if isinstance(member, property) else member for member in members)
    codes = (getattr(inspect.unwrap(each), "__code__", None) for each in functions if inspect.isfunction(each))
    names = [names_of(code) for code in codes if code]
    return Names._make(frozenset().union(*(each[i] for each in names)) for i in range(len(Names._fields)))


def note_empty_lists(module: Any) -> None:
    """Remember them before a sanity check fills them."""
    list(_lists(module, ()))


def _lists(module: Any, callbacks: Sequence[Any]) -> Iterator[tuple[str, Any, str]]:
    """Yield the name, the owner and the attribute of each list that collects outputs.

    Such a list begins empty. One that the methods only read is a setting, which the tracer watches.
    """
    known, names = _lists_of_modules.setdefault(module, set()), names_in_methods([module, *callbacks])
    settings = {name for name in names.attributes - names.changed if f".{name}" not in names.assigned}
    for prefix, owner in ("self", module), *((f"callbacks[{i}]", each) for i, each in enumerate(callbacks)):
        for attribute, value in vars(owner).items():
            name = f"{prefix}.{attribute}"
            has_been_empty = _is_empty(value) or name in known and isinstance(value, (list, collections.deque, dict))
            if has_been_empty and attribute not in settings:
                known.add(name)
                yield name, owner, attribute


def _is_empty(value: Any) -> bool:
    """Report whether something is an empty list, or a dictionary of such lists."""
    if isinstance(value, dict):
        return bool(value or getattr(value, "default_factory", None) is list) and all(map(_is_empty, value.values()))
    return isinstance(value, (list, collections.deque)) and not value


def _functional_metrics(module: Any) -> Iterator[tuple[str, Any, str]]:
    """Those of classification have no gradient, and they test their labels in ways that the nodes cannot."""
    for source in dict.fromkeys((*_FUNCTIONAL, *(kind.__module__ for kind in type(module).__mro__))):
        owner = sys.modules.get(source)
        for attribute, value in vars(owner).items() if owner else ():
            origin = getattr(value, "__module__", None) if callable(value) else None
            if str(origin).startswith(_FUNCTIONAL[1]) and not str(origin).endswith("hinge"):
                yield f"{source}.{attribute}", owner, attribute
