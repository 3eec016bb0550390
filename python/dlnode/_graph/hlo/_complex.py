"""Expresses instructions on complex numbers by operations on their real and imaginary parts.

A complex tensor is a Pair of real ones, so tuples, loops and conditionals need no rules of their own.
"""

from collections.abc import Callable
from typing import Any

from dlnode._graph import _fourier
from dlnode._graph._functions import Builder, Function, Unsupported, Value
from dlnode._graph.hlo import _patterns, _rules
from dlnode._graph.hlo._module import Pair
from dlnode._graph.hlo._rules import Call

Parts = list[Value]  # the real part, and the imaginary one

# These treat both parts alike, given that a reduction or a scatter adds or replaces.
_LINEAR = """add broadcast concatenate dynamic-slice dynamic-update-slice gather negate pad reduce reduce-window
    reshape reverse scatter select slice subtract transpose""".split()
_PRODUCTS = "convolution", "dot", "multiply"


def applies(call: Call, operands: list[Any]) -> bool:
    return any(isinstance(tree, Pair) for tree in [call.hlo.shape, *operands])


def convert(b: Builder, call: Call, operands: list[Any]) -> list[Value]:
    """Append the operations of an instruction, and return its flat results. Raises Unsupported."""
    opcode = call.hlo.opcode
    if any(arg.lengths for arg in call.args):
        raise Unsupported("complex numbers in a tensor whose shape depends on the data")
    if opcode == "reduce" and _is_product(call):
        return _reduced_product(b, call, *operands)
    if opcode == "reduce-window" and not _patterns.is_combiner(_real_function(call.bodies[0])):
        return _rules.convert(b, call)  # which applies the function to both parts at once
    if opcode in _LINEAR and len(call.results) == 2:
        return [_part(b, call, operands, index) for index in (0, 1)]
    if opcode in _PRODUCTS:
        return _product(b, lambda x, y: _real_result(b, call, [x, y]), *(_parts(b, z) for z in operands))
    if opcode == "convert":
        (z,) = operands
        return [b.convert(part, result.dtype) for part, result in zip(_parts(b, z), call.results)]
    if opcode == "compare":
        parts = (_part(b, call, operands, index) for index in (0, 1))
        return [b.apply(_junction(call.hlo.direction()), *parts)]
    if opcode == "fft":
        return _fourier.transform(b, call.hlo.fourier_kind(), call.hlo.fourier_lengths(), call.args)
    if opcode not in _FORMULAS:
        raise Unsupported(f"XLA's operation {opcode} on complex numbers")
    return _FORMULAS[opcode](b, *operands)


def _parts(b: Builder, z: Value | Parts) -> Parts:
    return z if isinstance(z, list) else [z, b.full(0, z.dtype, z.shape)]


def _real_result(b: Builder, call: Call, args: list[Value]) -> Value:
    """Apply an instruction to real operands."""
    bodies = [_real_function(body) for body in call.bodies]
    return _rules.convert(b, Call(call.hlo, args, [call.results[0].like()], bodies))[0]


def _real_function(body: Function) -> Function:
    """Return the real part of a combiner. It is a combiner itself only if it ignores the imaginary parts."""
    return Function(body.inputs[::2], body.ops, body.outputs[:1])


def _part(b: Builder, call: Call, operands: list[Any], index: int) -> Value:
    return _real_result(b, call, [z[index] if isinstance(z, Pair) else z for z in operands])


def _junction(direction: str) -> str:
    if direction not in ("EQ", "NE"):
        raise Unsupported("an order of complex numbers")
    return "and" if direction == "EQ" else "or"


def _product(b: Builder, times: Callable[[Value, Value], Value], z: Parts, w: Parts) -> Parts:
    real = b.apply("subtract", times(z[0], w[0]), times(z[1], w[1]))
    return [real, b.apply("add", times(z[0], w[1]), times(z[1], w[0]))]


def _multiply(b: Builder, z: Parts, w: Parts) -> Parts:
    return _product(b, lambda x, y: b.apply("multiply", x, y), z, w)


def _magnitude(b: Builder, z: Parts) -> Value:
    """Divide by the larger part first, since the squares could overflow or vanish."""
    sizes = [b.apply("abs", part) for part in z]
    larger = b.apply("maximum", *sizes)
    ratio = b.apply("divide", b.apply("minimum", *sizes), larger)
    stretch = b.apply("sqrt", b.apply("add", b.apply("multiply", ratio, ratio), 1))
    return b.apply("select", b.apply("equal", larger, 0), larger, b.apply("multiply", larger, stretch))


def _is_product(call: Call) -> bool:
    """Report whether the function of a reduction multiplies two complex numbers."""
    (body,) = call.bodies
    return len(body.inputs) == 4 and _patterns.evaluate(body, [2, 3, 5, 7]) == [2 * 5 - 3 * 7, 2 * 7 + 3 * 5]


def _reduced_product(b: Builder, call: Call, z: Parts, initial: Parts) -> Parts:
    size = b.reduce("multiply", _magnitude(b, z), call.hlo.axes())
    angle = b.reduce("add", b.apply("atan2", z[1], z[0]), call.hlo.axes())
    return _multiply(b, _polar(b, size, angle), initial)


def _sign(b: Builder, z: Parts) -> Parts:
    size = _magnitude(b, z)
    divisor = b.apply("select", b.apply("equal", size, 0), 1, size)
    return [b.apply("divide", part, divisor) for part in z]


def _divide(b: Builder, z: Parts, w: Parts) -> Parts:
    size = _magnitude(b, w)
    real, imaginary = (b.apply("divide", part, size) for part in w)
    turned = _multiply(b, z, [real, b.apply("negate", imaginary)])
    return [b.apply("divide", part, size) for part in turned]


def _polar(b: Builder, size: Value, angle: Value) -> Parts:
    return [b.apply("multiply", size, b.apply(code, angle)) for code in ("cos", "sin")]


def _exp(b: Builder, z: Parts) -> Parts:
    return _polar(b, b.apply("exp", z[0]), z[1])


def _log(b: Builder, z: Parts) -> Parts:
    return [b.apply("log", _magnitude(b, z)), b.apply("atan2", z[1], z[0])]


def _sqrt(b: Builder, z: Parts) -> Parts:
    return _polar(b, b.apply("sqrt", _magnitude(b, z)), b.apply("multiply", b.apply("atan2", z[1], z[0]), 0.5))


def _power(b: Builder, z: Parts, w: Parts) -> Parts:
    """The logarithm of 0 would give NaN, so 0 is raised to the real part of the exponent."""
    size = _magnitude(b, z)
    is_zero = b.apply("equal", size, 0)
    real, imaginary = _exp(b, _multiply(b, w, _log(b, z)))
    return [b.apply("select", is_zero, b.apply("power", size, w[0]), real), b.apply("select", is_zero, 0, imaginary)]


_FORMULAS: dict[str, Callable[..., list[Value]]] = {
    "abs": lambda b, z: [_magnitude(b, z)],
    "complex": lambda _, real, imaginary: [real, imaginary],
    "divide": _divide,
    "exponential": _exp,
    "imag": lambda _, z: [z[1]],
    "log": _log,
    "power": _power,
    "real": lambda _, z: [z[0]],
    "sign": _sign,
    "sqrt": _sqrt,
}
