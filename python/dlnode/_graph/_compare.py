"""Compares the steps of two programs in the JSON form, and the results of two steps."""

import base64
import math
from typing import Any

import numpy as np

from dlnode._json import Json

STATE_LOG = "state:"  # begins the name of a log that is the next value of a variable; the name of that follows

_ROUNDING = 1e-4  # of a weight or statistic, as a share of its norm; a smaller change counts as that much
_SMALL_LOG = 0.01  # a smaller log is compared as if it had this size


def without_origins(function: Json) -> Json:
    """Return a function without the words that only its messages use."""
    ops = [op | {"origin": "", "bodies": list(map(without_origins, op.get("bodies", ())))} for op in function["ops"]]
    return function | {"ops": ops}


def constants(function: Json) -> set[str]:
    """Return the values of each constant of a function and its bodies, apart from a scalar 0 or 1.

    A whole number counts without its type, since releases of Keras give the batch size different types.
    """
    found: set[str] = set()
    for op in function["ops"]:
        found.update(*map(constants, op.get("bodies", ())))
        if op["op"] == "constant":
            dtype, data = op["results"][0].partition("[")[0], op.get("data", "")
            values = np.frombuffer(base64.b64decode(data), dtype)
            if values.size == 1 and values.item().is_integer():
                found.add(str(int(values.item())))
            elif values.size:
                found.add(f"{dtype} {data}")
    return found - {"0", "1"}


def logging_state(step: Json, names: list[str], logged: list[int]) -> Json:
    """Return a train step that keeps the state, and logs the next values of the variables at some indices."""
    function, count = step["function"], len(names)
    own_logs = function["outputs"][count : count + len(step["logs"])]
    outputs = [*range(count), *own_logs, *(function["outputs"][index] for index in logged)]
    logs = [*step["logs"], *(STATE_LOG + names[index] for index in logged)]
    return step | {"kind": "train", "logs": logs, "assertions": [], "function": function | {"outputs": outputs}}


def log_error(got: Any, wanted: Any) -> float:
    return relative_error(got, wanted, max(norm(wanted), _SMALL_LOG))


def state_error(got: Any, wanted: Any, before: Any) -> float:
    """Return the error of a variable's next value, as a share of its change."""
    change = max(norm(_difference(wanted, before)), _ROUNDING * norm(wanted), _ROUNDING)
    return relative_error(got, wanted, change)


def norm(array: Any) -> float:
    """Return the norm of the finite elements. That of np.linalg would wake the threads of BLAS for each tensor."""
    return math.sqrt(np.square(array, dtype="float64").sum(where=np.isfinite(array)))


def _difference(got: Any, wanted: Any) -> Any:
    """Return got - wanted, which is 0 where both are the same infinity, or NaN."""
    got, wanted = np.asarray(got, "float64").ravel(), np.asarray(wanted, "float64").ravel()
    differs = (got != wanted) & ~(np.isnan(got) & np.isnan(wanted))
    return got[differs] - wanted[differs]


def relative_error(got: Any, wanted: Any, scale: float) -> float:
    difference = _difference(got, wanted)
    if not difference.size:
        return 0.0
    return norm(difference) / scale if scale and np.isfinite(difference).all() else math.inf
