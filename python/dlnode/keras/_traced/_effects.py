"""Deals with the effects of a model's Python code, which runs once in a trace, and not in each step."""

from __future__ import annotations

import contextlib
import random
from collections.abc import Callable, Iterator

import numpy as np

from dlnode._graph._functions import Op
from dlnode._graph._prune import all_ops
from dlnode._refusals import TranslationError, require
from dlnode.keras import _attributes
from dlnode.keras._traced._lower import Lowered

_REMEDY = "Draw random numbers with keras.random, and keep counters in variables"
_CHANGING = f"its Python code gives another computation in each step. {_REMEDY}"


@contextlib.contextmanager
def restoring_generators() -> Iterator[None]:
    """Undo the draws from Python's and NumPy's global generators, so that each trace gets the same constants."""
    python, numpy = random.getstate(), np.random.get_state()
    try:
        yield
    finally:
        random.setstate(python)
        np.random.set_state(numpy)


def require_constant(first: Lowered, trace_again: Callable[[], Lowered]) -> None:
    """Refuse a step whose Python code has an effect in each call, which a trace would freeze.

    Two equal traces do not prove that it has none: a counter or a coin may decide only every tenth step.
    """
    before = _attributes.snapshot(first.step.model) | _generators()
    second = trace_again()
    after = _attributes.snapshot(first.step.model) | _generators()
    _require_same(first, second)
    for name in before:
        reason = f"it changes {name} in each step, but the nodes do not run its Python code. {_REMEDY}"
        require(after.get(name, before[name]) == before[name], f"{first.step.method}: {reason}")


def _generators() -> dict[str, str]:
    numpy = [np.asarray(part).tolist() for part in np.random.get_state()]
    return {"the generator of Python's random": repr(random.getstate()), "the generator of numpy.random": repr(numpy)}


def _require_same(first: Lowered, second: Lowered) -> None:
    signatures = {_signature(op) for op in all_ops(first.function)}
    ops = list(all_ops(second.function))
    changed = [op for op in ops if _signature(op) not in signatures]
    if changed:
        source = min(changed, key=lambda op: op.results[0].size)  # the others may be constants folded from it
        raise TranslationError(f"{_origin_of_use(source, ops) or first.step.method}: {_CHANGING}")


def _origin_of_use(op: Op, ops: list[Op]) -> str:
    """Return the origin of the first operation that computes with a result. That of a constant is unreliable."""
    user = next((other for other in ops if op.results[0] in other.args), None)
    return _origin_of_use(user, ops) if user and op.code in ("constant", "broadcast", "convert") else op.origin


def _signature(op: Op) -> tuple[str, bytes]:
    return op.code, op.attributes["data"].tobytes() if op.code == "constant" else repr(op.attributes).encode()
