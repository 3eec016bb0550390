"""Restores erf and erfc, which XLA expands into dozens of operations. They are the costly part of GELU.

The name of an instruction only suggests what it belongs to. An expansion is replaced if it also has the values of the
function.
"""

import math
import re

import numpy as np

from dlnode._graph._functions import Builder, Function, Op, Unsupported, Value
from dlnode._graph.hlo import _patterns

_NAME = re.compile(r"(?i)\berfc?(_\d+)?$")
_FUNCTIONS = {"erf": math.erf, "erfc": math.erfc}
_SAMPLES = [-30, -9, -4.5, -2.5, -1.5, -0.7, -0.01, 0, 0.01, 0.7, 1.5, 2.5, 4.5, 9, 30]


def is_expanded(scope: str) -> bool:
    """Report whether the name of an instruction is that of one of the functions."""
    return bool(_NAME.search(scope))


def restored(b: Builder, result: Value, expansions: set[Op]) -> Value:
    """Return one operation in place of a result of some operations, if they compute such a function of one value."""
    function = Function([], [], [result])
    _collect(result, expansions, function)
    if [(x.dtype, x.shape) for x in function.inputs] != [(result.dtype, result.shape)] or result.lengths:
        return result
    try:
        with np.errstate(all="ignore"):
            (values,) = _patterns.evaluate(function, [_SAMPLES])
    except Unsupported:
        return result
    for code, exact in _FUNCTIONS.items():
        if np.allclose(values, list(map(exact, _SAMPLES)), rtol=1e-4, atol=1e-30):
            return b.apply(code, *function.inputs)
    return result


def _collect(value: Value, expansions: set[Op], function: Function) -> None:
    """Add the operations that compute a value to a function, and the values from elsewhere to its inputs."""
    op = value.op
    if op in function.ops or value in function.inputs:
        return
    if op and (op in expansions or _is_uniform(value)):
        for arg in op.args:
            _collect(arg, expansions, function)
        function.ops.append(op)
    else:
        function.inputs.append(value)


def _is_uniform(value: Value) -> bool:
    """Report whether a value is a scalar constant, or a broadcast of one."""
    op = value.op
    if op and op.code == "broadcast":
        return _is_uniform(op.args[0])
    return bool(op and op.code == "constant" and not value.rank)
