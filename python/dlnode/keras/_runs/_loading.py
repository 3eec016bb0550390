"""The function `load`, and the file by which it knows the variable of each tensor in a run's checkpoints."""

import json
import math
import os
from pathlib import Path
from typing import Any

import keras

from dlnode._json import Json
from dlnode._messages import say
from dlnode._refusals import Refusals
from dlnode._run import _checkpoints, _job_file
from dlnode._run._tensors import read_arrays, read_sizes
from dlnode._run._workspace import Run, read_runs, replace_file
from dlnode.keras import _private
from dlnode.keras._converted import Converted
from dlnode.keras._data._batches import Batch
from dlnode.keras._data._calls import trace
from dlnode.keras._data._sources import stand_in
from dlnode.keras._table import _optimizers as _table_optimizers
from dlnode.keras._table._inputs import Inputs
from dlnode.keras._table._network import Network
from dlnode.keras._variables import Tensor
from dlnode.keras._versions import Rules

FINAL = "final.safetensors"  # in a run, the weights with which a fit has ended, if they are not the nodes' own

_PLACES = "variables.json"
_STEP = "optimizer/step"  # stands for the counter of the compiled optimizer, if that is of the stored kind


def load(model: keras.Model, dir: str | os.PathLike[str]) -> None:
    """Give a built model the weights and the optimizer state of a stored fit, which may be unfinished.

    Args:
        model: A model like the one that was trained. Each optimizer gets a state only if it is of the same kind.
        dir: The `dir` of a fit, or one of its runs, such as `runs/fit-2`. The last run of such a model is taken.

    Raises:
        ValueError: If the directory has no saved state of such a model.
    """
    if not model.weights:
        raise ValueError("the model has no weights yet; call it on a batch, or call model.build()")
    if (compiled := _optimizers(model).get("optimizer")) and not compiled.built:
        compiled.build(model.trainable_variables)
    reasons = []
    for run in reversed(read_runs(Path(dir).expanduser())):
        checkpoint = _newest_state(run)
        place = _placed if (run.path / _PLACES).exists() else _of_earlier_release
        if not checkpoint:
            reasons.append(f"{run.path.name} has no checkpoint")
        elif not (variables := place(model, run)):
            reasons.append(f"{run.path.name} has the weights of another model")
        else:
            return _load_run(model, run, checkpoint, variables)
    raise ValueError(f"cannot load a fit from {os.fspath(dir)}: {'; '.join(reasons) or 'it has no runs'}")


def _newest_state(run: Run) -> Path | None:
    if run.result:
        return run.path / str(run.result["checkpoint"])
    return next((path for path, _ in _checkpoints.newest_first(run.path) if _checkpoints.is_intact(path)), None)


def _placed(model: Any, run: Run) -> dict[str, Any]:
    """Return the variable for each tensor of a run, or nothing if it has another model."""
    places = json.loads((run.path / _PLACES).read_bytes())
    if places["forms"]["weights"] != _form(*_owners(model)["weights"]):
        return {}
    for name, optimizer in _optimizers(model).items():
        if not optimizer.built and (indices := places["optimized"].get(name)):
            optimizer.build([model.weights[index] for index in indices])
    owners = {name: pair[1] for name, pair in _owners(model).items() if places["forms"].get(name) == _form(*pair)}
    placed = {name: owners[owner][at] for name, (owner, at) in places["tensors"].items() if owner in owners}
    if "optimizer" in owners:
        placed[_STEP] = _private.step_counter(model.optimizer)
    return placed


