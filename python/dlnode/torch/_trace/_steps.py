"""The result of a trace, and the programs that are made of it."""

import functools
import hashlib
import itertools
import math
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, fields, replace
from typing import Any, NamedTuple

import numpy as np
import torch

from dlnode._graph import _file
from dlnode._graph._functions import POOL, TYPES, Builder, Function, Op, Value
from dlnode._graph._layouts import pick
from dlnode._graph._prune import all_ops, pruned, substituted, used_inputs
from dlnode._graph._scalars import Evaluator
from dlnode._graph._state import FROZEN, WEIGHT_ROLES, Entry, entry_of
from dlnode._patching import without_collections
from dlnode.torch._nests import map_leaves
from dlnode.torch._trace._batches import Batch
from dlnode.torch._trace._code import Place
from dlnode.torch._trace._formulas import Formula
from dlnode.torch._trace._generators import Use
from dlnode.torch._trace._reach import Snapshot
from dlnode.torch._trace._results import Result, Words, packed_logs, room_for, short_logs
from dlnode.torch._trace._tensors import bits_of, tensor_like, widened

_LEAST_FROZEN_BYTES = 1 << 20  # fewer cost a state little, and there a later call can change them without a new run


@dataclass(eq=False)
class Variable:
    """A tensor that a step reads or leaves in some place. The nodes keep its axes in the order `order`."""

    path: str
    role: str
    dtype: str  # in a program, one of 16 bits is float32
    shape: tuple[int, ...]
    order: list[int]
    value: torch.Tensor | None  # before the batches that the nodes have now; None if one of these creates it

    @property
    def is_gradient(self) -> bool:
        return self.path.endswith(".grad")

    @property
    def is_outdated(self) -> bool:
        """Whether only the nodes have its value. A single zero then stands in for all elements."""
        return self.value is not None and self.value.numel() > 1 and not any(self.value.stride())

    def outdated_value(self) -> torch.Tensor:
        return torch.zeros((), dtype=getattr(torch, self.dtype), device="cpu").expand(self.shape)

    def entry(self, name: str, is_frozen: bool = False) -> Entry:
        role = FROZEN if is_frozen else self.role
        return entry_of(name, role, self.dtype, tuple(pick(self.shape, self.order)), self.path)

    def stored(self, tensor: torch.Tensor | None, entry: Entry | None = None) -> Any:
        """Return a value as a program sees it, or as the nodes keep it for an entry."""
        if tensor is None:
            return np.zeros(pick(self.shape, self.order), entry.array_type if entry else TYPES[self.dtype])
        tensor = tensor.detach().permute(self.order)
        if entry and entry.is_half:
            return bits_of(tensor)
        return bits_of(widened(tensor)).astype(TYPES[self.dtype], copy=False)

    def from_bytes(self, data: bytes | None) -> torch.Tensor:
        """Return the value with the bytes that `bits_of` has given, or else zeros."""
        value = torch.zeros(self.shape, dtype=getattr(torch, self.dtype), device="cpu")
        if data:
            value.view(-1).view(torch.uint8).copy_(torch.frombuffer(bytearray(data), dtype=torch.uint8))
        return value

    def tensor_in(self, snapshot: Snapshot) -> torch.Tensor | None:
        """Return what its place holds, unless that is another variable now."""
        tensor = snapshot.tensors.get(self.path)
        return tensor if tensor is not None and tuple(tensor.shape) == self.shape else None


def frozen_among(variables: Iterable[Variable], written: Collection[Variable]) -> set[Variable]:
    """Return the weights that the nodes should hold outside their state. That changes no result."""
    unwritten = (variable for variable in variables if variable.role in WEIGHT_ROLES and variable not in written)
    floats = {variable for variable in unwritten if TYPES[variable.dtype] == "float32" and all(variable.shape)}
    return floats if 4 * sum(math.prod(variable.shape) for variable in floats) >= _LEAST_FROZEN_BYTES else set()


class Guard(NamedTuple):
    """A trace holds only while a scalar has the value that Python has got."""

    value: Value
    expected: Any
    place: Place


