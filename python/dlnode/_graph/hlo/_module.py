"""Reads an HloModuleProto. All field numbers of XLA's hlo.proto and xla_data.proto are in this module."""

from __future__ import annotations

import re
from typing import Any, NamedTuple, Union

import numpy as np

from dlnode._graph.hlo._wire import Message

_TUPLE = 13
_TYPES = {
    1: "bool",
    2: "int8",
    3: "int16",
    4: "int32",
    5: "int64",
    6: "uint8",
    7: "uint16",
    8: "uint32",
    9: "uint64",
    10: "float16",
    11: "float32",
    12: "float64",
    15: "complex64",
    16: "bfloat16",
    17: "token",
    18: "complex128",
}

# The fields of a LiteralProto that hold the elements of each type, as varints or as little-endian bytes.
_VARINT_FIELDS = {"bool": 2, "int32": 4, "int64": 5, "uint32": 6, "uint64": 7}
_BYTE_FIELDS = {"uint8": 3, "float32": 8, "float64": 9, "float16": 11, "int8": 15, "uint16": 16, "int16": 17}
_BFLOAT16_FIELD = 13
_COMPLEX_FIELDS = {"float32": 12, "float64": 18}  # by the type of the parts

_PART_TYPES = {"complex64": "float32", "complex128": "float64"}
_FOURIER_KINDS = "FFT", "IFFT", "RFFT", "IRFFT"

_LOCAL_ID = 0xFFFFFFFF  # recent releases put the computation's id into the upper half of an instruction's
_NORMAL_DISTRIBUTION = 2
_NO_TRANSPOSE = 1


class Array(NamedTuple):
    """The shape of a tensor."""

    dtype: str
    dims: tuple[int, ...]
    dynamic_axes: tuple[int, ...]  # along these, `dims` has only an upper bound


class Pair(list[Any]):
    """The real and the imaginary part of a complex tensor, or their shapes."""


Shape = Union[Array, list["Shape"]]  # a list is a tuple of HLO, or a Pair


class Instruction:
    """An instruction. Each of the methods reads attributes that only some opcodes have."""

    def __init__(self, proto: Message) -> None:
        self.proto = proto
        self.id = proto.integer(35) & _LOCAL_ID
        self.opcode = proto.text(2)
        self.shape = _shape(proto.message(3))
        self.operands = [operand & _LOCAL_ID for operand in proto.integers(36)]
        self.called = proto.integers(38)  # the ids of computations
        self.scope = proto.message(7).text(2)  # the framework's name of the operation, with its name scopes

    def parameter_number(self) -> int:
        return self.proto.integer(9)

    def source_type(self) -> str:
        """Return the type of the operation of TensorFlow from which the instruction has come."""
        return self.proto.message(7).text(1)

    def tuple_index(self) -> int:
        return self.proto.integer(13)

    def axes(self) -> list[int]:
        return self.proto.integers(14)

    def direction(self) -> str:
        """Return the direction of a comparison, such as "LT"."""
        return self.proto.text(63)

    def target(self) -> str:
        """Return the name of the function that a custom call runs."""
        return self.proto.text(28)

    def is_normal(self) -> bool:
        """Report whether `rng` draws from the normal distribution, and not from the uniform one."""
        return self.proto.integer(23) == _NORMAL_DISTRIBUTION

    def takes_largest(self) -> bool:
        return bool(self.proto.integer(85))

    def fourier_kind(self) -> str:
        return _FOURIER_KINDS[self.proto.integer(31)]

    def fourier_lengths(self) -> list[int]:
        return self.proto.integers(32)

    def reads_lower_triangle(self) -> bool:
        """Report which triangle `cholesky` reads and writes."""
        return bool(self.proto.message(62).integer(1))

    def triangular_system(self) -> dict[str, bool]:
        options = self.proto.message(59)
        flags = _integers(options, is_left=1, is_lower=2, has_unit_diagonal=3)
        flags["is_transposed"] = options.integer(4) > _NO_TRANSPOSE
        return {name: bool(flag) for name, flag in flags.items()}

    def lapack_options(self) -> dict[str, str]:
        """Return the letters that a custom call passes to LAPACK, such as "L" for "uplo"."""
        return {name: chr(int(code)) for name, code in re.findall(r"(\w+) = (\d+) : ui8", self.proto.text(43))}

    def ranges(self) -> list[dict[str, int]]:
        return [_integers(axis, start=1, limit=2, stride=3) for axis in self.proto.messages(17)]

    def padding(self) -> list[dict[str, int]]:
        return [_integers(axis, low=1, high=2, interior=3) for axis in self.proto.message(21).messages(1)]

    def window(self) -> list[dict[str, int]]:
        axes = self.proto.message(15).messages(1)
        return [_integers(axis, size=1, stride=2, low=3, high=4, dilation=5, input_dilation=6) for axis in axes]

    def window_reversals(self) -> list[bool]:
        return [bool(axis.integer(7)) for axis in self.proto.message(15).messages(1)]

    def dot_axes(self) -> dict[str, list[int]]:
        return _lists(self.proto.message(30), left_batch=3, right_batch=4, left_sum=1, right_sum=2)

    def convolution_axes(self) -> dict[str, Any]:
        axes = self.proto.message(16)
        return {
            "input": [axes.integer(7), axes.integer(8), *axes.integers(11)],
            "kernel": [axes.integer(4), axes.integer(3), *axes.integers(6)],
            "output": [axes.integer(9), axes.integer(10), *axes.integers(12)],
            "feature_groups": max(self.proto.integer(50), 1),
            "batch_groups": max(self.proto.integer(58), 1),
        }

    def indexing(self) -> tuple[dict[str, list[int]], int]:
        """Return the axes of a gather or scatter, and the axis of its index vectors."""
        axes = self.proto.message(33 if self.opcode == "gather" else 48)
        return _lists(axes, window_axes=1, collapsed=2, indexed=3, operand_batch=5, index_batch=6), axes.integer(4)

    def slice_sizes(self) -> list[int]:
        """Return the dimensions of the slices of a gather."""
        return self.proto.integers(34)

    def literal(self) -> Any:
        """Return the value of a constant as an array, or as nested lists of arrays. bfloat16 becomes float32."""
        return _literal(self.proto.message(8))


