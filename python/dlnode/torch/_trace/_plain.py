"""Compares a recorded call of a step with the call that the eager loop makes.

A recording replaces functions, numbers and arrays by ones that it can follow. The plain call has none of these, so
any replacement that changes a result fails here. `_check` then compares the program with the recording.
"""

import contextlib
import dataclasses
from collections.abc import Iterator
from typing import Any

import numpy as np
import torch

from dlnode._graph._check import GRADIENT, Outcome, Reference
from dlnode._graph._state import Arrays, Entry
from dlnode._patching import intercepted
from dlnode._refusals import TranslationError
from dlnode.torch import _private
from dlnode.torch._nests import map_leaves
from dlnode.torch._trace import _encoders, _halves
from dlnode.torch._trace._check import DISTURBANCES, disturb, folded
from dlnode.torch._trace._numbers import PLAIN
from dlnode.torch._trace._reach import Snapshot, numbers_in
from dlnode.torch._trace._recording import Recording
from dlnode.torch._trace._tensors import key_of

_SMALL = 1 << 16  # elements of a tensor that is compared even if the recording has not touched it


class PlainCall(Reference):
    """It must be made right after the recording, while the tensors have the values that the step has left."""

    @_private.ignoring_subclasses()
    def __init__(self, recording: Recording) -> None:
        self.recording, outside = recording, recording.recorder.outside
        older = {path: x for path, x in recording.before.tensors.items() if _is_comparable(x)}
        touched = {id(each.tensor) for each in outside.values()}
        untouched = {path: x for path, x in older.items() if key_of(x) not in outside and id(x) not in touched}
        self._spares = [(x, x.detach().clone()) for x in untouched.values() if x.numel() <= _SMALL]
        self._ignored = {id(x) for x in untouched.values() if x.numel() > _SMALL}
        self.recorded = self._outcome(recording.returned, recording.after)
        super().__init__([], {}, lambda _: self._call(0, 0))

    def run_check(self) -> None:
        """Raise TranslationError if the calls differ. Afterwards, the tensors are as some call has left them."""
        self._undo()
        starts = self._outcome(None, self.recording.before).state
        plain, got = self.outcome, self.recorded
        names = plain.state.keys() & got.state.keys()
        self.entries = [Entry(name, "weight", "float64", (), None, name, False) for name in sorted(names)]
        for name in names:
            start = starts.get(name)
            self.before[name] = start if np.shape(start) == got.state[name].shape else 0 * got.state[name]
        if not (what := _other_form(got, plain, names) or self.disagreement(got)):
            return
        again = self._call(0, 0)
        self._undo()
        cause = f"dlnode cannot follow this step: {what} from that of a plain call in PyTorch {torch.__version__}"
        remedy = "Look for a test of a type, or for a write to memory that a tensor shares with an array"
        if any(not np.array_equal(again.logs.get(name, ()), log, equal_nan=True) for name, log in plain.logs.items()):
            cause, remedy = "the step does something else in each call", "Let the batch bring what changes"
        raise TranslationError(f"{self.recording.line_of('')}: {cause}. {remedy}")

    def disturbed_outcomes(self) -> Iterator[Outcome]:
        """Other random numbers count as a disturbance too, since a replacement may draw in another order."""
        for seed, sign in DISTURBANCES:
            outcome = self._call(seed, sign)
            self._undo()  # also the weights that the step only reads
            yield outcome

    @_private.ignoring_subclasses()
    def _undo(self) -> None:
        self.recording.undo()
        for tensor, value in self._spares:
            if not torch.equal(tensor, value):
                tensor.data.copy_(value)

    def _call(self, seed: int, sign: int) -> Outcome:
        recording = self.recording
        self._undo()
        argument = recording.batch.as_given()
        with contextlib.ExitStack() as stack:
            stack.enter_context(recording.generators.restoring())
            if sign:
                disturb(recording, seed, sign)
                self._seed(2 * seed + (sign > 0))
            if recording.has_halves:
                stack.enter_context(_halves.as_storage())
            if recording.subject.cards:
                stack.enter_context(recording.subject.cards.redirecting([]))
            if recording.subject.cards and torch.backends.mha.get_fastpath_enabled():  # which that redirection bars
                stack.enter_context(intercepted(torch.nn.TransformerEncoder, "forward", _encoders.forward))
            returned = recording.subject.step(argument)
        outcome = self._outcome(returned, recording.subject.snapshot())
        if sign:  # so that the next comparison finds each name
            return Outcome(self.outcome.state | outcome.state, self.outcome.logs | outcome.logs)
        return outcome

    def _seed(self, seed: int) -> None:
        for generator in torch.default_generator, *self.recording.before.all(torch.Generator):
            if generator.device.type == "cpu":
                generator.manual_seed(seed)

    @_private.ignoring_subclasses()
    def _outcome(self, returned: Any, snapshot: Snapshot) -> Outcome:
        state: Arrays = {}
        logs: Arrays = {}
        for path, tensor in snapshot.tensors.items():
            if _is_comparable(tensor) and id(tensor) not in self._ignored:
                if path.endswith(".grad"):
                    logs[GRADIENT + path.removesuffix(".grad")] = folded(tensor)
                else:
                    state[path] = folded(tensor)
        for path, place in snapshot.places.items():
            earlier = self.recording.before.places.get(path)
            is_new = snapshot is self.recording.before or not earlier or earlier.value is not place.value
            if is_new and isinstance(place.value, (*PLAIN, tuple)) and (numbers := numbers_in(place.value)):
                state[path] = np.array(numbers, "float64")
        leaves: list[Any] = []
        map_leaves(leaves.append, returned)
        for index, leaf in enumerate(leaves):
            if _is_comparable(leaf) or isinstance(leaf, (*PLAIN, np.bool_, np.ndarray)):
                logs[f"result {index}"] = folded(leaf)
        return Outcome(state, logs)


def _is_comparable(x: Any) -> bool:
    if not isinstance(x, torch.Tensor) or torch.nn.parameter.is_lazy(x):
        return False
    return bool(x.layout == torch.strided and x.is_cpu and not x.is_complex() and not x.is_quantized)


def _other_form(got: Outcome, wanted: Outcome, names: set[str]) -> str | None:
    """Describe a result that only one call has, or that has another size."""
    for name in {**got.logs, **wanted.logs}:
        if np.shape(got.logs.get(name)) != np.shape(wanted.logs.get(name)):
            return f"{name.replace(GRADIENT, 'the gradient of ')} differs"
    return next((f"{name} differs" for name in names if got.state[name].shape != wanted.state[name].shape), None)


def compare(recording: Recording, prepared: PlainCall | None = None) -> None:
    """Raise TranslationError if a plain call differs from a repeatable recording that has just ended.

    The eager loop knows nothing of `machines=`, so it is then compared with a further recording.
    """
    if not recording.subject.pooling:
        (prepared or PlainCall(recording)).run_check()
        return
    recording.undo()
    with Recording(dataclasses.replace(recording.subject, pooling=None), recording.batch).trying() as alone:
        PlainCall(alone).run_check()
