"""Traces and runs a step with TensorFlow. The functions are those of _step.Backend."""

import contextlib
import functools
import re
from collections.abc import Callable, Iterator
from typing import Any

import tensorflow as tf

from dlnode._graph.hlo._dialect import Dialect
from dlnode._refusals import TranslationError, first_sentence
from dlnode.keras._objects import runs_eagerly
from dlnode.keras._private import is_built_in
from dlnode.keras._traced import _crop, _private
from dlnode.keras._traced._step import Logs, Runnable, Step, Trace, flat_logs, from_hlo
from dlnode.keras._traced._tensorflow import (
    _assertions,
    _corrections,
    _ctc,
    _edges,
    _kernels,
    _noise,
    _recurrent,
    _seeds,
    _slices,
    _substitutes,
    _unrolling,
)

STEP_ERRORS = (tf.errors.OpError,)

_IN_PYTHON = "{} runs Python, which the nodes lack. Write it with keras.ops or tf.*"
_OBSTACLES = {
    "EagerPyFunc": _IN_PYTHON.format("tf.py_function"),
    "PyFunc": _IN_PYTHON.format("tf.numpy_function"),
    "PyFuncStateless": _IN_PYTHON.format("tf.numpy_function"),
    "PrintV2": "tf.print cannot be traced. Remove it, or return the value in the logs",
    "LookupTableFindV2": "a lookup table cannot be traced. Apply it to the data, or use tf.gather on a constant",
}
_STRINGS = "strings cannot be traced. Convert them to numbers in the data"
_MESSAGE_OPS = {"Assert", "Const", "Identity", "If", "Placeholder", "StatelessIf", "StringFormat"}  # may have strings
_RESHAPING_OPS = {"ExpandDims", "Reshape", "Squeeze"}  # Keras applies them to the blank strings of a skipped front

_UNBOUNDED_LOOP = "fixed tensor list size"
_UNSUPPORTED_OP = re.compile(r"(\w+) \(No registered '\1' OpKernel.*?\{\{node ([^}]+)\}\}", re.DOTALL)
_NOT_CONSTANT = re.compile("compile-time constant|must be a compile time constant|as constant from a dynamic tensor")
_FAILED_NODE = re.compile(r"\{\{node ([^}]+)\}\}")


def named_scope(name: str) -> Any:
    return tf.name_scope(name)


def identity(variable: Any) -> Any:
    return _private.held_value(variable)


def dtype(name: str) -> str:
    return name


def dense(gradient: Any) -> Any:
    return tf.convert_to_tensor(gradient)


def filled(gradient: Any, row: Any) -> Any:
    if isinstance(gradient, tf.IndexedSlices) and gradient.values.shape.rank > 1:
        return tf.IndexedSlices(filled(gradient.values, row), gradient.indices, gradient.dense_shape)
    return tf.zeros_like(dense(gradient)) + tf.constant(row, gradient.dtype)


def barrier(tensors: list[Any]) -> list[Any]:
    return _private.optimization_barrier(tensors)


def context() -> Any:
    return tf.compat.v1.get_default_graph()


def fixed_noise() -> contextlib.AbstractContextManager[None]:
    return _noise.fixed()


def build(step: Step) -> None:
    """With TensorFlow, the first trace creates what is missing."""


def trace(step: Step) -> Trace:
    function, logs, dialect = _function_for_xla(step)
    if not _unrolling.has_empty_array(_operations(function.graph)):
        try:
            return _compiled(step, function, logs, dialect)
        except TranslationError as error:
            if _UNBOUNDED_LOOP not in str(error.__cause__):
                raise
    with _unrolling.installed():
        return _compiled(step, *_function_for_xla(step))


def _function_for_xla(step: Step) -> tuple[Any, list[str], Dialect]:
    with _crop.static_size(), _ctc.in_plain_operations(), _recurrent.reading_once():
        with _slices.installed(), _substitutes.installed(), _kernels.installed(), _as_in_fit(step) as dialect:
            return *_concrete_function(step, for_xla=True), dialect


@contextlib.contextmanager
def _as_in_fit(step: Step) -> Iterator[Dialect]:
    """Let XLA compute what `model.fit` does. That runs TensorFlow's own kernels, unless the model asks for XLA."""
    if not step.follows_kernels:
        yield Dialect()
    elif _is_compiled(step):
        yield Dialect(narrows=True, selects_by_masks=True)
    else:
        messages: list[str] = []
        shares_streams = not runs_eagerly(step.model)  # eager operations with equal seeds continue one stream
        with _assertions.marking(messages), _seeds.installed(shares_streams), _edges.installed():
            invalid = _edges.invalid_integers()
            yield Dialect(narrows=True, checks_indices=True, invalid_integers=invalid, assertions=messages)


def _is_compiled(step: Step) -> bool:
    return bool(step.model.jit_compile) and not runs_eagerly(step.model)


def _compiled(step: Step, function: Any, logs: list[str], dialect: Dialect) -> Trace:
    _refuse_obstacles(step, function.graph)
    variables = _captured_variables(function)

    def with_explicit_variables(*args: Any) -> list[Any]:
        # TensorFlow appends an unnamed parameter for whatever is captured. Assignments and constants make them dead.
        for variable, value in zip(variables, args):
            variable.assign(value)
        captures = [c if c.dtype == tf.resource else tf.constant(c.numpy()) for c in function.captured_inputs]
        results = _private.call_with_captures(function, args[len(variables) :], captures)
        return [*(variable.read_value() for variable in variables), *results]

    # Given tensors in place of specs, TensorFlow silently turns those that decide a shape into constants.
    specs = _specs([*variables, *step.tensors])
    compiled = tf.function(with_explicit_variables, jit_compile=True, autograph=False)
    try:
        hlo = compiled.experimental_get_compiler_ir(*specs)("hlo_serialized")
    except (ValueError, tf.errors.OpError) as error:
        raise TranslationError(*_compiler_obstacles(step, str(error))) from error
    is_compiled = _is_compiled(step)
    unrepeatable = (op for op in _operations(function.graph) if _noise.is_unrepeatable(op, is_compiled))
    convert = functools.partial(from_hlo, step, hlo, dialect)
    return Trace(variables, logs, convert, next((step.origins.of(op.name) for op in unrepeatable), None))


