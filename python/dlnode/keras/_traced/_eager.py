"""Tells whether a change of Python's state, such as an annealed attribute, has changed the steps of an eager model."""

import json
from collections.abc import Mapping
from typing import Any

from dlnode._refusals import TranslationError
from dlnode.keras._traced._capture import Batch, Captured


class EagerSteps:
    """Returns a comparable form of the present steps."""

    def __init__(self, captured: Captured, examples: Mapping[str, Batch]) -> None:
        self.captured, self.examples = captured, examples
        self.steps: list[Any] = json.loads(captured.file)["steps"]

    def __call__(self, may_have_changed: bool) -> list[Any]:
        """Only a new trace shows for sure what a hook has changed, since a step can read any state of Python."""
        if may_have_changed:
            self.steps = [self._traced(kind, batch) for kind, batch in self.examples.items()]
        return self.steps

    def _traced(self, kind: str, batch: Batch) -> Any:
        try:
            return json.loads(self.captured.further(kind, batch))["steps"][0]
        except TranslationError as error:  # it has changed, and the next run reports the error if that persists
            return error.parts
