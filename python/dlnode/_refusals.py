"""Collects the parts of a program that have no translation, so that one error names them all."""

from __future__ import annotations

import contextlib
import functools
import inspect
import os
import traceback
import warnings
from collections.abc import Iterable, Iterator
from typing import Any

import numpy as np

from dlnode.keras import _private


class TranslationError(ValueError):
    """dlnode cannot compute what `model.fit` would. Nothing was trained. `parts` has a line for each reason."""

    def __init__(self, *parts: str) -> None:
        super().__init__(*parts)
        self.parts = parts

    def __str__(self) -> str:
        return "\n  ".join(["dlnode cannot translate this program:", *self.parts])


class SeveralShapes(TranslationError):
    """The samples of some batches have other shapes than those of others. Only a traced step can take such a feed."""


class Disagreement(TranslationError):
    """The check has shown that the table has translated a model wrongly."""


class NeedsFeed(Exception):
    """Some data cannot be stored once. `fit` then opens it again, as a source that is fed."""

    def __init__(self, reason: str, is_validation: bool) -> None:
        super().__init__(reason)
        self.reason, self.is_validation = reason, is_validation


class DifferenceWarning(UserWarning):
    """dlnode trains, but in a way that is known to differ from `model.fit`."""


def warn(text: str, category: type[Warning] = DifferenceWarning) -> None:
    """Issue a warning for the line that has called `fit`."""
    package = os.path.dirname(__file__)
    depth = sum(frame.filename.startswith(package + os.sep) for frame in traceback.extract_stack())
    warnings.warn(text, category, stacklevel=depth + 1)


def require(condition: object, reason: str) -> None:
    if not condition:
        raise TranslationError(reason)


class Refusals:
    """Collects obstacles. Other errors wait too: an obstacle may be their cause, and they must not hide one."""

    def __init__(self) -> None:
        self.parts: list[str] = []
        self.errors: list[Exception] = []

    def __bool__(self) -> bool:
        return bool(self.parts or self.errors)

    @contextlib.contextmanager
    def about(self, part: str) -> Iterator[None]:
        """Record an error of the block, and continue after it."""
        try:
            yield
        except TranslationError as error:
            self.parts += [f"{part}: {reason}" if part else reason for reason in error.parts]
        except NeedsFeed:
            raise
        except Exception as error:
            self.errors.append(error)

    def check(self) -> None:
        """Raise one TranslationError for all obstacles, or else the first other error."""
        first = self.errors[0] if self.errors else None
        if self.parts:
            raise TranslationError(*dict.fromkeys(self.parts)) from first
        if first:
            raise first


def first_sentence(error: BaseException) -> str:
    return str(error).strip().partition("\n")[0].partition(". ")[0]


def describe(thing: Any) -> str:
    """Return the name of a function, or the class and the name of an object."""
    if hasattr(thing, "__name__"):
        return str(thing.__name__)
    name = getattr(thing, "name", None)
    return f"{type(thing).__name__} {name!r}" if name else type(thing).__name__


def overrides(thing: Any, base: Any, method: str) -> bool:
    """Report whether the class of an object, or the object itself, replaces a method of a base class."""
    return getattr(getattr(thing, method, None), "__func__", None) is not getattr(base, method, None)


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
