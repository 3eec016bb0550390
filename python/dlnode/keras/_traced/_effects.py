"""Deals with the effects of a model's Python code, which runs once in a trace, and not in each step."""

import contextlib
import random
import sys
import threading
import types
from collections.abc import Callable, Iterator
from typing import Any

import numpy as np

from dlnode._graph._functions import Op
from dlnode._graph._prune import all_ops
from dlnode._patching import wrapped
from dlnode._refusals import TranslationError
from dlnode.keras import _attributes
from dlnode.keras._traced._lower import Lowered

_GENERATORS = random.Random, np.random.RandomState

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
    with changes(first.step.model) as changed:
        second = trace_again()
    _require_same(first, second)
    if changed:
        reason = f"it changes {changed[0]} in each step, but the nodes do not run its Python code. {_REMEDY}"
        raise TranslationError(f"{first.step.method}: {reason}")


@contextlib.contextmanager
def changes(model: Any) -> Iterator[list[str]]:
    """Yield a list that afterwards describes the attributes and the global generators that the block has changed."""
    changed: list[str] = []
    before = _attributes.snapshot(model)
    with _watching(random, random.getstate, changed), _watching(np.random, _numpy_state, changed):
        yield changed
    after = _attributes.snapshot(model)
    changed += [name for name in before if after.get(name, before[name]) != before[name]]


@contextlib.contextmanager
def _watching(module: types.ModuleType, state: Callable[[], Any], drawn: list[str]) -> Iterator[None]:
    """Append the name of a module's global generator if the block has drawn from it.

    The workers of a dataset may draw at the same time, so a change of its state alone does not show that.
    """
    threads: set[int] = set()

    def noting_thread(draw: Callable[..., Any]) -> Callable[..., Any]:
        def call(*args: Any, **kwargs: Any) -> Any:
            threads.add(threading.get_ident())
            return draw(*args, **kwargs)

        return call

    with contextlib.ExitStack() as stack:
        for owner, name in _names_of_draws(module):
            stack.enter_context(wrapped(owner, name, noting_thread))
        before = state()
        yield
        if state() != before and (not threads or threading.get_ident() in threads):
            drawn.append(f"the generator of {module.__name__}")


def _names_of_draws(module: types.ModuleType) -> list[tuple[types.ModuleType, str]]:
    """Return the globals that hold a method of a module's generator, also in the modules that have imported it."""
    methods = [value for name, value in vars(module).items() if not name.endswith("state")]
    draws = {id(method) for method in methods if isinstance(getattr(method, "__self__", None), _GENERATORS)}
    owners = [owner for owner in list(sys.modules.values()) if type(owner) is types.ModuleType]
    return [(owner, name) for owner in owners for name, value in list(vars(owner).items()) if id(value) in draws]


def _numpy_state() -> list[Any]:
    return [np.asarray(part).tolist() for part in np.random.get_state()]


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
