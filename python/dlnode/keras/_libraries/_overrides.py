"""A model's own `fit` and `evaluate`. The first runs around dlnode, and the second must not affect a validation."""

import contextlib
import inspect
import threading
import traceback
from collections.abc import Iterator
from typing import Any, NoReturn

import keras

from dlnode._refusals import Refusals, TranslationError, first_sentence, require
from dlnode.keras import _attributes, _private
from dlnode.keras._arguments import Data, Request
from dlnode.keras._objects import describe, own_attributes

_probing = threading.Lock()


def must_run_own_fit(model: Any) -> bool:
    """Report whether a model has its own `fit`, unless that is running. It has then replaced its call of Keras' fit."""
    if "fit" not in own_attributes(model):
        return False
    code = getattr(inspect.unwrap(getattr(model.fit, "func", model.fit)), "__code__", None)  # it may be a partial
    callers = (frame for frame, _ in traceback.walk_stack(None) if frame.f_code is code)
    return not any(value is model for frame in callers for value in _arguments(frame))


def _arguments(frame: Any) -> list[Any]:
    """Return the local values of a call, including its variadic arguments."""
    found = inspect.getargvalues(frame)
    return [*found.locals.values(), *found.locals.get(found.varargs or "", ())]


@contextlib.contextmanager
def replacing(name: str, method: Any) -> Iterator[None]:
    """Give `keras.Model` a method in place of its trainer's, so that `super()` reaches it in each subclass."""
    own = vars(keras.Model).get(name)
    setattr(keras.Model, name, method)
    try:
        yield
    finally:
        delattr(keras.Model, name)
        if own:
            setattr(keras.Model, name, own)


def refuse_own_evaluate(request: Request, refusals: Refusals) -> None:
    """Keras validates by calling `evaluate`. The nodes can do so only if the model's own just passes that call on."""
    if not request.validation or "evaluate" not in own_attributes(request.model):
        return
    with refusals.about(describe(request.model)):
        try:
            _probe_evaluate(request.model, request.validation)
        except Exception as error:
            cause = error.parts[0] if isinstance(error, TranslationError) else f"fails with {first_sentence(error)}"
            remedy = "Move that into test_step, or call evaluate in a callback"
            raise TranslationError(f"the nodes cannot run its own evaluate, which {cause}. {remedy}") from error


class _SealedLogs(dict):  # type: ignore[type-arg]
    def _refuse(self, *args: Any, **kwargs: Any) -> NoReturn:
        raise TranslationError("uses the logs of a validation")

    __contains__ = __getitem__ = __setitem__ = __delitem__ = __iter__ = __len__ = _refuse
    copy = get = items = keys = pop = setdefault = update = values = _refuse


def _probe_evaluate(model: Any, validation: Data) -> None:
    """Call `evaluate` as `model.fit` does, but let Keras' own method only note what reaches it."""
    wanted, logs = _private.as_validation(keras.callbacks.CallbackList()), _SealedLogs()
    before = _attributes.snapshot(model, depth=1)
    calls: list[bool] = []

    def noting(given: Any, *args: Any, **kwargs: Any) -> Any:
        if given is not model:
            return in_keras(given, *args, **kwargs)
        calls.append(all(kwargs.get(name) is value for name, value in wanted.items()))
        require(_attributes.snapshot(model, depth=1) == before, "changes the model's attributes for a validation")
        return logs

    (x, y, weights), reading = validation.given, validation.reading
    sizes = {"batch_size": reading.batch_size, "steps": reading.steps}
    with _probing, keras.StatelessScope() as scope:  # the scope receives all assignments
        in_keras = keras.Model.evaluate
        with replacing("evaluate", noting):
            result = model.evaluate(x=x, y=y, sample_weight=weights, **sizes, **wanted)
    require(calls == [True], "does not pass the keyword arguments of a validation on to Keras' evaluate")
    require(result is logs, "replaces the logs of a validation")
    require(all(scope.get_current_value(weight) is None for weight in model.weights), "assigns to weights")