def _of_earlier_release(model: Any, run: Run) -> dict[str, Any]:
    """Like `_placed` for a run without that file. The tensors get the names that its conversion would give them."""
    job = _job_file.read(run.path / "job.yaml")
    is_traced = "program" in job
    variables = _traced_names(model) if is_traced else _translated_names(model, job, run.version)
    stored = dict(read_sizes(run.path / _job_file.WEIGHTS))
    weights = {name: variable for name, variable in variables.items() if not name.startswith("optimizer/")}
    floats = (pair for pair in weights.items() if "float" in pair[1].dtype)
    has_all = all(stored.get(name) == math.prod(variable.shape) for name, variable in floats)
    has_more = any(name.startswith("model/trainable_") for name in stored.keys() - weights.keys())
    if not weights or not has_all or has_more:
        return {}
    slots = {name: size for name, size in stored.items() if name.startswith("optimizer/state/optimizer_")}
    has_optimizer = not is_traced or slots.keys() == variables.keys() - weights.keys()
    return variables if has_optimizer else weights


def _traced_names(model: Any) -> dict[str, Any]:
    trainable = [weight for weight in model.trainable_variables if "float" in weight.dtype]
    others = [weight for weight in model.weights if not any(weight is other for other in trainable)]
    slots = _owners(model).get("optimizer", (None, []))[1]
    lists = {"model/trainable": trainable, "model/weight": others, "optimizer/state/optimizer": slots}
    return {f"{role}_{index}": variable for role, some in lists.items() for index, variable in enumerate(some)}


def _translated_names(model: Any, job: Json, version: int) -> dict[str, Any]:
    """A model that the table refuses, or that does not know its input shapes, has none."""
    refusals, tensors = Refusals(), dict[str, Tensor]()
    with refusals.about(""):
        if source := stand_in(Batch(None, None, None), model):
            tensors = Inputs(trace(model, source.first.x, refusals), Network(Rules(version)), refusals).net.tensors
    optimizer = _optimizers(model).get("optimizer")
    is_known = optimizer and _table_optimizers.is_supported(optimizer)
    if is_known and _table_optimizers.fields(optimizer, tensors)["optimizer"].keys() == job["optimizer"].keys():
        step = Tensor(_private.step_counter(optimizer), ())
        tensors = tensors | _table_optimizers.state(optimizer, tensors) | {_STEP: step}
    return {} if refusals else {name: tensor.variable for name, tensor in tensors.items()}


def _load_run(model: Any, run: Run, checkpoint: Path, variables: dict[str, Any]) -> None:
    rates = [_private.given_rate(optimizer) for optimizer in _optimizers(model).values()]
    variables = {name: variable for name, variable in variables.items() if not any(variable is r for r in rates)}
    step = _checkpoints.manifest(checkpoint)["step"]
    if _STEP in variables:  # the files of a traced step replace this count
        variables[_STEP].assign(run.optimizer_step + step)
    files = run.path / _job_file.WEIGHTS, _checkpoints.weights(checkpoint), checkpoint / "state.safetensors"
    for file in *files, *run.path.glob(FINAL):  # the first one has the frozen weights
        for name, array in read_arrays(file, variables):
            variables[name].assign(_decoded(array, variables[name]))
    say(f"the model has the state of {run.path}, {'which is finished' if run.result else f'after its step {step}'}")
    loaded = set(map(id, variables.values()))
    for name, optimizer in _optimizers(model).items():
        if loaded.isdisjoint(map(id, optimizer.variables)):
            say(f"the run has no state for the model's {name}")


def _decoded(array: Any, variable: Any) -> Any:
    """A traced step stores a variable that has no floats as one value for each of its bytes."""
    if array.size != math.prod(variable.shape):
        array = array.astype("uint8").view(variable.dtype)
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
    optimized = {name: _optimized(t.model, optimizer) for name, optimizer in _optimizers(t.model).items()}
    replace_file(run / _PLACES, json.dumps({"forms": forms, "tensors": tensors, "optimized": optimized}))


def _optimized(model: Any, optimizer: Any) -> list[int]:
    """Return the indices of the weights for which an optimizer was built, or nothing if it has other variables too."""
    indices = {id(_private.storage(weight)[0]): index for index, weight in enumerate(model.weights)}
    built_for = [id(_private.storage(variable)[0]) for variable in _private.optimized_variables(optimizer)]
    return [indices[identity] for identity in built_for] if indices.keys() >= set(built_for) else []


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
