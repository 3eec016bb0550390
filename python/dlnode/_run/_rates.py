"""Turns any series of learning rates into the field of a job."""

from __future__ import annotations

from typing import Any

import numpy as np

from dlnode._json import Json
from dlnode._refusals import TranslationError, require

_RATE_TOLERANCES = 1e-4, 1e-3  # relative; the second is for schedules with many cycles
_MOST_RATES = 4000  # a job has at most 20,000 values


def constant(rate: float) -> float | Json:
    """Return the job's field for a constant rate. A job takes a rate of 0 only as a schedule."""
    return rate or table(np.zeros(1, int), np.zeros(1))


def table(steps: Any, rates: Any) -> Json:
    """Return a schedule that interpolates between as few of the rates as needed."""
    require(np.isfinite(rates).all() and rates.min() >= 0, "each rate must be a finite number of at least 0")
    sizes = np.maximum(rates, 0.01 * np.median(rates)) + 1e-20
    for tolerance in _RATE_TOLERANCES:
        later = _corners(steps, rates, tolerance * sizes)[1:]
        if len(later) < _MOST_RATES:
            points = {"boundaries": steps[later].tolist() or [1], "values": rates[later or [0]].tolist()}
            return {"schedule": "piecewise_linear", "initial": float(rates[0]), **points}
    raise TranslationError(f"the schedule needs a table of more than {_MOST_RATES} rates; divide it among several fits")


def _corners(steps: Any, rates: Any, tolerances: Any) -> list[int]:
    """Return the indices of the points that approximate a curve (Douglas and Peucker 1973), or too many."""
    kept = {0, len(steps) - 1}
    spans = [(0, len(steps) - 1)]
    while spans and len(kept) <= _MOST_RATES:
        first, last = spans.pop()
        span = slice(first, last + 1)
        errors = np.abs(np.interp(steps[span], steps[[first, last]], rates[[first, last]]) - rates[span])
        if (errors > tolerances[span]).any():
            worst = first + int(errors.argmax())
            kept.add(worst)
            spans += [(first, worst), (worst, last)]
    return sorted(kept)
