"""Stands before the optimizers during a trace. It marks the gradients, and applies `PooledSteps`.

With `machines=`, each gradient becomes its mean over the batches of an update as soon as `backward` has computed it, as
with DDP. Clipping and the optimizer then see that mean.
"""

import contextlib
import threading
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import torch
from torch.optim.optimizer import register_optimizer_step_post_hook, register_optimizer_step_pre_hook

from dlnode._graph._arrays import Array
from dlnode._graph._functions import Value
from dlnode._graph._layouts import inverse
from dlnode._refusals import TranslationError
from dlnode._run._pooling import Pooling
from dlnode.torch._rules._table import BATCH, POOLED, RANDOM
from dlnode.torch._trace._code import Place
from dlnode.torch._trace._old_pooled_steps import OldPooledSteps
from dlnode.torch._trace._pooled_steps import PooledSteps, summed
from dlnode.torch._trace._recorder import Recorder
from dlnode.torch._trace._uniform_steps import UniformStep

_KERNELS = "capturable", "foreach", "fused"  # the settings that only choose how PyTorch computes an update


class Optimizers:
    """`counters` is as in `PooledSteps`."""

    def __init__(self, recorder: Recorder, known: Sequence[Any], pooling: Pooling | None, counters: set[Any]) -> None:
        self.recorder, self.known, self.pooling = recorder, known, pooling
        rules = OldPooledSteps if pooling and pooling.is_guessing else PooledSteps
        self._rules = rules(recorder, pooling, known, counters) if pooling else None
        self.gradients: list[tuple[torch.Tensor, Value, torch.Tensor]] = []  # a parameter, a mark and its values
        self.consumed: list[tuple[torch.Tensor, Array]] = []  # each parameter with the gradient that a step has used
        self.stepped: list[Any] = []
        self._thread = threading.get_ident()
        self._running: list[contextlib.ExitStack] = []  # one step may call another

    @contextlib.contextmanager
    def watching(self, parameters: list[torch.Tensor]) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            with torch.inference_mode(False), torch.enable_grad():
                accumulators = [torch.autograd.graph.get_gradient_edge(parameter).node for parameter in parameters]
            for parameter, accumulator in zip(parameters, accumulators):
                stack.enter_context(accumulator.register_prehook(self._hook_for(parameter)))
            stack.enter_context(register_optimizer_step_pre_hook(self._before_step))
            stack.enter_context(register_optimizer_step_post_hook(self._after_step))
            try:
                yield
            finally:
                while self._running:
                    self._running.pop().close()
        if self._rules:
            with self.recorder:
                self._rules.repeat_changes()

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
        return summed(self.recorder, x.astype("float32" if self.pooling else x.dtype)).astype(x.dtype)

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
        if len(self._running) == 1:
            self._surround(optimizer, stack)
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

    def _surround(self, optimizer: Any, stack: contextlib.ExitStack) -> None:
        """Surround the step itself. The user's hooks come before and after, and see the user's settings."""
        step, unrecorded = contextlib.ExitStack(), stack.enter_context(contextlib.ExitStack())  # also after an error

        def begin(_: Any, args: Any, options: dict[str, Any]) -> None:
            if len(self._running) != 1:
                return
            if self._rules:
                self._mark_gradients([p for group in optimizer.param_groups for p in group["params"]])
                step.enter_context(self._rules.stepping(optimizer))
            has_closure = any(closure is not None for closure in (*args[1:], *options.values()))
            if not has_closure and (uniform := UniformStep.of(self.recorder, optimizer)):
                step.callback(uniform.record)
                step.enter_context(unrecorded)
                unrecorded.enter_context(uniform.unrecorded())

        def end(*_: Any) -> None:
            if len(self._running) == 1:
                step.close()

        stack.enter_context(optimizer.register_step_pre_hook(begin))
        handle = stack.enter_context(optimizer.register_step_post_hook(end))
        handle.hooks_dict_ref().move_to_end(handle.id, last=False)


@contextlib.contextmanager
def _changed(group: dict[str, Any], settings: dict[str, Any]) -> Iterator[None]:
    before = {name: group[name] for name in settings}
    group.update(settings)
    try:
        yield
    finally:
        group.update(before)
