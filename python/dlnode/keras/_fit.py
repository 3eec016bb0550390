"""The function `fit`."""

from __future__ import annotations

import hashlib
import math
import os
import random
import shlex
from collections.abc import Sequence
from typing import Any

import keras
from keras.src.backend.common import global_state

from dlnode._program import Json, Placement, say
from dlnode._runs import Run, Workspace
from dlnode.keras import _files, _optimizer
from dlnode.keras._callbacks import Callbacks
from dlnode.keras._check import ask, check
from dlnode.keras._follow import Follower
from dlnode.keras._refusals import Refusals, require
from dlnode.keras._sources import Batch, open_source, split
from dlnode.keras._store import store
from dlnode.keras._translation import Epochs, Translation


def fit(
    model: keras.Model,
    x: Any = None,
    y: Any = None,
    batch_size: int | None = None,
    epochs: int = 1,
    verbose: int | str = "auto",
    callbacks: Sequence[keras.callbacks.Callback] | None = None,
    validation_split: float = 0.0,
    validation_data: Any = None,
    shuffle: bool = True,
    class_weight: dict[int, float] | None = None,
    sample_weight: Any = None,
    initial_epoch: int = 0,
    steps_per_epoch: int | None = None,
    validation_steps: int | None = None,
    validation_batch_size: int | None = None,
    validation_freq: int | list[int] = 1,
    *,
    nodes: int | None = None,
    hosts: str | Sequence[str] | None = None,
    kubernetes: int | None = None,
    image: str | None = None,
    flags: Sequence[str | os.PathLike[str]] = (),
    dir: str | os.PathLike[str] | None = None,
    machines: int = 1,
    link: str | None = None,
    microbatch: int | None = None,
) -> keras.callbacks.History:
    """Train a compiled Keras model as `model.fit` does, apart from random numbers.

    The arguments up to `validation_freq` are those of `model.fit`. Afterwards, the model has the trained weights and
    the optimizer state. By default, one process trains on all cores.

    Args:
        nodes: The number of local processes that train.
        hosts: The machines that train, each as ssh takes it. They need neither Python nor dlnode.
        kubernetes: The number of pods that train, in the current context of kubectl.
        image: For those pods, a container image with this release of dlnode.
        flags: Further flags of `dlnode train`, or with `nodes` of `dlnode launch`. Give files as `pathlib.Path`.
        dir: A directory that keeps the runs. An unfinished run of the same job and data is resumed.
        machines: The number of machines for which the batch size and `sync` are planned. This changes the model.
        link: The speed of the network between those machines, such as "10Gbit". The default is 1 Gbit/s.
        microbatch: The number of samples in a node's unit of work. This changes the rounding of the gradient, and the
            samples over which batch normalization computes its statistics.

    Returns:
        Keras' `History`. Its attribute `model_sha256` is the same wherever the model was trained.

    Raises:
        TranslationError: Before training, with each part of the program that dlnode cannot translate.
        ProgramError: If training fails.
    """
    placement = Placement(nodes, hosts, kubernetes, image, flags)
    if not isinstance(model, keras.Model):
        raise TypeError(f"the first argument must be a Keras 3 model, not a {type(model).__name__}")
    if not model.compiled or model.optimizer is None:
        raise ValueError("call model.compile() before fit")
    steps_per_epoch, validation_steps = steps_per_epoch or None, validation_steps or None  # in Keras, 0 is a pass
    _require_positive(batch_size=batch_size, steps_per_epoch=steps_per_epoch, validation_steps=validation_steps)
    _require_positive(validation_batch_size=validation_batch_size, machines=machines, microbatch=microbatch)
    if microbatch and machines > 1:
        raise ValueError("microbatch cannot be combined with machines, which plans it")
    if link and machines == 1:
        raise ValueError("link needs machines with a number above 1")

    refusals = Refusals()
    hooks = Callbacks(callbacks, refusals)
    if epochs <= initial_epoch:
        hooks.history.epoch, hooks.history.model_sha256 = [], None
        return hooks.history

    data, held_out = Batch(x, y, sample_weight), None
    if validation_data is not None:
        held_out = Batch(*keras.utils.unpack_x_y_sample_weight(validation_data))
    elif validation_split:
        data, held_out = split(data, validation_split)
    validation = None
    if held_out:
        with refusals.about("validation_data"):
            size = validation_batch_size or batch_size or 32
            validation = open_source(held_out, size, False, (validation_steps or 0) * epochs, is_validation=True)
    with refusals.about("fit"):  # without a batch and a loss, the model cannot be examined
        require(model._compile_loss, "the model must be compiled with a loss")
        training = open_source(data, batch_size or 32, shuffle, (steps_per_epoch or 0) * epochs, is_validation=False)
        schedule = Epochs(range(initial_epoch, epochs), steps_per_epoch, validation_freq)
        t = Translation(model, training, validation, schedule, hooks, class_weight, refusals)
    refusals.check()
    t.warn_of_differences()

    workspace = Workspace(dir)
    run = None
    try:
        scalars = check(t, workspace.scratch / "check")
        job = _store_data(t, workspace, validation_steps)
        _plan(t, job, workspace, placement, machines, link, microbatch)
        run, is_new = _find_or_create(t, job, workspace)
        if placement.is_remote and not run.result:
            stop = shlex.join(["dlnode", "stop", str(run.path)])
            fate = "wait for its callbacks" if hooks.observers else "keep training"
            say(f"if Python is killed, the machines {fate}. To stop them: {stop}")
        history = Follower(t, run, placement, scalars, 1 if verbose == "auto" else int(verbose)).train(is_new)
    except BaseException as error:
        has_work = run is not None and run.has_work
        workspace.close(has_work)
        if run and has_work:
            may_succeed = getattr(error, "returncode", 1) <= 1  # by the program's exit code, or its signal
            advice = f". To resume it, repeat the call with dir={str(workspace.path)!r}" if may_succeed else ""
            say(f"the run is kept in {run.path}{advice}")
        raise
    workspace.close(has_work=False)
    return history


