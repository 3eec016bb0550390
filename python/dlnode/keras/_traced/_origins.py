"""Finds the layer, loss, metric or optimizer from which an operation or an error comes.

During a trace each of these runs in a numbered name scope, which both backends copy into the metadata of HLO.
"""

import contextlib
import re
from collections.abc import Callable, Iterator
from typing import Any

import keras

from dlnode.keras._private import is_built_in
from dlnode.keras._traced import _private

_SCOPE = "dlnode_origin_{}_"
_SCOPES = re.compile(_SCOPE.format(r"(\d+)"))
_LONGEST = 120  # characters of an origin


class Origins:
    def __init__(self, named_scope: Callable[[str], Any]) -> None:
        self.named_scope = named_scope
        self.numbers: dict[str, int] = {}  # of the origins, in the order of their first use
        self.failed = ""  # the innermost origin that the latest exception has left
        self.optimizers: list[Any] = []  # all that have applied gradients

    def of(self, scope: str) -> str:
        """Return the innermost origin in the name of an operation, or ""."""
        numbers = _SCOPES.findall(scope)
        return list(self.numbers)[int(numbers[-1])] if numbers else ""

    @contextlib.contextmanager
    def marking(self) -> Iterator[None]:
        """Run the parts of all models in their name scopes."""
        methods = [
            (keras.Layer, "__call__", self._call_part),
            (keras.Loss, "__call__", self._call_part),
            (keras.Metric, "update_state", self._call_part),
            (keras.Metric, "result", self._call_part),
            (keras.Model, "compute_loss", self._call_method),
            (keras.Model, "compute_metrics", self._call_method),
            (_private.BaseOptimizer, "apply", self._call_optimizer),
            (_private.BaseOptimizer, "stateless_apply", self._call_optimizer),
        ]
        with contextlib.ExitStack() as stack:
            for method in methods:
                stack.enter_context(_private.intercepted_in_subclasses(*method))
            yield

    @contextlib.contextmanager
    def scope(self, origin: str) -> Iterator[None]:
        number = self.numbers.setdefault(origin[:_LONGEST], len(self.numbers))
        self.failed = ""
        try:
            with self.named_scope(_SCOPE.format(number)):
                yield
        except Exception:
            self.failed = self.failed or origin
            raise

    def _call_part(self, method: Callable[..., Any], part: Any, /, *args: Any, **kwargs: Any) -> Any:
        is_container = isinstance(part, _private.CONTAINERS)
        with contextlib.nullcontext() if is_container else self.scope(_describe(part)):
            return method(part, *args, **kwargs)

    def _call_method(self, method: Callable[..., Any], model: Any, /, *args: Any, **kwargs: Any) -> Any:
        with self.scope(f"{type(model).__name__}.{method.__name__}"):
            return method(model, *args, **kwargs)

    def _call_optimizer(self, method: Callable[..., Any], optimizer: Any, /, *args: Any, **kwargs: Any) -> Any:
        if optimizer not in self.optimizers:
            self.optimizers.append(optimizer)
        return self._call_part(method, optimizer, *args, **kwargs)


def _describe(part: Any) -> str:
    """Return the class of a part, with the user's name or function if it has one.

    A name that Keras has generated depends on what else the process has built, so it must not get into a program.
    """
    kind = type(part).__name__
    function = _private.wrapped_function(part) if is_built_in(type(part)) else None
    if function and kind in ("Lambda", "LossFunctionWrapper", "MeanMetricWrapper"):
        noun = "layer" if kind == "Lambda" else "loss" if isinstance(part, keras.Loss) else "metric"
        return f"the {noun} {getattr(function, '__name__', type(function).__name__)}"
    is_generated = _letters(part.name) == _letters(kind)
    return kind if is_generated else f"{kind} {part.name!r}"


def _letters(name: str) -> str:
    return re.sub("[^a-z]", "", name.lower())
