"""Reads an HloModuleProto. No other module knows its fields."""

import re
from typing import Any, NamedTuple

import numpy as np

from dlnode._graph.hlo._proto import HloModuleProto

Message = Any  # of one of the types in _proto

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

# The fields of a LiteralProto that hold the elements of each type, as a list or as little-endian bytes.
_LIST_FIELDS = {"bool": "preds", "int32": "s32s", "int64": "s64s", "uint32": "u32s", "uint64": "u64s"}
_BYTE_FIELDS = {"uint8": "u8s", "int8": "s8s", "uint16": "u16s", "int16": "s16s"}
_BYTE_FIELDS |= {"float16": "f16s", "float32": "f32s", "float64": "f64s"}
_COMPLEX_FIELDS = {"float32": "c64s", "float64": "c128s"}  # by the type of the parts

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


type Shape = Array | list[Shape]  # a list is a tuple of HLO, or a Pair


class Instruction:
    """An instruction. Each of the methods reads attributes that only some opcodes have."""

    def __init__(self, proto: Message) -> None:
        self.proto = proto
        self.id: int = proto.id & _LOCAL_ID
        self.opcode: str = proto.opcode
        self.shape = _shape(proto.shape)
        self.operands: list[int] = [operand & _LOCAL_ID for operand in proto.operand_ids]
        self.called: list[int] = list(proto.called_computation_ids)
        self.scope = _text(proto.metadata.op_name)  # the framework's name of the operation, with its name scopes

    def parameter_number(self) -> int:
        return int(self.proto.parameter_number)

    def source_type(self) -> str:
        """Return the type of the operation of TensorFlow from which the instruction has come."""
        return _text(self.proto.metadata.op_type)

    def tuple_index(self) -> int:
        return int(self.proto.tuple_index)

    def axes(self) -> list[int]:
        return list(self.proto.dimensions)

    def direction(self) -> str:
        """Return the direction of a comparison, such as "LT"."""
        return str(self.proto.comparison_direction)

    def target(self) -> str:
        """Return the name of the function that a custom call runs."""
        return _text(self.proto.custom_call_target)

    def has_effect(self) -> bool:
        """Report whether a custom call must run even if nothing reads its results."""
        return bool(self.proto.custom_call_has_side_effect)

    def is_normal(self) -> bool:
        """Report whether `rng` draws from the normal distribution, and not from the uniform one."""
        return bool(self.proto.distribution == _NORMAL_DISTRIBUTION)

    def takes_largest(self) -> bool:
        return bool(self.proto.largest)

    def precision(self) -> tuple[int, int]:
        """Return the bits of the exponent and of the mantissa that reduce-precision keeps."""
        return int(self.proto.exponent_bits), int(self.proto.mantissa_bits)

    def fourier_kind(self) -> str:
        return _FOURIER_KINDS[int(self.proto.fft_type)]

    def fourier_lengths(self) -> list[int]:
        return list(self.proto.fft_length)

    def reads_lower_triangle(self) -> bool:
        """Report which triangle `cholesky` reads and writes."""
        return bool(self.proto.cholesky_options.lower)

    def triangular_system(self) -> dict[str, bool]:
        options = self.proto.triangular_solve_options
        return {
            "is_left": options.left_side,
            "is_lower": options.lower,
            "has_unit_diagonal": options.unit_diagonal,
            "is_transposed": options.transpose_a > _NO_TRANSPOSE,
        }

    def lapack_options(self) -> dict[str, str]:
        """Return the letters that a custom call passes to LAPACK, such as "L" for "uplo"."""
        pairs = re.findall(r"(\w+) = (\d+) : ui8", _text(self.proto.backend_config))
        return {name: chr(int(code)) for name, code in pairs}

    def ranges(self) -> list[dict[str, int]]:
        axes = self.proto.slice_dimensions
        return [{"start": axis.start, "limit": axis.limit, "stride": axis.stride} for axis in axes]

    def padding(self) -> list[dict[str, int]]:
        return [
            {"low": axis.edge_padding_low, "high": axis.edge_padding_high, "interior": axis.interior_padding}
            for axis in self.proto.padding_config.dimensions
        ]

    def window(self) -> list[dict[str, int]]:
        return [
            {
                "size": axis.size,
                "stride": axis.stride,
                "low": axis.padding_low,
                "high": axis.padding_high,
                "dilation": axis.window_dilation,
                "input_dilation": axis.base_dilation,
            }
            for axis in self.proto.window.dimensions
        ]

    def window_reversals(self) -> list[bool]:
        return [axis.window_reversal for axis in self.proto.window.dimensions]

    def dot_axes(self) -> dict[str, list[int]]:
        axes = self.proto.dot_dimension_numbers
        return {
            "left_batch": list(axes.lhs_batch_dimensions),
            "right_batch": list(axes.rhs_batch_dimensions),
            "left_sum": list(axes.lhs_contracting_dimensions),
            "right_sum": list(axes.rhs_contracting_dimensions),
        }

    def convolution_axes(self) -> dict[str, Any]:
        axes = self.proto.convolution_dimension_numbers
        features = axes.kernel_output_feature_dimension, axes.kernel_input_feature_dimension
        return {
            "input": [axes.input_batch_dimension, axes.input_feature_dimension, *axes.input_spatial_dimensions],
            "kernel": [*features, *axes.kernel_spatial_dimensions],
            "output": [axes.output_batch_dimension, axes.output_feature_dimension, *axes.output_spatial_dimensions],
            "feature_groups": max(self.proto.feature_group_count, 1),
            "batch_groups": max(self.proto.batch_group_count, 1),
        }

    def indexing(self) -> tuple[dict[str, list[int]], int]:
        """Return the axes of a gather or scatter, and the axis of its index vectors."""
        if self.opcode == "gather":
            axes = self.proto.gather_dimension_numbers
            own = axes.offset_dims, axes.collapsed_slice_dims, axes.start_index_map
            batches = axes.operand_batching_dims, axes.start_indices_batching_dims
        else:
            axes = self.proto.scatter_dimension_numbers
            own = axes.update_window_dims, axes.inserted_window_dims, axes.scatter_dims_to_operand_dims
            batches = axes.input_batching_dims, axes.scatter_indices_batching_dims
        names = "window_axes", "collapsed", "indexed", "operand_batch", "index_batch"
        return {name: list(some) for name, some in zip(names, own + batches)}, axes.index_vector_dim

    def slice_sizes(self) -> list[int]:
        """Return the dimensions of the slices of a gather."""
        return list(self.proto.gather_slice_sizes)

    def literal(self) -> Any:
        """Return the value of a constant as an array, or as nested lists of arrays. bfloat16 becomes float32."""
        return _literal(self.proto.literal)


