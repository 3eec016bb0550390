"""Expresses triangular systems and the decompositions LU, QR and Cholesky by loops over the rows or columns.

The frameworks compute inverses, determinants and all their gradients from these. The last two axes of a tensor are a
matrix, and the results have the layouts and signs of LAPACK.
"""

from collections.abc import Callable, Sequence

from dlnode._graph._functions import Builder, Function, Value

_ROWS, _COLUMNS = -2, -1


def transposed(b: Builder, a: Value) -> Value:
    return b.transpose(a, [*range(a.rank - 2), a.rank - 1, a.rank - 2])


def cholesky(b: Builder, a: Value, is_lower: bool) -> Value:
    """Return the factor, given one triangle of a matrix. Unless that is positive definite, the triangle is all NaN."""

    def eliminate(b: Builder, k: Value, a: Value) -> list[Value]:
        column = _line(b, a, _COLUMNS, k)
        column = b.apply("divide", column, b.apply("sqrt", _line(b, column, _ROWS, k)))
        rest = b.apply("subtract", a, b.apply("multiply", column, transposed(b, column)))
        return [_by_position(b, _COLUMNS, k, a, column, rest)]

    (factor,) = _repeat(b, a.shape[-1], eliminate, [a if is_lower else transposed(b, a)])
    last = b.constant(a.shape[-1] - 1, "int32")
    corner = _line(b, _line(b, factor, _COLUMNS, last), _ROWS, last)  # a NaN anywhere has spread to it
    factor = b.apply("select", b.apply("equal", corner, corner), factor, corner)
    is_kept = b.apply("greater_equal", _positions(b, a, _ROWS), _positions(b, a, _COLUMNS))
    factor = b.apply("select", is_kept, factor, 0)
    return factor if is_lower else transposed(b, factor)


def solve_triangular(
    b: Builder, a: Value, y: Value, *, is_left: bool, is_lower: bool, is_transposed: bool, has_unit_diagonal: bool
) -> Value:
    """Return the x for which a·x, or else x·a, is y. Only one triangle of `a` is read."""
    if is_transposed == is_left:
        a, is_lower = transposed(b, a), not is_lower
    size = a.shape[-1]

    def substitute(b: Builder, step: Value, x: Value, a: Value) -> list[Value]:
        k = step if is_lower else b.apply("subtract", size - 1, step)
        column, row = _line(b, a, _COLUMNS, k, x), _line(b, x, _ROWS, k)
        if not has_unit_diagonal:
            row = b.apply("divide", row, _line(b, column, _ROWS, k))
        rest = b.apply("subtract", x, b.apply("multiply", column, row))
        return [_by_position(b, _ROWS, k, x, row, rest) if is_lower else _by_position(b, _ROWS, k, rest, row, x), a]

    x, _ = _repeat(b, size, substitute, [y if is_left else transposed(b, y), a])
    return x if is_left else transposed(b, x)


def lu(b: Builder, a: Value) -> list[Value]:
    """Return both factors in one matrix, and for each row the number, from 1, of that with which it was swapped."""

    def eliminate(b: Builder, k: Value, a: Value, swaps: Value) -> list[Value]:
        rows = _positions(b, a, _ROWS)
        sizes = b.apply("select", b.apply("less", rows, k), -1, b.apply("abs", _line(b, a, _COLUMNS, k)))
        best = b.op("argmax", [_first(b, sizes, _COLUMNS)], "int32", a.shape[:-2], axis=a.rank - 2)
        is_best = b.apply("equal", rows, _for_each(b, best, a))
        row = _sums(b, b.apply("select", is_best, a, 0), _ROWS)
        a = b.apply("select", is_best, _line(b, a, _ROWS, k), a)

        pivot = _line(b, row, _COLUMNS, k)
        multiples = b.apply("divide", _line(b, a, _COLUMNS, k), _nonzero(b, pivot))
        rest = b.apply("subtract", a, b.apply("multiply", multiples, row))
        below = _by_position(b, _COLUMNS, k, a, multiples, rest)
        return [_by_position(b, _ROWS, k, a, row, below), _with_element(b, swaps, k, b.apply("add", best, 1))]

    count = min(a.shape[-2:])
    return _repeat(b, count, eliminate, [a, b.full(0, "int32", (*a.shape[:-2], count))])


