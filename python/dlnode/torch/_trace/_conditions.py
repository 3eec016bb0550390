"""The branches that a step takes by the values of tensors.

A trace follows one outcome of each condition, and the nodes fail at a batch with another. That batch then gets a trace
of the other branch. The tensors in Python lag behind the nodes, so a trace may be told which outcomes to take.
"""

import collections
import contextlib
from collections.abc import Callable, Mapping

import numpy as np
import torch

from dlnode._patching import intercepted
from dlnode.torch import _private
from dlnode.torch._trace._dry import GivenUp
from dlnode.torch._trace._recorder import Recorder

Outcomes = Mapping[str, bool]  # by the names of their conditions, in the order in which the step tests them

FAILED_GUARD = "the nodes cannot follow this condition, whose value has changed"


class Conditions:
    """Those of one recording."""

    def __init__(self, recorder: Recorder, wanted: Outcomes) -> None:
        self.recorder, self.wanted = recorder, wanted
        self.names: dict[int, str] = {}  # by the index of their read
        self.outcomes: dict[str, bool] = {}
        self.is_overridden = False  # whether the step has taken a branch that its tensors would not
        self._counts = collections.Counter[str]()

    def deciding(self) -> contextlib.AbstractContextManager[None]:
        return intercepted(torch.Tensor, "__bool__", self._decide)

    def _decide(self, original: Callable[[torch.Tensor], bool], tensor: torch.Tensor) -> bool:
        reads, index = self.recorder.reads, len(self.recorder.reads)
        condition, skipping = tensor if tensor.dtype == torch.bool else tensor != 0, self.recorder.skipping
        with _private.without_function_modes():
            guess = skipping.as_false(condition) if skipping and skipping.is_blank(condition) else None
        with guess or contextlib.nullcontext():
            outcome = original(condition)
        if guess and (len(reads) == index or index in self.names):
            raise GivenUp
        if len(reads) == index or index in self.names:
            return self.outcomes[self.names[index]] if index in self.names else outcome
        place = str(reads[index].place)
        self._counts[place] += 1
        name = self.names[index] = place if self._counts[place] == 1 else f"{place}, test {self._counts[place]}"
        if guess and name not in self.wanted:
            raise GivenUp
        self.outcomes[name] = self.wanted.get(name, outcome)
        if self.outcomes[name] != outcome:
            self.is_overridden = True
            reads[index] = reads[index]._replace(value=np.logical_not(reads[index].value))
        return self.outcomes[name]


def contradicts(outcomes: Outcomes, others: Outcomes) -> bool:
    return any(others.get(name, outcome) != outcome for name, outcome in outcomes.items())


def after_failure(outcomes: Outcomes, error: str) -> Outcomes | None:
    """Return the outcomes up to the condition that an error of the nodes names, with the other one for that."""
    earlier: dict[str, bool] = {}
    for name, outcome in outcomes.items():
        if f"{name}: {FAILED_GUARD}" in error:
            return earlier | {name: not outcome}
        earlier[name] = outcome
    return None
