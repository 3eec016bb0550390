"""Converts a module of HLO to one function of the format: it inlines calls, flattens tuples, and nests control flow."""

import collections
from collections.abc import Callable, Iterator
from typing import Any

from dlnode._graph._functions import POOL, POOL_SCOPE, TYPES, UNSUPPORTED, Builder, Function, Op, Unsupported, Value
from dlnode._graph._prune import pruned
from dlnode._graph._random import Generator, inner_place, next_place
from dlnode._graph.hlo import _complex, _dynamic, _rules, _special
from dlnode._graph.hlo._dialect import Dialect, stream_of
from dlnode._graph.hlo._module import Array, Instruction, Module

Tree = Any  # a leaf, or a list of trees, which is a tuple of HLO or a complex tensor
Violations = dict[str, Value]  # by the message of an assertion, a float32 scalar that is 0 if the assertion holds

_IDENTITIES = {"add-dependency", "copy", "opt-barrier"}
_HALF_TYPES = {"float16", "bfloat16"}


class Converter:
    """Converts the computations of a module. `origin_of` finds the origin in a name scope, or returns ""."""

    def __init__(self, module: Module, origin_of: Callable[[str], str], dialect: Dialect) -> None:
        self.module = module
        self.dialect = dialect
        self.origin_of = origin_of
        self.has_half_types = False  # whether a float16 or bfloat16 has become a float32

    def entry(self) -> tuple[Function, Violations]:
        """Return the main function. Its last input and output are the key for random numbers without a seed."""
        return self.function(self.module.entry, "")

    def function(self, computation: int, origin: str) -> tuple[Function, Violations]:
        """Return a computation as a function whose last input and output is the key, and its assertions."""
        parameters = _map(_new_value, self.module.computations[computation].parameters())
        key = Value("uint64", (3,))
        scope = _Scope(self, origin, key, place=key)
        outputs = _leaves(scope.inline(computation, parameters))
        return Function([*_leaves(parameters), key], scope.b.ops, [*outputs, scope.generator.key]), scope.violations

    def scalar_function(self, computation: int, origin: str) -> Function:
        """Return the function of a reduction or comparison, which has no key."""
        function, _ = self.function(computation, origin)
        return pruned(Function(function.inputs[:-1], function.ops, function.outputs[:-1]))