class Computation:
    def __init__(self, proto: Message) -> None:
        self.instructions = [Instruction(part) for part in proto.instructions]  # operands come before their users
        self.root: int = proto.root_id & _LOCAL_ID

    def parameters(self) -> list[Shape]:
        found = [instruction for instruction in self.instructions if instruction.opcode == "parameter"]
        return [instruction.shape for instruction in sorted(found, key=Instruction.parameter_number)]


class Module:
    def __init__(self, data: bytes) -> None:
        proto = HloModuleProto.FromString(data)
        self.computations: dict[int, Computation] = {part.id: Computation(part) for part in proto.computations}
        self.entry: int = proto.entry_computation_id

    def uses(self, computation: int, opcode: str) -> bool:
        """Report whether a computation, or one that it calls, has an opcode."""
        return any(
            instruction.opcode == opcode or any(self.uses(called, opcode) for called in instruction.called)
            for instruction in self.computations[computation].instructions
        )


def _text(data: bytes) -> str:
    return data.decode(errors="replace")


def _shape(proto: Message) -> Shape:
    element_type = proto.element_type
    if element_type == _TUPLE:
        return [_shape(part) for part in proto.tuple_shapes]
    dtype = _TYPES.get(element_type, f"number {element_type} of XLA")
    dynamic_axes = tuple(axis for axis, is_dynamic in enumerate(proto.is_dynamic_dimension) if is_dynamic)
    array = Array(_PART_TYPES.get(dtype, dtype), tuple(proto.dimensions), dynamic_axes)
    return Pair([array, array]) if dtype in _PART_TYPES else array


def _literal(proto: Message) -> Any:
    shape = _shape(proto.shape)
    if isinstance(shape, Pair):
        elements = np.frombuffer(getattr(proto, _COMPLEX_FIELDS[shape[0].dtype]), shape[0].dtype)
        return [_arranged(proto, elements[first::2], shape[0]) for first in (0, 1)]
    if isinstance(shape, list):
        return [_literal(part) for part in proto.tuple_literals]
    if shape.dtype in _LIST_FIELDS:
        elements = np.fromiter(getattr(proto, _LIST_FIELDS[shape.dtype]), shape.dtype)
    elif shape.dtype == "bfloat16":
        elements = (np.frombuffer(proto.bf16s, "<u2").astype("uint32") << 16).view("float32")
    else:
        elements = np.frombuffer(getattr(proto, _BYTE_FIELDS[shape.dtype]), shape.dtype)
    return _arranged(proto, elements, shape)


def _arranged(proto: Message, elements: Any, shape: Array) -> Any:
    """Return the elements of a literal as an array, according to its layout."""
    major_to_minor = list(proto.shape.layout.minor_to_major)[::-1] or list(range(len(shape.dims)))
    stored = elements.reshape([shape.dims[axis] for axis in major_to_minor])
    return stored.transpose([major_to_minor.index(axis) for axis in range(stored.ndim)])
