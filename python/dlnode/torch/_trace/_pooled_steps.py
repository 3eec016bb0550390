"""Applies the rules of `machines=` to the optimizers of a recording.

An optimizer runs once for all batches of an update, with other settings. What the step does to the same weights before
or after that is repeated for each batch. The nodes have the rules for all other tensors.
"""

import contextlib
import functools
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

import numpy as np
import torch

from dlnode._graph._arrays import Array, where
from dlnode._graph._functions import POOL, Op, Value
from dlnode._graph._layouts import inverse, memory_order
from dlnode._refusals import TranslationError
from dlnode._run._pooling import Pooling
from dlnode.torch._rules._table import NUMBER, POOLED
from dlnode.torch._trace import _decay, _numbers, _rate_limits
from dlnode.torch._trace._code import Place
from dlnode.torch._trace._numbers import Number, is_plain
from dlnode.torch._trace._recorder import Recorder
from dlnode.torch._trace._tensors import key_of

POOLED_BATCHES = "pooled_batches"  # a key of each parameter group, so that a state_dict has the progress of the warm-up

_DECAYS = "weight_decay", "wd", "lambd"  # the keys under which optimizers have a decay of the weights
_SECOND_MOMENTS = "exp_avg_sq", "max_exp_avg_sq"  # of Adam


def summed(recorder: Recorder, x: Array) -> Array:
    """Return the sum of a value over the batches of an update."""
    marked = x.op(POOL, [], x.shape)
    recorder.graph.sources[marked.value] |= POOLED
    return marked


