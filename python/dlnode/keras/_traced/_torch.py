"""Traces and runs a step with PyTorch, by the recorder of dlnode.torch. The functions are those of _step.Backend."""

import contextlib
import contextvars
import dataclasses
import itertools
import weakref
from collections.abc import Callable, Iterator
from typing import Any

import keras
import numpy as np
import torch
from torch.optim.optimizer import register_optimizer_step_pre_hook

from dlnode._graph._functions import POOL, Builder, Function, Value
from dlnode._graph._prune import pruned, substituted, used_inputs
from dlnode._refusals import TranslationError, require
from dlnode.keras._private import build as build_symbolically
from dlnode.keras._traced import _private
from dlnode.keras._traced._step import Conversion, Logs, Runnable, Step, Trace, flat_logs
from dlnode.torch._cluster import require_supported_release
from dlnode.torch._rules._table import BATCH, forbid
from dlnode.torch._trace._functions import Functions, recording
from dlnode.torch._trace._recorder import Recorder
from dlnode.torch._trace._tensors import key_of

STEP_ERRORS = (RuntimeError, IndexError)

_FIXED_SEED = 0x5EED  # of the generators during a check
_FIRST_KEYED_SEED = 1 << 40  # Keras gives a generator only seeds of 32 bits
_DRAWS_OF_A_STEP = 1 << 32

_recorder: contextvars.ContextVar[Recorder | None] = contextvars.ContextVar("recorder", default=None)
_branch: contextvars.ContextVar[object] = contextvars.ContextVar("branch", default=None)
_buffers: weakref.WeakKeyDictionary[Any, dict[Any, _Buffer]] = weakref.WeakKeyDictionary()  # for all steps of a model


class _Buffer:
    """A tensor that a step changes, and that no variable of Keras holds. It has the interface of one."""

    name = "a buffer of PyTorch"

    def __init__(self, tensor: torch.Tensor) -> None:
        self.value, self.shape, self.dtype = tensor, tuple(tensor.shape), self.array_of(tensor).dtype

    @staticmethod
    def array_of(tensor: torch.Tensor) -> Any:
        return tensor.detach().numpy()

    def numpy(self) -> Any:
        return self.array_of(self.value).copy()

    def assign(self, array: Any) -> None:
        self.value.detach().copy_(torch.tensor(array))


def named_scope(name: str) -> Any:
    return contextlib.nullcontext()  # the recorder names the user's lines


def identity(variable: Any) -> Any:
    return variable


def dtype(name: str) -> str:
    return {"uint16": "int32", "uint32": "int64"}.get(name, name)


def dense(gradient: Any) -> Any:
    return gradient


def filled(gradient: Any, row: Any) -> Any:
    return torch.tensor(row, dtype=gradient.dtype).expand(gradient.shape).clone()


def barrier(tensors: list[Any]) -> list[Any]:
    recorder = _recorder.get()
    assert recorder, "only a trace pools gradients"
    with recorder.paused():
        copies = [tensor.detach().clone() for tensor in tensors]
        for copy, array in zip(copies, recorder.value(tensors)):
            recorder.define(copy, array.op(POOL, [], array.shape))
    return copies


def context() -> Any:
    return _branch.get()


@contextlib.contextmanager
def fixed_noise() -> Iterator[None]:
    """The recorder takes the numbers of a generator with this seed as constants."""

    def generator(_: Any, seed: Any) -> None:
        _private.draw_seed(seed)

    with torch.random.fork_rng([]), _private.intercepted_generators(generator):
        torch.default_generator.manual_seed(_FIXED_SEED)
        yield


def build(step: Step) -> None:
    require_supported_release()
    build_symbolically(step.model, step.symbolic_argument)


def _call(step: Step, tensors: list[torch.Tensor]) -> Logs:
    with torch.set_grad_enabled(step.kind == "train"), step.running() as more_logs:
        with step.argument(tensors) as data:
            logs = step.final_logs(flat_logs(getattr(step.model, step.method)(data)))
    return logs | more_logs


@contextlib.contextmanager
def _without_gradients(model: torch.nn.Module) -> Iterator[list[torch.Tensor]]:
    parameters = [variable.value for variable in model.trainable_variables]
    before = [parameter.grad for parameter in parameters]
    try:
        for parameter in parameters:
            parameter.grad = None
        yield parameters
    finally:
        for parameter, gradient in zip(parameters, before):
            parameter.grad = gradient


def trace(step: Step) -> Trace:
    """The step runs on a batch of zeros."""
    recorder = Recorder(lambda tensor: range(tensor.ndim), seeds := {_FIXED_SEED})
    batch = [keras.ops.zeros(tensor.shape, tensor.dtype) for tensor in step.tensors]
    inputs = [recorder.take_as_input(tensor, BATCH, range(tensor.ndim)) for tensor in batch]
    with contextlib.ExitStack() as stack:
        stack.callback(_recorder.reset, _recorder.set(recorder))
        stack.callback(_restore, recorder)
        parameters = stack.enter_context(_without_gradients(step.model))
        touched = stack.enter_context(_private.calls_of(_private.BaseVariable, "value"))
        stack.enter_context(_private.intercepted_generators(_Generators(recorder, seeds).create))
        stack.enter_context(_private.intercepted_conditions(_select))
        stack.enter_context(register_optimizer_step_pre_hook(_refuse_optimizer))
        clearing = stack.enter_context(_private.calls_of(torch.nn.Module, "zero_grad"))
        with recording(Functions(recorder)):
            logs = _call(step, batch)
        is_left = any(parameter.grad is not None for parameter in parameters)
        require(clearing or not is_left, "it keeps gradients for the next step. Call self.zero_grad()")
        return _traced(step, recorder, [*step.model.variables, *touched], inputs, logs)


