"""Prepares the check before training: one whole step on real samples, which Keras and a program must compute alike.

Adam turns the rounding error of a tiny gradient into a whole step, so trained weights cannot be compared. In a probe
the gradients become logs, and the optimizers get a fixed pattern in their place. So both sides update their weights
from equal gradients, and a later part of the step, such as the second half of a GAN's, has the same weights.
"""

import contextlib
import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, NamedTuple

import keras
import numpy as np

from dlnode._graph._check import GRADIENT, Outcome, Reference
from dlnode._graph._state import LATER_STEP, Arrays, with_later_optimizers
from dlnode._refusals import require
from dlnode.keras._private import optimized_variables, step_counter
from dlnode.keras._traced import _lower, _private
from dlnode.keras._traced._capture import Batch, Captured
from dlnode.keras._traced._effects import restoring_generators
from dlnode.keras._traced._state import State
from dlnode.keras._traced._step import Backend, Logs

_NESTED_RATE = 0.01  # of the plain gradient descent that replaces an optimizer within a loop or branch
_PATTERN = 0.3, -0.1, 0.45, -0.35, 0.15  # of the gradient that an optimizer gets, along its last axis
_MOMENT = 0.02  # replaces moments of 0, which would hide their rates of decay

_UNREPEATABLE = "dlnode cannot repeat its random numbers, and so cannot check it. Draw with keras.random or tf.random"


class Probe(NamedTuple):
    file: bytes  # a program with the captured state and one train step, also for the probe of a test step
    tensors: list[Any]  # the batch
    reference: Reference


def probe(captured: Captured, batch: Batch, kind: str = "train") -> Probe:
    """Trace one step for Keras and for a program. All variables keep their values."""
    tracer, state = captured.tracer, captured.state
    tensors = captured.tensors(batch)
    step = tracer.step(kind, batch, len(tensors[0]))
    step.watch = lambda: _Recorder(tracer.backend, state).recording()
    with restoring_generators():
        lowered = _lower.lower(tracer.backend, step)
    trace = lowered.trace
    require(trace.unrepeatable is None, f"{trace.unrepeatable or step.method}: {_UNREPEATABLE}")
    with restoring_generators(), _lower.refusing(step):
        function = tracer.backend.runnable(step, trace)
    step.kind = "train"
    file = captured.encode([lowered])
    entries = [state.entries[state.indices[id(variable)]] for variable in trace.variables]

    def run(before: Arrays) -> Outcome:
        values, logs = function([before[entry.name] for entry in entries], tensors)
        return Outcome({entry.name: np.asarray(value, entry.dtype) for entry, value in zip(entries, values)}, logs)

    def reference_after(steps: int) -> Reference:
        before = with_later_optimizers(entries, state.read(), steps, _MOMENT)
        compared = [entry for entry in entries if entry.role != "metric"]  # the logs show the metrics
        return Reference(compared, before, run)

    reference = reference_after(0)
    reference.at_later_step = lambda: reference_after(_steps_until_later_update(tracer.origins.optimizers))
    return Probe(file, tensors, reference)


def _steps_until_later_update(optimizers: Sequence[Any]) -> int:
    """Return after how many steps a warm-up is under way, and the next step ends each accumulation of gradients."""
    accumulating = [optimizer for optimizer in optimizers if optimizer.gradient_accumulation_steps]
    period = math.lcm(*(optimizer.gradient_accumulation_steps for optimizer in accumulating))
    done = int(step_counter(accumulating[0]).numpy()) if accumulating else 0
    return LATER_STEP * period + (-done - 1) % period


class _Recorder:
    """Stands before all optimizers during one trace of a step."""

    def __init__(self, backend: Backend, state: State) -> None:
        self.backend, self.state = backend, state
        self.top = backend.context()
        self.gradients: Logs = {}
        self.is_updating = False  # whether an optimizer runs, which may call others

    @contextlib.contextmanager
    def recording(self) -> Iterator[Logs]:
        stateful = _private.intercepted_in_subclasses(_private.BaseOptimizer, "apply", self._apply)
        stateless = _private.intercepted_in_subclasses(_private.BaseOptimizer, "stateless_apply", self._stateless_apply)
        with stateful, stateless, self.backend.fixed_noise():
            yield self.gradients

    def _apply(self, original: Callable[..., Any], optimizer: Any, grads: Any, trainable_variables: Any = None) -> Any:
        if self.is_updating:
            return original(optimizer, grads, trainable_variables)
        variables = _weights_of(optimizer) if trainable_variables is None else list(trainable_variables)
        if self.backend.context() == self.top:
            with self._updating(variables, grads) as patterns:
                return original(optimizer, patterns, None if trainable_variables is None else variables)
        for variable, gradient in zip(variables, grads):
            if gradient is not None:
                variable.assign_sub(self._nested_change(gradient, variable))
        return None

    def _stateless_apply(
        self, original: Any, optimizer: Any, optimizer_variables: Any, grads: Any, trainable_variables: Sequence[Any]
    ) -> Any:
        if self.is_updating:
            return original(optimizer, optimizer_variables, grads, trainable_variables)
        if self.backend.context() == self.top:
            with self._updating(_weights_of(optimizer), grads) as patterns:
                return original(optimizer, optimizer_variables, patterns, trainable_variables)
        pairs = zip(trainable_variables, grads)
        return [old if g is None else old - self._nested_change(g, old) for old, g in pairs], optimizer_variables

    @contextlib.contextmanager
    def _updating(self, variables: Iterable[Any], gradients: Iterable[Any]) -> Iterator[list[Any]]:
        """Log some gradients, and yield their replacements."""
        patterns = [None if g is None else self._recorded(variable, g) for variable, g in zip(variables, gradients)]
        self.is_updating = True
        try:
            yield patterns
        finally:
            self.is_updating = False

    def _recorded(self, variable: Any, gradient: Any) -> Any:
        own = self.backend.identity(variable) if isinstance(variable, keras.Variable) else variable
        if id(own) in self.state.indices:
            name = GRADIENT + self.state.entries[self.state.indices[id(own)]].name
            dense = keras.ops.cast(self.backend.dense(gradient), "float32")
            self.gradients[name] = self.gradients[name] + dense if name in self.gradients else dense
        return self.backend.filled(gradient, np.resize(_PATTERN, tuple(variable.shape)[-1:]))

    def _nested_change(self, gradient: Any, weight: Any) -> Any:
        """No log can leave a loop or branch, so there the change of the weight shows the gradient."""
        return _NESTED_RATE * keras.ops.cast(self.backend.dense(gradient), weight.dtype)


def _weights_of(optimizer: Any) -> list[Any]:
    return optimized_variables(_private.inner_optimizer(optimizer))
