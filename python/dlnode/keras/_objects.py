"""Inspects the objects of Keras: their names, the methods that they replace, and their arguments."""

import functools
import importlib
import inspect
from collections.abc import Iterable
from typing import Any

import keras
import numpy as np

from dlnode._refusals import TranslationError
from dlnode.keras import _private


def describe(thing: Any) -> str:
    """Return the name of a function, or the class and the name of an object."""
    if hasattr(thing, "__name__"):
        return str(thing.__name__)
    name = getattr(thing, "name", None)
    return f"{type(thing).__name__} {name!r}" if name else type(thing).__name__


def overrides(thing: Any, base: Any, method: str) -> bool:
    """Report whether the class of an object, or the object itself, replaces a method of a base class."""
    return getattr(getattr(thing, method, None), "__func__", None) is not getattr(base, method, None)


def runs_eagerly(model: Any) -> bool:
    """Report whether `model.fit` would run the model's Python code in each step."""
    if keras.backend.backend() == "tensorflow":
        return bool(model.run_eagerly or importlib.import_module("tensorflow").config.functions_run_eagerly())
    return bool(model.run_eagerly or not model.jit_compile)


def replaced_methods(thing: Any) -> list[str]:
    """Return the methods of its class that an object has replaced. Keras itself wraps `build` and `quantize`."""
    own = vars(thing).keys() - {"build", "quantize"}
    return sorted(name for name in own if inspect.isfunction(getattr(type(thing), name, None)))


# Arguments that do not change what a built model computes, or that are checked elsewhere.
_IGNORED = {"name", "dtype", "trainable", "seed", "unroll", "use_cudnn", "unit_forget_bias", "synchronized"}


def require_defaults(thing: Any, translated: Iterable[str]) -> None:
    """Refuse each other argument that lacks its default. That includes the arguments of later releases of Keras."""
    defaults = _defaults(thing.__class__)
    known = _IGNORED.union(translated)
    reasons = [f"its replaced method {name} is not supported" for name in replaced_methods(thing)]
    for name, value in _private.config(thing).items():
        if name in known or name.endswith("initializer"):
            continue
        if (value != defaults[name]) if name in defaults else value:
            shown = value.get("class_name", value) if isinstance(value, dict) else repr(value)
            reasons.append(f"{name}={shown} is not supported")
    if reasons:
        raise TranslationError(*reasons)


def changed_arguments(thing: Any, **omitted: Any) -> dict[str, Any]:
    """Return the arguments of an object of Keras that lack their defaults. `omitted` adds to its configuration."""
    defaults = _defaults(thing.__class__)
    known = defaults.keys() - _IGNORED - {"fn"}
    given = _private.config(thing) | omitted
    return {name: value for name, value in given.items() if name in known and not np.array_equal(value, defaults[name])}


@functools.cache
def _defaults(kind: Any) -> dict[str, Any]:
    signatures = (inspect.signature(base.__init__) for base in reversed(kind.__mro__))
    defaults = {name: given.default for signature in signatures for name, given in signature.parameters.items()}
    return defaults | {"data_format": "channels_last"}


# Keras' trainer reads these from each layer. The translation runs only a layer's `call` and `compute_mask`.
_LAYER_ATTRIBUTES = {"losses", "metrics", "stateless_call", "trainable_variables", "trainable_weights"}

# The parts of Keras' trainer whose names have these words do not run during `model.fit`.
_OUTSIDE_OF_FIT = "compile", "metrics_names", "on_batch", "predict"


def own_methods(layer: Any, is_trained: bool) -> list[str]:
    """Return the methods and properties that a layer overrides, and that Keras would use but the translation not."""
    names = set(_LAYER_ATTRIBUTES)
    if is_trained:
        names |= {name for name in _private.trainer_attributes() if not any(w in name for w in _OUTSIDE_OF_FIT)}
        names.discard("loss")  # with TensorFlow, this is a deprecated method, which `compile` replaces by its argument
        names -= {"evaluate", "fit"}  # see _overrides
    return sorted(names & own_attributes(layer))


def own_attributes(layer: Any) -> set[str]:
    """Return the names that a layer's classes outside of Keras define, and the methods that it has replaced."""
    bases = type(layer).__mro__
    own = {name for base in bases[: bases.index(keras.Layer)] if not _private.is_built_in(base) for name in vars(base)}
    return own.union(replaced_methods(layer))
