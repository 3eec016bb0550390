"""Records each layer and direction of a recurrent network as one operation, whose loop _rules._recurrent has."""

from typing import Any

import torch
from torch import Tensor

from dlnode.torch import _private
from dlnode.torch._rules._recurrent import Layer
from dlnode.torch._trace._code import users_line
from dlnode.torch._trace._observer import unobserved
from dlnode.torch._trace._recorder import Recorder


def network(recorder: Recorder, function: Any, x: Tensor, states: Any, weights: list[Tensor], *options: Any) -> Any:
    """Return what torch.lstm, torch.gru, torch.rnn_tanh or torch.rnn_relu does."""
    has_biases, layers, dropout, is_training, is_bidirectional, is_batch_first = options
    directions, each = 1 + is_bidirectional, 4 if has_biases else 2
    if len(weights) != layers * directions * each:  # an LSTM with projections is unrolled
        return function(x, states, weights, *options)
    states = [states] if isinstance(states, Tensor) else states
    x, lasts = x.transpose(0, 1) if is_batch_first else x, []
    for layer in range(layers):
        x, outputs = torch.dropout(x, dropout, is_training) if layer else x, []
        for number in range(layer * directions, (layer + 1) * directions):
            tensors = x, *(state[number] for state in states), *weights[number * each : (number + 1) * each]
            y, *last = _Layer.apply(recorder, function, number % directions == 1, len(states), *tensors)
            outputs.append(y)
            lasts.append(last)
        x = torch.cat(outputs, 2)
    return x.transpose(0, 1) if is_batch_first else x, *map(torch.stack, zip(*lasts))


class _Layer(torch.autograd.Function):
    """PyTorch's own kernels compute the real tensors."""

    @staticmethod
    def forward(context: Any, recorder: Recorder, function: Any, is_reversed: bool, count: int, *tensors: Any) -> Any:
        context.recorder, context.form = recorder, (function, is_reversed, count)
        context.save_for_backward(*tensors)
        with unobserved, recorder.paused():
            recorder.graph.origin = context.origin = f"{function.__name__} at {users_line()}"
            x, *rest = recorder.value(tensors)
            context.layer = Layer(function.__name__, x, rest[:count], rest[count:], is_reversed)
            plainly_saved = torch.autograd.graph.saved_tensors_hooks(Tensor.detach, lambda tensor: tensor)
            with torch.inference_mode(False), torch.enable_grad(), plainly_saved:  # hidden from a checkpoint
                context.inputs = [tensor.detach().clone().requires_grad_() for tensor in tensors]
                context.results = _compute(function, is_reversed, count, *context.inputs)
            return _recorded(recorder, context.results, context.layer.results)

    @staticmethod
    def backward(context: Any, *gradients: Tensor) -> Any:
        if torch.is_grad_enabled():
            return None, None, None, None, *_unrolled_gradients(context, gradients)
        recorder = context.recorder
        with unobserved, recorder.paused():
            recorder.graph.origin = context.origin
            real = torch.autograd.grad(context.results, context.inputs, gradients, retain_graph=True)
            arrays = context.layer.gradients(recorder.value(gradients))
            return None, None, None, None, *_recorded(recorder, real, arrays)


def _unrolled_gradients(context: Any, gradients: Any) -> Any:
    """Return gradients that have gradients themselves, as a penalty needs them."""
    with _private.without_function_modes(), torch.backends.mkldnn.flags(enabled=False, allow_tf32=None):
        inputs = [tensor.clone().requires_grad_() for tensor in context.saved_tensors]
        return torch.autograd.grad(_compute(*context.form, *inputs), inputs, gradients, create_graph=True)


def _compute(function: Any, is_reversed: bool, count: int, x: Tensor, *rest: Tensor) -> list[Tensor]:
    states, weights = [state.unsqueeze(0) for state in rest[:count]], rest[count:]
    options = len(weights) == 4, 1, 0.0, True, False, False
    y, *last = function(x.flip(0) if is_reversed else x, states if count > 1 else states[0], weights, *options)
    return [y.flip(0) if is_reversed else y, *(state[0] for state in last)]


def _recorded(recorder: Recorder, tensors: Any, arrays: Any) -> tuple[Tensor, ...]:
    copies = tuple(tensor.detach().clone() for tensor in tensors)
    for copy, array in zip(copies, arrays):
        recorder.define(copy, array)
    return copies
