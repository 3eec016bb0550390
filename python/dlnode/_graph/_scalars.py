"""Computes the scalars of a function that follow from some known ones, such as counters and learning rates."""

import operator
from collections.abc import Callable, Collection, Iterable
from typing import Any

import numpy as np

from dlnode._graph._functions import POOL, Function, Op, Value
from dlnode._graph._prune import pruned

Known = dict[Value, Any]  # each is a scalar of NumPy


def _same(x: Any) -> Any:
    return x


def _divide(x: Any, y: Any) -> Any:
    return x / y if x.dtype.kind == "f" else (x - np.fmod(x, y)) // y


_IN_NUMPY = "abs sign floor ceil sqrt maximum minimum equal not_equal less less_equal greater greater_equal"
_APPROXIMATE = {"exp", "expm1", "log", "log1p", "tanh", "sin", "cos", "tan", "power"}  # NumPy rounds them otherwise
_FUNCTIONS: dict[str, Callable[..., Any]] = {
    **{name: getattr(np, name) for name in (*_IN_NUMPY.split(), *_APPROXIMATE)},
    **dict.fromkeys(("convert", "reshape", "broadcast", "transpose", "reduce", POOL), _same),
    "add": operator.add,
    "subtract": operator.sub,
    "multiply": operator.mul,
    "divide": _divide,
    "remainder": np.fmod,
    "negate": np.negative,
    "round_even": np.rint,
    "is_finite": np.isfinite,
    "not": np.invert,
    "and": np.bitwise_and,
    "or": np.bitwise_or,
    "xor": np.bitwise_xor,
    "select": lambda mask, x, y: x if mask else y,
}


def derivable(ops: Iterable[Op], given: Collection[Value]) -> tuple[list[Op], set[Value]]:
    """Return the operations that `evaluate` can compute from some values, and all values that it then has."""
    chosen, known = [], set(given)
    for op in ops:
        has_rule = op.code == "constant" or op.code in _FUNCTIONS
        if has_rule and op.results[0].size == 1 and known.issuperset(op.args):
            chosen.append(op)
            known.add(op.results[0])
    return chosen, known


def needed_for(ops: list[Op], wanted: Iterable[Value]) -> list[Op]:
    return pruned(Function([], ops, list(wanted))).ops


def are_exact(ops: list[Op], wanted: Iterable[Value]) -> bool:
    """Report whether an Evaluator gives some values the same bits as the nodes do."""
    return not any(op.code in _APPROXIMATE for op in needed_for(ops, wanted))


class Evaluator:
    """Computes some derivable operations, for each batch. An optimizer has one for each of its parameters."""

    def __init__(self, ops: Collection[Op]) -> None:
        self._constants = {op.results[0]: op.attributes["data"].flat[0] for op in ops if op.code == "constant"}
        others = (op for op in ops if op.code != "constant")
        self._ops = [(op.results[0], _FUNCTIONS[op.code], op.args, np.dtype(op.results[0].dtype).type) for op in others]

    def evaluate(self, known: Known) -> None:
        """Add the results to `known`, as far as their operands are known."""
        known |= self._constants
        if not self._ops:
            return
        with np.errstate(all="ignore"):
            for result, function, args, kind in self._ops:
                try:
                    operands = [known[arg] for arg in args]
                except KeyError:  # a later phase may give it
                    continue
                if result not in known:
                    value = function(*operands)
                    known[result] = value if type(value) is kind else value.astype(kind)
