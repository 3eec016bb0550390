"""Warns where a program is known to train otherwise than with the user's Keras. The guide has a table of these."""

from __future__ import annotations

import weakref
from typing import TYPE_CHECKING, Any

import keras

from dlnode._refusals import warn
from dlnode.keras import _private
from dlnode.keras._data._calls import is_masked
from dlnode.keras._data._differences import warn_of_unknown_length
from dlnode.keras._table._network import RECURRENT
from dlnode.keras._versions import NEWEST_KERAS, REFERENCE, keras_release

if TYPE_CHECKING:
    from dlnode.keras._table._job import Translation

# For each call of `compile`, by its loss tracker, the ids of the variables that its first fit has trained.
_trained: weakref.WeakKeyDictionary[Any, set[int]] = weakref.WeakKeyDictionary()


def warn_of_differences(t: Translation, has_exact_outputs: bool) -> None:
    """`has_exact_outputs` says that an output with an absolute error equals its target in the first batch."""
    backend = keras.backend.backend()
    if keras_release() > NEWEST_KERAS:
        tested = ".".join(map(str, NEWEST_KERAS))
        warn(f"dlnode is tested up to Keras {tested}, and may differ from {keras.__version__}; upgrade dlnode")
    if backend == "tensorflow":
        _warn_of_tensorflow(t)
    if backend != "jax" and has_exact_outputs:
        warn(f"dlnode follows {REFERENCE}, where an absolute error of exactly 0 has the gradient 1 instead of 0")
    has_masked_metrics = any(is_masked(output.tensor) and output.fields["metrics"] for output in t.objectives.outputs)
    if has_masked_metrics and keras_release() < (3, 12):
        warn("unlike this Keras, dlnode leaves masked timesteps out of the metrics of validation, as Keras 3.12 does")
    elif has_masked_metrics and backend != "jax":
        warn(f"dlnode follows {REFERENCE}, where the metrics of training also count masked timesteps")
    sequences = [call for call in t.trace.calls if getattr(call.operation, "return_sequences", False)]
    if any(is_masked(call.x) and not is_masked(call.output) for call in sequences):
        warn(f"unlike {REFERENCE}, this Keras drops the mask after a recurrent layer, so dlnode does too")
    recurrent = [layer for layer in _private.all_layers(t.model) if type(layer) in RECURRENT]
    if backend == "jax" and any(layer.activation is keras.activations.leaky_relu for layer in recurrent):
        warn("within a recurrent layer, dlnode's leaky_relu has the gradient 0.2 at exactly 0, and that of JAX has 1")
    if t.callbacks.plateau and t.callbacks.keeps_best(t.callbacks.plateau):
        warn(
            "this Keras compares with the best value that ReduceLROnPlateau has seen in an earlier fit, but dlnode "
            f"forgets it, as {REFERENCE} does. Create a new callback for each fit"
        )
    _warn_of_data(t)


def _warn_of_tensorflow(t: Translation) -> None:
    operations = (call.operation for call in t.trace.calls)
    embeds = any(type(layer) is keras.layers.Embedding and layer.trainable for layer in operations)
    if embeds and "sgd" not in t.fields["optimizer"]:
        warn(f"dlnode follows {REFERENCE}; with TensorFlow, repeated indices update an Embedding differently")
    if len(t.objectives.outputs) > 1 and t.has_short_batch:
        warn(
            "with TensorFlow, the logged loss of each output gives a short last batch the weight of a full one. "
            f"dlnode gives all samples the same weight, as {REFERENCE} does"
        )
    model, trainable = t.model, set(map(id, t.model.trainable_variables))
    compiled = map(id, _private.optimized_variables(model.optimizer)) if model.train_function else trainable
    if _trained.setdefault(_private.loss_tracker(model), set(compiled)) - trainable and not model.run_eagerly:
        warn(
            "layers were frozen after a fit. With TensorFlow, they would keep learning until compile is called, "
            "but dlnode freezes them. Call compile after changing `trainable`"
        )


def _warn_of_data(t: Translation) -> None:
    warn_of_unknown_length(t)
    if t.validation and any(type(call.operation) is keras.layers.RandomCrop for call in t.inputs.preprocessing):
        warn("in validation, dlnode crops the center for RandomCrop, but this Keras may keep the whole image")
    for text in t.training.differences + (t.validation.differences if t.validation else []):
        warn(text)
