"""The function `fit`."""

from __future__ import annotations

import os
from collections.abc import Sequence
from typing import Any

import keras

from dlnode._refusals import Refusals
from dlnode._run._process import Placement
from dlnode.keras._arguments import Data, Epochs, Request, Sizing, limit, require_positive
from dlnode.keras._callbacks._roles import Callbacks
from dlnode.keras._data._batches import Batch, split
from dlnode.keras._data._source import Reading
from dlnode.keras._training import Fit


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
    shuffle: bool | str = True,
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
            A traced step keeps its batch, and is divided into that many microbatches.
        link: The speed of the network between those machines, such as "10Gbit". The default is 1 Gbit/s.
        microbatch: The number of samples in a node's unit of work. This changes the rounding of the gradient, and the
            samples over which batch normalization computes its statistics, unless it has `synchronized=True`.

    Returns:
        Keras' `History`. Its attribute `model_sha256` is the same wherever the model was trained.

    Raises:
        TranslationError: Before training, with each part of the program that dlnode can neither translate nor trace.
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
    training, validation = Data("x", data, Reading(batch_size, steps_per_epoch, epochs, shuffle)), None
    if held_out:
        reading = Reading(validation_batch_size or batch_size, validation_steps, epochs, is_validation=True)
        validation = Data("validation_data", held_out, reading)
    schedule = Epochs(range(initial_epoch, epochs), steps_per_epoch, validation_freq)
    request = Request(model, training, validation, schedule, hooks, class_weight)
    verbosity = 1 if verbose == "auto" else int(verbose or 0)
    return Fit(request, placement, Sizing(machines, link, microbatch), verbosity).train(dir, refusals)
