"""Finds the obstacles that are not among the calls of a model, and those of a model that could not be traced."""

import collections
from typing import Any

import keras

from dlnode._refusals import Refusals, require
from dlnode.keras import _private
from dlnode.keras._arguments import Request, refuse_steps
from dlnode.keras._data._batches import in_float32, without_bools
from dlnode.keras._data._calls import Trace, is_custom, require_stateless, trace
from dlnode.keras._objects import describe, own_methods, replaced_methods, runs_eagerly
from dlnode.keras._table import _augment, _inputs, _layers, _optimizers
from dlnode.keras._table._network import Network
from dlnode.keras._traced import _effects


def refuse_settings(request: Request, refusals: Refusals) -> None:
    """Refuse what needs no trace to be found."""
    model, callbacks = request.model, request.callbacks
    for layer in _private.all_layers(model):
        _refuse_layer(layer, layer is model, refusals)
    with refusals.about("keras.config"):
        require(keras.config.epsilon() == 1e-7, "set_epsilon is not supported")
    with refusals.about(describe(model)):
        require(not _sees_float64(request), "float64 inputs are supported only if the model casts them to float32")
    refuse_steps(request, refusals)
    with refusals.about("the optimizer"):
        _optimizers.require_supported(model.optimizer)
    with refusals.about("the learning rate"):
        _optimizers.require_rates(model.optimizer, callbacks.sets_rate)


def _sees_float64(request: Request) -> bool:
    """Report whether the first operations of a model get data in float64."""
    inputs = [layer for layer in _private.all_layers(request.model) if type(layer) is keras.layers.InputLayer]
    if request.model.autocast and all(layer.dtype != "float64" for layer in inputs):
        return False
    batches = [data.source.first for data in request.data if data.source and data.reading.keeps_float64]
    return any(array.dtype == "float64" for batch in batches for array in batch._replace(y=None, weight=None).arrays)


def _refuse_layer(layer: Any, is_trained: bool, refusals: Refusals) -> None:
    name = describe(layer)
    with refusals.about(name):
        own = own_methods(layer, is_trained)
        require(not own, f"it has its own {' and '.join(own)}")
    with refusals.about(name):
        policy = layer.dtype_policy.name
        is_other = policy != "float32" and "float" in policy and type(layer) is not keras.layers.InputLayer
        require(not is_other, f"the dtype {policy} is not supported (want float32)")
    if is_custom(layer) or isinstance(layer, keras.Model):
        with refusals.about(name):
            require(not layer.activity_regularizer, "activity_regularizer is not supported")
        with refusals.about(name):
            is_other_trainer = isinstance(layer, keras.Model) and not is_trained  # Keras ignores its metrics
            require(is_other_trainer or not _private.has_own_metrics(layer), "metrics of layers are not supported")
    is_part = _private.is_built_in(type(layer)) and not isinstance(layer, (keras.Model, *_layers.LAYERS))
    if is_part:  # such as the cell of a recurrent layer; the table checks its own classes
        with refusals.about(name):
            replaced = replaced_methods(layer)
            require(not replaced, f"it has its own {' and '.join(replaced)}")


def refuse_eager_code(request: Request, traced: Trace, refusals: Refusals) -> None:
    """Refuse a counter or a coin in custom code that Keras would run in each step. Equal traces do not rule it out."""
    model, source = request.model, request.training.source
    may_resume_older = request.training.reading.is_inexact  # earlier releases have translated such code
    if not source or may_resume_older or keras.backend.backend() == "torch" or not runs_eagerly(model):
        return
    in_keras = {id(part) for layer in traced.opaque for part in _private.all_layers(layer)}
    if any(is_custom(layer) and id(layer) not in in_keras for layer in _private.all_layers(model)):
        with refusals.about(describe(model)):
            with _effects.changes(model) as changed:
                trace(model, without_bools(in_float32(source.first)).x, Refusals())
            require(not changed, f"its code changes {' and '.join(changed)} in each step")


def refuse_untraced(layer: Any, refusals: Refusals, is_first: bool = True) -> None:
    """Refuse the layers whose classes or arguments have no translation, unless Keras may run them on each batch."""
    is_container = is_custom(layer) or isinstance(layer, (keras.Model, keras.layers.Pipeline))
    is_leading = type(layer) in (keras.layers.InputLayer, *_inputs.PREPROCESSING, *_augment.RANDOM_LAYERS)
    with refusals.about(describe(layer)):
        if is_custom(layer):
            require_stateless(layer)
        elif not is_container and not is_leading and not (is_first and _has_no_weights(layer)):
            _layers.rule_of(layer)
    for part in _private.direct_layers(layer) if is_container else ():
        refuse_untraced(part, refusals, is_first)
        is_first = is_first and _has_no_weights(part)


def _has_no_weights(layer: Any) -> bool:
    return bool(layer.built and not layer.weights)


def refuse_variables(model: Any, net: Network, is_complete: bool, refusals: Refusals) -> None:
    """Compare each trainable variable with its tensor in the job. `is_complete` says that no layer was refused."""
    tensors = collections.defaultdict(list)
    for tensor in net.tensors.values():
        tensors[id(tensor.variable)].append(tensor)
    for weight in model.trainable_variables:
        uses, name = tensors[id(weight)], f"the weight {weight.path!r}"
        if not uses and not is_complete:
            continue
        with refusals.about(name):
            require(weight.constraint is None, f"its constraint {describe(weight.constraint)} is not supported")
        with refusals.about(name):
            require(not weight.overwrite_with_gradient, "overwrite_with_gradient is not supported")
            require(len(uses) < 2, "it is shared in a way that dlnode cannot express")
            if uses:
                given = weight.regularizer and _layers.regularizer_fields("regularizer", weight.regularizer)
                require(given == uses[0].regularizer, "its regularizer is supported only as an argument of its layer")
            else:
                is_decayed = model.optimizer.weight_decay or weight.regularizer
                require(not is_decayed, "no output depends on it, but Keras would decay it")
    with refusals.about(describe(model)):
        require(model.trainable_variables or not is_complete, "it has no trainable weights")
    with refusals.about("the model"):
        tracked = set(map(id, model.trainable_variables))
        variables = (tensor.variable for tensor in net.tensors.values())
        loose = [variable.path for variable in variables if variable.trainable and id(variable) not in tracked]
        require(not loose, f"it uses weights that Keras would not train: {', '.join(loose)}")
