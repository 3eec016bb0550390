"""What the user has given to a fit, as far as its job does not show that: its start, its fed data and its callbacks.

A run stores this, and a later call takes the run only if it gives the same. The job itself identifies the model, its
code, the stored data and most arguments. The runs of earlier releases have only that.
"""

from __future__ import annotations

import glob
import os
import re
from collections.abc import Iterator
from typing import Any

import keras
import numpy as np

from dlnode._fingerprint import Fingerprint, digest, fingerprint
from dlnode._json import Json
from dlnode._run import _checkpoints
from dlnode._run._workspace import Run
from dlnode.keras import _optimizer, _private, _variables
from dlnode.keras._arguments import Data, Request
from dlnode.keras._converted import Converted
from dlnode.keras._data._batches import are_arrays


class Unidentified(Exception):  # noqa: N818
    """Nothing shows whether the training data is that of a run."""


class Identity:
    """Create it before any data is read, since reading changes a source. `same_data` is the argument of `fit`."""

    def __init__(self, request: Request, same_data: bool) -> None:
        self.request, self.same_data = request, same_data
        self.sources = {data.name: _source(data) for data in request.data if not are_arrays(data.given.x)}
        self.objects = {data.name: _as_object(data, self.sources.get(data.name)) for data in request.data}
        given = [callback for callback in request.callbacks.all if type(callback) is not keras.callbacks.History]
        self.callbacks = digest(fingerprint(given, reads_files=False))
        self.is_seeded = _private.global_seed() is not None
        self.state = self.start = ""  # until `note_start`

    def note_start(self) -> None:
        """Describe the model once it is built, and before a callback can change it."""
        self.state = _state(self.request)
        self.start = self.state if self.is_seeded else _chosen_state(self.request.model)

    def record(self, is_continuation: bool) -> Json:
        """Return what a new run stores. A continuation follows another run of the same fit."""
        own = {"is_continuation": is_continuation, "callbacks": self.callbacks}
        if is_continuation:
            return own
        data = {data.name: self._data(data) for data in self.request.data if data.is_fed}
        return own | {"state": self.state, "start": self.start, "arguments": self._arguments(), "data": data}

    def note_interruption(self, run: Run) -> None:
        """Let a run recognize the model and the sources as an exception leaves them, for a call in this process."""
        if run.given:
            objects = {data.name: _as_object(data, _source(data)) for data in self.request.data if data.is_fed}
            run.given["left"] = {"state": _state(self.request), **objects}
            run.save()

    def _data(self, data: Data) -> Json:
        assert data.source and data.source.fed, "the job identifies stored data"
        if data.name not in self.sources:
            self.sources[data.name] = _source(data)
        first = digest(*map(_comparable, keras.tree.flatten(tuple(data.source.fed.leading))))
        return {"first_batch": first, **self.sources[data.name]._asdict()}

    def _arguments(self) -> str:
        """Return a hash of the arguments that only Python applies to fed data."""
        request, optimizer = self.request, self.request.model.optimizer
        is_scheduled = _optimizer.has_schedule(optimizer) and request.epochs.is_fed
        schedule = fingerprint(_private.given_rate(optimizer)) if is_scheduled else None
        readings = [(data.reading.batch_size, data.reading.steps, data.reading.shuffle) for data in request.data]
        fed = [reading for reading, data in zip(readings, request.data) if data.is_fed]
        weights = sorted((int(key), float(value)) for key, value in (request.class_weight or {}).items())
        return digest(schedule, fed, weights, request.epochs.validation_freq)

    # The comparison with a run

    def difference(self, run: Run, t: Converted) -> str:
        """Say with what other things a run with this fit's job began, or return an empty text.

        Raises:
            Unidentified: If all else is the same.
        """
        if not (given := run.given):
            return ""
        if given["arguments"] != self._arguments():
            return "other arguments"
        if not self._has_start(run, given, t):
            return "other weights"
        for data in reversed(self.request.data):
            if data.is_fed and not self.same_data and not self._has_data(run, given, data):
                return f"other data in {data.name} (if it is the same, pass same_data=True)"
        return ""

    def _has_start(self, run: Run, given: Json, t: Converted) -> bool:
        if self.start == given["start"] or self.state in (given["state"], given.get("left", {}).get("state")):
            return True
        checkpoints = () if run.result else _checkpoints.newest_first(run.path)
        return any(_variables.has_values(_checkpoints.weights(path), t.trained) for path, _ in checkpoints)

    def _has_data(self, run: Run, given: Json, data: Data) -> bool:
        if given.get("left", {}).get(data.name) == self.objects[data.name]:
            return True
        old, new = given["data"][data.name], self._data(data)
        equal = {name for name in new if new[name] == old[name]}
        if "attributes" not in equal or "contents" not in equal and old["contents"] and new["contents"]:
            return False
        if "first_batch" in equal and not run.result:  # a mended source may continue its run
            return True
        if not equal >= {"contents", "rest"}:
            return False
        if "first_batch" in equal or new["contents"] or data.reading.is_validation:
            return True
        raise Unidentified

    def may_repeat(self, run: Run, was_returned: bool) -> bool:
        """Report whether a finished run has this fit's exact start and its callbacks, whose work it has done.

        `was_returned` says that this process has had its result. Without a seed, the call then wants other numbers.
        """
        given = run.given or {}
        is_same = given.get("callbacks") == self.callbacks and given.get("state", self.state) == self.state
        return is_same and (self.is_seeded or not was_returned) and all(map(_has_saved, self.request.callbacks.all))


