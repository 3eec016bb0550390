"""Values with NumPy's operators and broadcasting, so that a formula can be written as such."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Union

import numpy as np

from dlnode._graph._functions import Builder, Function, Value

Operand = Union["Array", float]

_PROMOTION = "bool uint8 int8 int32 uint32 int64 uint64 float32 float64".split()


def _operator(code: str, is_reflected: bool = False) -> Callable[[Array, Operand], Array]:
    def method(self: Array, other: Operand) -> Array:
        return apply(code, other, self) if is_reflected else apply(code, self, other)

    return method


@dataclass(eq=False, slots=True)
class Array:
    b: Builder
    value: Value

    __add__, __radd__ = _operator("add"), _operator("add", True)
    __sub__, __rsub__ = _operator("subtract"), _operator("subtract", True)
    __mul__, __rmul__ = _operator("multiply"), _operator("multiply", True)
    __truediv__, __rtruediv__ = _operator("divide"), _operator("divide", True)
    __lt__, __le__ = _operator("less"), _operator("less_equal")
    __gt__, __ge__ = _operator("greater"), _operator("greater_equal")
    __and__, __or__ = _operator("and"), _operator("or")
    equal, not_equal = _operator("equal"), _operator("not_equal")
    at_least, at_most = _operator("maximum"), _operator("minimum")

    def __neg__(self) -> Array:
        return apply("negate", self)

    @property
    def shape(self) -> tuple[int, ...]:
        return self.value.shape

    @property
    def dtype(self) -> str:
        return self.value.dtype

    @property
    def rank(self) -> int:
        return self.value.rank

    @property
    def size(self) -> int:
        return self.value.size

    def of(self, value: Value) -> Array:
        """Return another value of the same builder."""
        return Array(self.b, value)

    def op(self, code: str, others: Sequence[Array], shape: Sequence[int], dtype: str = "", **attributes: Any) -> Array:
        """Append an operation whose first operand this is."""
        args = [self.value, *(other.value for other in others)]
        return self.of(self.b.op(code, args, dtype or self.dtype, shape, **attributes))

    def constant(self, elements: Any, dtype: str = "") -> Array:
        """As in C, a number that the type cannot hold overflows."""
        with np.errstate(over="ignore", invalid="ignore"):
            array = np.asarray(elements).astype(dtype or self.dtype)
        return self.of(self.b.constant(array, dtype or self.dtype))

    def filled(self, x: Operand) -> Array:
        """Return a number or an array with the type and the shape of this one."""
        if isinstance(x, Array) and x.value.dtype == self.value.dtype and x.value.shape == self.value.shape:
            return x
        return (x.astype(self.dtype) if isinstance(x, Array) else self.constant(x)).broadcast_to(self.shape)

    def positions(self, axis: int, dtype: str = "int32") -> Array:
        """Return the index of each element along an axis."""
        return self.of(self.b.iota(dtype, [self.shape[axis]], 0)).spread(self.shape, [axis])

    def astype(self, dtype: str) -> Array:
        return self.of(self.b.convert(self.value, dtype))

    def reshape(self, shape: Sequence[int]) -> Array:
        return self.of(self.b.reshape(self.value, shape))

    def transpose(self, axes: Sequence[int]) -> Array:
        return self.of(self.b.transpose(self.value, axes))

    def move_axis(self, source: int, target: int) -> Array:
        axes = [axis for axis in range(self.rank) if axis != source % self.rank]
        axes.insert(target % self.rank, source % self.rank)
        return self.transpose(axes)

    def spread(self, shape: Sequence[int], axes: Sequence[int]) -> Array:
        """Repeat the array, whose axis i becomes axes[i]."""
        return self.of(self.b.broadcast(self.value, shape, axes))

    def broadcast_to(self, shape: Sequence[int]) -> Array:
        return self if self.shape == tuple(shape) else self.spread(shape, range(len(shape) - self.rank, len(shape)))

    def part(self, axis: int, start: int, limit: int) -> Array:
        return self.of(self.b.slice(self.value, axis, start, limit))

    def reduce(self, combiner: str, axes: Sequence[int]) -> Array:
        return self.of(self.b.reduce(combiner, self.value, axes))

    def sum(self, axes: Sequence[int] | None = None) -> Array:
        return self.reduce("add", range(self.rank) if axes is None else axes)

    def mean(self, axes: Sequence[int]) -> Array:
        return self.sum(axes) / int(np.prod([self.shape[axis] for axis in axes]))

    def repeating(self, reduced: Array, axes: Sequence[int]) -> Array:
        """Return the result of a reduction along some axes in the shape of this array."""
        kept = [axis for axis in range(self.rank) if axis not in axes]
        return reduced.reshape([self.shape[axis] for axis in kept]).spread(self.shape, kept)

    def dot(self, other: Array, left: int, right: int, batch: int = 0) -> Array:
        """Contract one axis of each operand. Both begin with some batch axes."""
        shape = [size for axis, size in enumerate(self.shape) if axis != left]
        shape += [size for axis, size in enumerate(other.shape) if axis != right and axis >= batch]
        axes = {"left_batch": [*range(batch)], "right_batch": [*range(batch)], "left_sum": [left], "right_sum": [right]}
        return self.op("dot", [other], shape, dot=axes)


def common_type(*operands: Operand) -> str:
    """Return the widest type of the arrays, unless a number is of a wider kind."""
    dtypes = {x.value.dtype for x in operands if isinstance(x, Array)}
    if dtypes == {"float32"}:
        return "float32"
    dtype = "int32" if dtypes == {"uint8", "int8"} else max(dtypes, key=_PROMOTION.index)
    if not dtype.startswith("float") and any(isinstance(x, float) for x in operands):
        return "float32"
    return "int64" if dtype == "bool" and any(type(x) is int for x in operands) else dtype


def _alike(operands: Sequence[Operand], dtype: str, like: Array, shape: Sequence[int]) -> list[Value]:
    target = Array(like.b, Value(dtype, tuple(shape)))
    return [target.filled(x).value for x in operands]


def _common_shape(arrays: list[Array]) -> tuple[int, ...]:
    shapes = {x.value.shape for x in arrays}
    return shapes.pop() if len(shapes) == 1 else np.broadcast_shapes(*shapes)


def apply(code: str, *operands: Operand) -> Array:
    """Append an element-wise operation."""
    arrays = [x for x in operands if isinstance(x, Array)]
    first, shape = arrays[0], _common_shape(arrays)
    return first.of(first.b.apply(code, *_alike(operands, common_type(*operands), first, shape)))


def where(mask: Array, x: Operand, y: Operand) -> Array:
    """At least one of x and y must be an array."""
    shape = _common_shape([part for part in (mask, x, y) if isinstance(part, Array)])
    choices = _alike([x, y], common_type(x, y), mask, shape)
    return mask.of(mask.b.apply("select", mask.broadcast_to(shape).value, *choices))


def concatenate(parts: Sequence[Array], axis: int) -> Array:
    filled = [part for part in parts if part.shape[axis]] or parts[:1]
    return parts[0].of(parts[0].b.concatenate([part.value for part in filled], axis))


Cell = Callable[[list[Array], list[Array], list[Array]], tuple[list[Array], list[Array]]]


def scan(
    cell: Cell, carry: list[Array], series: list[Array], fixed: list[Array], is_reversed: bool
) -> tuple[list[Array], list[Array]]:
    """Apply `cell(carry, rows, fixed) -> (carry, rows)` along axis 0 of some series, in a loop.

    Return the last carry, and the stacks of the new rows.
    """
    b, length = carry[0].b, series[0].shape[0]
    body = Builder(b.origin)
    given = [b.constant(0, "int32"), *(x.value for x in [*fixed, *series, *carry])]
    inputs = [value.like() for value in given]
    counter, *inner = (Array(body, value) for value in inputs)
    time, zero = length - 1 - counter if is_reversed else counter, counter.constant(0)
    kept = inner[: -len(carry)]

    def row_of(x: Array) -> Array:
        return x.op("dynamic_slice", [time, *[zero] * (x.rank - 1)], (1, *x.shape[1:])).reshape(x.shape[1:])

    def with_row(stack: Array, row: Array) -> Array:
        return stack.op("dynamic_update_slice", [row.reshape((1, *row.shape)), time, *[zero] * row.rank], stack.shape)

    after, rows = cell(inner[-len(carry) :], list(map(row_of, kept[len(fixed) :])), kept[: len(fixed)])
    stacks = [Array(body, Value(row.dtype, (length, *row.shape))) for row in rows]
    outputs = [counter + 1, *kept, *after, *map(with_row, stacks, rows)]
    given += [b.full(0, stack.dtype, stack.shape) for stack in stacks]

    test, state = Builder(b.origin), [value.like() for value in given]
    condition = Function(state, test.ops, [test.apply("less", state[0], length)])
    step = Function([*inputs, *(stack.value for stack in stacks)], body.ops, [x.value for x in outputs])
    results = b.emit("while", given, [value.like() for value in given], [condition, step], bound=length)
    arrays = [Array(b, value) for value in results[1 + len(kept) :]]
    return arrays[: len(carry)], arrays[len(carry) :]
