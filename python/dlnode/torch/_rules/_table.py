"""The table of rules.

A rule gets the type and the shape of the result, or a list of these, and then the arguments of its operator. Tensors
are arrays. The recorder fills in the defaults, drops options such as `dtype`, and converts the result to its type.
"""

from collections.abc import Callable, Sequence
from typing import Any

from dlnode._graph._arrays import Array
from dlnode._graph._functions import UNSUPPORTED, Op, Unsupported, Value
from dlnode._graph._layouts import Layouts
from dlnode.torch._rules import _remedies

Rule = Callable[..., Any]

RULES: dict[str, Rule | None] = {}  # by "operator" or "operator.overload"; None leaves an overload to PyTorch
NOISE: dict[str, Rule] = {}  # likewise; these get a Generator first
COMPLEX: dict[str, Rule] = {}  # likewise, if a tensor is complex; see _complex

BATCH, RANDOM, VARIABLE, NUMBER, POOLED = 1, 2, 4, 8, 16  # what a value may depend on


class Graph(Layouts):
    """The builder of a step. It knows what each value depends on."""

    def __init__(self) -> None:
        super().__init__()
        self.sources: dict[Value, int] = {}
        self.violations: dict[str, Value] = {}  # by the message with which a run fails unless they are 0

    def input(self, dtype: str, shape: Sequence[int], source: int) -> Value:
        value = Value(dtype, tuple(shape))
        self.sources[value] = source
        return value

    def emit(self, code: str, args: Sequence[Value], results: list[Value], *rest: Any, **named: Any) -> list[Value]:
        sources = 0
        for arg in args:
            sources |= self.sources[arg]
        for result in results:
            self.sources[result] = sources
        return super().emit(code, args, results, *rest, **named)


def rule[R: Rule](names: str, table: dict[str, Any] = RULES) -> Callable[[R], R]:
    def register(function: R) -> R:
        table.update(dict.fromkeys(names.split(), function))
        return function

    return register


def forbid(condition: Array, message: str) -> None:
    """Let the run fail if any element is true, where PyTorch raises an error."""
    graph = condition.b
    assert isinstance(graph, Graph), "only a step has assertions, and not the body of a loop"
    if not graph.sources[condition.value]:  # PyTorch has just checked these constants
        return
    count, message = condition.astype("float32").sum(), f"{graph.origin}: {message}"
    earlier = graph.violations.get(message)
    graph.violations[message] = (count + count.of(earlier) if earlier else count).value


def unsupported(out: Array, what: str, *operands: Array, remedy: str = "") -> Array:
    """Return a result that the format cannot compute. That is an obstacle only if the step needs it."""
    args, reason = [x.value for x in operands], Unsupported(what, remedy or _remedies.for_missing("")).reason
    return out.of(out.b.op(UNSUPPORTED, args, out.dtype, out.shape, reason=reason))


def producer(x: Array) -> Op:
    assert x.value.op, "it is no input"
    return x.value.op


def axes_of(x: Array, dim: int | Sequence[int] | None) -> list[int]:
    """Return the axes that a reduction names. None or an empty list means all."""
    axes = [dim] if isinstance(dim, int) else dim or range(x.rank)
    return sorted(axis % x.rank for axis in axes) if x.rank else []


def with_axis(x: Array) -> Array:
    """PyTorch lets a scalar have the axis 0."""
    return x if x.rank else x.reshape([1])
