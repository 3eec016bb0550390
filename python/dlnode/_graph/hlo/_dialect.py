"""What a framework computes where HLO leaves the result open, or where the framework's own kernels differ from it."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

import numpy as np

from dlnode._graph import _matrices
from dlnode._graph._functions import Builder, Value
from dlnode._graph.hlo import _dynamic
from dlnode._graph.hlo._module import Array, Instruction
from dlnode._graph.hlo._rules import Call

# HLO has neither assertions nor seeds, so a front end marks them with name scopes.
ASSERTION_SCOPE = "dlnode_assertion_{}_"  # of a conversion to float32, which gives 1 where that assertion fails
INVERTIBLE_SCOPE = "dlnode_invertible_{}_"  # of a negation of matrices, which that assertion wants to be invertible
STREAM_SCOPE = "dlnode_stream_{}_"  # of a random operation; those with the same number draw the same values

_ASSERTION = re.compile(ASSERTION_SCOPE.format(r"(\d+)"))
_INVERTIBLE = re.compile(INVERTIBLE_SCOPE.format(r"(\d+)"))
_STREAM = re.compile(STREAM_SCOPE.format(r"(\d+)"))

# The operations of TensorFlow whose kernels reject an index that is out of range.
_CHECKED = re.compile(r"(Resource)?(Gather|Scatter)\w*|TensorScatter\w+")
_SEGMENTS = "UnsortedSegment"  # these skip negative indices

_OUT_OF_RANGE = "an index is out of range, want one below {}"


@dataclass(frozen=True)
class Dialect:
    """The default adds nothing to the operations of the format, as in the runs of the first release that traced.

    Attributes:
        narrows: Whether 16-bit integers wrap around, and reduce-precision rounds.
        selects_by_masks: Whether a product with a converted boolean is a selection, as after XLA's optimizations.
        checks_indices: Whether the gathers and scatters of TensorFlow fail for an index that is out of range.
        invalid_integers: By type, the result of TensorFlow's Cast for NaN and for numbers that are too large.
        assertions: The messages, by the number in ASSERTION_SCOPE or INVERTIBLE_SCOPE.
    """

    narrows: bool = False
    selects_by_masks: bool = False
    checks_indices: bool = False
    invalid_integers: Mapping[str, int] = field(default_factory=dict)
    assertions: Sequence[str] = ()

    def operands(self, b: Builder, call: Call) -> Call:
        """Return an instruction with the operands from which the format computes the framework's result."""
        if not self.selects_by_masks or call.hlo.opcode != "multiply" or not call.results[0].is_float:
            return call
        for x, factor in call.args, call.args[::-1]:
            if factor.op and factor.op.code == "convert" and (mask := factor.op.args[0]).dtype == "bool":
                return call._replace(args=[b.apply("select", mask, x, 0), factor])
        return call

    def result(self, b: Builder, call: Call, result: Value) -> Value:
        """Return the framework's result of an instruction, given that of the format."""
        hlo, corrected = call.hlo, result
        if hlo.opcode == "convert" and result.dtype in self.invalid_integers and call.args[0].is_float:
            if hlo.source_type() == "Cast":
                fits = b.apply("less", call.args[0], float(np.iinfo(result.dtype).max + 1))
                corrected = b.apply("select", fits, result, self.invalid_integers[result.dtype])
        if self.narrows and isinstance(hlo.shape, Array) and hlo.shape.dtype in ("int16", "uint16"):
            shift = "shift_right_arithmetic" if hlo.shape.dtype == "int16" else "shift_right_logical"
            corrected = b.apply(shift, b.apply("shift_left", corrected, 16), 16)
        corrected.lengths = result.lengths
        return corrected

    def violations(self, b: Builder, call: Call, result: Value) -> dict[str, Value]:
        """Return how often an instruction violates each of its assertions, by message."""
        hlo = call.hlo
        if hlo.opcode == "convert" and (number := _ASSERTION.search(hlo.scope)):
            return {self.assertions[int(number[1])]: _count(b, result, result.lengths)}
        if hlo.opcode == "negate" and result.size and (number := _INVERTIBLE.search(hlo.scope)):
            return {self.assertions[int(number[1])]: _count(b, _zero_pivots(b, result), result.lengths)}
        if self.checks_indices and hlo.opcode in ("gather", "scatter"):
            if _CHECKED.fullmatch(hlo.source_type()) or hlo.source_type().startswith(_SEGMENTS):
                return _indices_out_of_range(b, call)
        return {}

    def with_precision(self, b: Builder, hlo: Instruction, x: Value) -> Value:
        """Compute reduce-precision: round to the nearest even mantissa, then flush what the exponent cannot hold."""
        exponent_bits, mantissa_bits = hlo.precision()
        own = np.finfo(x.dtype)
        if not self.narrows or exponent_bits >= own.nexp and mantissa_bits >= own.nmant:
            return x
        rounded = x
        if (dropped := own.nmant - mantissa_bits) > 0:
            bits = b.bitcast(x, f"uint{own.bits}")
            is_odd = b.apply("and", b.apply("shift_right_logical", bits, dropped), 1)
            bits = b.apply("add", bits, b.apply("add", is_odd, 2 ** (dropped - 1) - 1))
            rounded = b.bitcast(b.apply("and", bits, 2**own.bits - 2**dropped), x.dtype)
        if exponent_bits < own.nexp:
            size, bias = b.apply("abs", rounded), 2 ** (exponent_bits - 1) - 1
            is_large = b.apply("greater_equal", size, 2.0 ** (bias + 1))
            is_small = b.apply("less", size, 2.0 ** (1 - bias))
            rounded = b.apply("select", is_large, b.apply("multiply", rounded, np.inf), rounded)
            rounded = b.apply("select", is_small, 0, rounded)
        return rounded


