"""Finds the obstacles that are not among the calls of a model, and those of a model that could not be traced."""

from __future__ import annotations

import collections
import inspect
import traceback
from typing import Any

import keras

from dlnode._refusals import Refusals, describe, replaced_methods, require
from dlnode.keras import _private
from dlnode.keras._arguments import Program
from dlnode.keras._data._calls import is_custom, require_stateless
from dlnode.keras._table import _augment, _inputs, _layers, _optimizers
from dlnode.keras._table._network import Network

# Keras' trainer reads these from each layer. The translation runs only a layer's `call` and `compute_mask`.
_LAYER_ATTRIBUTES = {"losses", "metrics", "stateless_call", "trainable_variables", "trainable_weights"}

# The parts of Keras' trainer whose names have these words do not run during `model.fit`.
_OUTSIDE_OF_FIT = "compile", "metrics_names", "on_batch", "predict"

# The parts of Keras' trainer that call the steps.
_AROUND_STEPS = "evaluate", "fit", "make_test_function", "make_train_function"


def own_methods(layer: Any, is_trained: bool) -> list[str]:
    """Return the methods and properties that a layer overrides, and that Keras would use but the translation not."""
    names = set(_LAYER_ATTRIBUTES)
    if is_trained:
        names |= {name for name in _private.trainer_attributes() if not any(w in name for w in _OUTSIDE_OF_FIT)}
        names.discard("loss")  # with TensorFlow, this is a deprecated method, which `compile` replaces by its argument
    bases = type(layer).__mro__
    own = {name for base in bases[: bases.index(keras.Layer)] if not _private.is_built_in(base) for name in vars(base)}
    found = names & own.union(replaced_methods(layer))
    return sorted(found - {"fit"} if _is_called_by_own_fit(layer) else found)


def _is_called_by_own_fit(model: Any) -> bool:
    """Report whether the model's own `fit` is running. It has then replaced its call of `super().fit`."""
    method = getattr(model, "fit", print)
    code = getattr(inspect.unwrap(getattr(method, "func", method)), "__code__", None)  # it may be a partial
    return any(frame.f_code is code for frame, _ in traceback.walk_stack(None))


def refuse_settings(program: Program, refusals: Refusals) -> None:
    """Refuse what needs neither data nor a trace to be found."""
    model, callbacks = program.model, program.callbacks
    for layer in _private.all_layers(model):
        _refuse_layer(layer, layer is model, refusals)
    with refusals.about("keras.config"):
        require(keras.config.epsilon() == 1e-7, "set_epsilon is not supported")
    _refuse_steps(program, refusals)
    with refusals.about("the optimizer"):
        _optimizers.require_supported(model.optimizer)
    with refusals.about("the learning rate"):
        _optimizers.require_rates(model.optimizer, callbacks.sets_rate)


def refuse_for_tracing(program: Program, refusals: Refusals) -> None:
    """Refuse what a trace of the steps would not include."""
    model = program.model
    with refusals.about(describe(model)):
        own = [name for name in own_methods(model, is_trained=True) if name in _AROUND_STEPS]
        require(not own, f"dlnode would not run its own {' and '.join(own)}")
    _refuse_steps(program, refusals)
    if "train_step" not in own_methods(model, is_trained=True):
        with refusals.about("the optimizer"):
            _optimizers.require_built_for(model.optimizer, model.trainable_variables)
    with refusals.about("the learning rate"):
        is_settable = _optimizers.has_rate_variable(model.optimizer) or not program.callbacks.sets_rate
        require(is_settable, "a callback cannot set the learning rate of a schedule")


def _refuse_steps(program: Program, refusals: Refusals) -> None:
    with refusals.about("steps_per_epoch"):
        is_whole = (program.epochs.steps or 0) % program.model.steps_per_execution == 0
        require(is_whole, "it must be a multiple of steps_per_execution")


def _refuse_layer(layer: Any, is_trained: bool, refusals: Refusals) -> None:
    name = describe(layer)
    with refusals.about(name):
        own = own_methods(layer, is_trained)
        require(not own, f"dlnode would not run its own {' and '.join(own)}")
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
            require(not replaced, f"dlnode would not run its own {' and '.join(replaced)}")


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
