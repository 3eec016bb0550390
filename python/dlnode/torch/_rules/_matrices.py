"""The rules of linear systems, inverses and determinants. The last two axes of a tensor are a matrix."""

import functools
from collections.abc import Callable
from typing import Any

from dlnode._graph import _matrices
from dlnode._graph._arrays import Array, apply, scan, where
from dlnode._graph._functions import Function, Unsupported
from dlnode._graph._loops import bound_loops
from dlnode.torch._rules._indices import take_along
from dlnode.torch._rules._table import forbid, rule

Arrays = list[Array]

FACTOR_THE_TRANSPOSE = "_linalg_det", "_linalg_slogdet"  # of a contiguous matrix; their gradients rely on that


def _in_loop(function: Callable[..., Any], *operands: Array, **options: bool) -> Any:
    """Apply a function of `_matrices`, and give its loop a bound."""
    if not operands[0].size:
        raise Unsupported("linear algebra with an empty matrix")
    b, first = operands[0].b, len(operands[0].b.ops)
    results = function(b, *(x.value for x in operands), **options)
    bound_loops(Function([], b.ops[first:], []))
    return results


def _transposed(a: Array) -> Array:
    return a.move_axis(-1, -2)


def _is_diagonal(a: Array) -> Array:
    return a.positions(a.rank - 2).equal(a.positions(a.rank - 1))


def _diagonal(a: Array) -> Array:
    return where(_is_diagonal(a), a, 0).sum([a.rank - 1])


def _status(is_faulty: Array) -> Array:
    """Return LAPACK's `info`, given the faulty elements of a diagonal: the first of them from 1, or else 0."""
    last = is_faulty.rank - 1
    first = is_faulty.op("argmax", [], is_faulty.shape[:-1], "int32", axis=last)
    return where(is_faulty.reduce("or", [last]), first + 1, 0)


@rule("_linalg_check_errors")
def _check(out: None, status: Array, *_: Any, **__: Any) -> None:
    forbid(status.not_equal(0), "a matrix is singular, or not positive definite")


def _solve(a: Array, y: Array, is_left: bool = True, is_transposed: bool = False, **triangle: bool) -> Array:
    a = a.broadcast_to((*y.shape[:-2], *a.shape[-2:]))
    options = {"is_left": is_left, "is_transposed": is_transposed, "has_unit_diagonal": False} | triangle
    return y.of(_in_loop(_matrices.solve_triangular, a, y, **options))


@rule("linalg_solve_triangular")
def _solve_triangular(
    out: Array, a: Array, y: Array, upper: bool, left: bool = True, unitriangular: bool = False
) -> Array:
    return _solve(a, out.filled(y), left, is_lower=not upper, has_unit_diagonal=unitriangular)


@rule("linalg_cholesky_ex")
def _cholesky(outs: Arrays, a: Array, upper: bool = False, check_errors: bool = False) -> Arrays:
    factor = a.of(_in_loop(_matrices.cholesky, a, is_lower=not upper))
    status = _status(apply("not", _diagonal(factor) > 0))
    if check_errors:
        _check(None, status)
    return [factor, status]


@rule("cholesky_solve")
def _cholesky_solve(out: Array, y: Array, factor: Array, upper: bool) -> Array:
    lower = _transposed(factor) if upper else factor
    return _solve(lower, _solve(lower, out.filled(y), is_lower=True), is_transposed=True, is_lower=True)


rule("cholesky_inverse")(lambda out, factor, upper: _cholesky_solve(out, _is_diagonal(factor), factor, upper))


@rule("linalg_lu_factor_ex")
def _lu(outs: Any, a: Array, pivot: bool = True, check_errors: bool = False) -> Arrays:
    factors, swaps = map(a.of, _in_loop(_matrices.lu, a))
    status = _status(_diagonal(factors).part(a.rank - 2, 0, swaps.shape[-1]).equal(0))
    if check_errors:
        _check(None, status)
    return [factors, swaps, status]


def _permutation(swaps: Array, is_inverse: bool) -> Array:
    """Return for each row which one comes to its place."""
    last = swaps.rank - 1

    def swap(carry: Arrays, rows: Arrays, fixed: Arrays) -> tuple[Arrays, Arrays]:
        places = carry[0].positions(last)
        first, second = (places.repeating(row, [last]) for row in rows)
        sources = where(places.equal(first), second, where(places.equal(second), first, places))
        return [take_along(carry[0], last, sources)], []

    series = [part.move_axis(-1, 0) for part in (swaps.positions(last), swaps - 1)]
    return scan(swap, [swaps.positions(last)], series, [], is_inverse)[0][0]


@rule("linalg_lu_solve")
def _lu_solve(out: Array, factors: Array, swaps: Array, y: Array, left: bool = True, adjoint: bool = False) -> Array:
    y, is_transposed = out.filled(y) if left else _transposed(out.filled(y)), adjoint == left
    rows = _permutation(swaps, is_transposed).reshape((*swaps.shape, 1)).broadcast_to(y.shape)
    lower = functools.partial(_solve, factors, is_transposed=is_transposed, is_lower=True, has_unit_diagonal=True)
    upper = functools.partial(_solve, factors, is_transposed=is_transposed, is_lower=False)
    axis = y.rank - 2
    x = take_along(lower(upper(y)), axis, rows) if is_transposed else upper(lower(take_along(y, axis, rows)))
    return x if left else _transposed(x)


@rule("_linalg_solve_ex")
def _solve_any(outs: Arrays, a: Array, y: Array, left: bool = True, check_errors: bool = False) -> Arrays:
    factors, swaps, status = _lu(None, a, check_errors=check_errors)
    is_vector = y.rank == 1 or y.shape == a.shape[:-1]
    y = outs[0].filled(y).reshape(outs[0].shape + (1,) * is_vector)
    return [_lu_solve(y, factors, swaps, y, left).reshape(outs[0].shape), factors, swaps, status]


@rule("linalg_inv_ex")
def _inverse(outs: Arrays, a: Array, check_errors: bool = False) -> Arrays:
    factors, swaps, status = _lu(None, a, check_errors=check_errors)
    return [_lu_solve(a, factors, swaps, _is_diagonal(a)), status]


def _signed_diagonal(factors: Array, swaps: Array) -> Array:
    """The product of these numbers is the determinant."""
    diagonal = _diagonal(factors)
    return where(swaps.equal(swaps.positions(swaps.rank - 1) + 1), diagonal, -diagonal)


@rule("_linalg_det")
def _determinant(outs: Arrays, a: Array) -> Arrays:
    factors, swaps, _ = _lu(None, a)
    return [_signed_diagonal(factors, swaps).reduce("multiply", [a.rank - 2]), factors, swaps]


@rule("_linalg_slogdet")
def _log_determinant(outs: Arrays, a: Array) -> Arrays:
    factors, swaps, _ = _lu(None, a)
    diagonal, axes = _signed_diagonal(factors, swaps), [a.rank - 2]
    sign = apply("sign", diagonal).reduce("multiply", axes)
    return [sign, apply("log", apply("abs", diagonal)).sum(axes), factors, swaps]