def qr(b: Builder, a: Value) -> list[Value]:
    """Return R with the vectors of Householder's reflections below its diagonal, and the scales of these."""

    def reflect(b: Builder, k: Value, a: Value, scales: Value) -> list[Value]:
        column = _line(b, a, _COLUMNS, k)
        head = _line(b, column, _ROWS, k)
        tail = _sums(b, _by_position(b, _ROWS, k, 0, 0, b.apply("multiply", column, column)), _ROWS)
        norm = b.apply("sqrt", b.apply("add", b.apply("multiply", head, head), tail))
        diagonal = b.apply("select", b.apply("less", head, 0), norm, b.apply("negate", norm))
        diagonal = b.apply("select", b.apply("equal", tail, 0), head, diagonal)
        scale = b.apply("divide", b.apply("subtract", diagonal, head), _nonzero(b, diagonal))
        vector = b.apply("divide", column, _nonzero(b, b.apply("subtract", head, diagonal)))

        rest = _reflected(b, a, k, vector, scale)
        a = _by_position(b, _COLUMNS, k, a, _by_position(b, _ROWS, k, a, diagonal, vector), rest)
        return [a, _with_element(b, scales, k, _first(b, _first(b, scale, _COLUMNS), _COLUMNS))]

    count = min(a.shape[-2:])
    return _repeat(b, count, reflect, [a, b.full(0, a.dtype, (*a.shape[:-2], count))])


def reflections(b: Builder, vectors: Value, scales: Value) -> Value:
    """Return Q, given the results of `qr`."""
    count = scales.shape[-1]

    def reflect(b: Builder, step: Value, q: Value, vectors: Value, scales: Value) -> list[Value]:
        k = b.apply("subtract", count - 1, step)
        scale = _line(b, b.reshape(scales, (*scales.shape[:-1], 1, count)), _COLUMNS, k, q)
        return [_reflected(b, q, k, _line(b, vectors, _COLUMNS, k), scale), vectors, scales]

    is_diagonal = b.apply("equal", _positions(b, vectors, _ROWS), _positions(b, vectors, _COLUMNS))
    return _repeat(b, count, reflect, [b.convert(is_diagonal, vectors.dtype), vectors, scales])[0]


def _reflected(b: Builder, a: Value, k: Value, vector: Value, scale: Value) -> Value:
    """Return (1 - scale·v·vᵀ)·a, where v has zeros before k, a one at k, and then the elements of `vector`."""
    vector = _by_position(b, _ROWS, k, 0, 1, vector)
    overlaps = _sums(b, b.apply("multiply", vector, a), _ROWS)
    return b.apply("subtract", a, b.apply("multiply", b.apply("multiply", scale, vector), overlaps))


def _repeat(b: Builder, count: int, advance: Callable[..., list[Value]], state: Sequence[Value]) -> list[Value]:
    """Append a loop that replaces a state by `advance(builder, iteration, *state)`, and return the last state."""
    args = [b.constant(0, "int32"), *state]
    test, inputs = Builder(b.origin), [arg.like() for arg in args]
    condition = Function(inputs, test.ops, [test.apply("less", inputs[0], count)])
    step, inputs = Builder(b.origin), [arg.like() for arg in args]
    body = Function(inputs, step.ops, [step.apply("add", inputs[0], 1), *advance(step, *inputs)])
    return b.emit("while", args, [arg.like() for arg in args], [condition, body])[1:]


# Rows, columns and single numbers are repeated to the shape of the matrices, so that all arithmetic is element-wise.


def _line(b: Builder, a: Value, axis: int, k: Value, like: Value | None = None) -> Value:
    """Return matrices in which each row, or each column, is number k of `a`."""
    shape, starts = list(a.shape), [b.constant(0, "int32")] * a.rank
    shape[axis], starts[axis] = 1, k
    return b.broadcast(b.op("dynamic_slice", [a, *starts], a.dtype, shape), (like or a).shape, range(a.rank))


def _sums(b: Builder, a: Value, axis: int) -> Value:
    kept = [other for other in range(a.rank) if other != a.rank + axis]
    return b.broadcast(b.reduce("add", a, [a.rank + axis]), a.shape, kept)


def _first(b: Builder, a: Value, axis: int) -> Value:
    """Return the first elements along an axis, which the result lacks."""
    axis += a.rank
    return b.reshape(b.slice(a, axis, 0, 1), (*a.shape[:axis], *a.shape[axis + 1 :]))


def _for_each(b: Builder, numbers: Value, like: Value) -> Value:
    return b.broadcast(numbers, like.shape, range(numbers.rank))


def _positions(b: Builder, a: Value, axis: int) -> Value:
    return b.iota("int32", a.shape, a.rank + axis)


def _by_position(b: Builder, axis: int, k: Value, before: Value | int, at: Value | int, after: Value) -> Value:
    positions = _positions(b, after, axis)
    from_k = b.apply("select", b.apply("equal", positions, k), at, after)
    return b.apply("select", b.apply("less", positions, k), before, from_k)


def _with_element(b: Builder, vectors: Value, k: Value, numbers: Value) -> Value:
    return _by_position(b, _COLUMNS, k, vectors, _for_each(b, numbers, vectors), vectors)


def _nonzero(b: Builder, divisor: Value) -> Value:
    return b.apply("select", b.apply("equal", divisor, 0), 1, divisor)
