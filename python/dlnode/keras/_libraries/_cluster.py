"""The function `fit`, and the class `Cluster`, within which `keras.Model.fit` trains on dlnode."""

import contextlib
import contextvars
import functools
import inspect
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import keras

from dlnode._refusals import warn
from dlnode._run import _options
from dlnode._run._options import Options
from dlnode.keras import _fit
from dlnode.keras._libraries import _overrides
from dlnode.keras._objects import describe


def fit(model: keras.Model, *args: Any, **kwargs: Any) -> keras.callbacks.History:
    """Train a compiled Keras model as `model.fit(*args, **kwargs)` does, apart from random numbers.

    Afterwards, the model has the trained weights and the optimizer state. If the model has its own `fit`, that method
    runs as within a `Cluster`.

    The keyword arguments of `Cluster`, such as `hosts`, `nodes` and `dir`, say where the model trains. Within a
    `Cluster`, they default to its own. Otherwise one process trains on all cores.

    `device="cuda"` trains on NVIDIA cards. With any `device`, the step is traced, so all its values give one model.

    Returns:
        Keras' `History`. Its attribute `model_sha256` is the same wherever the model was trained.

    Raises:
        TranslationError: Before training, with each part of the program that dlnode can neither translate nor trace.
        ProgramError: If training fails.
    """
    given = {name: kwargs.pop(name) for name in kwargs.keys() & _options.NAMES}
    options = (_innermost().options or Options()).updated(**given)
    if not isinstance(model, keras.Model):
        raise TypeError(f"the first argument must be a Keras 3 model, not a {type(model).__name__}")
    if not _overrides.must_run_own_fit(model):
        return _train(options, model, *args, **kwargs)
    block = _Block(options)
    with _entered(block):
        history = model.fit(*args, **kwargs)
    if not block.is_used:
        cause = f"the fit of {describe(model)} has not called keras.Model.fit"
        warn(f"{cause}, so dlnode has trained nothing. Move the body of its loop into train_step", RuntimeWarning)
    return history


def _signature_of_fit() -> inspect.Signature:
    """Return the arguments that `fit` passes on, for `help`: those of Keras, and then those of a Cluster."""
    of_keras = inspect.signature(_fit.fit)
    _, model, *others = of_keras.parameters.values()
    of_cluster = (each.replace(kind=each.KEYWORD_ONLY) for each in inspect.signature(Options).parameters.values())
    return of_keras.replace(parameters=[model.replace(kind=model.POSITIONAL_OR_KEYWORD), *others, *of_cluster])


vars(fit)["__signature__"] = _signature_of_fit()


class Cluster(Options):
    """Within `with Cluster(...):`, each call of `keras.Model.fit` trains on dlnode, also in libraries and in threads.

    A fit that a callback begins stays in Keras, since the nodes are busy.
    """

    __doc__ = f"{__doc__}\n    {Options.__doc__}"

    def __post_init__(self) -> None:
        super().__post_init__()
        self._exits: list[contextlib.ExitStack] = []

    def __enter__(self) -> Cluster:
        self._exits.append(contextlib.ExitStack())
        self._exits[-1].enter_context(_entered(_Block(self, is_for_all_threads=True)))
        return self

    def __exit__(self, *exception: object) -> None:
        self._exits.pop().close()


@dataclass(eq=False)
class _Block:
    """A part of the program, and where its fits train."""

    options: Options | None  # None if they stay in Keras
    is_for_all_threads: bool = False
    is_used: bool = False


_lock = threading.Lock()
_open: list[_Block] = []  # of all threads; `keras.Model.fit` is replaced while there is one
_replacement = contextlib.ExitStack()
_own: contextvars.ContextVar[_Block | None] = contextvars.ContextVar("block", default=None)  # this thread's innermost


def _innermost() -> _Block:
    with _lock:
        shared = [block for block in _open if block.is_for_all_threads]
    return _own.get() or (shared[-1] if shared else _Block(None))


@contextlib.contextmanager
def _within(block: _Block) -> Iterator[None]:
    outer = _own.get()
    _own.set(block)
    try:
        yield
    finally:
        _own.set(outer)  # `reset` would fail in a notebook, whose cells have their own contexts


@contextlib.contextmanager
def _entered(block: _Block) -> Iterator[None]:
    with _lock:
        if not _open:
            _replacement.enter_context(_overrides.replacing("fit", _routed(keras.Model.fit)))
        _open.append(block)
    try:
        with _within(block):
            yield
    finally:
        with _lock:
            _open.remove(block)
            if not _open:
                _replacement.close()


def _routed(in_keras: Any) -> Any:
    @functools.wraps(in_keras)  # libraries read its signature
    def routed(model: keras.Model, *args: Any, **kwargs: Any) -> Any:
        options = _innermost().options
        return _train(options, model, *args, **kwargs) if options else in_keras(model, *args, **kwargs)

    return routed


def _train(options: Options, model: keras.Model, /, *args: Any, **kwargs: Any) -> keras.callbacks.History:
    _innermost().is_used = True
    with _within(_Block(None)):
        return _fit.fit(options, model, *args, **kwargs)
