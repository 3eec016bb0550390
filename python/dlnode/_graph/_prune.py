"""Removes the operations that no output needs, also within loops and conditionals."""

import dataclasses
from collections.abc import Iterator, Mapping, Sequence

from dlnode._graph._functions import Function, Op, Value


def pruned(function: Function) -> Function:
    """Return a function with the same inputs and outputs, and only the operations that these need."""
    needed = set(function.outputs)
    ops = []
    for op in reversed(function.ops):
        if needed.isdisjoint(op.results):
            continue
        if op.bodies:
            results = [i for i, result in enumerate(op.results) if result in needed]
            op = _pruned_loop(op, results) if op.code == "while" else _pruned_conditional(op, results)
        needed.update(op.args)
        ops.append(op)
    return Function(function.inputs, ops[::-1], function.outputs)


def substituted(function: Function, replacements: Mapping[Value, Value]) -> Function:
    """Return a function that uses other values in place of some. A replacement may be replaced itself."""

    def new(value: Value) -> Value:
        while value in replacements:
            value = replacements[value]
        return value

    def reading(op: Op) -> Op:
        if replacements.keys().isdisjoint(op.args):
            return op
        return Op(op.code, list(map(new, op.args)), op.results, op.origin, op.attributes, op.bodies)

    return Function(function.inputs, list(map(reading, function.ops)), list(map(new, function.outputs)))


def all_ops(function: Function) -> Iterator[Op]:
    """Yield the operations of a function and of all bodies within it."""
    for op in function.ops:
        yield op
        for body in op.bodies:
            yield from all_ops(body)


def used_inputs(function: Function) -> set[int]:
    used = set(function.outputs).union(*(op.args for op in function.ops))
    return {i for i, value in enumerate(function.inputs) if value in used}


def _pruned_loop(op: Op, results: list[int]) -> Op:
    """Keep the state on which some results or the condition depend, after any number of iterations."""
    condition = pruned(op.bodies[0])
    kept = sorted(used_inputs(condition).union(results))
    while True:
        body = _with_outputs(op.bodies[1], kept)
        if used_inputs(body).issubset(kept):
            break
        kept = sorted(used_inputs(body).union(kept))
    bodies = [_with_inputs(condition, kept), _with_inputs(body, kept)]
    return dataclasses.replace(op, args=_pick(op.args, kept), results=_pick(op.results, kept), bodies=bodies)


def _pruned_conditional(op: Op, results: list[int]) -> Op:
    branches = [_with_outputs(branch, results) for branch in op.bodies]
    kept = sorted({i for branch in branches for i in used_inputs(branch)})
    args: list[Value] = [op.args[0], *_pick(op.args[1:], kept)]
    bodies = [_with_inputs(branch, kept) for branch in branches]
    return dataclasses.replace(op, args=args, results=_pick(op.results, results), bodies=bodies)


def _with_outputs(function: Function, indices: Sequence[int]) -> Function:
    return pruned(dataclasses.replace(function, outputs=_pick(function.outputs, indices)))


def _with_inputs(function: Function, indices: Sequence[int]) -> Function:
    return dataclasses.replace(function, inputs=_pick(function.inputs, indices))


def _pick[T](items: Sequence[T], indices: Sequence[int]) -> list[T]:
    return [items[i] for i in indices]
