"""Keeps the logbook of a fit in its first run, and serves its live page.

The journals of the runs have the curves. Only Python knows which runs belong together, what the callbacks have made
of an epoch, the rate of a schedule within a traced step, and which weights the model has in the end.
"""

import math
import numbers
from pathlib import Path
from typing import Any

import keras

from dlnode._json import Json
from dlnode._run._logbook import Logbook, is_finished
from dlnode._run._workspace import Run, Workspace
from dlnode.keras import _optimizer, _private
from dlnode.keras._callbacks._roles import Callbacks
from dlnode.keras._converted import Converted


class Page:
    """As a context manager, it records how the fit ends."""

    def __init__(self, workspace: Workspace, callbacks: Callbacks, is_served: bool) -> None:
        self.logbook, self.callbacks, self.is_served = Logbook(workspace), callbacks, is_served
        self.directory: Path | None = None  # of the first run
        self.first_step = 0  # of the present run
        self.last_epoch = 0  # as Keras prints it

    def __enter__(self) -> Page:
        return self

    def __exit__(self, kind: Any, error: BaseException | None, traceback: Any) -> None:
        if self.directory and not (error or self.logbook.directory or is_finished(self.directory)):
            self.logbook.open(self.directory)  # a killed process or an earlier release has finished the runs
        self.logbook.close(error, **({} if error else self._outcome()))

    def _outcome(self) -> Json:
        stoppings = (c for c in self.callbacks.all if isinstance(c, keras.callbacks.EarlyStopping))
        restored = [c.best_epoch + 1 for c in stoppings if c.restore_best_weights and c.best_weights is not None]
        sha256 = getattr(self.callbacks.history, "model_sha256", None)
        return {"epoch": restored[-1] if restored else self.last_epoch, "model_sha256": sha256 or ""}

    def add_run(self, run: Run) -> None:
        """A fit that only takes the results of finished runs leaves their logbook as it is."""
        self.directory, self.first_step = self.directory or run.path, self.logbook.step
        self.logbook.add_run(run, has_curves=True)
        if not run.result and not self.logbook.directory:
            self.logbook.open(self.directory)
            if self.is_served:
                self.logbook.serve()

    def add_epoch(self, t: Converted, run: Run, report: Json, logs: dict[str, Any]) -> None:
        self.logbook.step, self.last_epoch = self.first_step + report["step"], t.epochs.numbers[report["epoch"] - 1] + 1
        values = {key: float(value) for key, value in logs.items() if isinstance(value, numbers.Real)}
        rate = math.nan if report.get("learning_rate") is None else float(report["learning_rate"])
        if math.isnan(rate) and t.hides_optimizer:
            rate = _scheduled_rate(t.model.optimizer, run.optimizer_step + report["step"] - 1)
        self.logbook.add_epoch(self.last_epoch, values, None if math.isnan(rate) else rate)


def _scheduled_rate(optimizer: Any, step: int) -> float:
    """Return the rate that the schedule of an optimizer gives for a step, or NaN."""
    if not _optimizer.has_schedule(optimizer):
        return math.nan
    counter = keras.ops.convert_to_tensor(step, _private.step_counter(optimizer).dtype)
    try:
        return float(keras.ops.convert_to_numpy(_private.given_rate(optimizer)(counter)))
    except Exception:  # a schedule may work only within a step; the page then has no rate, and the fit continues
        return math.nan