class PooledSteps:
    """`counters` gets the keys of the Python numbers that an optimizer changes in its step."""

    def __init__(self, recorder: Recorder, pooling: Pooling, optimizers: Sequence[Any], counters: set[Any]) -> None:
        self.recorder, self.pooling, self.counters = recorder, pooling, counters
        self._weights = [p for optimizer in optimizers for p in _parameters(optimizer) if p.requires_grad]
        self._settled: dict[int, Array] = {}  # by the id of a weight: the value that its optimizer has left
        self._means: dict[Value, Array] = {}

    @functools.cached_property
    def _count(self) -> Array:
        """The number of the batches of the update."""
        graph = self.recorder.graph
        return summed(self.recorder, Array(graph, graph.constant(1, "float32")))

    @contextlib.contextmanager
    def stepping(self, optimizer: Any) -> Iterator[None]:
        """Surround the step of an optimizer, but none of its hooks."""
        batches = self.pooling.batches
        self.repeat_changes(list(_parameters(optimizer)))
        with contextlib.ExitStack() as stack:
            for group in optimizer.param_groups:
                group[POOLED_BATCHES] += 1
            for numbers in vars(optimizer), *optimizer.param_groups, *optimizer.state.values():
                if isinstance(numbers, dict):
                    stack.enter_context(self._averaged(numbers))
            done = [(group[POOLED_BATCHES] - 1) / batches for group in optimizer.param_groups]
            factors = [self._rate_factor(updates, isinstance(optimizer, torch.optim.SGD)) for updates in done]
            for group, factor in zip(optimizer.param_groups, factors):
                stack.enter_context(self._scaled(optimizer, group, _rate_limits.limited(optimizer, factor, batches)))
            yield
        _rate_limits.remember_gradients(self.recorder, optimizer, done[0], factors[0], batches)
        with self.recorder.paused():
            known = filter(self.recorder.knows, _parameters(optimizer))
            self._settled |= {id(parameter): self.recorder.value(parameter) for parameter in known}

    # The settings

    @contextlib.contextmanager
    def _averaged(self, numbers: dict[Any, Any]) -> Iterator[None]:
        """Replace the numbers that each batch brings by their means, since all batches must have one update."""
        before = dict(numbers)
        means = {key: self._mean(x, may_round=key != POOLED_BATCHES) for key, x in before.items()}
        numbers.update(means)
        yield
        changed = {key for key, x in numbers.items() if x is not means.get(key) and _is_number(x)}
        numbers.update({key: x for key, x in before.items() if key in numbers and numbers[key] is means[key]})
        self.counters |= changed

    def _rate_factor(self, done: Any, is_sgd: bool) -> Any:
        """Return that of the update which follows some others."""
        return self.pooling.warmed_factor(done + 0.5, is_sgd, functools.partial(_numbers.compute, torch.minimum))

    @contextlib.contextmanager
    def _scaled(self, optimizer: Any, group: dict[str, Any], factor: Number) -> Iterator[None]:
        pooling, is_sgd = self.pooling, isinstance(optimizer, torch.optim.SGD)
        settings = {"lr": group["lr"] * factor}
        with contextlib.ExitStack() as stack:
            for key in _DECAYS:
                if isinstance(decay := group.get(key), Number) or is_plain(decay) and decay:
                    settings[key] = stack.enter_context(self._paced_decay(decay, group, is_sgd))
            if isinstance(optimizer, torch.optim.Adam):  # as AdamW is
                beta_1, beta_2 = group["betas"]
                traced = (functools.partial(_numbers.compute, choice) for choice in (torch.maximum, torch.minimum))
                pooled = pooling.beta_2(beta_2, *(traced if torch.is_tensor(beta_2) else ()))
                settings["betas"] = beta_1, pooled
                if torch.is_tensor(beta_2) or pooled != beta_2:
                    stack.enter_context(self._second_moments(optimizer, group, beta_2, pooled))
            before = {key: group[key] for key in settings}
            group.update(settings)
            yield
            if changed := [key for key, x in settings.items() if group[key] is not x]:
                cause = f"machines= scales the setting {changed[0]}, which the step of the optimizer changes"
                raise TranslationError(f"{Place.here()}: {cause}. Change it before or after that step")
            group.update(before)

    @contextlib.contextmanager
    def _paced_decay(self, decay: Any, group: dict[str, Any], is_sgd: bool) -> Iterator[Number]:
        """Yield the decay of an update. Its factor depends on what the optimizer does with it, and so is set last."""
        recorder, graph, one = self.recorder, self.recorder.graph, torch.ones((), dtype=torch.float64)
        with recorder.paused():
            factor = Array(graph, graph.op("constant", [], "float64", (), data=np.ones(())))
            recorder.noise[factor.value] = one  # a check then gives the program the factor that PyTorch has had
            share = self._count.astype("float64") / self.pooling.batches
        paced = decay * self._number(share * factor, 1 / self.pooling.batches)
        with recorder.paused():
            start, first = recorder.value(paced).value, len(graph.ops)
        yield paced
        with recorder.paused():
            weights = [recorder.value(p).value for p in group["params"] if p.grad is not None]
        use = _decay.use_of(start, graph.ops[first:], weights, graph.sources)
        if use is not _decay.Use.IN_GRADIENT:
            assert factor.value.op, "it is a constant"
            by_rate = self.pooling.weight_decay(1, is_sgd)
            factor.value.op.attributes["data"][()] = by_rate if use is _decay.Use.TIMES_RATE else self.pooling.batches

    @contextlib.contextmanager
    def _second_moments(self, optimizer: Any, group: dict[str, Any], beta: Any, pooled: Any) -> Iterator[None]:
        """Between two updates, the state suits the group's own beta_2. So `machines=` may be added or removed."""

        def rescale(old: Any, new: Any) -> None:
            states = (optimizer.state.get(p) for p in group["params"] if p.grad is not None)
            for state in filter(None, states):
                steps = _numbers.compute(torch.maximum, _numbers.of(state["step"]), 1)
                ratio = _numbers.compute(_ratio_of_moments, old, new, steps, as_floats=True)
                for key in state.keys() & _SECOND_MOMENTS:
                    state[key].mul_(ratio)

        with torch.no_grad():
            rescale(beta, pooled)
        yield
        with torch.no_grad():
            rescale(pooled, beta)

    def _mean(self, setting: Any, may_round: bool = True) -> Any:
        if isinstance(setting, tuple) and any(isinstance(part, Number) for part in setting):
            return tuple(map(self._mean, setting))
        if not isinstance(setting, Number):
            return setting
        with self.recorder.paused():
            x, real = self.recorder.value(setting), float(torch.Tensor.item(setting))
        mean = self._number(self._mean_of(x), real)
        return round(mean) if may_round and not x.value.is_float else mean

    def _mean_of(self, x: Array) -> Array:
        if x.value not in self._means:
            total = summed(self.recorder, x.astype("float32")).astype("float64")
            self._means[x.value] = total / self._count.astype("float64")
        return self._means[x.value]

    def _number(self, x: Array, real: float) -> Number:
        with self.recorder.paused():
            tensor = torch.tensor(real, dtype=torch.float64)
            self.recorder.define(tensor, x)
        return _numbers.of(tensor)

    # What the step does to trained weights outside their optimizers

    def repeat_changes(self, weights: Iterable[torch.Tensor] | None = None) -> None:
        """Repeat, for each batch of the update, the changes of some weights since their optimizers, such as a decay."""
        recorder = self.recorder
        with recorder.paused():
            known = ((p, self._start_of(p)) for p in filter(recorder.knows, weights or self._weights))
            changes = [(p, start) for p, start in known if start and start is not recorder.value(p)]
            if not changes:
                return
            layouts = [_in_memory(start) for _, start in changes]
            starts = [start.value for start, _, _ in layouts]
            ends = [there(recorder.value(p)).value for (p, _), (_, there, _) in zip(changes, layouts)]
            copies = [p.detach().clone() for p, _ in changes]
            for copy, end, (_, _, back) in zip(copies, self._repeated(starts, ends), layouts):
                recorder.define(copy, back(end))
        with torch.no_grad():
            for (p, _), copy in zip(changes, copies):
                p.copy_(copy)

    def _start_of(self, weight: torch.Tensor) -> Array | None:
        outside = self.recorder.outside.get(key_of(weight))
        return self._settled.get(id(weight), outside.first if outside else None)

    def _repeated(self, starts: list[Value], ends: list[Value]) -> list[Array]:
        graph = self.recorder.graph
        ops, current = _between(graph.ops, starts, ends), [Array(graph, start) for start in starts]
        operands = dict.fromkeys(arg for op in ops for arg in op.args)
        means = {x: self._for_all_batches(Array(graph, x)).value for x in operands if graph.sources[x] == NUMBER}
        for batch in range(self.pooling.batches):
            values = means | {start: x.value for start, x in zip(starts, current)}
            for op in ops:
                args, results = [values.get(x, x) for x in op.args], [x.like() for x in op.results]
                values.update(zip(op.results, graph.emit(op.code, args, results, op.bodies, **op.attributes)))
            changed = [Array(graph, values.get(end, end)) for end in ends]
            current = [where(self._count > batch, new, old) for new, old in zip(changed, current)]
        return current

    def _for_all_batches(self, x: Array) -> Array:
        """Return the mean of a float that fills a tensor. The nodes refuse anything else that a batch brings."""
        op = x.value.op
        scalar = x.of(op.args[0]) if op and op.code == "broadcast" else x
        return x.filled(self._mean_of(scalar)) if scalar.size == 1 and x.value.is_float else x


