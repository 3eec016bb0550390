"""The subset of XLA's hlo.proto and xla_data.proto that the converter reads. JAX ships no generated classes for HLO.

An enum is declared as an integer. Text and packed floats are declared as bytes, which have the same wire format.
"""

from typing import Any

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

_PACKAGE = "dlnode.hlo"

# For each message, the number and the type of each field. "[]" marks a repeated one.
MESSAGES = {
    "HloModuleProto": {"computations": (3, "[]HloComputationProto"), "entry_computation_id": (6, "int64")},
    "HloComputationProto": {"instructions": (2, "[]HloInstructionProto"), "id": (5, "int64"), "root_id": (6, "int64")},
    "HloInstructionProto": {
        "opcode": (2, "string"),
        "shape": (3, "ShapeProto"),
        "metadata": (7, "OpMetadata"),
        "literal": (8, "LiteralProto"),
        "parameter_number": (9, "int64"),
        "tuple_index": (13, "int64"),
        "dimensions": (14, "[]int64"),
        "window": (15, "Window"),
        "convolution_dimension_numbers": (16, "ConvolutionDimensionNumbers"),
        "slice_dimensions": (17, "[]SliceDimensions"),
        "exponent_bits": (18, "int32"),
        "mantissa_bits": (19, "int32"),
        "padding_config": (21, "PaddingConfig"),
        "distribution": (23, "int32"),
        "custom_call_target": (28, "bytes"),
        "dot_dimension_numbers": (30, "DotDimensionNumbers"),
        "fft_type": (31, "int32"),
        "fft_length": (32, "[]int64"),
        "gather_dimension_numbers": (33, "GatherDimensionNumbers"),
        "gather_slice_sizes": (34, "[]int64"),
        "id": (35, "int64"),
        "operand_ids": (36, "[]int64"),
        "called_computation_ids": (38, "[]int64"),
        "backend_config": (43, "bytes"),
        "scatter_dimension_numbers": (48, "ScatterDimensionNumbers"),
        "feature_group_count": (50, "int64"),
        "batch_group_count": (58, "int64"),
        "triangular_solve_options": (59, "TriangularSolveOptions"),
        "cholesky_options": (62, "CholeskyOptions"),
        "comparison_direction": (63, "string"),
        "custom_call_has_side_effect": (65, "bool"),
        "largest": (85, "bool"),
    },
    "SliceDimensions": {"start": (1, "int64"), "limit": (2, "int64"), "stride": (3, "int64")},
    "OpMetadata": {"op_type": (1, "bytes"), "op_name": (2, "bytes")},
    "ShapeProto": {
        "element_type": (2, "int32"),
        "dimensions": (3, "[]int64"),
        "tuple_shapes": (4, "[]ShapeProto"),
        "layout": (5, "LayoutProto"),
        "is_dynamic_dimension": (6, "[]bool"),
    },
    "LayoutProto": {"minor_to_major": (1, "[]int64")},
    "LiteralProto": {
        "shape": (1, "ShapeProto"),
        "preds": (2, "[]bool"),
        "u8s": (3, "bytes"),
        "s32s": (4, "[]int32"),
        "s64s": (5, "[]int64"),
        "u32s": (6, "[]uint32"),
        "u64s": (7, "[]uint64"),
        "f32s": (8, "bytes"),
        "f64s": (9, "bytes"),
        "tuple_literals": (10, "[]LiteralProto"),
        "f16s": (11, "bytes"),
        "c64s": (12, "bytes"),
        "bf16s": (13, "bytes"),
        "s8s": (15, "bytes"),
        "u16s": (16, "bytes"),
        "s16s": (17, "bytes"),
        "c128s": (18, "bytes"),
    },
    "Window": {"dimensions": (1, "[]WindowDimension")},
    "WindowDimension": {
        "size": (1, "int64"),
        "stride": (2, "int64"),
        "padding_low": (3, "int64"),
        "padding_high": (4, "int64"),
        "window_dilation": (5, "int64"),
        "base_dilation": (6, "int64"),
        "window_reversal": (7, "bool"),
    },
    "PaddingConfig": {"dimensions": (1, "[]PaddingConfigDimension")},
    "PaddingConfigDimension": {
        "edge_padding_low": (1, "int64"),
        "edge_padding_high": (2, "int64"),
        "interior_padding": (3, "int64"),
    },
    "ConvolutionDimensionNumbers": {
        "kernel_input_feature_dimension": (3, "int64"),
        "kernel_output_feature_dimension": (4, "int64"),
        "kernel_spatial_dimensions": (6, "[]int64"),
        "input_batch_dimension": (7, "int64"),
        "input_feature_dimension": (8, "int64"),
        "output_batch_dimension": (9, "int64"),
        "output_feature_dimension": (10, "int64"),
        "input_spatial_dimensions": (11, "[]int64"),
        "output_spatial_dimensions": (12, "[]int64"),
    },
    "DotDimensionNumbers": {
        "lhs_contracting_dimensions": (1, "[]int64"),
        "rhs_contracting_dimensions": (2, "[]int64"),
        "lhs_batch_dimensions": (3, "[]int64"),
        "rhs_batch_dimensions": (4, "[]int64"),
    },
    "GatherDimensionNumbers": {
        "offset_dims": (1, "[]int64"),
        "collapsed_slice_dims": (2, "[]int64"),
        "start_index_map": (3, "[]int64"),
        "index_vector_dim": (4, "int64"),
        "operand_batching_dims": (5, "[]int64"),
        "start_indices_batching_dims": (6, "[]int64"),
    },
    "ScatterDimensionNumbers": {
        "update_window_dims": (1, "[]int64"),
        "inserted_window_dims": (2, "[]int64"),
        "scatter_dims_to_operand_dims": (3, "[]int64"),
        "index_vector_dim": (4, "int64"),
        "input_batching_dims": (5, "[]int64"),
        "scatter_indices_batching_dims": (6, "[]int64"),
    },
    "TriangularSolveOptions": {
        "left_side": (1, "bool"),
        "lower": (2, "bool"),
        "unit_diagonal": (3, "bool"),
        "transpose_a": (4, "int32"),
    },
    "CholeskyOptions": {"lower": (1, "bool")},
}


def _module_class() -> Any:
    file = descriptor_pb2.FileDescriptorProto(name="dlnode/hlo.proto", package=_PACKAGE, syntax="proto3")
    for message, fields in MESSAGES.items():
        declared = file.message_type.add(name=message)
        for name, (number, kind) in fields.items():
            element = kind.removeprefix("[]")
            field: Any = declared.field.add(name=name, number=number)
            field.label = field.LABEL_OPTIONAL if element == kind else field.LABEL_REPEATED
            field.type = field.TYPE_MESSAGE if element in MESSAGES else getattr(field, f"TYPE_{element.upper()}")
            if element in MESSAGES:
                field.type_name = f".{_PACKAGE}.{element}"
    return message_factory.GetMessages([file], descriptor_pool.DescriptorPool())[f"{_PACKAGE}.HloModuleProto"]


HloModuleProto = _module_class()
