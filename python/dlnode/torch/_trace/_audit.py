"""Traces a step again, to learn what no watch can tell: whether the state that it reads has changed unseen."""

import contextlib
import dataclasses
from collections.abc import Collection, Iterable, Iterator
from typing import Any

from dlnode._graph._functions import Op
from dlnode._graph._prune import all_ops
from dlnode._refusals import TranslationError
from dlnode.torch._trace._attempts import retrace, smaller_than, try_retrace
from dlnode.torch._trace._code import line_of
from dlnode.torch._trace._recording import Manner, Origin
from dlnode.torch._trace._steps import Trace
from dlnode.torch._trace._tracer import Taken, Tracer

_MOST_AUDITED = 4  # traces of different code, of which one audit takes the latest
_AUDITING = "tracing the step again in Python, to make sure that nothing which it reads has changed"


def oldest_of_each_kind(tracer: Tracer, batches: Iterable[Taken]) -> list[Taken]:
    """Return a batch for each of the branches that the step has taken last. It is the latest with the oldest trace.

    A later trace may have been made after a change, and so would not show it.
    """
    chosen: dict[str, Taken] = {}
    for taken in batches:
        earlier = chosen.pop(taken.trace.structure, taken)
        is_older = earlier.trace is not taken.trace and tracer.is_older(earlier.trace, taken.trace)
        chosen[taken.trace.structure] = earlier if is_older else taken
    return list(chosen.values())[-_MOST_AUDITED:]


def audit(tracer: Tracer, batches: Iterable[Taken], calls_plainly: bool) -> None:
    """Raise TranslationError unless the step still does with some batches what their traces do."""
    for taken in batches:
        earlier, origin = dataclasses.replace(taken.trace), tracer.origins[taken.trace]  # a copy has no cached digest
        with tracer.experience.saying_if_long(_AUDITING), _calling(tracer, taken):
            if origin.is_costly and _holds_cheaply(taken, origin, earlier.digest, calls_plainly):
                continue
            tracer.attempts.has_garbage = True
            now = retrace(taken.batch, origin, calls_plainly=calls_plainly)
        if earlier.digest != now.digest:
            where = _first_difference(earlier, now) or line_of("", [], tracer.subject.step)
            cause = "something that the step reads has changed during the call, in a place that dlnode cannot watch"
            raise TranslationError(f"{where}: {cause}. Let the batch bring that value, or change it between two calls")


def _holds_cheaply(taken: Taken, origin: Origin, digest: str, calls_plainly: bool) -> bool:
    """Report whether a trace passes without the whole batch being computed. If not, a full recording decides."""
    if calls_plainly:
        smaller = smaller_than(taken.batch) if origin.is_large else []
        if not any(try_retrace(batch, origin, calls_plainly=True) for batch in smaller):
            return False
    trace = try_retrace(taken.batch, origin, Manner(is_dry=True))
    return trace is not None and trace.digest == digest


def _with_free(tracer: Tracer, taken: Taken, free: Collection[str]) -> Trace:
    """Trace a batch again with further numbers free."""
    origin = tracer.origins[taken.trace]
    origin = origin._replace(subject=dataclasses.replace(origin.subject, free=origin.subject.free.union(free)))
    with _calling(tracer, taken):
        if origin.is_costly and (trace := try_retrace(taken.batch, origin, Manner(is_dry=True))):
            return trace
        tracer.attempts.has_garbage = True
        return retrace(taken.batch, origin)


@contextlib.contextmanager
def _calling(tracer: Tracer, taken: Taken) -> Iterator[None]:
    with tracer.unguarded(), _before(tracer, taken):
        with tracer.calling(taken.batch, taken.trace.before, taken.start.counters):
            yield


@contextlib.contextmanager
def _before(tracer: Tracer, taken: Taken) -> Iterator[None]:
    """Give Python the state in which a trace was made, with the numbers that it has taken for a batch."""
    present, lifted = tracer.moment(), tracer.origins[taken.trace].subject.lifted
    numbers = {path: number for path, number in taken.start.moment.numbers.items() if path in lifted}
    try:
        taken.start.moment.restore()
        watch = tracer.watch_of(taken.trace.before)
        watch.restore()
        for place in watch.numbers:
            place.set(numbers.get(place.path, place.value))
        yield
    finally:
        present.restore()


def _first_difference(earlier: Trace, now: Trace) -> str:
    """Return the origin of an operation that only one of two traces has."""
    lists = [list(all_ops(trace.step(frozenset()).function)) for trace in (earlier, now)]
    return next((new.origin for old, new in zip(*lists) if _described(old) != _described(new)), "")


def _described(op: Op) -> tuple[Any, ...]:
    attributes = op.attributes["data"].tobytes() if op.code == "constant" else repr(op.attributes)
    return op.code, op.origin, attributes, [result.shape for result in op.results]


def set_free(tracer: Tracer, paths: Collection[str], batches: list[Taken]) -> bool:
    """Let the loop's body change some numbers from now on, unless the traces of some batches use one of them."""
    examples = {taken.trace.structure: taken for taken in batches}
    traces = {structure: _with_free(tracer, taken, paths) for structure, taken in examples.items()}
    free = set(paths).union(*(trace.copies for trace in traces.values()))
    if any(trace.used_paths & free for trace in traces.values()):
        return False
    for taken in batches:
        taken.trace.copies |= traces[taken.trace.structure].copies
    tracer.set_free(free)
    return True