def _parameters(optimizer: Any) -> Iterator[torch.Tensor]:
    return (parameter for group in optimizer.param_groups for parameter in group["params"])


def _ratio_of_moments(old: torch.Tensor, new: torch.Tensor, steps: torch.Tensor) -> Any:
    return Pooling.moment_share(new, steps) / Pooling.moment_share(old, steps)


def _is_number(x: Any) -> bool:
    return isinstance(x, Number) or is_plain(x)


def _in_memory(x: Array) -> tuple[Array, Callable[[Array], Array], Callable[[Array], Array]]:
    """Return the value that operations on an array read, and the ways to its layout and back."""
    order = memory_order(x.value)
    inner = x.transpose(order)
    op = inner.value.op
    core = x.of(op.args[0]) if op and op.code == "reshape" else inner
    return (
        core,
        lambda y: y.transpose(order).reshape(core.shape),
        lambda y: y.reshape(inner.shape).transpose(inverse(order)),
    )


def _between(ops: list[Op], starts: list[Value], ends: list[Value]) -> list[Op]:
    """Return the operations that lead from some values to others, but not through a pooled gradient."""
    reached, following = set(starts), []
    for op in ops:
        if op.code != POOL and not reached.isdisjoint(op.args) and reached.isdisjoint(op.results):
            reached.update(op.results)
            following.append(op)
    needed, between = set(ends), []
    for op in reversed(following):
        if not needed.isdisjoint(op.results):
            needed.update(op.args)
            between.append(op)
    return between[::-1]
