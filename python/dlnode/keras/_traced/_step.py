"""What the backends have in common: the step that they trace, and their result."""

import contextlib
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple, Protocol

import keras

from dlnode._graph._functions import Function, Value
from dlnode._graph.hlo._convert import Converter
from dlnode._graph.hlo._dialect import Dialect
from dlnode._graph.hlo._module import Module
from dlnode._refusals import require
from dlnode.keras._private import is_built_in
from dlnode.keras._traced import _private
from dlnode.keras._traced._origins import Origins

Logs = dict[str, Any]
Runnable = Callable[[list[Any], list[Any]], tuple[list[Any], Logs]]  # (variables, batch) → (next variables, logs)


def _no_logs() -> contextlib.AbstractContextManager[Logs]:
    return contextlib.nullcontext({})


class Front(Protocol):
    """The leading layers of a model that have already run. A batch has a list of their results in place of x."""

    def symbolic_x(self) -> Any:
        """Return the symbolic inputs of the model."""

    def skipped(self, tensors: list[Any]) -> contextlib.AbstractContextManager[Any]:
        """Give an x for which the model continues from those results."""


@dataclass
class Step:
    """One call of a model's train_step or test_step."""

    model: Any
    kind: str  # "train" or "test"
    data: Any  # the batch, with a KerasTensor for each array
    origins: Origins
    front: Front | None
    follows_kernels: bool  # otherwise HLO is taken as it is, as in the stored runs of version 2
    watch: Callable[[], contextlib.AbstractContextManager[Logs]] = _no_logs  # surrounds the call, and adds logs
    is_mixed_precision: bool = False  # set by a call that meets a policy of 16 bits

    @property
    def method(self) -> str:
        return f"{self.kind}_step"

    @property
    def tensors(self) -> list[Any]:
        return [tensor for tensor in keras.tree.flatten(self.data) if tensor is not None]

    @property
    def symbolic_argument(self) -> Any:
        """The argument with which Keras builds the model."""
        if not self.front:
            return self.data
        return keras.utils.pack_x_y_sample_weight(self.front.symbolic_x(), *self.data[1:])

    @contextlib.contextmanager
    def argument(self, tensors: Sequence[Any]) -> Iterator[Any]:
        """Yield the argument of the step for the tensors of a batch. It is valid only within the block."""
        remaining = iter(tensors)
        leaves = [None if leaf is None else next(remaining) for leaf in keras.tree.flatten(self.data)]
        data = keras.tree.pack_sequence_as(self.data, leaves)
        if not self.front:
            yield data
            return
        with self.front.skipped(data[0]) as x:
            yield keras.utils.pack_x_y_sample_weight(x, *data[1:])

    @contextlib.contextmanager
    def running(self) -> Iterator[Logs]:
        """Surround the call of the model's method. The result has the logs of `watch` once the block has ended."""
        in_float32 = _private.intercepted(keras.DTypePolicy, "compute_dtype", self._compute_dtype)
        origin = f"{type(self.model).__name__}.{self.method}"
        try:
            with in_float32, self.origins.marking(), self.origins.scope(origin), self.watch() as logs:
                yield logs
        finally:
            _private.forget_losses(self.model)

    def final_logs(self, logs: Logs) -> Logs:
        """Return the logs that Keras reports if the epoch or evaluation ends with this step."""
        if is_built_in(getattr(self.model, self.method)):
            return logs
        results = flat_logs(self.model.get_metrics_result())
        return results if results.keys() == logs.keys() else logs

    def _compute_dtype(self, original: Callable[[Any], str], policy: Any) -> str:
        dtype = original(policy)
        if dtype not in ("float16", "bfloat16"):
            return dtype
        self.is_mixed_precision = True
        return "float32"


def flat_logs(logs: Any) -> Logs:
    """Return the result of a step as float32 tensors by name. As in Keras, nested dicts are merged."""
    require(logs is None or isinstance(logs, dict), f"it must return a dict of logs, not a {type(logs).__name__}")
    flat: Logs = {}
    for name, value in (logs or {}).items():
        if isinstance(value, dict):
            flat |= flat_logs(value)
        elif value is not None:
            flat[str(name)] = keras.ops.cast(keras.ops.convert_to_tensor(value), "float32")
    return flat


class Conversion(NamedTuple):
    """A step in the format: (variables..., batch tensors..., key) → (variables..., logs..., key).

    More inputs and outputs may precede the keys. Nothing needs them.
    """

    function: Function
    violations: dict[str, Value]  # by their messages
    has_half_types: bool


def from_hlo(step: Step, hlo: bytes, dialect: Dialect) -> Conversion:
    converter = Converter(Module(hlo), step.origins.of, dialect)
    return Conversion(*converter.entry(), converter.has_half_types)


class Trace(NamedTuple):
    """A step as its backend has traced it."""

    variables: list[Any]  # as Backend.identity returns them
    logs: list[str]
    convert: Callable[[], Conversion] | None  # None once it is converted
    unrepeatable: str | None = None  # the origin of an operation for which the framework draws other random numbers
    traced: Any = None  # of JAX, from which the check runs the step


class Backend(Protocol):
    """The module of a backend."""

    STEP_ERRORS: tuple[type[Exception], ...]  # with which a Runnable rejects a batch

    def named_scope(self, name: str) -> Any:
        """Return a context manager that adds a name to the metadata of operations."""

    def identity(self, variable: Any) -> Any:
        """Return the object that stands for a Keras variable in a Trace. It has the methods `numpy` and `assign`."""

    def dtype(self, name: str) -> str:
        """Return the type in which a step receives an array of a type."""

    def dense(self, gradient: Any) -> Any:
        """Return a gradient as an ordinary tensor. That of an embedding may be sparse."""

    def filled(self, gradient: Any, row: Any) -> Any:
        """Return a gradient of the same form, sparse or not, which repeats an array along its last axis."""

    def barrier(self, tensors: list[Any]) -> list[Any]:
        """Return some tensors through a barrier, which marks them as pooled within POOL_SCOPE."""

    def context(self) -> Any:
        """Return an object that compares equal only within the same function, loop body or branch of a trace."""

    def fixed_noise(self) -> contextlib.AbstractContextManager[None]:
        """Let `trace` and `runnable` draw equal random numbers, if need be from other distributions."""

    def build(self, step: Step) -> None:
        """Create the variables that `model.fit` creates before its first step."""

    def trace(self, step: Step) -> Trace:
        """Trace a step. No variable changes its value."""

    def runnable(self, step: Step, trace: Trace) -> Runnable:
        """Return a function that runs a traced step in the framework, on arrays. The variables keep their values."""
