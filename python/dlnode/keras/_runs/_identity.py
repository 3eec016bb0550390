"""What the user has given to a fit, as far as its job does not show that: its start and its fed data.

A run stores this, and a later call takes the run only if it gives the same. The job itself identifies the model, its
code, the stored data and most arguments. The runs of earlier releases have only that.
"""

import enum
import os
import re
from collections.abc import Iterator
from dataclasses import asdict
from pathlib import Path
from typing import Any

import keras
import numpy as np

from dlnode._fingerprint import Files, Fingerprint, digest, fingerprint, names_in
from dlnode._json import Json
from dlnode._run import _checkpoints
from dlnode._run._workspace import Run
from dlnode.keras import _optimizer, _private, _variables
from dlnode.keras._arguments import Data, Request
from dlnode.keras._converted import Converted
from dlnode.keras._data import _tf_data
from dlnode.keras._data._batches import are_arrays
from dlnode.keras._data._sharing import reaches, shared_state

# A source may be random if it has such a name or class. `set_random_seed` does not reach the second kind.
_RANDOM = re.compile("augment|ImageDataGenerator|permut|rand|rng|shuffl", re.IGNORECASE)
_UNSEEDED = re.compile("default_rng|Generator|Random|RandomSampler|RandomState|SystemRandom|urandom")

_HOOKS = [name for name in vars(keras.callbacks.Callback) if name.startswith("on_")]
_CHECKSUMS = 1  # the version of the checksums of fed batches; a run without one may have others, or none


class Match(enum.IntEnum):
    """How fed data compares with that of a run, from the best to the worst."""

    EQUAL = enum.auto()  # nothing that can be seen differs
    ALIKE = enum.auto()  # only its random draws, or its code
    UNPROVED = enum.auto()  # it begins alike, but has other settings or files; reading it again will tell
    UNKNOWN = enum.auto()  # nothing can tell
    OTHER = enum.auto()


class Identity:
    """Create it before any data is read, since reading changes a source. `directory` has the runs."""

    def __init__(self, request: Request, directory: Path | None) -> None:
        self.request, self.directory = request, directory
        self.is_seeded = _private.global_seed() is not None
        self.sources = {data.name: self._source(data) for data in request.data if not are_arrays(data.given.x)}
        self.objects = {data.name: _as_object(data, self.sources.get(data.name)) for data in request.data}
        self.state = self.start = ""  # until `note_start`

    def note_start(self) -> None:
        """Describe the model once it is built, and before a callback can change it."""
        self.state = _state(self.request)
        self.start = self.state if self.is_seeded else _chosen_state(self.request.model)

    def record(self, is_continuation: bool) -> Json:
        """Return what a new run stores. A continuation follows another run of the same fit."""
        own: Json = {"is_continuation": is_continuation}
        if is_continuation:
            return own
        data = {data.name: self._data(data) for data in self.request.data if data.is_fed}
        own |= {"state": self.state, "start": self.start, "arguments": self._arguments(), "data": data}
        return own | {"checksums": _CHECKSUMS}

    def note_interruption(self, run: Run) -> None:
        """Let a run recognize the model and the sources as an exception leaves them, for a call in this process."""
        if run.given:
            objects = {data.name: _as_object(data, self._source(data)) for data in self.request.data if data.is_fed}
            run.given["left"] = {"state": _state(self.request), **objects}
            run.save()

    def _source(self, data: Data) -> Fingerprint:
        if are_arrays(data.given.x):
            return Fingerprint.of_arrays(*map(self._comparable, keras.tree.flatten(tuple(data.given))))
        return fingerprint(data.given.x, Files(self.directory))

    def _comparable(self, part: Any) -> Any:
        """Return an array or a tensor of any library as an argument of `digest`."""
        if isinstance(part, np.ndarray) and not isinstance(part, np.memmap):
            return part
        return part.to_numpy() if hasattr(part, "to_numpy") else fingerprint(part, Files(self.directory))

    def _data(self, data: Data) -> Json:
        assert data.source and data.source.fed, "the job identifies stored data"
        if data.name not in self.sources:
            self.sources[data.name] = self._source(data)
        leading = () if are_arrays(data.given.x) else data.source.fed.leading  # arrays are compared as a whole
        first = digest(*map(self._comparable, keras.tree.flatten(tuple(leading))))
        return {"first_batch": first, **asdict(self.sources[data.name])}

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

    def difference(self, run: Run, given: Json, t: Converted) -> str:
        """Say with what other arguments or weights a run with this fit's job began, or return an empty text."""
        if given["arguments"] != self._arguments():
            return "other arguments"
        return "" if self._has_start(run, given, t) else "other weights"

    def _has_start(self, run: Run, given: Json, t: Converted) -> bool:
        if self.start == given["start"] or self.state in (given["state"], given.get("left", {}).get("state")):
            return True
        checkpoints = () if run.result else _checkpoints.newest_first(run.path)
        return any(_variables.has_values(_checkpoints.weights(path), t.trained) for path, _ in checkpoints)

    def match(self, run: Run, given: Json) -> tuple[Match, str]:
        """Return the worst match of the fed data, and the name of that argument."""
        if given.get("had_other_batches") and not self.request.same_data:
            return Match.OTHER, given["had_other_batches"]
        matches = ((self._match(run, given, data), data.name) for data in self.request.data if data.is_fed)
        return max(matches, default=(Match.EQUAL, ""))

    def _match(self, run: Run, given: Json, data: Data) -> Match:
        old, new = given["data"][data.name], self._data(data)
        if old == new:
            return Match.EQUAL
        if given.get("left", {}).get(data.name) == self.objects[data.name]:
            return Match.ALIKE
        new["files"] = {path: new["files"].get(path) for path in old["files"]}  # any others are the fit's own output
        differing = {name for name in new if new[name] != old[name]}
        is_finished = run.result and not run.result.get("changes")
        if "contents" in differing and old["contents"] and new["contents"]:
            return Match.OTHER
        if "first_batch" not in differing:
            return Match.ALIKE if differing <= (set() if is_finished else {"code"}) else Match.UNPROVED
        differing.remove("first_batch")
        if not self._may_be_random(data) and (self.is_seeded or differing != {"order"}):
            return Match.OTHER if differing else Match.UNKNOWN
        assert data.source
        is_identified = new["files"] or new["length"] > data.source.batch_size
        return Match.ALIKE if is_identified and differing <= {"order"} else Match.UNKNOWN

    def _may_be_random(self, data: Data) -> bool:
        """Report whether chance could explain another first batch."""
        if _tf_data.is_dataset(data.given.x) and _depends_on_timing(data.given.x):
            return True
        return any(map(_UNSEEDED.fullmatch if self.is_seeded else _RANDOM.search, names_in(data.given.x)))

    def can_verify(self, run: Run) -> bool:
        """Report whether the fed data has to give the batches of a run again, if it is the data of that run.

        Only that shows a change in what a source reads from outside, such as a database.
        """
        given, fed = run.given or {}, self._fed_sources()
        if given.get("checksums") != _CHECKSUMS or given.get("data_uses_model") or not fed:
            return False
        for data in fed:
            old, new = given["data"][data.name], self._data(data)
            is_left = given.get("left", {}).get(data.name) == self.objects[data.name] and old != new
            if is_left or any(old[name] != new[name] for name in ("first_batch", "code", "order")):
                return False
        return all(self._is_reproducible(data) for data in self.request.data if data.is_fed)

    def may_be_outdated(self, run: Run) -> bool:
        """Report whether the data of a finished run could have changed without any way to tell."""
        is_comparable = (run.given or {}).get("checksums") == _CHECKSUMS
        return is_comparable and bool(self._fed_sources()) and not self.can_verify(run)

    def _fed_sources(self) -> list[Data]:
        """Return the fed data, apart from arrays, which are compared as a whole."""
        return [data for data in self.request.data if data.is_fed and not are_arrays(data.given.x)]

    def _is_reproducible(self, data: Data) -> bool:
        """Report whether a source gives the same batches when it is read without the callbacks and without training."""
        x, callbacks = data.given.x, self.request.callbacks
        if _tf_data.is_dataset(x) and _depends_on_timing(x):
            return False
        hooks = callbacks.named_hooks(_HOOKS)
        if hooks and shared_state(data.given, hooks) or reaches(x, [self.request.model, *callbacks.all]):
            return False
        is_shuffled = bool(data.reading.shuffle) and (are_arrays(x) or isinstance(x, keras.utils.PyDataset))
        is_random = any(map(_RANDOM.search, names_in(x)))
        if not self.is_seeded:
            layers = _private.all_layers(self.request.model)  # Keras may run the leading ones on each batch
            return not (is_random or is_shuffled or any(_RANDOM.search(type(layer).__name__) for layer in layers))
        if is_random and getattr(x, "workers", 1) > 1:
            return False
        return not ((is_random or is_shuffled) and any(map(_RANDOM.search, names_in(hooks))))

    def may_repeat(self, run: Run) -> bool:
        """Report whether a finished run has this fit's exact start.

        If this process has had its result, a call without a seed wants other random numbers.
        """
        has_start = run.given is not None and run.given.get("state", self.state) == self.state
        return has_start and (self.is_seeded or not run.was_returned)


