"""Decides whether a program has computed the same step as the framework from which it was traced."""

import functools
import math
import statistics
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np

from dlnode._graph._compare import log_error, norm, relative_error, state_error
from dlnode._graph._state import WEIGHT_ROLES, Arrays, Entry

FEW_SAMPLES = 8  # on which a step is compared, whatever the size of its batch

GRADIENT = "gradient:"  # begins the name of a log that is a gradient; the variable's name follows

# Of the relative errors. Rounding moves a value across the kink of a ReLU or a maximum now and then, and a deep network
# with normalizations amplifies that.
_TOLERANCES = {"logs": 2e-3, "gradients": 0.05, "small gradients": 0.5, "state": 0.05}

# One such value disturbs the gradients of all earlier layers, and a sum whose terms cancel, as for a bias, far more
# than the others. So if the median error is small, a single gradient may have a multiple of it, up to a limit.
_SMALL_MEDIAN = 0.02
_TIMES_MEDIAN = 20
_LARGEST_TOLERANCE = 0.15

# A smaller part of the whole gradient is compared twice: as if it had this size, and loosely by its own.
_SHARE_OF_ALL = 0.01
_NEGLIGIBLE_SHARE = 1e-5  # the second comparison takes a smaller part to have this size

# Rounding alone may decide a result, such as an accuracy at a tie, or the gradient of a bias before a normalization.
# The framework shows that itself, when its weights are disturbed by a few units in the last place.
DISTURBANCE = 1e-6
DISTURBED_PAIRS = 2
_TIMES_DISTURBED = 5  # an error counts only if it exceeds this multiple of the effect

# If that also moves a gradient by a good part of itself, its terms cancel, and it is nothing but rounding. Sums in
# another order may leave far more of that, as for the flat regions of a large image.
_NOISE = 0.2  # of the gradient
_LARGEST_NOISE = 0.005  # of the whole gradient

Errors = dict[str, dict[str, float]]  # by the keys of _TOLERANCES, and then by the name of a log or variable


class Outcome(NamedTuple):
    """The results of a step."""

    state: Arrays
    logs: Arrays