@dataclass
class Phase:
    """What a step does with Python's numbers, up to a step of a scheduler or to its end.

    A number is given as a Value of the graph or as itself. A tuple of numbers is a tuple of these.
    """

    inputs: dict[str, list[Value]] = field(default_factory=dict)  # by the path of their place
    formulas: list[Formula] = field(default_factory=list)
    guards: list[Guard] = field(default_factory=list)
    effects: dict[str, Any] = field(default_factory=dict)  # the numbers that it leaves in some places
    scheduler: Any = None
    arguments: tuple[Any, ...] = ()


@dataclass(eq=False)
class Trace:
    """One call of a step. It stands for all batches of its form, as long as its guards hold."""

    ops: list[Op]
    reads: dict[Variable, Value]  # as stored; this and `writes` have only what matters
    writes: dict[Variable, Value]
    tensors: dict[int, Value]  # by their indices in the batch
    arrays: dict[int, Value]  # likewise, those for which Python has arrays: of the batch, or from formulas
    changed_tensors: list[int]  # the indices of those of the batch to which it writes
    batch_numbers: list[Value]
    numbers: list[Value]  # those of the batch, of all phases and of their formulas that the nodes need
    generators: list[Use]
    violations: dict[str, Value]
    outcomes: dict[str, bool]  # that it follows, of the conditions that the nodes test
    samples: int

    returned: Any  # with the tensors of the traced batch
    results: list[Result | None]  # for each of its leaves; None for a constant
    phases: list[Phase]
    copies: dict[str, str]  # for each place in which it keeps a number that the body changes, the place of that
    scalar_ops: list[Op]  # that Python computes for the phases and for the counters
    before: Snapshot
    after: Snapshot

    overwritten: set[Variable]  # whose values it replaces or removes without reading them
    consumed: set[Variable]  # the gradients that an optimizer has used
    disposable: set[Variable]  # those of `writes` that cost much, and seldom matter: gradients and activations
    optimizers: list[Any]
    functions: list[Any]  # identifies its Python code
    cards: list[torch.device | None]  # on which the loop gets each leaf of `returned`; empty without device=

    def __post_init__(self) -> None:
        self.step = functools.cache(lambda dropped: Step(self, dropped))

    @property
    def keys(self) -> list[Value]:
        """The inputs for its random numbers."""
        return [use.key for use in self.generators if use.key]

    @property
    def used_paths(self) -> set[str]:
        """Those of the lifted numbers that it reads or writes."""
        return {path for phase in self.phases for path in (*phase.inputs, *phase.effects)}

    @functools.cached_property
    def evaluator(self) -> Evaluator:
        return Evaluator(self.scalar_ops)

    @functools.cached_property
    def scalar_reads(self) -> list[tuple[Variable, Value]]:
        return [(variable, value) for variable, value in self.reads.items() if value.size == 1]

    @functools.cached_property
    def scalar_writes(self) -> list[tuple[Variable, Value]]:
        return [(variable, value) for variable, value in self.writes.items() if value.size == 1]

    @functools.cached_property
    def logged(self) -> list[Result]:
        return [result for result in self.results if result and result.echo is None]

    @functools.cached_property
    def result_bytes(self) -> int:
        return sum(result.value.size * np.dtype(result.value.dtype).itemsize for result in self.logged)

    @functools.cached_property
    def lasting_writes(self) -> list[Variable]:
        """Those of `writes` that are more than a by-product: it reads them too, or they are in place or in a buffer."""
        buffers = {id(x) for module in self.after.all(torch.nn.Module) for x in module.buffers(recurse=False)}

        def lasts(variable: Variable) -> bool:
            before, after = variable.tensor_in(self.before), variable.tensor_in(self.after)
            return variable in self.reads or not variable.is_gradient and (before is after or id(after) in buffers)

        return list(filter(lasts, self.writes))

    @functools.cached_property
    def structure(self) -> str:
        """A hash that is equal for the traces of the same code on other shapes."""
        return _hash([(op.code, op.origin) for op in self.step(frozenset()).function.ops], self.functions)

    @functools.cached_property
    def digest(self) -> str:
        """A hash of all that the trace does."""
        step = self.step(frozenset())
        parts = [([guard[:2] for guard in p.guards], p.effects, p.arguments, list(p.inputs)) for p in self.phases]
        formulas = [phase.formulas for phase in self.phases]
        leaves: list[Any] = []
        map_leaves(leaves.append, self.returned)
        constants = [leaf for leaf, result in zip(leaves, self.results) if not result]
        paths, scalars = [variable.path for variable in step.variables], _described(Function([], self.scalar_ops, []))
        return _hash(step.digest, paths, parts, formulas, constants, scalars, self.functions)

    def copy_numbers(self) -> None:
        """Do with the numbers of the body what the step does, once the bodies before its batch have run."""
        for target, source in self.copies.items():
            self.after.places[target].set(self.before.places[source].get())

    def idle(self) -> Trace:
        """Return a trace that does nothing in the state after this one."""
        parts = {each.name: getattr(self, each.name) for each in fields(self)}
        empty: dict[str, Any] = {name: type(x)() for name, x in parts.items() if type(x) in (list, dict, set)}
        empty.update(results=[None], samples=0, returned=None, before=self.after)
        return replace(self, **empty)

    def result(self, batch: Batch, logged: Sequence[Any]) -> Any:
        """Return what the step returns for a batch, given a vector with the elements of each of `logged`."""
        results, cards, vectors = iter(self.results), iter(self.cards), iter(logged)

        def leaf(traced: Any) -> Any:
            if not (result := next(results)):
                return traced.clone() if isinstance(traced, torch.Tensor) else traced
            if result.echo is not None:
                return batch.tensors[result.echo].numpy() if result.is_array else batch.tensors[result.echo]
            tensor = tensor_like(traced, next(vectors))
            return tensor.item() if result.is_number else tensor

        return map_leaves(lambda traced: _moved(leaf(traced), next(cards, None)), self.returned)