class Computation:
    def __init__(self, proto: Message) -> None:
        self.instructions = [Instruction(part) for part in proto.messages(2)]  # operands come before their users
        self.root = proto.integer(6) & _LOCAL_ID

    def parameters(self) -> list[Shape]:
        found = [instruction for instruction in self.instructions if instruction.opcode == "parameter"]
        return [instruction.shape for instruction in sorted(found, key=Instruction.parameter_number)]


class Module:
    def __init__(self, data: bytes) -> None:
        proto = Message(data)
        self.computations = {part.integer(5): Computation(part) for part in proto.messages(3)}
        self.entry = proto.integer(6)

    def uses(self, computation: int, opcode: str) -> bool:
        """Report whether a computation, or one that it calls, has an opcode."""
        return any(
            instruction.opcode == opcode or any(self.uses(called, opcode) for called in instruction.called)
            for instruction in self.computations[computation].instructions
        )


def _integers(proto: Message, **fields: int) -> dict[str, int]:
    return {name: proto.integer(field) for name, field in fields.items()}


def _lists(proto: Message, **fields: int) -> dict[str, list[int]]:
    return {name: proto.integers(field) for name, field in fields.items()}


def _shape(proto: Message) -> Shape:
    element_type = proto.integer(2)
    if element_type == _TUPLE:
        return [_shape(part) for part in proto.messages(4)]
    dtype = _TYPES.get(element_type, f"number {element_type} of XLA")
    dynamic_axes = tuple(axis for axis, is_dynamic in enumerate(proto.integers(6)) if is_dynamic)
    array = Array(_PART_TYPES.get(dtype, dtype), tuple(proto.integers(3)), dynamic_axes)
    return Pair([array, array]) if dtype in _PART_TYPES else array


def _literal(proto: Message) -> Any:
    shape = _shape(proto.message(1))
    if isinstance(shape, Pair):
        elements = np.frombuffer(proto.data(_COMPLEX_FIELDS[shape[0].dtype]), shape[0].dtype)
        return [_arranged(proto, elements[first::2], shape[0]) for first in (0, 1)]
    if isinstance(shape, list):
        return [_literal(part) for part in proto.messages(10)]
    if shape.dtype in _VARINT_FIELDS:
        elements = proto.integer_array(_VARINT_FIELDS[shape.dtype]).astype(shape.dtype)
    elif shape.dtype == "bfloat16":
        elements = (np.frombuffer(proto.data(_BFLOAT16_FIELD), "<u2").astype("uint32") << 16).view("float32")
    else:
        elements = np.frombuffer(proto.data(_BYTE_FIELDS[shape.dtype]), shape.dtype)
    return _arranged(proto, elements, shape)


def _arranged(proto: Message, elements: Any, shape: Array) -> Any:
    """Return the elements of a literal as an array, according to its layout."""
    major_to_minor = proto.message(1).message(5).integers(1)[::-1] or list(range(len(shape.dims)))
    stored = elements.reshape([shape.dims[axis] for axis in major_to_minor])
    return stored.transpose([major_to_minor.index(axis) for axis in range(stored.ndim)])
