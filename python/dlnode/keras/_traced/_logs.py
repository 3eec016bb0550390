"""Restores the logs of a traced step from the values of its job, which are all scalars."""

import collections
import json
import math
from collections.abc import Iterable
from typing import Any

import numpy as np

from dlnode._json import Json
from dlnode._refusals import require

Shape = tuple[int, ...]


class Logs:
    """The shape of a log may follow that of the batch. The job reports NaN for the values that a smaller log lacks."""

    def __init__(self, steps: Iterable[Json]) -> None:
        """The steps are in the JSON form. The first of each kind is that for a whole batch."""
        self.shapes: dict[str, dict[str, Shape]] = {}  # by kind and key
        self.smaller: dict[tuple[str, str], set[Shape]] = collections.defaultdict(set)  # likewise
        for step in steps:
            self.shapes.setdefault(step["kind"], _shapes(step))
            self.add(step)

    def add(self, step: Json) -> None:
        """Learn the shapes in the step for another batch."""
        for key, shape in _shapes(step).items():
            first = self.shapes[step["kind"]].get(key, shape)
            cause = f"its log {key!r} has the shape {shape}, but the run has room for {first}"
            require(math.prod(shape) <= math.prod(first), f"{cause}. Let the step return the mean of that log")
            self.smaller[step["kind"], key].add(shape)

    @property
    def names(self) -> list[str]:
        """Those of the job's values, in their order."""
        shapes = (self.shapes.get(kind, {}) for kind in ("train", "test"))
        names = dict.fromkeys(name for logs in shapes for key, shape in logs.items() for name in _names(key, shape))
        return sorted(names, key=lambda name: name != "loss")

    def of(self, kind: str, values: dict[str, float]) -> dict[str, Any]:
        """Return the logs of a step, given values by the job's names."""
        logs = {}
        for key, shape in sorted(self.shapes.get(kind, {}).items()):
            names = _names(key, shape)
            if all(name in values for name in names):
                elements = [values[name] for name in names]
                logs[key] = self._tensor(kind, key, np.array(elements, "float32")) if shape else elements[0]
        return logs

    def _tensor(self, kind: str, key: str, elements: Any) -> Any:
        shapes = [self.shapes[kind][key], *sorted(self.smaller[kind, key])]
        shape = min((shape for shape in shapes if np.isnan(elements[math.prod(shape) :]).all()), key=math.prod)
        return elements[: math.prod(shape)].reshape(shape)


def shape_of(text: str) -> Shape:
    """Return the shape in a text such as "float32[8,3]"."""
    return tuple(json.loads(text[text.index("[") :]))


def _shapes(step: Json) -> dict[str, Shape]:
    """Return the shape of each log."""
    function = step["function"]
    shapes = function["inputs"] + [shape for op in function["ops"] for shape in op["results"]]
    outputs = function["outputs"][len(function["outputs"]) - len(step["logs"]) - len(step.get("assertions", ())) :]
    return {key: shape_of(shapes[i]) for key, i in zip(step["logs"], outputs)}


def _names(key: str, shape: Shape) -> list[str]:
    """Return the job's names for the elements of a log."""
    return [f"{key}[{index}]" for index in range(math.prod(shape))] if shape else [key]
