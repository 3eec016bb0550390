"""The rules of operators with complex operands or results, and of Fourier transforms.

The array of a complex tensor has a last axis for the real and the imaginary part. A rule gets those as a `Pair`. The
builder finds each part where it was computed, so the pairs are seldom interleaved in memory.
"""

import functools
import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from dlnode._graph import _fourier
from dlnode._graph._arrays import Array, apply, concatenate, where
from dlnode._graph._functions import Unsupported
from dlnode._graph._layouts import inverse
from dlnode.torch._rules._table import COMPLEX, RULES, forbid, rule
from dlnode.torch._rules._views import VIEWS, Shape, View


@dataclass(eq=False)
class Pair:
    real: Array
    imag: Array

    @staticmethod
    def of(x: Array) -> Pair:
        return Pair(*(x.part(x.rank - 1, index, index + 1).reshape(x.shape[:-1]) for index in (0, 1)))

    def joined(self) -> Array:
        return concatenate([x.reshape((*x.shape, 1)) for x in (self.real, self.imag)], self.real.rank)

    def map(self, function: Callable[[Array], Array]) -> Pair:
        return Pair(function(self.real), function(self.imag))

    def conjugate(self) -> Pair:
        return Pair(self.real, -self.imag)


def _is_complex(x: Any) -> bool:
    return isinstance(x, (Pair, complex))


def _pair(out: Array, x: Any) -> Pair:
    """Return any operand in the type and the shape of the result."""
    return Pair(out.filled(x.real), out.filled(x.imag)) if _is_complex(x) else Pair(out.filled(x), out.filled(0))


# Views


def of_pairs(view: View) -> View:
    """Return a view that does with complex elements what another does with real ones."""

    def put(x: Array, new: Array) -> Array:
        old, parts = Pair.of(x), Pair.of(new)
        return Pair(view.put(old.real, parts.real), view.put(old.imag, parts.imag)).joined()

    return View(lambda x: Pair.of(x).map(view.get).joined(), put)


def _conjugate(x: Array) -> Array:
    return Pair.of(x).conjugate().joined()


SAME = View(lambda x: x, lambda x, new: new)
CONJUGATE = View(_conjugate, lambda x, new: _conjugate(new))
VIEWS_OF_PARTS = {"view_as_real": SAME, "view_as_complex": SAME, "_conj": CONJUGATE}


@rule("_neg_view", VIEWS)
def _negative(shape: Shape, outs: list[Shape]) -> list[View]:
    """PyTorch gives this for the imaginary part of a conjugate."""
    return [View(lambda x: -x, lambda x, new: -new)]


# Operators that treat both parts alike

# By the positions of their arguments that hold elements, and no indices or sizes.
_LINEAR = {
    (0,): "neg clone _to_copy empty_like sum mean cumsum cat flip roll repeat index _unsafe_index index_select gather "
    "slice_backward select_backward unfold_backward diagonal_backward",
    (0, 1): "add sub rsub",
    (0, 2): "index_put _index_put_impl _unsafe_index_put masked_fill constant_pad_nd",
    (0, 3): "index_add scatter_add",
    (1,): "copy fill full full_like",
    (1, 2): "where",
}
_REAL = "zero zeros zeros_like new_zeros empty new_empty empty_strided new_empty_strided ones ones_like new_ones"


def _part(x: Any, is_imaginary: bool) -> Any:
    if isinstance(x, list):
        return [_part(item, is_imaginary) for item in x]
    if _is_complex(x):
        return x.imag if is_imaginary else x.real
    return x if not is_imaginary else x.filled(0) if isinstance(x, Array) else 0


def _linear(name: str, positions: Sequence[int], out: Array, *args: Any, **options: Any) -> Pair:
    real_rule = RULES[name]
    others = (*(x for position, x in enumerate(args) if position not in positions), *options.values())
    if not real_rule or not out.value.is_float or any(isinstance(x, complex) for x in others):
        raise Unsupported(f"the operator aten.{name} with these complex arguments", "Apply it to .real and .imag")

    def computed(is_imaginary: bool) -> Array:
        parts = (_part(x, is_imaginary) if position in positions else x for position, x in enumerate(args))
        result: Array = real_rule(out, *parts, **options)
        return result.astype(out.dtype)

    return Pair(computed(False), computed(True) if positions else out.filled(0))


for _positions, _names in (*_LINEAR.items(), ((), _REAL)):
    COMPLEX.update({name: functools.partial(_linear, name, _positions) for name in _names.split()})


# Arithmetic


def _product(multiply: Callable[[Any, Any], Array], x: Any, y: Any) -> Pair:
    if not _is_complex(x):
        return Pair(multiply(x, y.real), multiply(x, y.imag))
    if not _is_complex(y):
        return Pair(multiply(x.real, y), multiply(x.imag, y))
    real = multiply(x.real, y.real) - multiply(x.imag, y.imag)
    return Pair(real, multiply(x.real, y.imag) + multiply(x.imag, y.real))


@rule("mul", COMPLEX)
def _multiply(out: Array, x: Any, y: Any) -> Pair:
    return _product(lambda one, other: out.filled(one) * out.filled(other), x, y)


def _matrix_product(name: str, out: Array, x: Pair, y: Pair) -> Pair:
    real_rule = RULES[name]
    assert real_rule, "it has a rule"
    return _product(functools.partial(real_rule, out), x, y)


COMPLEX.update({name: functools.partial(_matrix_product, name) for name in ("mm", "bmm", "mv", "dot")})


