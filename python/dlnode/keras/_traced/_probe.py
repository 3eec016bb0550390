"""The check before training: one step on a real batch, which Keras and a traced program must compute alike.

Adam turns the rounding error of a tiny gradient into a whole step, so trained weights cannot be compared. In a probe
the optimizers change nothing, and the gradients that they get become logs. So a later part of the step, such as the
second half of a GAN's, has the same weights on both sides.
"""

from __future__ import annotations

import contextlib
import dataclasses
import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

import keras
import numpy as np

from dlnode._graph._compare import log_error, norm, relative_error, state_error
from dlnode._graph._state import Arrays
from dlnode.keras._private import optimized_variables
from dlnode.keras._traced import _lower, _private
from dlnode.keras._traced._capture import Batch, Captured
from dlnode.keras._traced._effects import restoring_generators
from dlnode.keras._traced._state import State
from dlnode.keras._traced._step import Backend, Logs

GRADIENT = "gradient:"  # begins the name of a log that is a gradient; the variable's name follows

_NESTED_RATE = 0.01  # of the plain gradient descent that replaces an optimizer within a loop or branch
_SHARE_OF_ALL = 0.01  # a smaller part of the whole gradient is compared as if it had this size


@dataclasses.dataclass
class Probe:
    """A program with one train step, and what Keras computes for it.

    Attributes:
        file: The program. It has the state of the captured one.
        state: The state before the step.
        tensors: The batch.
        next_state: The state after the step, in Keras.
        logs: The logs and gradients, in Keras.
        labels: For messages, a description of each name in `next_state` and `logs`.
        is_repeatable: False if the step has a random operation whose numbers Keras and the program do not share.
    """

    file: bytes
    state: Arrays
    tensors: list[Any]
    next_state: Arrays
    logs: Arrays
    labels: dict[str, str]
    is_repeatable: bool

    def errors(self, next_state: Mapping[str, Any], logs: Mapping[str, Any]) -> dict[str, dict[str, float]]:
        """Return the relative errors of the program's results: for "logs", "gradients" and "state", by label.

        The state has moving statistics, and weights that the step changes without an optimizer. Metrics count samples
        beyond a threshold, so rounding may change a log other than a loss by the share of a sample.
        """
        gradients = [name for name in self.logs if name.startswith(GRADIENT)]
        whole = math.hypot(*(norm(self.logs[name]) for name in gradients))
        found: dict[str, dict[str, float]] = {"logs": {}, "gradients": {}, "state": {}}
        for name, wanted in self.logs.items():
            if name in gradients:
                scale = max(norm(wanted), _SHARE_OF_ALL * whole)
                found["gradients"][self.labels[name]] = relative_error(logs[name], wanted, scale)
            else:
                found["logs"][self.labels[name]] = log_error(logs[name], wanted)
        for name, wanted in self.next_state.items():
            found["state"][self.labels[name]] = state_error(next_state[name], wanted, self.state[name])
        return found


def probe(captured: Captured, batch: Batch) -> Probe:
    """Run one train_step in Keras, and trace the same computation. All variables keep their values."""
    tracer, state = captured.tracer, captured.state
    tensors = captured.tensors(batch)
    step = tracer.step("train", batch, len(tensors[0]))
    step.watch = lambda: _Recorder(tracer.backend, state).recording()
    step.gives_final_logs = False
    with restoring_generators():
        lowered = _lower.lower(tracer.backend, step)
    variables = lowered.trace.variables
    file = captured.encode([lowered])

    before = state.read()
    with restoring_generators():
        values, logs = tracer.backend.run(step, variables, tensors)
    entries = [state.entries[state.indices[id(variable)]] for variable in variables]
    compared = [(entry, value) for entry, value in zip(entries, values) if entry.role in ("trainable", "weight")]
    next_state = {entry.name: np.asarray(value, entry.dtype) for entry, value in compared}

    labels = {name: name for name in logs}
    for entry in state.entries:
        labels[entry.name] = f"{entry.label} ({entry.name})"
        labels[GRADIENT + entry.name] = f"the gradient of {labels[entry.name]}"
    return Probe(file, before, tensors, next_state, logs, labels, lowered.trace.is_repeatable)


class _Recorder:
    """Stands in for all optimizers during one trace of a step."""

    def __init__(self, backend: Backend, state: State) -> None:
        self.backend, self.state = backend, state
        self.top = backend.context()
        self.gradients: Logs = {}

    @contextlib.contextmanager
    def recording(self) -> Iterator[Logs]:
        stateful = _private.intercepted_in_subclasses(_private.BaseOptimizer, "apply", self._apply)
        stateless = _private.intercepted_in_subclasses(_private.BaseOptimizer, "stateless_apply", self._stateless_apply)
        with stateful, stateless, self.backend.fixed_noise():
            yield self.gradients

    def _apply(self, _: Callable[..., Any], optimizer: Any, grads: Any, trainable_variables: Any = None) -> None:
        variables = _weights_of(optimizer) if trainable_variables is None else trainable_variables
        for variable, gradient in zip(variables, grads):
            if (change := self._record(variable, gradient)) is not None:
                variable.assign_sub(keras.ops.cast(change, variable.dtype))

    def _stateless_apply(
        self, _: Any, optimizer: Any, optimizer_variables: Any, grads: Any, trainable_variables: Sequence[Any]
    ) -> tuple[list[Any], Any]:
        changes = map(self._record, _weights_of(optimizer), grads)
        weights = [old if change is None else old - change for old, change in zip(trainable_variables, changes)]
        return weights, optimizer_variables

    def _record(self, variable: Any, gradient: Any) -> Any:
        """Log a gradient, and return None. No log can leave a loop or branch; there, return a change of the weight."""
        if gradient is None:
            return None
        gradient = keras.ops.cast(self.backend.dense(gradient), "float32")
        own = self.backend.identity(variable) if isinstance(variable, keras.Variable) else variable
        if id(own) not in self.state.indices or self.backend.context() != self.top:
            return _NESTED_RATE * gradient
        name = GRADIENT + self.state.entries[self.state.indices[id(own)]].name
        self.gradients[name] = self.gradients[name] + gradient if name in self.gradients else gradient
        return None


def _weights_of(optimizer: Any) -> list[Any]:
    return optimized_variables(_private.inner_optimizer(optimizer))
