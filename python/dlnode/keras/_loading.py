"""The function `load`, and the file by which it knows the variable of each tensor in a run's checkpoints."""

from __future__ import annotations

import json
import os
from pathlib import Path
from typing import Any

import keras
import numpy as np

from dlnode._json import Json
from dlnode._messages import say
from dlnode._run import _checkpoints, _job_file
from dlnode._run._tensors import read_arrays
from dlnode._run._workspace import Run, read_runs, replace_file
from dlnode.keras import _optimizer, _private
from dlnode.keras._converted import Converted

FINAL = "final.safetensors"  # in a run, the weights with which a fit has ended, if they are not the nodes' own

_PLACES = "variables.json"


def load(model: keras.Model, dir: str | os.PathLike[str]) -> None:
    """Give a built model the weights and the optimizer state of a stored fit, which may be unfinished.

    Args:
        model: A model like the one that was trained. Its optimizer gets a state only if it is of the same kind.
        dir: The `dir` of a fit, or one of its runs, such as `runs/fit-2`. The last run of such a model is taken.

    Raises:
        ValueError: If the directory has no saved state of such a model.
    """
    if not model.built:
        raise ValueError("the model has no weights yet; call it on a batch, or call model.build()")
    reasons = []
    for run in reversed(read_runs(Path(dir).expanduser())):
        checkpoint = _newest_state(run)
        places = json.loads(path.read_bytes()) if (path := run.path / _PLACES).exists() else None
        if not places:
            reasons.append(f"an earlier release has stored {run.path.name}, which only its call of fit can open")
        elif places["forms"]["weights"] != _form(model, model.weights):
            reasons.append(f"{run.path.name} has the weights of another model")
        elif not checkpoint:
            reasons.append(f"{run.path.name} has no checkpoint")
        else:
            return _load_run(model, run, checkpoint, places)
    raise ValueError(f"cannot load a fit from {os.fspath(dir)}: {'; '.join(reasons) or 'it has no runs'}")


def _newest_state(run: Run) -> Path | None:
    if run.result:
        return run.path / str(run.result["checkpoint"])
    return next((path for path, _ in _checkpoints.newest_first(run.path) if _checkpoints.is_intact(path)), None)


def _load_run(model: Any, run: Run, checkpoint: Path, places: Json) -> None:
    if (compiled := _optimizers(model).get("optimizer")) and not compiled.built:
        compiled.build(model.trainable_variables)
    owners = {name: pair for name, pair in _owners(model).items() if places["forms"].get(name) == _form(*pair)}
    tensors = {name: owners[owner][1][at] for name, (owner, at) in places["tensors"].items() if owner in owners}
    step = _checkpoints.manifest(checkpoint)["step"]
    if "optimizer" in owners:  # the files of a traced step have its own count
        _optimizer.set_iterations(model.optimizer, run.optimizer_step + step)
    rates = [_private.given_rate(optimizer) for optimizer in _optimizers(model).values()]
    files = run.path / _job_file.WEIGHTS, _checkpoints.weights(checkpoint), checkpoint / "state.safetensors"
    for file in *files, *run.path.glob(FINAL):  # the first one has the frozen weights
        for name, array in read_arrays(file, tensors):
            if not any(tensors[name] is rate for rate in rates):
                tensors[name].assign(_decoded(array, tensors[name]))
    what = "the weights and the optimizer state" if "optimizer" in owners else "the weights"
    say(f"the model has {what} of {run.path}, {'which is finished' if run.result else f'after its step {step}'}")


def _decoded(array: Any, variable: Any) -> Any:
    """A traced step stores a variable that has no floats as one value for each of its bytes."""
    if array.size != np.prod(variable.shape):
        array = array.astype("uint8").view(f"<u{array.size // int(np.prod(variable.shape))}")
        array = array.view(variable.dtype) if array.itemsize == np.dtype(variable.dtype).itemsize else array
    return array.astype(variable.dtype).reshape(variable.shape)


def write_places(run: Path, t: Converted) -> None:
    """Store for each tensor whether the model or one of its optimizers has its variable, and at which index."""
    owners = _owners(t.model)
    places = {
        id(_private.storage(variable)[0]): (name, index)
        for name, (_, variables) in owners.items()
        for index, variable in enumerate(variables)
    }
    variables = {name: tensor.own_variable for name, tensor in (t.tensors | t.other_tensors(step=1)).items()}
    identities = {name: id(_private.storage(variable)[0]) for name, variable in variables.items()}
    tensors = {name: places[identity] for name, identity in identities.items() if identity in places}
    forms = {name: _form(*pair) for name, pair in owners.items()}
    replace_file(run / _PLACES, json.dumps({"forms": forms, "tensors": tensors}))


def _optimizers(model: Any) -> dict[str, Any]:
    return {name: value for name, value in vars(model).items() if isinstance(value, keras.Optimizer)}


def _owners(model: Any) -> dict[str, tuple[Any, list[Any]]]:
    """Return the model and each of its optimizers with their variables."""
    optimizers = {name: (optimizer, list(optimizer.variables)) for name, optimizer in _optimizers(model).items()}
    return {"weights": (model, list(model.weights))} | optimizers


def _form(owner: Any, variables: list[Any]) -> list[Any]:
    """Return what must be equal for the variables of two models, or of two optimizers, to correspond."""
    kind = type(owner).__name__ if isinstance(owner, keras.Optimizer) else ""
    return [kind, *(list(map(int, variable.shape)) for variable in variables)]
