"""Compares the program of a trace with the call of PyTorch from which it was recorded.

The program gets PyTorch's random numbers. It logs its own gradients, and continues with PyTorch's. So the rounding of a
deep network cannot hide an error of the update, or be taken for one.
"""

import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import numpy as np
import torch

from dlnode._graph._check import DISTURBANCE, DISTURBED_PAIRS, GRADIENT, Outcome, Reference
from dlnode._graph._functions import Builder, Value
from dlnode._graph._state import Entry
from dlnode._refusals import TranslationError
from dlnode._run._probe import run_step
from dlnode.torch._nests import map_leaves
from dlnode.torch._trace._batches import tensor_of
from dlnode.torch._trace._recording import Recording
from dlnode.torch._trace._steps import Trace
from dlnode.torch._trace._tensors import dtype_of, widened

DISTURBANCES = [(seed, sign) for seed in range(1, DISTURBED_PAIRS + 1) for sign in (1, -1)]

_FOLDED = 4093  # values that are kept of a larger tensor; a prime, so that no axis adds up to a constant


def folded(x: Any) -> Any:
    """Return a few sums of the elements of a tensor or an array. They differ about as much as all elements do."""
    if isinstance(x, torch.Tensor):
        flat = widened(x.detach()).reshape(-1)
    else:
        flat = tensor_of(np.ravel(x) if np.result_type(x) == np.float32 else np.array(x, "float64").ravel())
    if len(flat) <= _FOLDED:
        return flat.to(torch.float64, copy=True).numpy()
    whole = len(flat) // _FOLDED * _FOLDED
    sums = flat[:whole].view(-1, _FOLDED).sum(0).double()
    sums[: len(flat) - whole] += flat[whole:]
    return sums.numpy()


def disturb(recording: Recording, seed: int, sign: int) -> None:
    """Change the weights that a recording has read by a few units in the last place. Its `undo` puts them back."""
    generator, before = torch.Generator().manual_seed(seed), recording.before
    for outside in recording.recorder.outside.values():
        weight = outside.alias.data
        is_weight = weight.dtype == torch.float32 and before.path_of(outside.tensor) not in before.optimizer_paths
        if is_weight and 0 not in weight.stride():
            change = torch.empty_like(weight).uniform_(-2, 2, generator=generator).mul_(sign * DISTURBANCE)
            weight.add_(change.mul_(weight.nan_to_num(0, 0, 0)) if weight.any() else change)


class Check(Reference):
    """It must be made right after the recording, while the tensors have the values that the step has left."""

    def __init__(self, recording: Recording, trace: Trace) -> None:
        self.recording, self.trace = recording, trace
        self.step = trace.step(frozenset(variable for variable in trace.writes if variable.is_gradient))
        self.layout = self.step.own_layout()
        self.names = {variable: self.layout.entries[index].name for variable, index in self.layout.places.items()}
        self.present = {value for op in self.step.function.ops for value in op.results}
        names = {variable.path: name for variable, name in self.names.items()}
        self.gradients = [  # the name of the log for each mark, if the program has that
            GRADIENT + names[path] if mark in self.present and (path := trace.before.path_of(p)) in names else ""
            for p, mark, _ in recording.optimizers.gradients
        ]
        before = {name: folded(v.stored(recording.starts.get(v))) for v, name in self.names.items()}
        super().__init__(self.layout.entries, before, lambda _: outcome)
        outcome = self._outcome(recording)

    def _outcome(self, recording: Recording) -> Outcome:
        state = dict(self.before)
        for variable in self.step.writes:
            state[self.names[variable]] = folded(variable.stored(variable.tensor_in(recording.after)))
        leaves: list[Any] = []
        map_leaves(leaves.append, recording.returned)
        pairs = enumerate(zip(leaves, self.trace.results))
        logs = {f"result {i}": folded(x.double()) for i, (x, one) in pairs if one and one.echo is None}
        for name, (_, _, real) in zip(self.gradients, recording.optimizers.gradients):
            if name:
                logs[name] = logs.get(name, 0) + folded(real)
        return Outcome(state, logs)

    def run_check(self, directory: Path) -> None:
        """Raise TranslationError if they differ."""
        if what := self.disagreement(self._in_program(directory)):
            cause = f"the check on the first batch: {what} from that in PyTorch {torch.__version__}"
            raise TranslationError(f"{self.recording.line_of('')}: {cause}")

    def _in_program(self, directory: Path) -> Outcome:
        recording, b = self.recording, Builder("the check")
        results = enumerate(self.trace.results)
        logs = {f"result {i}": result.value for i, result in results if result and result.echo is None}
        reals: dict[Value, torch.Tensor] = dict(recording.recorder.noise)
        for name, (_, mark, real) in zip(self.gradients, recording.optimizers.gradients):
            if name and mark.op:
                logs[name] = b.apply("add", logs[name], mark.op.args[0]) if name in logs else mark.op.args[0]
                reals[mark] = real

        layout, given = self.step.own_layout(), {}
        entries = {variable: layout.entries[index] for variable, index in layout.places.items()}
        state = {entry.name: v.stored(recording.starts.get(v), entry) for v, entry in entries.items()}
        for value in filter(self.present.__contains__, reals):
            given[value], name = len(layout.entries), f"given/{len(given)}"
            layout.entries.append(Entry(name, "weight", value.dtype, value.shape, None, "", False))
            state[name] = widened(reals[value]).numpy().astype(dtype_of(reals[value]), copy=False)
        file = self.step.program(layout, b.ops, logs, given=given)
        numbers = [recording.number_values[value] for value in self.trace.numbers]
        arrays = self.step.arrays(recording.batch, numbers, 0, [0, 0, 0])
        with tempfile.TemporaryDirectory(dir=directory) as scratch:
            stepped = run_step(Path(scratch) / "check", file, layout.entries, state, arrays, folded)
        return Outcome(self.before | stepped.state, stepped.logs)

    def disturbed_outcomes(self) -> Iterator[Outcome]:
        """Repeat the recording from other states. Only a suspect result needs this."""
        first = self.recording
        for seed, sign in DISTURBANCES:
            first.undo()
            disturb(first, seed, sign)
            with Recording(first.subject, first.batch, first.conditions.outcomes).trying() as again:
                outcome = self._outcome(again)
            first.undo()
            yield outcome
