"""Compares the program of a trace with the call of PyTorch from which it was recorded.

The program gets PyTorch's random numbers. It logs its own gradients, and continues with PyTorch's. So the rounding of a
deep network cannot hide an error of the update, or be taken for one.
"""

import tempfile
from pathlib import Path
from typing import Any

import numpy as np
import torch

from dlnode._graph._check import GRADIENT, Outcome, Reference
from dlnode._graph._functions import Builder, Value
from dlnode._graph._state import Arrays, Entry
from dlnode._refusals import TranslationError
from dlnode._run._probe import run_step
from dlnode.torch._nests import map_leaves
from dlnode.torch._trace._recording import Recording
from dlnode.torch._trace._steps import Trace
from dlnode.torch._trace._tensors import dtype_of


class Check:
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
        self.before = {name: v.stored(recording.starts.get(v)) for v, name in self.names.items()}
        self.outcome = self._outcome(recording)

    def _outcome(self, recording: Recording) -> Outcome:
        state = dict(self.before)
        for variable in self.step.writes:
            state[self.names[variable]] = np.array(variable.stored(variable.tensor_in(recording.after)))
        leaves: list[Any] = []
        map_leaves(leaves.append, recording.returned)
        pairs = enumerate(zip(leaves, self.trace.results))
        logs = {f"result {i}": x.detach().double().numpy() for i, (x, one) in pairs if one and one.echo is None}
        for name, (_, _, real) in zip(self.gradients, recording.optimizers.gradients):
            if name:
                logs[name] = logs[name] + real.numpy() if name in logs else real.numpy()
        return Outcome(state, logs)

    def run(self, directory: Path) -> None:
        """Raise TranslationError if they differ."""
        entries = self.layout.entries[: len(self.names)]
        reference = Reference(entries, self.before, self._in_pytorch)
        if what := reference.disagreement(self._in_program(directory)):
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
        state = self.before | {layout.entries[-1].name: np.zeros(1, "float32")}
        for value in filter(self.present.__contains__, reals):
            given[value], name = len(layout.entries), f"given/{len(given)}"
            layout.entries.append(Entry(name, "weight", value.dtype, value.shape, None, "", False))
            state[name] = reals[value].numpy().astype(dtype_of(reals[value]), copy=False)
        file = self.step.program(layout, b.ops, logs, given=given)
        numbers = [recording.number_values[value] for value in self.trace.numbers]
        arrays = self.step.arrays(recording.batch, numbers, 0, [0, 0, 0])
        with tempfile.TemporaryDirectory(dir=directory) as scratch:
            stepped = run_step(Path(scratch) / "check", file, layout.entries, state, arrays)
        return Outcome(self.before | stepped.state, stepped.logs)

    def _in_pytorch(self, before: Arrays) -> Outcome:
        """Repeat the step from another state. Only a suspect result needs this."""
        if before is self.before:
            return self.outcome
        first = self.recording
        first.undo()
        for variable in self.step.reads:
            if (tensor := variable.tensor_in(first.before)) is not None:
                tensor.data = variable.from_stored(np.array(before[self.names[variable]])).to(tensor.dtype)
        again = Recording(first.subject, first.batch)
        try:
            again.run()
            return self._outcome(again)
        finally:
            again.undo()
            first.undo()
