"""Turns the arguments of `model.fit` into a request, and trains."""

from collections.abc import Sequence
from typing import Any

import keras

from dlnode._refusals import Refusals, require
from dlnode._run._options import Options, require_positive
from dlnode.keras._arguments import Data, Epochs, Request, Sizing, limit
from dlnode.keras._callbacks._roles import Callbacks
from dlnode.keras._data._batches import Batch, split
from dlnode.keras._data._source import Reading
from dlnode.keras._libraries import _overrides
from dlnode.keras._training import Fit


def fit(
    options: Options,
    model: keras.Model,
    /,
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
) -> keras.callbacks.History:
    """The arguments from `x` on are those of `keras.Model.fit`."""
    if not model.compiled or model.optimizer is None:
        raise ValueError("call model.compile() before fit")
    steps_per_epoch, validation_steps = steps_per_epoch or None, validation_steps or None  # in Keras, 0 is a pass
    require_positive(batch_size=batch_size, steps_per_epoch=steps_per_epoch, validation_steps=validation_steps)
    require_positive(validation_batch_size=validation_batch_size)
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
    with refusals.about("class_weight"):  # Keras 3.16 takes texts such as "1" for numbers
        class_weight = class_weight and {_class_id(key): weight for key, weight in class_weight.items()}
    request = Request(model, training, validation, schedule, hooks, class_weight, options.same_data)
    request.must_trace = options.device is not None
    verbosity = 1 if verbose == "auto" else int(verbose or 0)
    _overrides.refuse_own_evaluate(request, refusals)
    sizing = Sizing(options.machines, options.link, options.microbatch)
    return Fit(request, options.placement, sizing, verbosity).train(options.dir, refusals)


def _class_id(key: Any) -> int:
    require(not isinstance(key, str) or key.isdecimal(), "its keys must be class IDs")
    return int(key)