def _depends_on_timing(stage: Any) -> bool:
    """Report whether the threads of a tf.data.Dataset may decide its order, or which sample gets a random number."""
    name = type(stage).__name__
    if "Parallel" in name:
        is_unordered = "Interleave" in name or vars(stage).get("_deterministic") == "false"
        if is_unordered or _tf_data.why_changing(stage):
            return True
    return stage.options().deterministic is False or any(map(_depends_on_timing, _private.dataset_inputs(stage)))


def _as_object(data: Data, source: Fingerprint | None) -> str:
    """Return a hash that is equal only for the same object of this process, in the same state."""
    return digest(os.getpid(), id(data.given.x), source)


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
    for layer, weight, initializer in _initializers(model):
        values, drawn = _values(weight), _values(initializer(weight.shape, dtype=weight.dtype))
        is_scaled = isinstance(layer, keras.layers.EinsumDense) and _is_multiple(values, drawn)  # it counts other fans
        parts.append(None if is_scaled or np.array_equal(values, drawn) else digest(values))
    return digest(*parts)


def _is_multiple(values: Any, drawn: Any) -> bool:
    """Report whether an array is another one times some number, apart from rounding."""
    values, drawn = (np.ravel(array).astype("float64") for array in (values, drawn))
    norms = np.linalg.norm(values), np.linalg.norm(drawn)
    return all(norms) and bool(np.linalg.norm(values / norms[0] - drawn / norms[1]) < 1e-5)


def _initializers(model: Any) -> Iterator[tuple[Any, Any, Any]]:
    """Yield each layer of Keras with each weight and its initializer, if that gives the same values again."""
    for layer in _private.all_layers(model):
        if not _private.is_built_in(type(layer)) or _private.direct_layers(layer) or _private.draws_new_seed(layer):
            continue
        for weight in layer.weights:
            is_depthwise = weight.name == "kernel" and hasattr(layer, "depthwise_initializer")
            name = "depthwise" if is_depthwise else weight.name.removesuffix("_kernel")
            initializer = getattr(layer, f"{name}_initializer", None)
            if _private.is_built_in(type(initializer)) and isinstance(getattr(initializer, "seed", 0), int):
                yield layer, weight, initializer