class _Scope:
    """Builds one function. Pruning later removes the key and the place from the functions that draw nothing."""

    def __init__(self, converter: Converter, origin: str, key: Value, place: Value) -> None:
        self.converter = converter
        self.b = Builder(origin)
        self.generator = Generator(self.b, key)
        self.place = place  # as in Generator.stream
        self.expansions: set[Op] = set()  # the operations that may be parts of special functions
        self.violations: Violations = {}
        self.draws: collections.Counter[str] = collections.Counter()  # by the name of a seeded random operation

    def inline(self, number: int, parameters: list[Tree]) -> Tree:
        """Append the operations of a computation, and return its result."""
        computation = self.converter.module.computations[number]
        caller = self.b.origin
        values: dict[int, Tree] = {}
        expanded: dict[int, str] = {}  # the origins of the instructions that may be parts of a special function

        def result_of(instruction: int) -> Tree:
            if instruction in expanded and isinstance(values[instruction], Value):
                self.b.origin = expanded.pop(instruction)
                values[instruction] = _special.restored(self.b, values[instruction], self.expansions)
            return values[instruction]

        for hlo in computation.instructions:
            is_expanded = _special.is_expanded(hlo.scope)
            operands = [values[operand] if is_expanded else result_of(operand) for operand in hlo.operands]
            self.b.origin = self.converter.origin_of(hlo.scope) or caller
            first = len(self.b.ops)
            is_parameter = hlo.opcode == "parameter"
            values[hlo.id] = parameters[hlo.parameter_number()] if is_parameter else self._instruction(hlo, operands)
            if is_expanded:
                expanded[hlo.id] = self.b.origin
                self.expansions.update(self.b.ops[first:])
        return result_of(computation.root)

    def _instruction(self, hlo: Instruction, operands: list[Tree]) -> Tree:
        if hlo.opcode == "tuple":
            return operands
        if hlo.opcode == "get-tuple-element":
            return operands[0][hlo.tuple_index()]
        if hlo.opcode == "call":
            return self.inline(hlo.called[0], operands)
        if hlo.opcode == "opt-barrier" and POOL_SCOPE in hlo.scope:
            return _map(lambda term: self.b.op(POOL, [term], term.dtype, term.shape), operands[0])
        if hlo.opcode in _IDENTITIES:
            return operands[0]
        try:
            results = self._operation(hlo, operands)
        except Unsupported as error:
            results = self.b.emit(UNSUPPORTED, [], _leaves(_map(_new_value, hlo.shape)), reason=error.reason)
        remaining = iter(results)
        return _map(lambda _: next(remaining), hlo.shape)

    def _operation(self, hlo: Instruction, operands: list[Tree]) -> list[Value]:
        """Return the flat results of an instruction. Raises Unsupported."""
        if hlo.opcode == "while":
            return self._while(hlo, operands)
        if hlo.opcode == "conditional":
            return self._conditional(hlo, operands[0], [_leaves(operand) for operand in operands[1:]])
        args = _leaves(operands)
        self._require_types(hlo, args)
        if hlo.opcode == "constant":
            return [self.b.constant(array, TYPES[array.dtype.name]) for array in _leaves(hlo.literal())]
        results = _leaves(_map(_new_value, hlo.shape))
        if hlo.opcode == "rng":
            return [self._draw(hlo, args, results[0])]
        dialect = self.converter.dialect
        if hlo.opcode == "reduce-precision":
            return [dialect.with_precision(self.b, hlo, arg) for arg in args]
        bodies = [self.converter.scalar_function(called, self.b.origin) for called in hlo.called]
        call = _rules.Call(hlo, args, results, bodies)
        if _complex.applies(call, operands):
            return _complex.convert(self.b, call, operands)
        call = dialect.operands(self.b, call)
        results = _dynamic.convert(self.b, call) if _dynamic.applies(call) else _rules.convert(self.b, call)
        found = dialect.violations(self.b, call, results[0])
        self._add_violations({f"{self.b.origin}: {message}": count for message, count in found.items()})
        return [dialect.result(self.b, call, result) for result in results]

    def _draw(self, hlo: Instruction, limits: list[Value], like: Value) -> Value:
        """Draw for `rng`. Operations with the same stream and size draw the same numbers at the same place."""
        generator = self.generator
        if (stream := stream_of(hlo)) is not None:
            self.draws[hlo.scope] += 1
            generator = generator.stream(self.place, f"{stream} {self.draws[hlo.scope]} {like.size}")
        draw = generator.normal if hlo.is_normal() else generator.uniform
        return draw(limits[0], limits[1], like.shape)

    def _add_violations(self, violations: Violations) -> None:
        for message, count in violations.items():
            earlier = self.violations.get(message)
            self.violations[message] = self.b.apply("add", earlier, count) if earlier else count

    def _require_types(self, hlo: Instruction, args: list[Value]) -> None:
        dtypes = [array.dtype for array in _leaves(hlo.shape)]
        self.converter.has_half_types |= not _HALF_TYPES.isdisjoint(dtypes)
        for dtype in [*dtypes, *(arg.dtype for arg in args)]:
            if dtype not in TYPES:
                raise Unsupported(f"the type {dtype}")
        if hlo.opcode == "bitcast-convert" and TYPES[dtypes[0]] != dtypes[0]:
            raise Unsupported(f"a bitcast to {dtypes[0]}")

    def _while(self, hlo: Instruction, operands: list[Tree]) -> list[Value]:
        b, state = self.b, _leaves(operands)
        origin, (body_number, condition_number) = b.origin, hlo.called
        condition, asserted = self.converter.function(condition_number, origin)
        if condition.outputs.pop() is not condition.inputs[-1]:
            raise Unsupported("tf.random in the condition of a loop")

        key, place = self.generator.key.like(), self.place.like()
        scope = _Scope(self.converter, origin, key, place)
        parameters = _map(_new_value, self.converter.module.computations[body_number].parameters())
        result = scope.inline(body_number, parameters)
        if any(value.lengths for value in [*state, *_leaves(result)]):
            raise _dynamic.unsupported("a loop over")
        if asserted:  # a condition cannot return its violations, so they are counted wherever its operand is computed
            self.inline(condition_number, operands)
            scope.inline(condition_number, [result])
        b.origin = scope.b.origin = origin

        # The state also has the sum of each assertion's violations, the place and the key.
        counts = list(scope.violations.values())
        totals = [count.like() for count in counts]
        sums = [scope.b.apply("add", total, count) for total, count in zip(totals, counts)]
        outputs = [*_leaves(result), *sums, next_place(scope.b, place), scope.generator.key]
        body = Function([*_leaves(parameters), *totals, place, key], scope.b.ops, outputs)
        condition.inputs[-1:-1] = [value.like() for value in [*totals, place]]
        zeros = [b.constant(0, "float32") for _ in totals]
        args = [*state, *zeros, inner_place(b, self.place, "loop"), self.generator.key]

        results = b.emit("while", args, [arg.like() for arg in args], [condition, body])
        is_invariant = [output is given for given, output in zip(body.inputs, body.outputs)]
        *after, _, self.generator.key = (arg if same else new for arg, new, same in zip(args, results, is_invariant))
        self._add_violations(dict(zip(scope.violations, after[len(state) :])))
        return after[: len(state)]

    def _conditional(self, hlo: Instruction, index: Value, operands: list[list[Value]]) -> list[Value]:
        """In HLO each branch has operands of its own, and a true predicate selects the first branch."""
        if index.dtype == "bool":
            index = self.b.convert(self.b.apply("not", index), "int32")
        lengths = [length for operand in _leaves(operands) for length in operand.lengths.values()]
        place = inner_place(self.b, self.place, "branch")
        args = [*dict.fromkeys([*_leaves(operands), *lengths]), place, self.generator.key]
        branches = [self._branch(called, args, own) for called, own in zip(hlo.called, operands)]
        messages = list(dict.fromkeys(message for _, violations in branches for message in violations))
        for branch, violations in branches:
            in_branch = Builder(self.b.origin)
            branch.outputs[-1:-1] = [violations.get(text) or in_branch.constant(0, "float32") for text in messages]
            branch.ops += in_branch.ops
        results = self._select(index, args, [branch for branch, _ in branches])
        count = len(results) - len(messages)
        self._add_violations(dict(zip(messages, results[count:])))
        return results[:count]

    def _select(self, index: Value, args: list[Value], branches: list[Function]) -> list[Value]:
        """Append a conditional, and return its results but the key. A dynamic length is one more result."""
        count = len(branches[0].outputs)
        dynamic = [(i, axis) for branch in branches for i in range(count) for axis in branch.outputs[i].lengths]
        dynamic = list(dict.fromkeys(dynamic))
        for branch in branches:
            b = Builder(self.b.origin)
            branch.outputs += [_dynamic.length(b, branch.outputs[i], axis) for i, axis in dynamic]
            branch.ops += b.ops
        results = self.b.emit("conditional", [index, *args], [value.like() for value in branches[0].outputs], branches)
        for (i, axis), length in zip(dynamic, results[count:]):
            results[i].lengths = results[i].lengths | {axis: length}
        if any(branch.outputs[count - 1] is not branch.inputs[-1] for branch in branches):
            self.generator.key = results[count - 1]
        return results[: count - 1]

    def _branch(self, computation: int, args: list[Value], own: list[Value]) -> tuple[Function, Violations]:
        """Return a function of the operands of all branches, and of the place and the key, with which `args` ends."""
        inputs = {arg: arg.like() for arg in args}
        for arg in own:
            inputs[arg].lengths = {axis: inputs[length] for axis, length in arg.lengths.items()}
        remaining = iter(own)
        shapes = self.converter.module.computations[computation].parameters()
        scope = _Scope(self.converter, self.b.origin, inputs[args[-1]], inputs[args[-2]])
        outputs = _leaves(scope.inline(computation, _map(lambda _: inputs[next(remaining)], shapes)))
        return Function(list(inputs.values()), scope.b.ops, [*outputs, scope.generator.key]), scope.violations


def _new_value(array: Array) -> Value:
    return Value(TYPES.get(array.dtype, array.dtype), array.dims)


def _map(function: Callable[[Any], Any], tree: Tree) -> Tree:
    return type(tree)(_map(function, part) for part in tree) if isinstance(tree, list) else function(tree)


def _leaves(tree: Tree) -> list[Any]:
    return list(_walk(tree))


def _walk(tree: Tree) -> Iterator[Any]:
    if isinstance(tree, list):
        for part in tree:
            yield from _walk(part)
    else:
        yield tree