def runnable(step: Step, trace: Trace) -> Runnable:
    """Use TensorFlow's own kernels, as `model.fit` does on a CPU, unless the model asks for XLA."""
    function, logs = _concrete_function(step, for_xla=_is_compiled(step))

    def run(values: list[Any], arrays: list[Any]) -> tuple[list[Any], Logs]:
        saved = [(variable, variable.numpy()) for variable in function.variables]
        try:
            for variable, value in zip(trace.variables, values):
                variable.assign(tf.cast(value, variable.dtype))
            results = [result.numpy() for result in function(*map(tf.constant, arrays))]
            return [variable.numpy() for variable in trace.variables], dict(zip(logs, results))
        finally:
            for variable, value in saved:
                variable.assign(value)

    return run


def _concrete_function(step: Step, for_xla: bool) -> tuple[Any, list[str]]:
    """Return the graph of a step, which maps the tensors of a batch to the logs, and the names of these.

    Like `model.fit`, this first does without AutoGraph. A step that is written to run eagerly may then need it.
    """
    method = getattr(step.model, step.method)
    try:
        return _graph_of(method, step, for_xla)
    except TypeError as error:
        if is_built_in(method):
            raise
        origin = step.origins.failed
        try:
            return _graph_of(_private.with_autograph(method), step, for_xla)
        except Exception:
            step.origins.failed = origin
            raise error from None


def _graph_of(method: Callable[[Any], Any], step: Step, for_xla: bool) -> tuple[Any, list[str]]:
    names: list[str] = []

    def call(*tensors: Any) -> list[Any]:
        with tf.variable_creator_scope(_create_eagerly), _private.inlining_functions(), step.running() as more_logs:
            with step.argument(tensors) as data:
                logs = step.final_logs(flat_logs(method(data)))
        names[:] = [*logs, *more_logs]
        return [*logs.values(), *more_logs.values()]

    function = tf.function(call, jit_compile=for_xla, autograph=False)
    with _corrections.installed() if step.follows_kernels else contextlib.nullcontext():
        return function.get_concrete_function(*_specs(step.tensors)), names


def _create_eagerly(create_in_graph: Callable[..., Any], **arguments: Any) -> Any:
    """Create a variable at once. tf.function would trace the step twice, and leave it without a value if that fails."""
    if tf.is_symbolic_tensor(arguments["initial_value"]):
        return create_in_graph(**arguments)
    with tf.init_scope():
        return _private.create_variable(**arguments)


def _specs(tensors: list[Any]) -> list[Any]:
    return [tf.TensorSpec(tensor.shape, tensor.dtype) for tensor in tensors]


def _captured_variables(function: Any) -> list[Any]:
    """Return all variables that a graph uses, whether Keras tracks them or not, in the order of their first use."""
    by_handle = {id(variable.handle): variable for variable in function.variables}
    return [by_handle[id(captured)] for captured in function.captured_inputs if id(captured) in by_handle]


def _operations(graph: Any) -> Iterator[Any]:
    """Yield the operations of a graph, and of the loops and branches within it."""
    for op in graph.get_operations():
        yield op
        for body in _private.bodies(op):
            yield from _operations(body)


def _refuse_obstacles(step: Step, graph: Any) -> None:
    """Name the common obstacles better than XLA would."""
    parts = list(dict.fromkeys(_obstacles(step, graph, "")))
    if parts:
        raise TranslationError(*parts)


def _obstacles(step: Step, graph: Any, enclosing: str) -> Iterator[str]:
    for op in graph.get_operations():
        has_strings = any(tensor.dtype == tf.string for tensor in op.outputs)
        has_strings &= op.type not in _MESSAGE_OPS | _RESHAPING_OPS
        origin = step.origins.of(op.name) or enclosing
        if op.type in _OBSTACLES or has_strings:
            yield f"{origin or step.method}: {_OBSTACLES.get(op.type, _STRINGS)}"
        for body in _private.bodies(op):
            yield from _obstacles(step, body, origin)


def _compiler_obstacles(step: Step, message: str) -> list[str]:
    """Return the parts of a refusal for an error of XLA."""
    if unsupported := _UNSUPPORTED_OP.findall(message):
        parts = [(node, f"TensorFlow cannot compile its operation {kind}") for kind, node in unsupported]
    elif _NOT_CONSTANT.search(message):
        parts = [(message, "a shape depends on the values of a tensor, but all shapes must be static")]
    elif _UNBOUNDED_LOOP in message:
        parts = [(message, "the gradient of a loop needs a bound. Pass maximum_iterations to the loop")]
    else:
        parts = [(message, f"TensorFlow cannot compile it: {first_sentence(ValueError(message))}")]
    return list(dict.fromkeys(f"{_origin_in(step, text)}: {reason}" for text, reason in parts))


def _origin_in(step: Step, text: str) -> str:
    """Return the origin of the innermost node that a message names."""
    origins = map(step.origins.of, [*_FAILED_NODE.findall(text), text])
    return next(filter(None, origins), step.method)
