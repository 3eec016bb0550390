"""Compares a training step of a translated model with that of Keras: its logs, gradients, statistics and update.

Both sides take the step without dropout and augmentation. Adam turns the rounding error of a tiny gradient into a whole
step, so the optimizer of Keras gets the gradient of dlnode.
"""

from concurrent.futures import Executor
from pathlib import Path
from typing import Any

import numpy as np

from dlnode._graph._check import GRADIENT, Outcome, Reference
from dlnode._graph._state import Arrays, Entry
from dlnode._json import Json
from dlnode._run import _job_file, _rates
from dlnode._run._tensors import load_arrays
from dlnode.keras import _optimizer, _private, _schedules, _variables
from dlnode.keras._table import _optimizers
from dlnode.keras._table._differences import comparable_logs
from dlnode.keras._table._questions import ask, values_of
from dlnode.keras._table._reference import PENALTY, KerasSteps, updated
from dlnode.keras._variables import Tensor

_RESULTS = "results.safetensors"


class StepCheck:
    """Creating it starts the job, and traces the step of Keras meanwhile.

    The parent of `directory` has the weights and the batch.
    """

    def __init__(self, steps: KerasSteps, directory: Path, pool: Executor) -> None:
        self.steps, self.directory = steps, directory
        self.t = t = steps.t
        self.sampled = {name: t.tensors[name] for name in _updated_weights(steps)}
        self.state = self.sampled | _optimizers.state(t.optimizer, self.sampled)
        self.answer = pool.submit(ask, t, directory, _one_step(steps), "step", _RESULTS, *steps.statistics, *self.state)
        self.train_step = steps.train_step()

    def disagreement(self) -> str | None:
        """Describe the first result that rounding does not explain, if there is one."""
        t, before = self.t, self.steps.weights() | _values(self.state)
        tensors, logs = self.train_step(before)
        if not all(np.isfinite(tensor).all() for tensor in tensors.values()):  # the run ends with a message of its own
            return None
        got = self._outcome_of_job(before, tensors)
        next_state = updated(t.optimizer, self.state, {name: got.logs[GRADIENT + name] for name in self.sampled})

        def outcome(tensors: Arrays, logs: Arrays) -> Outcome:
            state = before | next_state | {name: tensors[name] for name in self.steps.statistics}
            gradients = {name: tensor for name, tensor in tensors.items() if name.startswith(GRADIENT)}
            return Outcome(state, {key: logs[key] for key in comparable_logs(t)} | gradients)

        entries = entries_of(t.tensors | self.state)
        reference = Reference(entries, before, lambda state: outcome(*self.train_step(state)))
        reference.outcome = outcome(tensors, logs)
        return reference.disagreement(got)

    def _outcome_of_job(self, before: Arrays, of_keras: Arrays) -> Outcome:
        """A job adds the gradients of the regularizers only in its update, so these come from Keras."""
        logs: Arrays = self.t.logs(values_of(self.answer.result()))
        results = load_arrays(self.directory / _RESULTS)
        for name in self.steps.learned:
            gradient = results[GRADIENT + name].reshape(before[name].shape)
            logs[GRADIENT + name] = gradient + of_keras.get(PENALTY + name, 0)
        state = {name: results[name].reshape(before[name].shape) for name in [*self.steps.statistics, *self.state]}
        return Outcome(before | state, logs)


def entries_of(tensors: dict[str, Tensor]) -> list[Entry]:
    """Describe the weights and the optimizer state of a job for a comparison."""
    entries = []
    for name, tensor in tensors.items():
        role = "optimizer" if name.startswith("optimizer/") else "weight"
        entries.append(Entry(name, role, "float32", tensor.shape, tensor.variable, tensor.variable.path, False))
    return entries


def _values(tensors: dict[str, Tensor]) -> Arrays:
    return {name: _variables.values(tensor.variable) for name, tensor in tensors.items()}


def _updated_weights(steps: KerasSteps) -> list[str]:
    """Return the smallest of each group of weights that the optimizer treats alike, or all if it clips them as one."""
    optimizer, tensors = steps.t.optimizer, steps.t.tensors
    if optimizer.global_clipnorm:
        return steps.learned
    smallest = {}
    for name in sorted(steps.learned, key=lambda name: np.prod(tensors[name].shape), reverse=True):
        variable = tensors[name].variable
        group = len(variable.shape) > 1, _private.is_decayed(optimizer, variable), str(tensors[name].regularizer)
        smallest[group] = name
    return list(smallest.values())


def _one_step(steps: KerasSteps) -> Json:
    t, size = steps.t, steps.batch.size
    iterations = _optimizer.iterations(t.optimizer)
    fields = _optimizers.fields(t.optimizer, t.tensors)
    for section in fields["optimizer"].values():
        section["learning_rate"] = _rates.constant(_schedules.rate_at(t.optimizer, iterations))
    return {
        **t.model_job(path=".."),
        **fields,
        "model": list(map(_without_dropout, t.net.layers)),
        "weights": {"from": f"../{_job_file.WEIGHTS}", "optimizer_step": iterations},
        "batch": {"global": size, "microbatch": size},
        "shuffle": "none",
        "epochs": 1,
    }


def _without_dropout(value: Any, kind: str = "") -> Any:
    """Return a part of a job's layer, in which `kind` is the key of the enclosing section."""
    if not isinstance(value, dict):
        return value
    rates = ("rate",) if "dropout" in kind else ("dropout", "recurrent_dropout")
    is_rate = {key: key in rates and not isinstance(inner, dict) for key, inner in value.items()}
    return {key: 0 if is_rate[key] else _without_dropout(inner, key) for key, inner in value.items()}
