"""Recognizes the stored run of a traced fit, whichever release has converted its steps or written its job.

A run is a candidate if it has the call's variables, data and arguments. The user's code counts too, and only the
program shows it. If the same converter gives another program, the user has edited the code. The program of another
converter must have the same constants, and its steps must agree on the first batch, at the start and at a later step.
The run then continues with its own program.
"""

import hashlib
import json
from pathlib import Path

import keras
import numpy as np

from dlnode._graph import _compare
from dlnode._graph._file import from_text
from dlnode._graph._state import LATER_STEP, Arrays, with_later_optimizers
from dlnode._json import Json
from dlnode._refusals import TranslationError, require
from dlnode._run import _job_file
from dlnode._run._probe import run_step
from dlnode._run._workspace import Run
from dlnode.keras import _optimizer, _private, _versions
from dlnode.keras._arguments import Sizing
from dlnode.keras._converted import job_seed
from dlnode.keras._data._batches import Batch
from dlnode.keras._traced._model import TracedModel

VERSION = 3  # of a run whose key is the hash of its arguments
HASHED_PROGRAMS = 2  # the version whose key hashed the job with its program, and so says nothing today

_FIELDS = "shuffle", "epochs", "steps_per_epoch", "early_stopping", "reduce_on_plateau"

_LOG_TOLERANCE = 1e-4
_STATE_TOLERANCE = 0.01

# Moments of 0 would hide the settings of an optimizer, and turn the rounding error of a gradient into a whole step.
_MOMENT = 1e-4


def key(t: TracedModel, job: Json, sizing: Sizing) -> str:
    return hashlib.sha256(json.dumps(_arguments(t, job, sizing, step=0), sort_keys=True).encode()).hexdigest()


def _arguments(t: TracedModel, job: Json, sizing: Sizing, step: int) -> Json:
    """Return what identifies a fit apart from its steps. A change to this needs a new VERSION."""
    arrays = job["data"]["arrays"]
    arguments = {
        **{name: job.get(name) for name in _FIELDS},
        "state": t.own_file["state"],
        "sizes": _even_sizes(t, list(t.steps.values())),
        "data": [arrays["path"], arrays.get("validation")],
        "scale": float(t.training.scale),
        "fed": [t.request.training.is_fed, bool(t.validation and t.validation.fed)],
        "fed_kinds": t.request.fed_kinds,
        "learning_rate": t.learning_rate(step) if _optimizer.has_rate_variable(t.optimizer) else None,
        "seed": _private.global_seed(),
        "initial_epoch": t.epochs.numbers.start,
        "microbatch": sizing.microbatch,
        "pooled": t.pooled_batches,
        "link": sizing.link_flag,
    }
    return dict(json.loads(_job_file.encode(arguments)))


def _even_sizes(t: TracedModel, steps: list[Json]) -> list[list[object]]:
    """Return the kind and the batch size of some steps, without those of a feed whose sizes may be random."""
    sources = {"train": t.training, "test": t.validation}
    uneven = [kind for kind, source in sources.items() if source and source.fed and source.fed.is_uneven]
    return sorted([step["kind"], step["batch_size"]] for step in steps if step["kind"] not in uneven)


def has_stored_arguments(t: TracedModel, job: Json, sizing: Sizing, run: Run) -> bool:
    """Compare a call with those of its arguments that the files of a run of the version HASHED_PROGRAMS show."""
    stored = _job_file.read(run.path / "job.yaml")
    if "program" not in stored:
        return False
    file, arrays, feed = from_text(stored["program"]["steps"]), stored["data"]["arrays"], stored.get("feed", {})
    known = {
        **{name: stored.get(name) for name in _FIELDS},
        "state": file["state"],
        "sizes": _even_sizes(t, file["steps"]),
        "data": [arrays["path"], arrays.get("validation")],
        "scale": arrays["inputs"][0].get("scale", 1),
        "fed": [feed.get("training", False), feed.get("validation", False)],
    }
    if "early_stopping" not in stored:  # Python may have decided the stop
        del known["early_stopping"]
    is_set_by_callback = t.epochs.is_fed and t.callbacks.may_change  # the job has the rate from after on_epoch_begin
    if _optimizer.has_rate_variable(t.optimizer) and not is_set_by_callback:
        known["learning_rate"] = stored["optimizer"]["sgd"]["learning_rate"]
    if (legend := run.path / "legend.json").exists():
        known["initial_epoch"] = json.loads(legend.read_bytes())["initial_epoch"]

    arguments, batch = _arguments(t, job, sizing, run.optimizer_step), stored["batch"]
    return (
        all(arguments[name] == value for name, value in known.items())
        and (arguments["seed"] is None or job_seed(arguments["seed"], run.optimizer_step) == stored["seed"])
        and (sizing.microbatch is None or min(sizing.microbatch, batch["global"]) == batch["microbatch"])
    )


