"""Turns one step of a model into a function of the format, and connects that function to the model's state."""

import contextlib
import dataclasses
import hashlib
import re
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

import keras

from dlnode._data._samples import size_of
from dlnode._graph._file import FileStep
from dlnode._graph._functions import UNSUPPORTED, Function, Op, Value
from dlnode._graph._loops import bound_loops
from dlnode._graph._prune import all_ops, pruned, used_inputs
from dlnode._graph._state import Held
from dlnode._refusals import TranslationError, first_sentence, require
from dlnode.keras._traced._state import State
from dlnode.keras._traced._step import Backend, Step, Trace

_LARGE_BYTES = 1 << 16  # a constant above this size becomes part of the state, so that the file stays small

_DYNAMIC_LOG = "the shape of a log or variable depends on the data. Reduce the tensor to a number first"
_WRAPPERS = "Unable to automatically build", "Error when computing loss"  # the errors that Keras puts around others
_NEEDS_VALUES = (
    "it needs the value of a tensor in Python, which a traced step does not have. "
    "Use keras.ops in place of NumPy, and keras.ops.where in place of `if` and of boolean indices"
)
_VALUE_ERRORS = re.compile(
    r"Concretization|Tracer\w+Conversion|NonConcrete|OperatorNotAllowedInGraph|symbolic tf\.Tensor|attribute 'numpy'"
)


class Lowered(NamedTuple):
    step: Step
    trace: Trace
    function: Function  # (variables..., batch tensors..., key) → (variables..., logs..., violations..., key)
    assertions: list[str]  # the messages of the violations
    is_mixed_precision: bool
    stated_bounds: list[str]  # the origins of the loops without a derived bound

    @property
    def draws_without_seed(self) -> bool:
        return self.function.outputs[-1] is not self.function.inputs[-1]


@contextlib.contextmanager
def refusing(step: Step) -> Iterator[None]:
    """Turn any error of the model's code into a refusal that names the part from which it has come."""
    step.origins.failed = ""
    was_filtering = keras.config.is_traceback_filtering_enabled()
    keras.config.disable_traceback_filtering()  # or each layer would replace the exception by one with a preamble
    try:
        yield
    except Exception as error:
        if isinstance(error, TranslationError) and not step.origins.failed:
            raise
        raise TranslationError(f"{step.origins.failed or step.method}: {_reason(error)}") from error
    finally:
        if was_filtering:
            keras.config.enable_traceback_filtering()


def _reason(error: BaseException) -> str:
    if str(error).startswith(_WRAPPERS) and error.__context__:
        return _reason(error.__context__)
    if isinstance(error, TranslationError):
        return "; ".join(error.parts)
    sentence = first_sentence(error)
    if sentence == "in user code:":  # AutoGraph puts a traceback before the message
        sentence = str(error).strip().splitlines()[-1].strip()
    text = f"{type(error).__name__}: {sentence}"
    return _NEEDS_VALUES if _VALUE_ERRORS.search(text) else f"tracing fails with {text}"


def lower(backend: Backend, step: Step) -> Lowered:
    """Trace and convert a step. Raises TranslationError with each part that cannot be traced."""
    with refusing(step):
        trace = backend.trace(step)
    for variable in trace.variables:
        reason = f"the variable {variable.name} is complex. Keep its real and imaginary parts in two variables"
        require("complex" not in str(variable.dtype), f"{step.method}: {reason}")
    assert trace.convert, "it is new"
    entry, violations, has_half_types = trace.convert()

    shapes = [tuple(tensor.shape) for tensor in [*trace.variables, *step.tensors]]
    inputs = len(shapes)
    is_aligned = [value.shape for value in entry.inputs[:inputs]] == shapes
    require(is_aligned, f"{step.method}: the backend has given it parameters other than the variables and the batch")
    outputs = len(trace.variables) + len(trace.logs)
    results = [*entry.outputs[:outputs], *violations.values(), entry.outputs[-1]]
    function = pruned(Function(entry.inputs, entry.ops, results))
    require(not any(output.lengths for output in function.outputs), f"{step.method}: {_DYNAMIC_LOG}")
    reasons = [_refusal(op, step) for op in all_ops(function) if op.code == UNSUPPORTED]
    if reasons:
        raise TranslationError(*dict.fromkeys(reasons))
    unnamed = range(inputs, len(entry.inputs) - 1)
    require(used_inputs(function).isdisjoint(unnamed), f"{step.method}: it uses a resource that is not a variable")
    function.inputs = [*entry.inputs[:inputs], entry.inputs[-1]]

    is_mixed_precision = step.is_mixed_precision or has_half_types
    trace = trace._replace(convert=None)
    return Lowered(step, trace, function, list(violations), is_mixed_precision, bound_loops(function))


def _refusal(op: Op, step: Step) -> str:
    return f"{op.origin or step.method}: {op.attributes['reason']}"


def large_constants(function: Function) -> Iterator[tuple[bytes, Op]]:
    """Yield the operations that define large constants, each after a digest of its value."""
    for op in function.ops:
        if op.code == "constant" and (array := op.attributes["data"]).nbytes > _LARGE_BYTES:
            yield hashlib.sha256(f"{array.dtype}{array.shape}".encode() + array.tobytes()).digest(), op


def connect(lowered: Lowered, state: State, key: Held, constants: Mapping[bytes, Held]) -> FileStep:
    """Return a step that takes and returns the whole state. `constants` has those that the state holds, by digest."""
    function, count = lowered.function, len(lowered.trace.variables)
    uses: list[tuple[Any, Value, Value]] = list(zip(lowered.trace.variables, function.inputs, function.outputs))
    if lowered.draws_without_seed:
        uses.append((key, function.inputs[-1], function.outputs[-1]))

    inputs = [Value(entry.dtype, entry.shape) for entry in state.entries]
    outputs = list(inputs)
    for variable, before, after in uses:
        reason = f"{lowered.step.method}: for this batch it uses {variable.name}, which it does not for the first ones"
        require(id(variable) in state.indices, reason)
        index = state.indices[id(variable)]
        inputs[index], outputs[index] = before, after

    held = ((op, constants[digest]) for digest, op in large_constants(function) if digest in constants)
    replaced = {op.results[0]: inputs[state.indices[id(constant)]] for op, constant in held}
    ops = [_reading(op, replaced) for op in function.ops if op.results[0] not in replaced]
    outputs = [replaced.get(output, output) for output in [*outputs, *function.outputs[count:-1]]]
    connected = Function([*inputs, *function.inputs[count:-1]], ops, outputs)
    step = lowered.step
    return FileStep(step.kind, size_of(step.tensors), lowered.trace.logs, connected, lowered.assertions)


def _reading(op: Op, replaced: dict[Value, Value]) -> Op:
    return dataclasses.replace(op, args=[replaced.get(arg, arg) for arg in op.args]) if replaced else op