def stream_of(hlo: Instruction) -> int | None:
    """Return the number of a random instruction's stream, if it has a seed."""
    number = _STREAM.search(hlo.scope)
    return int(number[1]) if number else None


def _indices_out_of_range(b: Builder, call: Call) -> dict[str, Value]:
    """Count the invalid elements of the index vectors. Only axes along which a slice has one element are indexed."""
    x, indices = call.args[:2]
    indexing, vector_axis = call.hlo.indexing()
    if not indexing["indexed"] or not indices.size:
        return {}
    dtype = "int32" if indices.dtype == "int32" else "int64"
    lengths = [b.reshape(b.convert(_dynamic.length(b, x, axis), dtype), [1]) for axis in indexing["indexed"]]
    limits = b.concatenate(lengths, 0)
    if vector_axis == indices.rank:
        limits = b.broadcast(b.reshape(limits, []), indices.shape, [])
    else:
        limits = b.broadcast(limits, indices.shape, [vector_axis])
    positions = b.convert(indices, dtype)
    is_invalid = b.apply("greater_equal", positions, limits)
    if not call.hlo.source_type().startswith(_SEGMENTS):
        is_invalid = b.apply("or", is_invalid, b.apply("less", positions, 0))
    used = _dynamic.used_indices(call) if call.hlo.opcode == "scatter" else indices.lengths
    sizes = [x.shape[axis] for axis in indexing["indexed"]]
    limit = "the length of its axis" if x.lengths or len(sizes) > 1 else sizes[0]
    return {_OUT_OF_RANGE.format(limit): _count(b, b.convert(is_invalid, "float32"), used)}


def _zero_pivots(b: Builder, matrices: Value) -> Value:
    """Return 1 for each pivot of the LU decomposition that is 0. That is how TensorFlow finds a singular matrix."""
    factors, _ = _matrices.lu(b, matrices)
    rows, columns = (b.iota("int32", matrices.shape, matrices.rank + axis) for axis in (-2, -1))
    return b.convert(b.apply("and", b.apply("equal", rows, columns), b.apply("equal", factors, 0)), "float32")


def _count(b: Builder, ones: Value, lengths: _dynamic.Lengths) -> Value:
    return b.reduce("add", _dynamic.masked(b, ones, lengths, 0), range(ones.rank))
