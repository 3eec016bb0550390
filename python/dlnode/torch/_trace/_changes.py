"""Describes how a trace changes its tensors, apart from how it computes the gradients and the terms of its batch.

The nodes pool only batches whose steps change the state alike. They test that exactly, but only once they have them.
"""

import collections
import functools
import operator
from collections.abc import Hashable, Iterable, Mapping
from typing import NamedTuple

from dlnode._graph._functions import POOL, Op, Value
from dlnode.torch._trace._code import users_line
from dlnode.torch._trace._steps import Step, Trace, Variable

_LAYERS = "dot", "convolution", "while"
_COPIES = "broadcast", "convert", "reshape"


class Change(NamedTuple):
    digest: int  # of all; it is valid only within this process
    by_variable: dict[Variable, int]

    def difference(self, other: Change) -> Variable | None:
        """Return a variable that two traces change differently, a trained one if possible."""
        variables = {**self.by_variable, **other.by_variable}
        different = (v for v in variables if self.by_variable.get(v) != other.by_variable.get(v))
        return min(different, key=lambda variable: variable.role != "trainable", default=None)


def change_of(trace: Trace) -> Change:
    hashes = {value: hash(variable) for variable, value in trace.reads.items()}  # a value of the batch has none
    shared = set(hashes)  # those that are equal for all batches
    repeated = _repeated(trace)
    whole: set[Value] = set()  # constants that may be the size of the batch, which the nodes then take from each

    def describe(arg: Value, op: Op) -> Hashable:
        if arg in whole and op in repeated:
            return "whole"
        return hashes.get(arg, None if op.attributes.get("combiner") == "add" and op.code == "scatter" else arg.shape)

    for op in trace.ops:
        result, is_shared = op.results[0], shared.issuperset(op.args)
        if op.code == POOL:
            content: Hashable = result.shape
        elif op.code == "constant":
            data = op.attributes["data"]
            content = data.tobytes()
            whole.update([result] * (data.size == 1 and float(data.flat[0]).is_integer()))
        elif is_shared or op in repeated:
            content = repr(op.attributes), *(describe(arg, op) for arg in op.args)
            whole.update([result] * (op.code in _COPIES and op.args[0] in whole))
        else:
            continue
        hashes |= {value: hash((op.code, index, content)) for index, value in enumerate(op.results)}
        shared.update(op.results if is_shared or op.code == POOL else ())

    by_variable = {variable: hashes.get(value, 0) for variable, value in trace.writes.items()}
    common = [hashes.get(result.value) for result in trace.logged if result.is_common]
    checks = [value in shared for value in trace.violations.values()]
    return Change(hash((frozenset(by_variable.items()), *common, *checks)), by_variable)


def _repeated(trace: Trace) -> set[Op]:
    """Return the operations between the old and the next value of each tensor that no optimizer has, up to a layer."""
    own = [variable for variable in trace.writes if variable in trace.reads and variable.role == "weight"]
    follows, precedes = collections.defaultdict[Value, int](int), collections.defaultdict[Value, int](int)
    for index, variable in enumerate(own):  # each has a bit
        follows[trace.reads[variable]] |= 1 << index
        precedes[trace.writes[variable]] |= 1 << index
    for op in trace.ops:
        if op.code not in (POOL, *_LAYERS):
            follows.update(dict.fromkeys(op.results, _union(follows, op.args)))
    for op in reversed(trace.ops):
        for arg in op.args:
            precedes[arg] |= _union(precedes, op.results)
    return {op for op in trace.ops if _union(follows, op.results) & _union(precedes, op.results)}


def _union(bits: Mapping[Value, int], values: list[Value]) -> int:
    return functools.reduce(operator.or_, (bits[value] for value in values), 0)


def line_of_change(step: Step, variables: Iterable[Variable]) -> str:
    """Return the line at which a step changes one of some variables, or else that of the call."""
    values = (step.writes[variable] for variable in variables if variable in step.writes)
    return next((value.op.origin.partition(" at ")[2] for value in values if value.op), str(users_line()))
