"""Finds from the operations of an optimizer how it uses its weight decay."""

import enum
from collections.abc import Mapping, Sequence

from dlnode._graph._functions import Op, Value

_KEEPING_PROPORTION = frozenset("add subtract negate convert reshape transpose broadcast select".split())


class Use(enum.Enum):
    IN_GRADIENT = enum.auto()  # it is normalized with that, as in Adam
    TIMES_RATE = enum.auto()  # the weights shrink in proportion to it and to the rate, as in AdamW and SGD
    ALONE = enum.auto()  # likewise, whatever the rate is


def use_of(decay: Value, ops: Sequence[Op], weights: Sequence[Value], sources: Mapping[Value, int]) -> Use:
    """`ops` lead from the decay to the next weights. `sources` is 0 for a constant."""
    dependent = {decay}
    has_rate = {decay: False}  # of the values that have a term in proportion to the decay

    def is_rate(x: Value) -> bool:
        x = x.op.args[0] if x.op and x.op.code == "broadcast" else x
        return x.size == 1 and bool(sources[x])

    for op in ops:
        if dependent.isdisjoint(op.args):
            continue
        terms, others = [x for x in op.args if x in has_rate], [x for x in op.args if x not in dependent]
        is_scaled = op.code == "multiply" or op.code == "divide" and op.args[1] in others
        if terms and op.code in _KEEPING_PROPORTION:
            has_rate[op.results[0]] = any(has_rate[x] for x in terms)
        elif terms and others and is_scaled:
            has_rate[op.results[0]] = has_rate[terms[0]] or is_rate(others[0])
        dependent.update(op.results)
    decayed = max((weight for weight in weights if weight in has_rate), key=lambda x: x.size, default=None)
    return Use.IN_GRADIENT if not decayed else Use.TIMES_RATE if has_rate[decayed] else Use.ALONE
