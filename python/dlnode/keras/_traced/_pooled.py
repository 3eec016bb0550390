"""Traces a step for a job that pools several batches: it marks the gradients, and applies the rules of `Pooling`.

    gradient ─► marked sum over the batches ─► ÷ batches ─► the user's optimizer, with its clipping

An optimizer's counter still counts batches, so its schedule keeps its length. Only within an update does `iterations`
count updates. Adam's moments are rescaled for that, so between two updates they suit the optimizer's own settings and
its counter. The nodes have the rules for all other variables.
"""

import contextlib
import functools
import math
from collections.abc import Callable, Iterator, Mapping
from numbers import Real
from typing import Any

import keras
from keras import ops

from dlnode._graph._functions import POOL_SCOPE
from dlnode._refusals import require
from dlnode._run import _stability
from dlnode._run._pooling import Pooling
from dlnode.keras._objects import describe
from dlnode.keras._pooling import is_sgd, settings
from dlnode.keras._private import all_layers, applied_optimizers
from dlnode.keras._traced import _private
from dlnode.keras._traced._step import Backend, Logs

_REMEDY = "Remove machines="


@contextlib.contextmanager
def pooled(backend: Backend, model: Any, pooling: Pooling, memories: Mapping[Any, Any]) -> Iterator[Logs]:
    """Surround the call of a step, as Step.watch does. `memories` is as in Captured."""
    updates, base = _Updates(backend, pooling, memories), _private.BaseOptimizer
    with contextlib.ExitStack() as stack:
        for layer in all_layers(model):
            cause = f"{describe(layer)}: its state passes from batch to batch, so they cannot be pooled"
            require(not getattr(layer, "stateful", False), f"{cause}. {_REMEDY}")
            if pooling.is_guessing and isinstance(layer, keras.layers.BatchNormalization):
                stack.enter_context(_changed(layer, momentum=pooling.momentum(layer.momentum)))
        stack.enter_context(_private.intercepted_in_subclasses(base, "apply", updates.apply))
        stack.enter_context(_private.intercepted_in_subclasses(base, "stateless_apply", updates.stateless_apply))
        stack.enter_context(_private.intercepted(base, "iterations", updates.iterations))
        stack.enter_context(_private.intercepted_rates(updates.rate))
        stack.enter_context(_private.intercepted_decay(updates.decay))
        yield {}


@contextlib.contextmanager
def _changed(thing: Any, **values: Any) -> Iterator[None]:
    saved = {name: vars(thing)[name] for name in values}
    vars(thing).update(values)
    try:
        yield
    finally:
        vars(thing).update(saved)


def _moments(optimizer: Any, changed: dict[str, float]) -> list[tuple[list[Any], float, float]]:
    """Return the moments that an optimizer corrects by its counter, with their own decay and that of an update."""
    kinds = keras.optimizers
    moments = []
    for setting, names, owners in (
        ("beta_1", ("_momentum",), kinds.Adam | kinds.Lamb | kinds.Adamax),
        ("beta_2", ("_velocity", "_velocity_hat"), kinds.Adam | kinds.Lamb | kinds.Nadam),
    ):
        if isinstance(optimizer, owners) and isinstance(own := getattr(optimizer, setting), Real):
            variables = [variable for variable in optimizer.variables if variable.name.endswith(names)]
            moments.append((variables, float(own), changed.get(setting, float(own))))
    return moments


def _rescale(moments: list[Any], old: tuple[float, Any], new: tuple[float, Any]) -> None:
    """Keep the corrected values of some moments while their decay and their number of steps change."""
    old_share, new_share = (Pooling.moment_share(beta, ops.cast(steps, "float32")) for beta, steps in (old, new))
    ratio = new_share / ops.where(old_share > 0, old_share, 1.0)
    for moment in moments:
        moment.assign(moment * ops.cast(ratio, moment.dtype))