def _restore(recorder: Recorder) -> None:
    for outside in recorder.outside.values():
        if recorder.value(outside.alias) is not outside.first:
            outside.alias.copy_(outside.before)


def _refuse_optimizer(*_: Any) -> None:
    raise TranslationError("it calls an optimizer of torch.optim. Use one of Keras, or train with dlnode.torch")


def _traced(step: Step, recorder: Recorder, known: list[Any], inputs: list[Value], logs: Logs) -> Trace:
    for read in recorder.reads:
        require(read.place.is_check, f"{read.place}: {read.obstacle}")
        forbid(read.array.not_equal(read.array.constant(read.value)), f"the check in {read.place} has failed")
    results = [recorder.value(log).value for log in logs.values()]
    graph, holders = recorder.graph, {key_of(variable.value): variable for variable in known}
    buffers = _buffers.setdefault(step.origins, {})
    variables, before, after = [], [], []
    b, constants = Builder("a tensor of PyTorch"), {}
    for key, outside in recorder.outside.items():
        last = recorder.value(outside.alias)
        if key not in holders and key not in buffers and last is outside.first:
            constants[outside.input] = b.constant(outside.before.numpy(), outside.input.dtype)
            continue
        variables.append(holders[key] if key in holders else buffers.setdefault(key, _Buffer(outside.alias)))
        before.append(outside.input)
        after.append(last.value)

    next_key = recorder.key
    if used_inputs(pruned(Function([recorder.key], graph.ops, [*after, *results]))):
        next_key = graph.apply("add", recorder.key, graph.constant([0, 0, _DRAWS_OF_A_STEP], "uint64"))
    function = Function([*before, *inputs, recorder.key], b.ops + graph.ops, [*after, *results, next_key])
    function = substituted(function, constants)
    return Trace(variables, list(logs), lambda: Conversion(function, graph.violations, recorder.has_halves))


def runnable(step: Step, trace: Trace) -> Runnable:
    own = dataclasses.replace(step)  # the check changes its kind afterwards

    def run(values: list[Any], arrays: list[Any]) -> tuple[list[Any], Logs]:
        saved = [np.array(variable.numpy()) for variable in trace.variables]
        try:
            for variable, value in zip(trace.variables, values):
                variable.assign(np.array(value))
            with _without_gradients(step.model):
                logs = _call(own, list(map(torch.tensor, arrays)))
            after = [np.array(variable.numpy()) for variable in trace.variables]
            return after, {name: log.detach().numpy().copy() for name, log in logs.items()}
        finally:
            for variable, value in zip(trace.variables, saved):
                variable.assign(value)

    return run


class _Generators:
    """Keys the numbers of keras.random by the state of their SeedGenerator, which Keras would read in Python."""

    def __init__(self, recorder: Recorder, fixed_seeds: set[int]) -> None:
        self.recorder, self.fixed_seeds, self.seeds = recorder, fixed_seeds, itertools.count(_FIRST_KEYED_SEED)

    def create(self, original: Callable[[Any], Any], seed: Any) -> torch.Generator:
        if seed is not None and not isinstance(seed, keras.random.SeedGenerator):
            generator = original(seed)
            self.fixed_seeds.add(generator.initial_seed())
            return generator
        first, count = _private.draw_seed(seed).long()
        key = torch.stack([first, torch.zeros_like(first), count * _DRAWS_OF_A_STEP])
        generator = torch.Generator().manual_seed(next(self.seeds))
        with self.recorder.paused():
            self.recorder.keys[generator.initial_seed()] = self.recorder.value(key).astype("uint64").value
        return generator


def _select(original: Callable[..., Any], condition: Any, if_true: Any, if_false: Any) -> Any:
    """Replace keras.ops.cond, which would branch in Python, by both branches and a choice among their effects."""
    recorder = _recorder.get()
    if not recorder or not isinstance(condition, torch.Tensor) or recorder.is_constant(condition):
        return original(condition, if_true, if_false)
    condition = condition.bool().reshape(())
    first, first_writes = _in_branch(recorder, if_true)
    second, second_writes = _in_branch(recorder, if_false)
    for key in {**first_writes, **second_writes}:
        old = recorder.outside[key].alias
        old.copy_(torch.where(condition, first_writes.get(key, old), second_writes.get(key, old)))

    def choose(one: Any, other: Any) -> Any:
        if one is None or other is None:
            return None
        return torch.where(condition, keras.ops.convert_to_tensor(one), keras.ops.convert_to_tensor(other))

    return None if first is None or second is None else keras.tree.map_structure(choose, first, second)


def _in_branch(recorder: Recorder, function: Callable[[], Any]) -> tuple[Any, dict[Any, torch.Tensor]]:
    """Return the result of a function and the values that it has written to the state, which is then as before."""
    with recorder.paused():
        before = {key: (recorder.value(x.alias), x.alias.clone()) for key, x in recorder.outside.items()}
    token = _branch.set(object())
    try:
        result, writes = function(), {}
    finally:
        _branch.reset(token)
    for key, outside in list(recorder.outside.items()):
        array, old = before.get(key, (outside.first, outside.before))
        if recorder.value(outside.alias) is not array:
            writes[key] = outside.alias.clone()
            with recorder.paused():
                recorder.define(old := old.clone(), array)
            outside.alias.copy_(old)
    return result, writes