@dataclass
class Reference:
    """A step in its framework.

    Attributes:
        entries: The variables whose next values are compared.
        before: The state before the step.
        run: Computes the step for a state.
        at_later_step: Returns the same step, with the optimizers further on.
    """

    entries: list[Entry]
    before: Arrays
    run: Callable[[Arrays], Outcome]
    at_later_step: Callable[[], Reference] | None = None

    @functools.cached_property
    def outcome(self) -> Outcome:
        return self.run(self.before)

    def with_most_updates(self) -> Reference:
        """Return a later step if this one hardly updates, as in a warm-up or while gradients are accumulated."""
        if not (unchecked := self._unchecked_updates()) or not self.at_later_step:
            return self
        later = self.at_later_step()
        return later if later._unchecked_updates() < unchecked else self

    @functools.cached_property
    def _whole_gradient(self) -> float:
        return math.hypot(*(norm(log) for name, log in self.outcome.logs.items() if name.startswith(GRADIENT)))

    def errors(self, got: Outcome) -> Errors:
        """Return the relative errors of other results."""
        logs = self.outcome.logs
        whole = self._whole_gradient
        found: Errors = {group: {} for group in _TOLERANCES}
        for name, wanted in logs.items():
            if not name.startswith(GRADIENT):
                found["logs"][name] = log_error(got.logs[name], wanted)
                continue
            size = norm(wanted)
            found["gradients"][name] = relative_error(got.logs[name], wanted, max(size, _SHARE_OF_ALL * whole))
            if size < _SHARE_OF_ALL * whole:
                scale = max(size, _NEGLIGIBLE_SHARE * whole)
                found["small gradients"][name] = relative_error(got.logs[name], wanted, scale)
        for name in (entry.name for entry in self.entries):
            found["state"][name] = state_error(got.state[name], self.outcome.state[name], self.before[name])
        return found

    def is_telling(self) -> bool:
        """Report whether the results are finite, and not all gradients are 0. Otherwise agreement shows little."""
        gradients = [log for name, log in self.outcome.logs.items() if name.startswith(GRADIENT)]
        is_finite = all(np.isfinite(log).all() for log in self.outcome.logs.values())
        return is_finite and (not gradients or any(map(np.any, gradients)))

    def _unchecked_updates(self) -> int:
        """Count the variables with a gradient that change so little that a step without their update would pass."""
        names = [name.removeprefix(GRADIENT) for name in self.outcome.logs if name.startswith(GRADIENT)]
        errors = (state_error(self.before[name], self.outcome.state[name], self.before[name]) for name in names)
        return sum(error <= _TOLERANCES["state"] for error in errors)

    def disagreement(self, got: Outcome) -> str | None:
        """Describe the first result that rounding does not explain, if there is one."""
        errors = self.errors(got)
        tolerances = _TOLERANCES | {"gradients": gradient_tolerance(errors["gradients"].values())}
        suspects = [(group, name) for group in errors for name in errors[group]]
        suspects = [(group, name) for group, name in suspects if not errors[group][name] <= tolerances[group]]
        for disturbed in self.disturbed_outcomes() if suspects else ():
            effects = self.errors(disturbed)
            suspects = [(group, name) for group, name in suspects if not self._is_noise(name, disturbed, got)]
            suspects = [(g, name) for g, name in suspects if not _explains(effects[g][name], errors[g][name])]
            if not suspects:
                break
        if not suspects:
            return None
        group, name = suspects[0]
        return f"{self._describe(group, name)} differs by {errors[group][name]:.2g} of its size"

    def _is_noise(self, name: str, disturbed: Outcome, got: Outcome) -> bool:
        """Report whether a result is a gradient that is 0 on both sides, apart from rounding."""
        if not name.startswith(GRADIENT):
            return False
        wanted = self.outcome.logs[name]
        is_small = relative_error(got.logs[name], wanted, self._whole_gradient) < _LARGEST_NOISE
        return is_small and relative_error(disturbed.logs[name], wanted, norm(wanted)) > _NOISE

    def disturbed_outcomes(self) -> Iterator[Outcome]:
        """Yield those after pairs of opposite changes, so that a value at a kink crosses it in one of them."""
        generator = np.random.default_rng(0)
        names = [entry.name for entry in self.entries if entry.role in WEIGHT_ROLES and entry.dtype == "float32"]
        for _ in range(DISTURBED_PAIRS):
            changes = {name: _disturbance(generator, self.before[name]) for name in names}
            for sign in 1, -1:
                yield self.run(self.before | {name: self.before[name] + sign * x for name, x in changes.items()})

    def _describe(self, group: str, name: str) -> str:
        if group == "logs":
            return f"the log {name}"
        name = name.removeprefix(GRADIENT)
        label = next((entry.label for entry in self.entries if entry.name == name), name)
        variable = name if label == name else f"{label} ({name})"
        return f"the next value of {variable}" if group == "state" else f"the gradient of {variable}"


def gradient_tolerance(errors: Collection[float]) -> float:
    """Return the relative error that each gradient may have, given those of all."""
    median = statistics.median_low(errors) if errors else 0
    widened = min(_TIMES_MEDIAN * median, _LARGEST_TOLERANCE) if median < _SMALL_MEDIAN else 0
    return max(_TOLERANCES["gradients"], widened)


def _explains(effect: float, error: float) -> bool:
    return math.isfinite(effect) and error <= _TIMES_DISTURBED * effect


def _disturbance(generator: np.random.Generator, weight: np.ndarray) -> np.ndarray:
    """Return a relative change of each element, or an absolute one for a weight of zeros, such as a new bias."""
    sizes = np.nan_to_num(weight, posinf=0, neginf=0) if weight.any() else 1
    return np.asarray(DISTURBANCE * sizes * generator.uniform(-2, 2, weight.shape), "float32")