class _Updates:
    """Stands before all optimizers during one trace of a step."""

    def __init__(self, backend: Backend, pooling: Pooling, memories: Mapping[Any, Any]) -> None:
        self.backend, self.pooling, self.memories = backend, pooling, memories
        self.top = backend.context()
        self.batches: Any = None  # of the update, while an optimizer runs, which may call others
        self.limit: Any = None  # of the factor of the rate, likewise; the runs of numerics 14 have none
        self.running: list[Any] = []  # the optimizers within `apply`
        self.is_decaying = False  # whether one of them is applying its weight decay

    def apply(self, original: Callable[..., Any], optimizer: Any, grads: Any, trainable_variables: Any = None) -> Any:
        if optimizer in self.running:  # a subclass calls its base
            return original(optimizer, grads, trainable_variables)
        with self._pooling(optimizer, grads) as means, self._adapted(optimizer):
            return original(optimizer, means, trainable_variables)

    def stateless_apply(
        self, original: Any, optimizer: Any, optimizer_variables: Any, grads: Any, *rest: Any, **named: Any
    ) -> Any:
        with self._pooling(optimizer, grads) as means:
            return original(optimizer, optimizer_variables, means, *rest, **named)

    @contextlib.contextmanager
    def _pooling(self, optimizer: Any, gradients: Any) -> Iterator[Any]:
        """Yield the means of some gradients, unless they are means already.

        The last update of an epoch may have fewer batches. It has the same divisor, so that each keeps its weight.
        """
        if self.batches is not None:
            yield gradients
            return
        cause = "an optimizer within a loop or a branch cannot pool the gradients of several batches"
        require(self.backend.context() == self.top, f"{cause}. {_REMEDY}")
        dense = [None if gradient is None else self.backend.dense(gradient) for gradient in gradients]
        terms = [ops.cast(g, "float32") for g in dense if g is not None]
        with self.backend.named_scope(POOL_SCOPE):
            # The count is last, so that it does not shift the gradients, whose quantization depends on their places.
            *totals, self.batches = self.backend.barrier([*terms, ops.ones((), "float32")])
        sums = iter(totals)
        if optimizer in self.memories:
            self.limit = self._limit(optimizer, totals)
        try:
            yield [None if g is None else ops.cast(next(sums) * (1 / self.pooling.batches), g.dtype) for g in dense]
        finally:
            self.batches = self.limit = None

    def _limit(self, optimizer: Any, gradients: list[Any]) -> Any:
        """Return that of this update, and let some gradients decide that of the next."""
        memory, batches = ops.convert_to_tensor(self.memories[optimizer]), self.pooling.batches
        limit = _stability.limit(ops, memory, batches)
        if strides := _stability.strides([math.prod(gradient.shape) for gradient in gradients]):
            sample = ops.concatenate([ops.reshape(gradients[i], (-1,))[::stride] for i, stride in strides.items()])
            sample = sample * (1 / batches)  # as translated models have it, which may continue with this memory
            applied = applied_optimizers(optimizer)
            done = ops.floor_divide(applied[0].iterations, batches)
            factor = functools.reduce(ops.maximum, (self._factor(one, done) for one in applied))
            self.memories[optimizer].assign(_stability.remembered(ops, memory, sample, done, factor, batches))
        return limit

    def _factor(self, optimizer: Any, done: Any) -> Any:
        """Return the factor of the rate after some updates, without the limit."""
        return self.pooling.warmed_factor(ops.cast(done, "float32") + 1, is_sgd(optimizer), ops.minimum)

    @contextlib.contextmanager
    def _adapted(self, optimizer: Any) -> Iterator[None]:
        """Surround an update with the settings of pooling, and let it count all its batches."""
        cause = "machines= pools batches itself, so it cannot be combined with gradient_accumulation_steps"
        require(not optimizer.gradient_accumulation_steps, f"{cause}. Remove one of them")
        counter, pooling = _private.own_counter(optimizer), self.pooling
        before = ops.add(counter, 0)
        average = self._average_settings(optimizer) if optimizer.use_ema else {}
        changed = settings(pooling, optimizer)
        moments = [] if pooling.is_guessing else _moments(optimizer, changed)
        updates = ops.floor_divide(before, pooling.batches)
        for variables, own, pooled in moments:
            _rescale(variables, (own, before), (pooled, updates))
        self.running.append(optimizer)
        try:
            with _changed(optimizer, **changed, **average):
                yield
        finally:
            self.running.pop()
        counter.assign(before + ops.subtract(counter, before) * ops.cast(self.batches, counter.dtype))
        for variables, own, pooled in moments:
            _rescale(variables, (pooled, updates + 1), (own, counter))

    def _average_settings(self, optimizer: Any) -> dict[str, Any]:
        """Return the attributes with which the moving average of the weights keeps its pace in batches."""
        most, frequency = self.pooling.batches, optimizer.ema_overwrite_frequency
        momenta = ops.convert_to_tensor([optimizer.ema_momentum**count for count in range(most + 1)], "float32")
        return {
            "ema_momentum": ops.take(momenta, ops.cast(self.batches, "int32")),
            "ema_overwrite_frequency": frequency and max(1, round(frequency / most)),
        }

    def decay(self, original: Callable[..., Any], optimizer: Any, *args: Any, **named: Any) -> Any:
        """Keras multiplies the weight decay by the rate, so `rate` reduces it for an update with fewer batches."""
        with _changed(self, is_decaying=True):
            return original(optimizer, *args, **named)

    def iterations(self, original: Callable[[Any], Any], optimizer: Any) -> Any:
        count = original(optimizer)
        return ops.floor_divide(count, self.pooling.batches) if optimizer in self.running else count

    def rate(self, original: Callable[[Any], Any], optimizer: Any) -> Any:
        if optimizer not in self.running:
            return original(optimizer)
        with _changed(self, running=[]):  # a function of the user may read `iterations`
            rate = ops.cast(original(optimizer), "float32")
        factor = self._factor(optimizer, optimizer.iterations)
        rate = rate * (factor if self.limit is None else ops.minimum(factor, self.limit))
        return rate * (self.batches / self.pooling.batches) if self.is_decaying else rate
