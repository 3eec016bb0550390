"""Stands before the optimizers during a trace. It marks the gradients, and applies the rules of `machines=`.

With `machines=`, each gradient becomes its mean over the batches of an update as soon as `backward` has computed it, as
with DDP. Clipping and the optimizer then see that mean.
"""

import contextlib
import functools
import threading
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import torch
from torch.optim.optimizer import register_optimizer_step_post_hook, register_optimizer_step_pre_hook

from dlnode._graph._arrays import Array
from dlnode._graph._functions import POOL, Value
from dlnode._graph._layouts import inverse
from dlnode._refusals import TranslationError
from dlnode._run._pooling import Pooling
from dlnode.torch import _private
from dlnode.torch._rules._table import BATCH, POOLED, RANDOM
from dlnode.torch._trace import _numbers
from dlnode.torch._trace._code import Place
from dlnode.torch._trace._numbers import Number
from dlnode.torch._trace._recorder import Recorder

POOLED_BATCHES = "pooled_batches"  # a key of each parameter group, so that a state_dict has the progress of the warm-up

_KERNELS = "capturable", "foreach", "fused"  # the settings that only choose how PyTorch computes an update


class Optimizers:
    def __init__(self, recorder: Recorder, known: Sequence[Any], pooling: Pooling | None) -> None:
        self.recorder, self.known, self.pooling = recorder, known, pooling
        self.gradients: list[tuple[torch.Tensor, Value, torch.Tensor]] = []  # a parameter, a mark and its values
        self.consumed: list[tuple[torch.Tensor, Array]] = []  # each parameter with the gradient that a step has used
        self.stepped: list[Any] = []
        self._thread = threading.get_ident()
        self._running: list[contextlib.ExitStack] = []  # one step may call another

    @contextlib.contextmanager
    def watching(self, parameters: list[torch.Tensor], scalers: Sequence[Any] = ()) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            with torch.inference_mode(False), torch.enable_grad():
                accumulators = [torch.autograd.graph.get_gradient_edge(parameter).node for parameter in parameters]
            for parameter, accumulator in zip(parameters, accumulators):
                stack.enter_context(accumulator.register_prehook(self._hook_for(parameter)))
            for scaler in scalers:
                self.recorder.has_halves |= scaler.is_enabled()
                stack.enter_context(_private.disabled(scaler))
            stack.enter_context(register_optimizer_step_pre_hook(self._before_step))
            stack.enter_context(register_optimizer_step_post_hook(self._after_step))
            try:
                yield
            finally:
                while self._running:
                    self._running.pop().close()

    def _hook_for(self, parameter: torch.Tensor) -> Callable[[Any], Any]:
        def hook(gradients: tuple[torch.Tensor | None]) -> Any:
            (gradient,) = gradients
            is_plain = gradient is not None and gradient.layout == torch.strided and not gradient.requires_grad
            return (self._pooled(parameter, gradient),) if gradient is not None and is_plain else None

        return hook

    def _pooled(self, parameter: torch.Tensor, gradient: torch.Tensor) -> torch.Tensor:
        """The last update of a call may have fewer batches. It has the same divisor, so that each keeps its weight."""
        with self.recorder.paused():
            order, copy = self.recorder.stored_order(parameter), gradient.detach().clone()
            marked = self._sum(self.recorder.value(gradient).transpose(order))
            self.gradients.append((parameter, marked.value, copy.permute(order).clone()))
            self.recorder.define(copy, marked.transpose(inverse(order)))
        return copy * (1 / self.pooling.batches) if self.pooling else copy

    def _sum(self, x: Array) -> Array:
        marked = x.astype("float32" if self.pooling else x.dtype).op(POOL, [], x.shape)
        self.recorder.graph.sources[marked.value] |= POOLED
        return marked.astype(x.dtype)

    def _before_step(self, optimizer: Any, *_: Any) -> None:
        if threading.get_ident() != self._thread:
            return
        if not any(optimizer is known for known in self.known):
            remedy = "Keep it in a variable that the step names"
            raise TranslationError(f"{Place.here()}: dlnode cannot find this optimizer before the step runs. {remedy}")
        self._running.append(stack := contextlib.ExitStack())
        for group in optimizer.param_groups:
            stack.enter_context(_changed(group, {name: False for name in _KERNELS if name in group}))
            if len(self._running) == 1:
                self._mark_gradients(group["params"])
                stack.enter_context(_changed(group, self._pooled_settings(optimizer, group)))
        self.stepped.append(optimizer)

    def _after_step(self, optimizer: Any, *_: Any) -> None:
        if threading.get_ident() != self._thread:
            return
        self._running.pop().close()
        with self.recorder.paused():
            parameters = (p for group in optimizer.param_groups for p in group["params"] if p.grad is not None)
            self.consumed += ((parameter, self.recorder.value(parameter.grad)) for parameter in parameters)

    def _mark_gradients(self, parameters: list[torch.Tensor]) -> None:
        """Mark those that the step has assigned itself, as from torch.autograd.grad."""
        marked = {id(parameter) for parameter, _, _ in self.gradients}
        for parameter in parameters:
            with self.recorder.paused():
                gradient = parameter.grad
                if gradient is None or id(parameter) in marked or not self.recorder.knows(gradient):
                    continue
                sources = self.recorder.graph.sources[self.recorder.value(gradient).value]
            if sources & (BATCH | RANDOM) and not sources & POOLED:
                parameter.grad = self._pooled(parameter, gradient)

    def _pooled_settings(self, optimizer: Any, group: dict[str, Any]) -> dict[str, Any]:
        """Return the settings of an update. They must be the same for all of its batches."""
        if not (pooling := self.pooling):
            return {}
        done = self._mean(group[POOLED_BATCHES]) / pooling.batches
        group[POOLED_BATCHES] += 1
        settings = {name: self._mean(x) for name, x in group.items() if name not in ("params", POOLED_BATCHES)}
        settings = {name: x for name, x in settings.items() if x is not group[name]}
        is_sgd = isinstance(optimizer, torch.optim.SGD)
        progress = _numbers.compute(torch.minimum, (done + 0.5) / pooling.warmup(is_sgd), 1)
        factor = 1 + (pooling.rate_factor(is_sgd) - 1) * progress
        if group.get("decoupled_weight_decay", isinstance(optimizer, torch.optim.AdamW)) and group["weight_decay"]:
            decay = settings.get("weight_decay", group["weight_decay"])
            settings["weight_decay"] = pooling.weight_decay(decay, is_sgd)
        if isinstance(optimizer, torch.optim.Adam):  # as AdamW is
            beta_1, beta_2 = settings.get("betas", group["betas"])
            traced = (functools.partial(_numbers.compute, choice) for choice in (torch.maximum, torch.minimum))
            settings["betas"] = beta_1, pooling.beta_2(beta_2, *(traced if torch.is_tensor(beta_2) else ()))
        return settings | {"lr": settings.get("lr", group["lr"]) * factor}

    def _mean(self, setting: Any) -> Any:
        if isinstance(setting, tuple) and any(isinstance(part, Number) for part in setting):
            return tuple(map(self._mean, setting))
        if not isinstance(setting, Number):
            return setting
        with self.recorder.paused():
            x, mean = self.recorder.value(setting).astype("float64"), setting.to(torch.float64, copy=True)
            self.recorder.define(mean, self._sum(x) / self._sum(x.constant(1)))
        return _numbers.of(mean)


@contextlib.contextmanager
def _changed(group: dict[str, Any], settings: dict[str, Any]) -> Iterator[None]:
    before = {name: group[name] for name in settings}
    group.update(settings)
    try:
        yield
    finally:
        group.update(before)
