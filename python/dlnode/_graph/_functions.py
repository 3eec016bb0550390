"""Functions in dlnode's format, which the Go package internal/compute/program defines: their types and a builder."""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np

# The element type of the format for each type that a step may have.
TYPES = {name: name for name in "bool int8 int32 int64 uint8 uint32 uint64 float32 float64".split()}
TYPES |= {"float16": "float32", "bfloat16": "float32", "int16": "int32", "uint16": "uint32"}

# An operation POOL marks a gradient: in a job that pools batches, its result is the sum of its operand over them. A
# front end creates it by an optimization barrier in this name scope.
POOL = "pool"
POOL_SCOPE = "dlnode_pooled"

UNSUPPORTED = "unsupported"  # the code of an operation that the format lacks; its attribute `reason` says why

_PREDICATES = {"equal", "not_equal", "less", "less_equal", "greater", "greater_equal", "is_finite"}
_LOGICAL = {"add": "or", "maximum": "or", "multiply": "and", "minimum": "and"}


class Unsupported(Exception):
    """The format cannot express an instruction. That is an obstacle only if the step needs its result."""

    def __init__(self, what: str, advice: str = "") -> None:
        self.reason = f"{what} cannot be traced" + (f". {advice}" if advice else "")
        super().__init__(self.reason)


_STATIC: dict[int, Value] = {}  # the lengths of most values


class Value:
    __slots__ = "dtype", "lengths", "op", "shape"

    def __init__(self, dtype: str, shape: tuple[int, ...]) -> None:
        self.dtype, self.shape = dtype, shape
        self.op: Op | None = None  # that defines it; None for an input
        self.lengths = _STATIC  # of axes that are dynamic; see _dynamic. Values share these, so they never change

    def __repr__(self) -> str:
        return f"Value(dtype={self.dtype!r}, shape={self.shape!r})"

    @property
    def rank(self) -> int:
        return len(self.shape)

    @property
    def size(self) -> int:
        return math.prod(self.shape)

    @property
    def is_float(self) -> bool:
        return self.dtype.startswith("float")

    def like(self) -> Value:
        """Return a new value of the same type and static shape."""
        return Value(self.dtype, self.shape)


@dataclass(eq=False, slots=True)
class Op:
    code: str
    args: list[Value]
    results: list[Value]
    origin: str
    attributes: dict[str, Any]  # by their names in JSON; `data` is an array
    bodies: Sequence[Function]


@dataclass
class Function:
    inputs: list[Value]
    ops: list[Op]
    outputs: list[Value]


def for_type(code: str, dtype: str) -> str:
    """Return the code that computes an operation for a type. The format has no arithmetic on booleans."""
    return _LOGICAL.get(code, code) if dtype == "bool" else code


def identity(combiner: str, dtype: str) -> Any:
    """Return the scalar with which a combiner changes nothing."""
    if combiner in ("maximum", "minimum"):
        limits = (-np.inf, np.inf) if dtype.startswith("float") else (np.iinfo(dtype).min, np.iinfo(dtype).max)
        return np.array(limits[combiner == "minimum"], dtype)
    return ~np.zeros((), dtype) if combiner == "and" else np.array(combiner == "multiply", dtype)


