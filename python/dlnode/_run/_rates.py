"""Turns any series of learning rates into the field of a job."""

from typing import Any

import numpy as np

from dlnode._json import Json
from dlnode._refusals import TranslationError, require

_RATE_TOLERANCES = 1e-4, 1e-3  # relative; the second is for schedules with many cycles
_ROUNDING = 1e-6  # of a rate, as a share of the largest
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


def are_alike(one: float | Json, other: float | Json) -> bool:
    """Report whether two tables are of one schedule, which other processors or libraries may round differently."""
    if not (isinstance(one, dict) and isinstance(other, dict)):
        return False
    curves = [([0, *each["boundaries"]], [each["initial"], *each["values"]]) for each in (one, other)]
    (steps, rates), (other_steps, _) = curves

    def agree(at: Any, tolerance: float) -> bool:
        own, others = (np.interp(at, *curve) for curve in curves)
        return bool(np.allclose(own, others, rtol=tolerance, atol=_ROUNDING * max(rates)))

    # Rounding can also move the boundaries, and a table is exact only at its own boundaries.
    shared, either = np.intersect1d(steps, other_steps), np.union1d(steps, other_steps)
    return agree(shared, 0) and agree(either, 2 * min(_RATE_TOLERANCES))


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