def _scaled(z: Pair) -> tuple[Array, Pair]:
    """Return a factor, and the numbers without it, whose squares neither overflow nor vanish."""
    size = apply("abs", z.real).at_least(apply("abs", z.imag))
    size = where(size.equal(0) | size.equal(math.inf), 1, size)
    return size, z.map(lambda part: part / size)


@rule("abs", COMPLEX)
def _abs(out: Array, z: Pair) -> Array:
    size, unit = _scaled(z)
    return size * apply("sqrt", unit.real * unit.real + unit.imag * unit.imag)


@rule("angle", COMPLEX)
def _angle(out: Array, z: Pair) -> Array:
    return apply("atan2", z.imag, z.real)


@rule("sgn", COMPLEX)
def _sign(out: Array, z: Pair) -> Pair:
    size = _abs(out, z)
    return z.map(lambda part: where(size.equal(0), 0, part / size))


@rule("div", COMPLEX)
def _divide(out: Array, x: Any, y: Any) -> Pair:
    if not _is_complex(y):
        return _pair(out, x).map(lambda part: part / out.filled(y))
    size, unit = _scaled(_pair(out, y))
    divisor = size * (unit.real * unit.real + unit.imag * unit.imag)
    return _multiply(out, x, unit.conjugate()).map(lambda part: part / divisor)


@rule("polar", COMPLEX)
def _polar(out: Array, size: Array, angle: Array) -> Pair:
    return Pair(size * apply("cos", angle), size * apply("sin", angle))


@rule("exp", COMPLEX)
def _exp(out: Array, z: Pair) -> Pair:
    return _polar(out, apply("exp", z.real), z.imag)


@rule("log", COMPLEX)
def _log(out: Array, z: Pair) -> Pair:
    return Pair(apply("log", _abs(out, z)), _angle(out, z))


@rule("pow.Tensor_Scalar", COMPLEX)
def _power(out: Array, z: Any, exponent: complex) -> Pair:
    z = _pair(out, z)
    if exponent in (0, 1, 2, 3):
        factors: list[Pair] = [z] * int(exponent.real) or [_pair(out, 1)]
        return functools.reduce(functools.partial(_multiply, out), factors)
    if exponent.imag:
        return _exp(out, _multiply(out, _log(out, z), exponent))
    return _polar(out, apply("power", _abs(out, z), float(exponent.real)), _angle(out, z) * float(exponent.real))


@rule("eq", COMPLEX)
def _equal(out: Array, x: Any, y: Any) -> Array:
    return apply("equal", _part(x, False), _part(y, False)) & apply("equal", _part(x, True), _part(y, True))


@rule("linalg_vector_norm", COMPLEX)
def _norm(out: Array, z: Pair, *how: Any) -> Any:
    real_rule = RULES["linalg_vector_norm"]
    assert real_rule, "it has a rule"
    return real_rule(out, _abs(out, z), *how)


rule("ne", COMPLEX)(lambda out, x, y: apply("not", _equal(out, x, y)))
rule("complex", COMPLEX)(lambda out, real, imag: Pair(out.filled(real), out.filled(imag)))
rule("scalar_tensor", COMPLEX)(_pair)
rule("reciprocal", COMPLEX)(lambda out, z: _divide(out, 1, z))
rule("sqrt", COMPLEX)(lambda out, z: _power(out, z, 0.5))
rule("_conj_physical", COMPLEX)(lambda out, z: z.conjugate())


# Fourier transforms


def _transform(kind: str, out: Array, parts: list[Array], dims: list[int], normalization: int) -> list[Array]:
    """PyTorch divides by the number of the elements to the power of half its `normalization`."""
    if not dims:
        return parts
    axes = [axis % out.rank for axis in dims]
    order = [axis for axis in range(out.rank) if axis not in axes] + axes
    lengths = [(out if kind == "IRFFT" else parts[0]).shape[axis] for axis in axes]
    values = _fourier.transform(out.b, kind, lengths, [part.transpose(order).value for part in parts])
    factor = math.prod(lengths) ** (kind.startswith("I") - normalization / 2)
    results = (out.of(value).transpose(inverse(order)) for value in values)
    return [x if factor == 1 else x * factor for x in results]


@rule("_fft_r2c", COMPLEX)
def _of_real(out: Array, x: Array, dims: list[int], normalization: int, is_one_sided: bool) -> Pair:
    return Pair(*_transform("RFFT" if is_one_sided else "FFT", out, [x], dims, normalization))


@rule("_fft_c2c", COMPLEX)
def _of_complex(out: Array, z: Pair, dims: list[int], normalization: int, is_forward: bool) -> Pair:
    return Pair(*_transform("FFT" if is_forward else "IFFT", out, [z.real, z.imag], dims, normalization))


@rule("_fft_c2r", COMPLEX)
def _to_real(out: Array, z: Pair, dims: list[int], normalization: int, length: int) -> Array:
    """With an infinity, some of PyTorch's results are finite, by the order in which it computes them."""
    half = z.map(lambda part: part.part(dims[-1] % out.rank, 0, min(part.shape[dims[-1]], length // 2 + 1)))
    sizes = half.map(functools.partial(apply, "abs"))
    forbid(sizes.real.equal(math.inf) | sizes.imag.equal(math.inf), "a spectrum is infinite. Limit it with clamp")
    return _transform("IRFFT", out, [half.real, half.imag], dims, normalization)[0]
