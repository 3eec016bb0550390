"""The function `fit`."""

from __future__ import annotations

import os
import shlex
from collections.abc import Sequence
from typing import Any

import keras

from dlnode._program import Placement, say
from dlnode._runs import Run, Workspace
from dlnode.keras._arguments import Epochs, Program, limit, require_positive
from dlnode.keras._callbacks import Callbacks
from dlnode.keras._check import check
from dlnode.keras._differences import warn_of_differences
from dlnode.keras._follow import Follower
from dlnode.keras._jobs import Jobs, Planned, Sizing
from dlnode.keras._refusals import Refusals
from dlnode.keras._sources import Batch, Reading, open_source, split, stand_in
from dlnode.keras._store import store, survey
from dlnode.keras._translation import Translation, translate
from dlnode.keras._versions import Rules


def fit(
    model: keras.Model,
    x: Any = None,
    y: Any = None,
    batch_size: int | None = None,
    epochs: int = 1,
    verbose: int | str | None = "auto",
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
            samples over which batch normalization computes its statistics, unless it has `synchronized=True`.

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
    require_positive(batch_size=batch_size, steps_per_epoch=steps_per_epoch, validation_steps=validation_steps)
    require_positive(validation_batch_size=validation_batch_size, machines=machines, microbatch=microbatch)
    if microbatch and machines > 1:
        raise ValueError("microbatch cannot be combined with machines, which plans it")
    if link and machines == 1:
        raise ValueError("link needs machines with a number above 1")
    epochs = limit("max_epochs", epochs) or epochs
    steps_per_epoch = limit("max_steps_per_epoch", steps_per_epoch) or steps_per_epoch
    validation_steps = limit("max_steps_per_epoch", validation_steps) or validation_steps

    refusals = Refusals()
    hooks = Callbacks(callbacks, refusals)
    if epochs <= initial_epoch:
        hooks.history.epoch, hooks.history.model_sha256 = [], None
        return hooks.history

    data, held_out = Batch(x, y, sample_weight), None
    with refusals.about("validation_data"):
        if validation_data is not None:
            held_out = Batch(*keras.utils.unpack_x_y_sample_weight(validation_data))
        elif validation_split:
            data, held_out = split(data, validation_split)
    schedule = Epochs(range(initial_epoch, epochs), steps_per_epoch, validation_freq)
    program = Program(model, None, None, held_out is not None, schedule, hooks, class_weight)
    with refusals.about("validation_data"):
        if held_out:
            reading = Reading(validation_batch_size or batch_size, validation_steps, epochs, is_validation=True)
            program.validation = open_source(held_out, reading)
    with refusals.about("x"):
        program.training = open_source(data, Reading(batch_size, steps_per_epoch, epochs, shuffle))
    program.training = program.training or stand_in(data, model)
    t = translate(program, Rules(), refusals)
    _raise_obstacles(program, refusals)
    assert t, "a program without obstacles has a translation"

    verbosity = 1 if verbose == "auto" else int(verbose or 0)
    with Workspace(dir) as workspace:
        return _train(t, workspace, placement, Sizing(machines, link, microbatch), validation_steps, verbosity)


def _raise_obstacles(program: Program, refusals: Refusals) -> None:
    """If there are obstacles, raise them together with those that would show only while the data is stored."""
    for name, source in ("x", program.training), ("validation_data", program.validation):
        if refusals.parts and source:
            with refusals.about(name):
                survey(source)
    refusals.check()


def _train(
    t: Translation,
    workspace: Workspace,
    placement: Placement,
    sizing: Sizing,
    validation_steps: int | None,
    verbose: int,
) -> keras.callbacks.History:
    refusals = Refusals()
    with refusals.about(""):
        checked = check(t, workspace.scratch / "check")
    _raise_obstacles(t.program, refusals)
    jobs = _store_data(t, workspace, validation_steps, sizing)
    warn_of_differences(t, checked.has_exact_outputs)
    newest = jobs.plan(t)
    _say_plan(newest, placement, sizing)

    resumed = jobs.resume(newest)
    planned, run = resumed or (newest, jobs.begin(newest))
    if planned is not newest:  # its layers may have other names
        checked = check(planned.t, workspace.scratch / "check")
    _say_fate(t, run, placement)
    return Follower(planned.t, run, placement, checked.scalars, verbose).train(is_new=not resumed)


def _store_data(t: Translation, workspace: Workspace, validation_steps: int | None, sizing: Sizing) -> Jobs:
    directory, epochs = workspace.scratch / "data", t.epochs
    refusals = Refusals()
    with refusals.about("x"):
        stored = store(directory / "training", t.training, lambda: t.read(t.training))
    if (source := t.validation) and not refusals.errors:
        with refusals.about("validation_data"):
            held_out = store(directory / "validation", source, lambda: t.read(source), validation_steps)
            t.has_short_batch |= held_out.has_short_batch
    refusals.check()
    t.has_short_batch |= stored.has_short_batch
    epochs.samples = stored.samples
    epochs.batch_size = epochs.program_batch_size = min(stored.batch_size, stored.samples)
    steps, batches = epochs.steps, epochs.batches
    if steps and epochs.ends()[-1] < steps * len(epochs.numbers):
        say(f"the data has {batches} batches, so as in Keras, epochs that reach its end have fewer than {steps} steps")
    data = f"../{workspace.keep_data(directory).name}"
    paths = {"path": f"{data}/training"} | ({"validation": f"{data}/validation"} if source else {})
    return Jobs(workspace, paths, stored.shuffle, sizing)


def _say_plan(planned: Planned, placement: Placement, sizing: Sizing) -> None:
    plan = planned.plan
    for note in plan["notes"]:
        say(note)
    if placement.size <= plan["nodes"]:
        return
    idle = f"a step has work for only {plan['nodes']} of the {placement.size} nodes"
    if sizing.machines > 1:
        say(idle)
    else:
        remedy = f"machines={placement.size} plans the batch for them, which changes the model, and forecasts the gain"
        say(f"{idle}, because {plan['limit']}. {remedy}")


def _say_fate(t: Translation, run: Run, placement: Placement) -> None:
    if placement.is_remote and not run.result:
        stop = shlex.join(["dlnode", "stop", str(run.path)])
        fate = "wait for its callbacks" if t.callbacks.needs_weights else "keep training"
        say(f"if Python is killed, the machines {fate}. To stop them: {stop}")