def has_same_steps(t: TracedModel, file: Json, run: Run, directory: Path) -> bool:
    """Report whether the program of a run has the variables of a traced model, and computes that model's steps."""
    if file["state"] != t.file["state"] or {step["kind"] for step in file["steps"]} != t.examples.keys():
        return False
    if not run.has_exact_batches and not all(_has_same_samples(t, stored) for stored in file["steps"]):
        return False
    may_differ = run.converter != _versions.converter()
    try:
        steps = enumerate(file["steps"])
        return all(_is_same(t, stored, may_differ, directory / str(number)) for number, stored in steps)
    except TranslationError:  # only one of the two programs has a step for this batch
        return False


def _has_same_samples(t: TracedModel, stored: Json) -> bool:
    """Compare the shapes of the samples. Nothing else identifies the fed data in the run of an earlier release."""
    tensors = t.captured.tensors(t.examples[stored["kind"]])
    return [tensor.shape[1:] for tensor in tensors] == [shape[1:] for shape in t.batch_shapes(stored)]


def _batch_for(t: TracedModel, stored: Json) -> Batch:
    """Return the first batch in the shapes of a stored step. Those of fed data may differ in each process."""
    example, shapes = t.examples[stored["kind"]], t.batch_shapes(stored)
    has_same_axes = [tensor.ndim for tensor in t.captured.tensors(example)] == list(map(len, shapes))
    require(has_same_axes, "the stored step takes other tensors")
    remaining = iter(shapes)
    leaves = keras.tree.flatten(tuple(example))
    resized = [leaf if leaf is None else np.resize(leaf, next(remaining, 0)) for leaf in leaves]
    return Batch(*keras.tree.pack_sequence_as(tuple(example), resized))


def _is_same(t: TracedModel, stored: Json, may_differ: bool, directory: Path) -> bool:
    traced = t.step_for(stored["kind"], _batch_for(t, stored))
    old, new = stored["function"], traced["function"]
    if stored["logs"] != traced["logs"] or old["inputs"] != new["inputs"]:
        return False
    if _compare.without_origins(old) == _compare.without_origins(new):
        return True
    # One batch shows neither the end of a schedule nor a threshold that it does not reach, but the constants do.
    if not may_differ or _compare.constants(old) != _compare.constants(new):
        return False
    return all(_agree(t, stored, traced, later, directory / str(later)) for later in (0, LATER_STEP))


def _agree(t: TracedModel, stored: Json, traced: Json, later: int, directory: Path) -> bool:
    """Report whether two steps give the same logs and next state for the first batch, some steps after the start."""
    entries = t.captured.state.entries
    state = with_later_optimizers(entries, t.captured.state.read(), later, _MOMENT)
    batch = t.captured.tensors(_batch_for(t, stored))
    outputs = zip(entries, stored["function"]["outputs"], traced["function"]["outputs"])
    changed = [i for i, (entry, old, new) in enumerate(outputs) if (old, new) != (i, i) and state[entry.name].size]

    def results(step: Json, name: str) -> Arrays:
        file = t.file | {"steps": [_compare.logging_state(step, [entry.name for entry in entries], changed)]}
        return run_step(directory / name, json.dumps(file).encode(), entries, state, batch).logs

    def is_close(name: str) -> bool:
        if not name.startswith(_compare.STATE_LOG):
            is_alike = got[name].shape == wanted[name].shape
            return is_alike and _compare.log_error(got[name], wanted[name]) <= _LOG_TOLERANCE
        before = np.asarray(state[name.removeprefix(_compare.STATE_LOG)], "float32")
        return _compare.state_error(got[name], wanted[name], before) <= _STATE_TOLERANCE

    got, wanted = results(stored, "stored"), results(traced, "traced")
    return all(map(is_close, wanted))