class Builder:
    """Appends operations to a function. It omits those that would change nothing."""

    def __init__(self, origin: str = "") -> None:
        self.ops: list[Op] = []
        self.origin = origin  # of the next operations

    def emit(
        self, code: str, args: Sequence[Value], results: list[Value], bodies: Sequence[Function] = (), **attributes: Any
    ) -> list[Value]:
        """Append an operation that defines some new values."""
        op = Op(code, list(args), results, self.origin, attributes, bodies)
        for result in results:
            result.op = op
        self.ops.append(op)
        return results

    def op(self, code: str, args: Sequence[Value], dtype: str, shape: Sequence[int], **attributes: Any) -> Value:
        """Append an operation with one result."""
        return self.emit(code, args, [Value(dtype, tuple(shape))], **attributes)[0]

    def constant(self, elements: Any, dtype: str) -> Value:
        array = np.array(elements, dtype, order="C")
        if array.size > 1 and ((bits := array.reshape(-1).view(f"u{array.itemsize}")) == bits[0]).all():
            return self.broadcast(self.constant(array.flat[0], dtype), array.shape, [])
        return self.op("constant", [], dtype, array.shape, data=array)

    def full(self, element: float, dtype: str, shape: Sequence[int]) -> Value:
        return self.broadcast(self.constant(element, dtype), shape, [])

    def iota(self, dtype: str, shape: Sequence[int], axis: int) -> Value:
        return self.op("iota", [], dtype, shape, axis=axis)

    def apply(self, code: str, *args: Value | float) -> Value:
        """Append an element-wise operation. Scalars are broadcast, and numbers get the type of the last value."""
        values = [arg for arg in args if isinstance(arg, Value)]
        dtype = values[-1].dtype
        shape = max([value.shape for value in values], key=len)
        operands = [arg if isinstance(arg, Value) else self.constant(arg, dtype) for arg in args]
        operands = [operand if operand.shape else self.broadcast(operand, shape, []) for operand in operands]
        return self.op(for_type(code, dtype), operands, "bool" if code in _PREDICATES else dtype, shape)

    def convert(self, x: Value, dtype: str) -> Value:
        return x if x.dtype == dtype else self.op("convert", [x], dtype, x.shape)

    def bitcast(self, x: Value, dtype: str) -> Value:
        return x if x.dtype == dtype else self.op("bitcast", [x], dtype, x.shape)

    def reshape(self, x: Value, shape: Sequence[int]) -> Value:
        return x if x.shape == tuple(shape) else self.op("reshape", [x], x.dtype, shape)

    def transpose(self, x: Value, axes: Sequence[int]) -> Value:
        if list(axes) == sorted(axes):
            return x
        return self.op("transpose", [x], x.dtype, [x.shape[axis] for axis in axes], axes=list(axes))

    def reverse(self, x: Value, axes: Sequence[int]) -> Value:
        return self.op("reverse", [x], x.dtype, x.shape, axes=sorted(axes)) if axes else x

    def broadcast(self, x: Value, shape: Sequence[int], axes: Sequence[int]) -> Value:
        """Repeat x, whose axis i becomes axes[i]. As in HLO, the axes may have any order, and those of size 1 grow."""
        if not x.shape and not axes:
            return self.op("broadcast", [x], x.dtype, shape, axes=[]) if shape else x
        kept = [i for i, axis in enumerate(axes) if x.shape[i] == shape[axis]]
        x = self.reshape(x, [x.shape[i] for i in kept])
        axes = [axes[i] for i in kept]
        x = self.transpose(x, sorted(range(x.rank), key=axes.__getitem__))
        return x if x.rank == len(shape) else self.op("broadcast", [x], x.dtype, shape, axes=sorted(axes))

    def slice(self, x: Value, axis: int, start: int, limit: int) -> Value:
        ranges = [{"start": 0, "limit": size, "stride": 1} for size in x.shape]
        ranges[axis] = {"start": start, "limit": limit, "stride": 1}
        return self.op("slice", [x], x.dtype, [part["limit"] - part["start"] for part in ranges], ranges=ranges)

    def concatenate(self, parts: Sequence[Value], axis: int) -> Value:
        shape = list(parts[0].shape)
        shape[axis] = sum(part.shape[axis] for part in parts)
        return parts[0] if len(parts) == 1 else self.op("concatenate", parts, parts[0].dtype, shape, axis=axis)

    def reduce(self, combiner: str, x: Value, axes: Sequence[int]) -> Value:
        shape = [size for axis, size in enumerate(x.shape) if axis not in axes]
        return self.op("reduce", [x], x.dtype, shape, combiner=combiner, axes=sorted(axes)) if axes else x