def _source(data: Data) -> Fingerprint:
    if not are_arrays(data.given.x):
        return fingerprint(data.given.x)
    return Fingerprint(digest(*map(_comparable, keras.tree.flatten(tuple(data.given)))), "", "")


def _as_object(data: Data, source: Fingerprint | None) -> str:
    """Return a hash that is equal only for the same object of this process, in the same state."""
    return digest(os.getpid(), id(data.given.x), source)


def _comparable(part: Any) -> Any:
    """Return an array or a tensor of any library as an argument of `digest`."""
    if isinstance(part, np.ndarray) and not isinstance(part, np.memmap):
        return part
    return part.to_numpy() if hasattr(part, "to_numpy") else fingerprint(part)


def _has_saved(callback: Any) -> bool:
    """Report whether the files exist that a callback has written in a finished fit, if it writes any."""
    if not isinstance(callback, (keras.callbacks.ModelCheckpoint, keras.callbacks.CSVLogger)):
        return True
    path = str(getattr(callback, "filepath", None) or callback.filename)
    return bool(glob.glob(re.sub(r"\{[^}]*\}", "*", glob.escape(path))))


def _values(variable: Any) -> Any:
    return np.asarray(keras.ops.convert_to_numpy(variable))


def _state(request: Request) -> str:
    """Return a hash of the weights and of the optimizer state. The job has the learning rate."""
    model, rate = request.model, _private.given_rate(request.model.optimizer)
    variables = [*model.weights, *model.optimizer.variables, *request.other_variables]
    return digest(*(digest(_values(variable)) for variable in variables if variable is not rate))


def _chosen_state(model: Any) -> str:
    """Return a hash of what is not random in the state of an unseeded script, such as the weights that it has loaded.

    It leaves out each weight that its initializer has drawn, or whose initializer is unknown.
    """
    parts: list[Any] = [_optimizer.iterations(model.optimizer)]
    for weight, initializer in _initializers(model):
        values = _values(weight)
        is_drawn = np.array_equal(values, _values(initializer(weight.shape, dtype=weight.dtype)))
        parts.append(None if is_drawn else digest(values))
    return digest(*parts)


def _initializers(model: Any) -> Iterator[tuple[Any, Any]]:
    """Yield the weights of Keras' own layers with their initializers, if those give the same values again."""
    for layer in _private.all_layers(model):
        if not _private.is_built_in(type(layer)) or isinstance(layer, keras.layers.EinsumDense):  # it uses a copy
            continue
        for weight in layer.weights if not _private.direct_layers(layer) else ():
            initializer = getattr(layer, f"{weight.name}_initializer", None)
            if _private.is_built_in(type(initializer)) and isinstance(getattr(initializer, "seed", 0), int):
                yield weight, initializer