def _moved(leaf: Any, card: torch.device | None) -> Any:
    return leaf.to(card) if card and isinstance(leaf, torch.Tensor) else leaf


def _described(function: Function) -> list[Any]:
    """Return all that defines a function. This is faster than its JSON form."""
    values = itertools.chain(function.inputs, *(op.results for op in function.ops))
    numbers = {value: number for number, value in enumerate(values)}
    parts: list[Any] = [[(x.dtype, x.shape) for x in function.inputs], list(map(numbers.get, function.outputs))]
    for op in function.ops:
        attributes = op.attributes["data"].tobytes() if op.code == "constant" else op.attributes
        result, bodies = op.results[0], list(map(_described, op.bodies))
        parts.append((op.code, list(map(numbers.get, op.args)), result.dtype, result.shape, attributes, bodies))
    return parts


def _hash(*parts: Any) -> str:
    return hashlib.sha256(repr(parts).encode()).hexdigest()


@dataclass
class Layout:
    """The form of the programs of a run."""

    entries: list[Entry]
    places: Mapping[Variable, int]  # in `entries`; any other variable is a constant
    room: int  # the length of the short vector of results
    pooled: int = 1
    kind: str = "train"


class Step:
    """A trace without the writes to some variables, which no later step reads."""

    def __init__(self, trace: Trace, dropped: frozenset[Variable]) -> None:
        self.trace, self.dropped = trace, dropped
        self.writes = {variable: value for variable, value in trace.writes.items() if variable not in dropped}
        outputs = [*self.writes.values(), *(result.value for result in trace.logged), *trace.violations.values()]
        self.function = pruned(Function(list(trace.reads.values()), trace.ops, outputs))
        used = used_inputs(self.function)
        self.reads = {variable: value for i, (variable, value) in enumerate(trace.reads.items()) if i in used}
        self.variables = list({**self.reads, **self.writes})

    @property
    def samples(self) -> int:
        return self.trace.samples or 1

    @property
    def origins(self) -> set[str]:
        return {op.origin for op in all_ops(self.function)}

    @functools.cached_property
    def structure(self) -> str:
        """A hash that is equal for the same computation on other shapes."""
        return _hash([op.code for op in self.function.ops])

    @functools.cached_property
    def digest(self) -> str:
        """A hash that is equal for steps with the same program."""
        return _hash(self.computation, list(self.trace.violations))

    @functools.cached_property
    def computation(self) -> str:
        """Like `digest`, but without the messages, which name lines. So it stays if an edit only moves the code."""
        trace, function = self.trace, self.function
        inputs = [*self.reads.values(), *trace.tensors.values(), *trace.numbers, *trace.keys]
        slots = [(v.entry(""), v in self.reads, v in self.writes) for v in self.variables]
        counts = len(trace.tensors), trace.samples, [result.is_common for result in trace.logged]
        described = _described(Function(inputs, function.ops, function.outputs))
        return _hash([(*slot[0][1:4], *slot[1:]) for slot in slots], counts, described)

    def own_layout(self, pooled: int = 1) -> Layout:
        frozen = frozen_among(self.variables, self.writes)
        entries = [variable.entry(f"v/{index}", variable in frozen) for index, variable in enumerate(self.variables)]
        places = {variable: index for index, variable in enumerate(self.variables)}
        return Layout(entries, places, room_for(pooled), pooled)

    def alone(self, pooled: int = 1) -> bytes:
        """Return a program that has only this step's variables."""
        return self.encode(self.own_layout(pooled))

    def encode(self, layout: Layout, words: Words | None = None) -> bytes:
        """`words` is that of the whole update, if that has further batches."""
        b, row, results = Builder("the results"), Value("float64", ()), self.trace.logged
        room, pooled = layout.room, layout.pooled
        packed = packed_logs(b, results, room, pooled, row, words or Words.of([results], room, pooled))
        logs = short_logs(b, results, room, pooled, row) | packed
        return self.program(layout, b.ops, logs, row if pooled > 1 else None, results=len(packed))

    @without_collections()
    def program(
        self,
        layout: Layout,
        more_ops: list[Op],
        logs: dict[str, Value],
        row: Value | None = None,
        given: Mapping[Value, int] | None = None,
        results: int = 0,
    ) -> bytes:
        """Return a program whose step takes the state and `arrays`.

        `more_ops` compute the logs, and may read `row`, the number of the batch within its update. `given` has values
        that entries of the state replace. `results` is as in a FileStep.
        """
        trace, b = self.trace, Builder("the batch")
        state = [Value(entry.dtype, entry.shape) for entry in layout.entries]
        replacements = {op.results[0]: op.args[0] for op in self.function.ops if op.code == POOL and layout.pooled == 1}
        replacements |= {value: state[index] for value, index in (given or {}).items()}
        for variable, value in self.reads.items():
            if variable in layout.places:
                replacements[value] = state[layout.places[variable]]
            else:
                replacements[value] = b.constant(variable.stored(variable.value), value.dtype)
        vector = Value("float64", (1 + len(trace.numbers),))
        for index, number in enumerate([row, *trace.numbers]):
            if number:
                replacements[number] = b.convert(b.reshape(b.slice(vector, 0, index, index + 1), ()), number.dtype)

        tensors = list(trace.tensors.values()) + [Value("uint8", (1,))] * (not trace.samples)
        inputs = [*state, *tensors, vector, *trace.keys]
        written = {layout.places[variable]: value for variable, value in self.writes.items()}
        outputs = [written.get(index, value) for index, value in enumerate(state)]
        outputs += [*logs.values(), *trace.violations.values()]
        function = pruned(substituted(Function(inputs, b.ops + self.function.ops + more_ops, outputs), replacements))
        step = _file.FileStep(layout.kind, self.samples, list(logs), function, list(trace.violations), results)
        return _file.encode(layout.entries, [step])

    def arrays(self, batch: Batch, numbers: Sequence[float], row: int, key: Sequence[int]) -> list[Any]:
        """Return the tensors that the program takes for a batch."""
        trace = self.trace
        tensors = list(map(batch.array, trace.tensors)) + [np.zeros(1, "uint8")] * (not trace.samples)
        keys = (np.array(batch.keys.get(value, key), "uint64") for value in trace.keys)
        return [*tensors, np.array([row, *numbers], "float64"), *keys]


def idle_test(layout: Layout) -> bytes:
    """Return a test step that does nothing, for a batch of one byte."""
    b, state = Builder("an idle step"), [Value(entry.dtype, entry.shape) for entry in layout.entries]
    results = b.full(1, "float64", [layout.room])
    function = Function([*state, Value("uint8", (1,))], b.ops, [*state, results])
    return _file.encode(layout.entries, [_file.FileStep("test", 1, ["results"], function, [])])
