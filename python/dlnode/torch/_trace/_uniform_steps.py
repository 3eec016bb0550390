"""Traces the step of a common optimizer once for all of its parameters.

Adam makes about forty operations for each parameter, which would be most of a trace. But it treats all elements of all
parameters alike. So its step is recorded for one small stand-in, and those operations are repeated in the graph for
each parameter. PyTorch itself updates the real tensors, without a record, and the check compares the two.
"""

import collections
import contextlib
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

import torch
from torch import Tensor, optim

from dlnode._graph._arrays import Array
from dlnode._graph._functions import Function, Op, Value
from dlnode._graph._layouts import ELEMENTWISE, inverse
from dlnode._graph._prune import pruned
from dlnode.torch import _private
from dlnode.torch._rules._table import VARIABLE
from dlnode.torch._trace._formulas import mapped
from dlnode.torch._trace._numbers import Number
from dlnode.torch._trace._recorder import Recorder

# These compute element by element, and never branch on their state. A subclass may do either.
UNIFORM = optim.SGD, optim.Adam, optim.AdamW, optim.RMSprop, optim.Adagrad, optim.Adadelta, optim.Adamax

_TYPES = torch.float32, torch.float64
_SHAPE = (2,)  # of a stand-in, unless its parameter is a scalar
_PARAMETER, _GRADIENT = "the parameter", "its gradient"  # the other tensors have their keys in the optimizer's state


class _Pattern(NamedTuple):
    """What a step does with the tensors of one parameter."""

    inputs: dict[str, Value]
    ops: list[Op]
    outputs: dict[str, Value]  # of the tensors that it changes or creates


class UniformStep:
    """One step of an optimizer. It must get no closure."""

    def __init__(self, recorder: Recorder, optimizer: Any, patterns: list[tuple[Tensor, _Pattern]]) -> None:
        self.recorder, self.optimizer, self._patterns = recorder, optimizer, patterns

    @staticmethod
    def of(recorder: Recorder, optimizer: Any) -> UniformStep | None:
        """Return None if the step must be recorded as any other code."""
        if type(optimizer) not in UNIFORM or any(group.get("differentiable") for group in optimizer.param_groups):
            return None
        with recorder.paused():
            members = [(g, p) for g in optimizer.param_groups for p in g["params"] if p.grad is not None]
            kinds = [(id(group), _kind_of(_tensors_of(optimizer, parameter))) for group, parameter in members]
        examples = dict(zip(kinds, members))
        if len(examples) == len(members) or not all(kind for _, kind in examples):
            return None
        patterns = {kind: _recorded(recorder, optimizer, *member) for kind, member in examples.items()}
        if not all(_is_elementwise(op) for pattern in patterns.values() for op in pattern.ops):
            return None
        return UniformStep(recorder, optimizer, [(p, patterns[kind]) for kind, (_, p) in zip(kinds, members)])

    @contextlib.contextmanager
    def unrecorded(self) -> Iterator[None]:
        """Surround the step of PyTorch, which gets the values of the settings that change."""
        recorder, groups = self.recorder, self.optimizer.param_groups
        with recorder.paused():
            for parameter, _ in self._patterns:
                recorder.value(list(_tensors_of(self.optimizer, parameter).values()))  # which notes their first values
            settings = [{name: x for name, x in group.items() if name != "params"} for group in groups]
            for group, own in zip(groups, settings):
                group.update(mapped(lambda x: Tensor.item(x) if type(x) is Number else x, own))
            try:
                yield
            finally:
                for group, own in zip(groups, settings):
                    group.update(own)

    def record(self) -> None:
        """Give the tensors that PyTorch has updated their values in the graph."""
        with self.recorder.paused():
            for parameter, pattern in self._patterns:
                self._repeat(pattern, _tensors_of(self.optimizer, parameter))

    def _repeat(self, pattern: _Pattern, tensors: Mapping[str, Tensor]) -> None:
        """Compute in the order in which the nodes keep the parameter."""
        recorder, graph = self.recorder, self.recorder.graph
        order = recorder.stored_order(tensors[_PARAMETER])
        arrays = {value: recorder.value(tensors[name]) for name, value in pattern.inputs.items()}
        values = {value: (x.transpose(order) if value.rank else x).value for value, x in arrays.items()}
        shape = values[pattern.inputs[_PARAMETER]].shape
        for op in pattern.ops:
            graph.origin, result = op.origin, op.results[0]
            args = [values.get(arg, arg) for arg in op.args]
            if op.code == "broadcast":
                values[result] = graph.broadcast(args[0], shape, [])
            elif args != op.args:  # any other is a scalar that all parameters share
                values[result] = graph.op(op.code, args, result.dtype, shape if result.rank else (), **op.attributes)
        for name, value in pattern.outputs.items():
            array = Array(graph, values.get(value, value))
            store = recorder.overwrite if name in pattern.inputs else recorder.define
            store(tensors[name], array.transpose(inverse(order)) if value.rank else array)


def _tensors_of(optimizer: Any, parameter: Any) -> dict[str, Any]:
    return {_PARAMETER: parameter, _GRADIENT: parameter.grad, **optimizer.state.get(parameter, {})}


def _kind_of(tensors: Mapping[str, Any]) -> tuple[Any, ...]:
    """Return all of a parameter that decides the operations of a step, or nothing if no stand-in can have that."""
    shapes = (), tensors[_PARAMETER].shape
    for x in tensors.values():
        is_dense = type(x) in (Tensor, torch.nn.Parameter) and x.layout == torch.strided
        if not (is_dense and x.is_cpu and x.dtype in _TYPES and x.shape in shapes and x.numel()):
            return ()
    return tuple((name, x.dtype, bool(x.ndim)) for name, x in tensors.items())


def _recorded(recorder: Recorder, optimizer: Any, group: dict[str, Any], parameter: Tensor) -> _Pattern:
    """Let a copy of an optimizer step a stand-in for a parameter. No output of the graph will need those operations."""
    with recorder.paused():
        real = _tensors_of(optimizer, parameter)
        given = {name: torch.ones(_SHAPE if x.ndim else (), dtype=x.dtype, device="cpu") for name, x in real.items()}
        inputs = {name: recorder.take_as_input(x, VARIABLE, range(x.ndim)) for name, x in given.items()}
        state = dict(given)
        stand_in = state.pop(_PARAMETER)
        stand_in.grad = state.pop(_GRADIENT)
        copy = object.__new__(type(optimizer))
        vars(copy).update(vars(optimizer), param_groups=[group | {"params": [stand_in]}])
        copy.state = collections.defaultdict(dict, {stand_in: state})
    first = len(recorder.graph.ops)
    _private.step_without_hooks(copy)
    with recorder.paused():
        lasts = {name: recorder.value(x).value for name, x in _tensors_of(copy, stand_in).items()}
    outputs = {name: value for name, value in lasts.items() if value is not inputs.get(name)}
    return _Pattern(inputs, pruned(Function([], recorder.graph.ops[first:], list(outputs.values()))).ops, outputs)


def _is_elementwise(op: Op) -> bool:
    """Report whether an operation holds for a parameter of any shape."""
    result = op.results[0]
    if op.bodies or result.shape not in ((), _SHAPE):
        return False
    if op.code == "broadcast":
        return not op.args[0].rank
    return all(arg.shape == result.shape for arg in op.args) and (op.code in ELEMENTWISE or not result.rank)