def _require_positive(**numbers: int | None) -> None:
    for name, number in numbers.items():
        if number is not None and not (hasattr(number, "__index__") and number > 0):
            raise ValueError(f"{name}={number!r} is not allowed (want a positive integer)")


def _store_data(t: Translation, workspace: Workspace, validation_steps: int | None) -> Json:
    """Write the data, and return the job for it, with the program's batch size."""
    directory = workspace.scratch / "data"
    refusals = Refusals()
    with refusals.about("x"):
        stored = store(directory / "training", t.training, lambda: t.read(t.training))
    if source := t.validation:
        with refusals.about("validation_data"):
            store(directory / "validation", source, lambda: t.read(source), validation_steps)
    refusals.check()
    data = f"../{workspace.keep_data(directory).name}"
    paths = {"path": f"{data}/training"} | ({"validation": f"{data}/validation"} if source else {})
    t.epochs.samples = stored.samples
    t.epochs.batch_size = t.epochs.program_batch_size = min(stored.batch_size, stored.samples)
    steps, batches = t.epochs.steps, t.epochs.batches
    if steps and t.epochs.ends()[-1] < steps * len(t.epochs.numbers):
        say(f"the data has {batches} batches, so as in Keras, epochs that reach its end have fewer than {steps} steps")
    return {
        **t.model_job(**paths),
        **t.fields,
        "batch": {"global": t.epochs.batch_size},
        "shuffle": "global" if stored.shuffle else "none",
        "epochs": len(t.epochs.numbers),
        "steps_per_epoch": t.epochs.steps or 0,
        "checkpoint": {"epoch_states": bool(t.callbacks.observers)},
    }


def _plan(
    t: Translation,
    job: Json,
    workspace: Workspace,
    placement: Placement,
    machines: int,
    link: str | None,
    microbatch: int | None,
) -> None:
    """Set the job's `batch` and `sync`. The placement only decides what is said about them."""
    if microbatch:
        job["batch"]["microbatch"] = min(microbatch, t.epochs.batch_size)
    if machines == 1:  # this plan needs only the shapes of the data, and the batch of the check is faster to open
        small = t.model_job(path="check", **({"validation": "check"} if t.validation else {}))
        plan = ask(t, workspace.scratch, job | small, "plan")
    else:
        passes = {"epochs": math.ceil(t.epochs.ends()[-1] / t.epochs.batches), "steps_per_epoch": 0}  # these stay
        plan = ask(t, workspace.scratch, job | passes, "plan", f"--machines={machines}", f"--link={link or '1Gbit'}")
    job |= {name: plan[name] for name in ("batch", "sync") if name in plan}
    t.epochs.batch_size = plan["batch"]["global"]
    if t.epochs.steps:
        job["steps_per_epoch"] = t.epochs.steps = math.ceil(t.epochs.steps / t.epochs.growth)
    for note in plan["notes"]:
        say(note)
    if placement.size > plan["nodes"] and machines == 1:
        say(
            f"a step has work for only {plan['nodes']} of the {placement.size} nodes, because {plan['limit']}. "
            f"machines={placement.size} plans the batch for them, which changes the model, and forecasts the gain"
        )


def _find_or_create(t: Translation, job: Json, workspace: Workspace) -> tuple[Run, bool]:
    """Return the run for a job, and whether it is new."""
    seed = global_state.get_global_attribute("global_random_seed")
    identity = t.starting_at(job, 0, seed) | {"initial_epoch": t.epochs.numbers.start, "checkpoint": None}
    key = hashlib.sha256(_files.encode(identity).encode()).hexdigest()
    if run := workspace.find(key):
        if run.result:
            say(f"taking the result of {run.path}, which had finished before the script was interrupted")
        else:
            say(f"resuming {run.path}; the model's new initial weights are ignored")
            _files.set_field(run.path / "job.yaml", "checkpoint", job["checkpoint"])  # the observers may have changed
        return run, False

    optimizer = t.model.optimizer
    step = int(keras.ops.convert_to_numpy(optimizer.iterations))
    directory = workspace.scratch / "run"
    directory.mkdir()
    state = _optimizer.state(optimizer, t.net.tensors) if step else {}
    _files.save(directory / _files.WEIGHTS, t.net.tensors | state)
    # clear_session forgets the seed, and Keras then draws its seeds from the generator that it has seeded.
    job = t.starting_at(job, step, random.getrandbits(64) if seed is None else seed)
    _files.write_job(directory / "job.yaml", job, t.net.origins)
    return workspace.add(directory, key, step), True
