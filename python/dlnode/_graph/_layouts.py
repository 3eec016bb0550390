"""A builder that keeps each tensor in the order in which it lies in memory, whatever order its user sees.

The kernels want images with their channels last, and PyTorch has them first. So a convolution is emitted between two
transposes. This builder moves each transpose behind the operations that follow it, until it meets its inverse. Pruning
then removes those that nothing reads.
"""

from collections.abc import Iterable, Sequence
from typing import Any

from dlnode._graph._functions import Builder, Op, Value

ELEMENTWISE = frozenset(
    "negate abs sign not floor ceil round_even sqrt rsqrt exp expm1 log log1p logistic tanh erf erfc sin cos tan "
    "is_finite convert bitcast select add subtract multiply divide remainder maximum minimum power atan2 and or xor "
    "shift_left shift_right_arithmetic equal not_equal less less_equal greater greater_equal".split()
)


def inverse(axes: Sequence[int]) -> list[int]:
    """Return the transpose that undoes another one."""
    return sorted(range(len(axes)), key=axes.__getitem__)


def pick[T](items: Sequence[T], indices: Iterable[int]) -> list[T]:
    return [items[index] for index in indices]


def memory_order(x: Value) -> list[int]:
    """Return the axes of a value, the outermost in memory first."""
    transpose = _made_by(x, "transpose")
    return inverse(transpose.attributes["axes"]) if transpose else list(range(x.rank))


def _made_by(x: Value, code: str) -> Op | None:
    return x.op if x.op and x.op.code == code else None


class Layouts(Builder):
    def op(self, code: str, args: Sequence[Value], dtype: str, shape: Sequence[int], **attributes: Any) -> Value:
        moved, makers = None, [arg.op and arg.op.code for arg in args]
        if code in ELEMENTWISE and makers.count("broadcast") == len(args):
            moved = self._before_broadcasts(code, args, dtype, shape)
        elif code == "slice":
            moved = self._part_of_concatenation(args[0], attributes["ranges"])
        if not moved and "transpose" in makers:
            moved = self._before_transpose(code, args, dtype, shape, attributes)
        return moved or self.emit(code, args, [Value(dtype, tuple(shape))], **attributes)[0]

    def _before_broadcasts(self, code: str, args: Sequence[Value], dtype: str, shape: Sequence[int]) -> Value | None:
        """Compute only along the axes on which an operand varies."""
        broadcasts = [op for arg in args if (op := _made_by(arg, "broadcast"))]
        axes = sorted({axis for op in broadcasts for axis in op.attributes["axes"]})
        if len(axes) == len(shape):
            return None
        small = pick(shape, axes)
        parts = [self.broadcast(op.args[0], small, list(map(axes.index, op.attributes["axes"]))) for op in broadcasts]
        return self.broadcast(self.op(code, parts, dtype, small), shape, axes)

    def _part_of_concatenation(self, x: Value, ranges: list[dict[str, int]]) -> Value | None:
        """Take a slice from the part that has it. Writes to the slices of a tensor would otherwise copy all of it."""
        whole = [{"start": 0, "limit": size, "stride": 1} for size in x.shape]
        cut = [axis for axis in range(x.rank) if ranges[axis] != whole[axis]]
        if not cut:
            return x
        joined, axis = _made_by(x, "concatenate"), cut[0]
        if not joined or cut != [joined.attributes["axis"]] or ranges[axis]["stride"] != 1:
            return None
        start, limit, parts = ranges[axis]["start"], ranges[axis]["limit"], []
        for part in joined.args:
            if max(start, 0) < min(limit, part.shape[axis]):
                parts.append(self.slice(part, axis, max(start, 0), min(limit, part.shape[axis])))
            start, limit = start - part.shape[axis], limit - part.shape[axis]
        return self.concatenate(parts, axis) if parts else None

    def _before_transpose(
        self, code: str, args: Sequence[Value], dtype: str, shape: Sequence[int], attributes: dict[str, Any]
    ) -> Value | None:
        """Apply an operation in the order in which its first transposed operand lies in memory."""
        leading = next(op for arg in args if (op := _made_by(arg, "transpose")))
        axes = leading.attributes["axes"]
        back = inverse(axes)
        if code == "reduce":
            kept = [axis for i, axis in enumerate(axes) if i not in attributes["axes"]]
            reduced = self.reduce(attributes["combiner"], leading.args[0], pick(axes, attributes["axes"]))
            return self.transpose(reduced, list(map(sorted(kept).index, kept)))
        is_free = all(_made_by(arg, "transpose") or _made_by(arg, "broadcast") for arg in args)
        if len(axes) < 3 and not is_free:  # neither order of a matrix is better
            return None
        if code in ("slice", "pad"):
            attributes = {name: pick(items, back) for name, items in attributes.items()}
        elif code == "concatenate":
            attributes = {"axis": axes[attributes["axis"]]}
        elif code not in ELEMENTWISE:
            return None
        args = [self.transpose(arg, back) if arg.rank else arg for arg in args]
        return self.transpose(Builder.op(self, code, args, dtype, pick(shape, back), **attributes), axes)

    def transpose(self, x: Value, axes: Sequence[int]) -> Value:
        if list(axes) == sorted(axes):
            return x
        shape = pick(x.shape, axes)
        if op := _made_by(x, "transpose"):
            return self.transpose(op.args[0], pick(op.attributes["axes"], axes))
        if op := _made_by(x, "broadcast"):
            return self.broadcast(op.args[0], shape, pick(inverse(axes), op.attributes["axes"]))
        long = [axis for axis in axes if x.shape[axis] != 1]
        return self._plain_reshape(x, shape) if long == sorted(long) else super().transpose(x, axes)

    def broadcast(self, x: Value, shape: Sequence[int], axes: Sequence[int]) -> Value:
        if op := _made_by(x, "broadcast"):
            return self.broadcast(op.args[0], shape, pick(axes, op.attributes["axes"]))
        return super().broadcast(x, shape, axes)

    def _plain_reshape(self, x: Value, shape: Sequence[int]) -> Value:
        earlier = _made_by(x, "reshape")
        return super().reshape(earlier.args[0] if earlier else x, shape)

    def reshape(self, x: Value, shape: Sequence[int]) -> Value:
        if x.shape == tuple(shape):
            return x
        x = op.args[0] if (op := _made_by(x, "reshape")) else x
        if (op := _made_by(x, "broadcast")) and not op.args[0].rank:
            return self.broadcast(op.args[0], shape, [])
        op = _made_by(x, "transpose")
        order = _order_after_reshape(x.shape, op.attributes["axes"], shape) if op and x.size else None
        if not op or not order:
            return self._plain_reshape(x, shape)
        return self.transpose(self._plain_reshape(op.args[0], pick(shape, order)), inverse(order))


def _order_after_reshape(old: Sequence[int], places: Sequence[int], new: Sequence[int]) -> list[int] | None:
    """Return the order of the new axes in memory, given the place of each old axis there.

    There is none unless the old axes that a reshape merges lie next to each other.
    """
    long = [place for place, size in zip(places, old) if size != 1]
    ranks, sizes = list(map(sorted(long).index, long)), [size for size in old if size != 1]
    first = end = 0  # the old axes of the present group
    old_elements = new_elements = 1
    keys = []  # for each new axis, where its group begins in memory
    for size in new:
        if old_elements == new_elements and size != 1:
            first = end
        new_elements *= size
        while old_elements < new_elements:
            if ranks[end] != ranks[first] + end - first:
                return None
            old_elements, end = old_elements * sizes[end], end + 1
        keys.append(ranks[first])
    return sorted(range(len(new)), key=keys.__getitem__)
