"""Chooses the branch for an update at which the nodes have failed."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace

from dlnode._refusals import TranslationError
from dlnode._run._child import ProgramError
from dlnode.torch._trace._batches import Batch
from dlnode.torch._trace._conditions import FAILED_GUARD, Outcomes, after_failure, contradicts
from dlnode.torch._trace._recording import Recording
from dlnode.torch._trace._tracer import Taken, Tracer

_FREE_CHANGES = 8  # of outcomes in a call; each one restarts the nodes
_BATCHES_FOR_A_CHANGE = 32  # at least, on average, for any further one
_MOST_ATTEMPTS = 8  # for one update


@dataclass
class _Failure:
    first: int  # the number of the update's first batch
    count: int  # of its batches
    error: ProgramError
    tried: list[Outcomes] = field(default_factory=list)
    chosen: Outcomes | None = None


class Branches:
    def __init__(self, tracer: Tracer) -> None:
        self.tracer = tracer
        self._failure: _Failure | None = None  # the latest
        self._changes = 0
        self._has_just_changed = False  # whether the update before the failed one has failed too

    def note_failure(self, first: int, batches: list[Taken], error: ProgramError) -> None:
        earlier = self._failure
        if not earlier or earlier.first != first:
            self._has_just_changed = bool(earlier and earlier.first + earlier.count == first)
            self._failure, self._changes = _Failure(first, len(batches), error), self._changes + 1
        assert self._failure, "it has just been made"
        self._failure.error, self._failure.chosen = error, None
        self._failure.tried.append({name: x for taken in batches for name, x in taken.trace.outcomes.items()})

    def outcomes_for(self, number: int, upcoming: Callable[[int], list[Batch]]) -> Outcomes | None:
        """Return None for a batch that takes the usual branch. Otherwise Python must have the state before it."""
        failure = self._failure
        if not failure or number not in range(failure.first, failure.first + failure.count):
            return None
        if failure.chosen is None:
            failure.chosen = self._choose(failure, upcoming(failure.count))
        return failure.chosen

    def _choose(self, failure: _Failure, batches: list[Batch]) -> Outcomes:
        """PyTorch knows best. If it agrees with the trace, then rounding or noise has decided, and the nodes do."""
        failed, text = failure.tried[-1], str(failure.error)
        found = (self._outcomes_of(batch) for batch in batches)
        other = next((each for each in found if contradicts(each, failed)), None) or after_failure(failed, text)
        if other is None:
            if FAILED_GUARD not in text or len(failure.tried) > 1:
                raise failure.error
            return {}  # Python has read a value that changes for the first time
        name = next(name for name, outcome in other.items() if failed.get(name, outcome) != outcome)
        self._require_progress(failure, other, name)
        if self._has_just_changed:
            self.tracer.outcomes |= {each: outcome for each, outcome in other.items() if each in failed}
        self.tracer.experience.say_once(f"{name} has another outcome at a batch, for which the nodes restart")
        return other

    def _outcomes_of(self, batch: Batch) -> Outcomes:
        """Return those that the tensors give now. An error of the step is that of the eager loop."""
        tracer = self.tracer
        tracer.follow_source()
        with tracer.unguarded(), tracer.calling(batch, tracer.snapshot, tracer.counters):
            with Recording(replace(tracer.subject, pooling=None), batch).trying() as recording:
                return recording.conditions.outcomes

    def _require_progress(self, failure: _Failure, other: Outcomes, name: str) -> None:
        is_tried = any(not contradicts(other, earlier) for earlier in failure.tried)
        if is_tried and self.tracer.subject.pooling:
            cause = "with machines=, this must have one outcome for all batches of an update"
            raise TranslationError(f"{name}: {cause}. Test the gradient after backward, as GradScaler does")
        if is_tried and len(failure.tried) > 2 or len(failure.tried) > _MOST_ATTEMPTS:
            raise failure.error
        if self._changes > _FREE_CHANGES + failure.first // _BATCHES_FOR_A_CHANGE:
            cause = "the outcome of this condition keeps changing, and the nodes restart each time"
            raise TranslationError(f"{name}: {cause}. Use torch.where, or decide where the batches are made")
