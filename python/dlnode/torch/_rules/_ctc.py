"""The rules of the loss of connectionist temporal classification, as loops over the timesteps.

The lengths are data. Each text has a state for each label that it could have, and one for a blank before and after.
"""

import math
from typing import Any

from dlnode._graph._arrays import Array, apply, scan, where
from dlnode._graph._functions import Value
from dlnode.torch._rules._indices import checked, take, take_along
from dlnode.torch._rules._sums import log_of_sum
from dlnode.torch._rules._table import forbid, rule

Arrays = list[Array]


def _shifted(x: Array, by: int, fill: float = -math.inf) -> Array:
    """Move the elements of each row toward its end."""
    padding = [{"low": 0, "high": 0, "interior": 0}, {"low": by, "high": -by, "interior": 0}]
    return x.op("pad", [x.constant(fill)], x.shape, padding=padding)


def _logarithm(mask: Array, like: Array) -> Array:
    return where(mask, like.constant(0), -math.inf)


def _forward(carry: Arrays, rows: Arrays, fixed: Arrays) -> tuple[Arrays, Arrays]:
    (before,), (emitted, remaining), (may_skip,) = carry, rows, fixed
    after = log_of_sum(before, _shifted(before, 1), where(may_skip, _shifted(before, 2), -math.inf)) + emitted
    return [where(remaining > 0, after, before)], [after]


def _backward(carry: Arrays, rows: Arrays, fixed: Arrays) -> tuple[Arrays, Arrays]:
    (later,), (emitted, remaining), (may_skip, last) = carry, rows, fixed
    rest = log_of_sum(later, _shifted(later, -1), _shifted(where(may_skip, later, -math.inf), -2))
    rest = where(remaining.equal(1), last, rest)
    return [where(remaining > 0, rest + emitted, -math.inf)], [rest]


class _Alignments:
    """x has the logarithms of probabilities [timesteps, texts, classes]."""

    def __init__(self, x: Array, targets: Array, durations: Any, lengths: Any, blank: int) -> None:
        steps, texts, classes = x.shape
        given = (part if isinstance(part, Array) else x.constant(part, "int32") for part in (durations, lengths))
        durations, lengths = (part.astype("int32").reshape((texts, 1)) for part in given)
        forbid((durations < 0) | (durations > steps), f"an input length is not between 0 and {steps}")
        forbid((lengths < 0) | (lengths > targets.shape[-1]), "a target length is negative or too large")
        if targets.rank == 1:
            forbid(lengths.sum().not_equal(targets.size), f"the target lengths do not add up to {targets.size}")

        room = targets.shape[1] if targets.rank == 2 else min(targets.size, steps)
        states = x.of(Value("int32", (texts, 2 * room + 1))).positions(1)
        starts = 0 if targets.rank == 2 else lengths.op("cumulative", [], lengths.shape, combiner="add") - lengths
        places = starts + states / 2
        labels = take_along(targets, 1, places) if targets.rank == 2 else take(targets, [places])
        is_label = (states & 1).equal(1) & (states < 2 * lengths)
        self.labels = checked(where(is_label, labels, blank), classes)

        self.may_skip = self.labels.not_equal(_shifted(self.labels, 2, blank))
        self.last = _logarithm(states.equal(2 * lengths) | states.equal(2 * lengths - 1), x)
        self.remaining = durations - x.of(Value("int32", (steps, texts, 1))).positions(0)
        self.series = [take_along(x, 2, self.labels.broadcast_to((steps, *states.shape))), self.remaining]
        first = _logarithm(states.equal(0), x)
        (self.end,), (self.prefixes,) = scan(_forward, [first], self.series, [self.may_skip], False)

    def losses(self) -> Array:
        ends = where(self.last.equal(0), self.end, -math.inf)
        shift = ends.reduce("maximum", [1]).at_least(-1e30)
        return -apply("log", apply("exp", ends - ends.repeating(shift, [1])).sum([1])) - shift

    def suffixes(self) -> Array:
        return scan(_backward, [self.last.filled(-math.inf)], self.series, [self.may_skip, self.last], True)[1][0]


@rule("_ctc_loss")
def _ctc_loss(outs: Arrays, x: Array, targets: Array, durations: Any, lengths: Any, blank: int, _: bool) -> Arrays:
    """The shape of PyTorch's second result depends on the data, so the gradient does not use that."""
    return [_Alignments(x, targets, durations, lengths, blank).losses(), outs[1].filled(0)]


@rule("_ctc_loss_backward")
def _ctc_loss_backward(out: Array, gradient: Array, x: Array, targets: Array, *rest: Any) -> Array:
    """As in PyTorch, it is the gradient of the logits from which a softmax has made x."""
    durations, lengths, losses, _, blank, drops_infinite = rest
    alignments, losses = _Alignments(x, targets, durations, lengths, blank), losses.reshape((losses.size, 1))
    shares = apply("exp", alignments.prefixes + alignments.suffixes() + losses)
    indexing = {"collapsed": [2], "indexed": [2], "operand_batch": [0, 1], "index_batch": [0, 1]}
    labels = alignments.labels.broadcast_to(shares.shape).reshape((*shares.shape, 1))
    expected = out.filled(0).op("scatter", [labels, shares], out.shape, combiner="add", indexing=indexing)
    counts = alignments.remaining > 0
    counts = counts & losses.not_equal(math.inf) if drops_infinite else counts
    return where(counts, (apply("exp", x) - expected) * gradient.reshape(losses.shape), 0)
