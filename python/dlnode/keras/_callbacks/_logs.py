"""The logs of epochs outside the dict that callbacks get: in Keras' metric objects, and in the run directory."""

import functools
import numbers
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import keras

from dlnode._json import Json
from dlnode._run._history import EpochFile

_SERVING = "result", "reset_state", "update_state"


def serve(metric: Any, value: float) -> None:
    """Let a metric's `result` return a value, until Keras next resets or updates it.

    The nodes report values, and the state of a metric such as AUC cannot be derived from its value.
    """
    vars(metric).update(
        result=functools.partial(keras.ops.convert_to_tensor, value, "float32"),
        reset_state=functools.partial(_withdraw_and_call, metric, "reset_state"),
        update_state=functools.partial(_withdraw_and_call, metric, "update_state"),
    )


def is_served(metric: Any) -> bool:
    return getattr(vars(metric).get("reset_state"), "func", None) is _withdraw_and_call


def withdraw(metrics: Iterable[Any]) -> None:
    """Undo `serve`."""
    for metric in metrics:
        if is_served(metric):
            for name in _SERVING:
                del vars(metric)[name]


def _withdraw_and_call(metric: Any, method: str, *args: Any, **kwargs: Any) -> Any:
    withdraw([metric])
    return getattr(metric, method)(*args, **kwargs)


class Amendments:
    """The values that callbacks have put into the logs, and the learning rates that they have set.

    A resumed fit needs them, but cannot compute them again. The file has a line of JSON for each epoch with such
    values. An epoch that is shown again gets another line.
    """

    def __init__(self, run: Path) -> None:
        self.file = EpochFile(run / "logs.jsonl")
        self.epochs = self.file.epochs

    def add(self, epoch: int, given: Json, at_stopping: Json, final: Json, rate: float | None) -> None:
        """Store how the logs that EarlyStopping has seen, and the final ones, differ from those that were given."""
        entry: Json = {"at_stopping": _changes(given, at_stopping), "final": _changes(given, final)}
        if any(entry.values()) or rate is not None:
            self.file.append({"epoch": epoch, "rate": rate, **entry})

    def rate_after(self, epoch: int) -> float | None:
        """Return the learning rate at the end of an epoch, if callbacks in Python had set it."""
        rate: float | None = self.epochs.get(epoch, {}).get("rate")
        return rate

    def of(self, epoch: int, is_for_stopping: bool) -> Json:
        return dict(self.epochs.get(epoch, {}).get("at_stopping" if is_for_stopping else "final", {}))


def _changes(before: Json, after: Json) -> dict[str, float]:
    scalars = {key: float(value) for key, value in after.items() if _is_scalar(value)}
    return {str(key): value for key, value in scalars.items() if before.get(key) != value}


def _is_scalar(value: Any) -> bool:
    return isinstance(value, numbers.Real) or keras.ops.is_tensor(value) and not len(value.shape)
