"""Calls a step once under the recorder, and turns what it has done into a trace."""

import contextlib
import functools
import linecache
import math
import pickle
import random
import types
from collections.abc import Callable, Container, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import numpy as np
import torch

from dlnode._graph import _scalars
from dlnode._graph._arrays import Array
from dlnode._graph._functions import UNSUPPORTED, Function, Unsupported, Value
from dlnode._graph._prune import pruned, used_inputs
from dlnode._refusals import TranslationError, require
from dlnode._run._pooling import Pooling
from dlnode._walk import is_installed
from dlnode.torch import _private
from dlnode.torch._cuda._cards import Cards
from dlnode.torch._nests import map_leaves
from dlnode.torch._rules._table import BATCH, NUMBER, POOLED, RANDOM, VARIABLE
from dlnode.torch._trace import _arrays, _formulas, _functions, _memory, _numbers, _scalers, _tables
from dlnode.torch._trace._arrays import NumPyArray
from dlnode.torch._trace._batches import Batch, Opaque, clone_of, selects_trace, tensor_of
from dlnode.torch._trace._code import Place, line_of
from dlnode.torch._trace._conditions import FAILED_GUARD, Conditions, Outcomes
from dlnode.torch._trace._dry import GivenUp, Skipping
from dlnode.torch._trace._formulas import Formulas, StandIn
from dlnode.torch._trace._generators import METHODS, Generators
from dlnode.torch._trace._numbers import Number, is_plain
from dlnode.torch._trace._observer import Observer
from dlnode.torch._trace._optimizers import Optimizers
from dlnode.torch._trace._reach import Parts, Scheduler, Snapshot, has_tensor_rates, numbers_in
from dlnode.torch._trace._recorder import Recorder
from dlnode.torch._trace._results import Result
from dlnode.torch._trace._selections import Selection
from dlnode.torch._trace._steps import Guard, Phase, Trace, Variable
from dlnode.torch._trace._tensors import DYNAMIC_SHAPE, Key, Read, key_of
from dlnode.torch._trace._texts import Texts
from dlnode.torch._trace._variables import Variables

_LARGE = 4096  # elements of an activation that a step leaves behind, from which the nodes keep it only if it is read


@dataclass
class Subject:
    """What all traces of a call share."""

    step: Callable[[Any], Any]
    pooling: Pooling | None
    variables: Variables
    cards: Cards | None  # if the step may use CUDA
    lifted: frozenset[str] = frozenset()  # the paths of the Python numbers that are inputs, and not constants
    free: set[str] = field(default_factory=set)  # those that the loop's body changes, and that no trace may use
    converting: tuple[dict[str, Any], ...] = ()  # the modules that apply `float` or `int` to tensors
    tables: frozenset[str] = frozenset()  # the places in which the step looks up numbers that change
    parts: Parts = field(default_factory=dict)  # of its snapshots

    def snapshot(self) -> Snapshot:
        roots = {"step": self.step, "unnamed": self.variables.unnamed, **_private.global_hooks()}
        return Snapshot(roots, self.free, self.parts)


class Manner(NamedTuple):
    """How a step is recorded. A recording that cannot go on in its manner raises GivenUp."""

    is_dry: bool = False  # whether it computes no large tensors
    hidden: frozenset[int] = frozenset()  # the indices of the batch's texts that the step must not read
    most_bytes: int | None = None  # of activations


FULL = Manner()


class Origin(NamedTuple):
    """All beside the batch and the position that has shaped a trace."""

    number: int  # of the traces that its call has made before it
    subject: Subject
    unknown: frozenset[Variable]  # whose values only the nodes have
    outcomes: Outcomes  # of all conditions, also those that Python can test
    texts: Mapping[int, str]  # those of the batch that the step may have read, by their indices
    is_costly: bool  # whether a dry recording is worth a try
    is_large: bool  # whether a full one should have only a few samples


class Recording:
    """After `run`, the user's objects are as the step has left them, until `undo` puts them back.

    The conditions that `outcomes` names have those, whatever their tensors hold.
    """

    def __init__(self, subject: Subject, batch: Batch, outcomes: Outcomes | None = None, manner: Manner = FULL) -> None:
        self.subject, self.batch, self.variables = subject, batch, subject.variables
        self.before = subject.snapshot()
        self.variables.learn_kernels(self.before)
        self.recorder = Recorder(self.variables.stored_order)
        self.recorder.copy_of, self.recorder.most_bytes = self._copy_of, manner.most_bytes or math.inf
        self.recorder.skipping = Skipping() if manner.is_dry else None
        self.manner, self.texts = manner, Texts(manner.hidden)
        self.graph = self.recorder.graph
        self.generators = Generators(self.graph, self.recorder.key, self.before.all(torch.Generator))
        self.recorder.generators, self.observer = self.generators, Observer(self.generators.see, METHODS)
        optimizers = self.before.all(torch.optim.Optimizer)
        self.optimizers = Optimizers(self.recorder, optimizers, subject.pooling, self.variables.counters)
        self.conditions, self.formulas = Conditions(self.recorder, outcomes or {}), Formulas(self._stand_in)
        self.phases: list[Phase] = []
        self.returned: Any = None
        self.obstacle = ""  # something that the step has done in Python, and that the nodes would not repeat
        self.number_values: dict[Value, float] = {}  # of the inputs that stand for Python's numbers
        self.starts: dict[Variable, torch.Tensor] = {}  # the values with which the step has found its variables
        self._paths: dict[Key, str] = {}  # of those variables, by their elements
        self._is_scheduling = False
        self._schedules = [(scheduler, dict(vars(scheduler))) for scheduler in self.before.all(Scheduler)]
        self._lifted: dict[str, tuple[Any, Any]] = {}  # what each place has held, and what stands for that
        self._reads: list[tuple[Read, Phase]] = []
        self._tensors: list[tuple[torch.Tensor, Value, Array]] = []  # of the batch, with their first values
        self._numbers: list[Value] = []  # of the batch
        self._has_lazy_parameters = any(map(torch.nn.parameter.is_lazy, self.before.tensors.values()))
        self._has_large_state = _memory.has_large_state(self.before)
        self._outcomes: dict[str, bool] = {}  # of the conditions that the nodes test

    @property
    def has_halves(self) -> bool:
        return self.recorder.has_halves or self.batch.has_halves

    @property
    def bytes(self) -> int:
        """Those of the variables that the step has used, and of its activations."""
        return self.recorder.bytes + sum(start.nbytes for start in self.starts.values())

    @property
    def is_repeatable(self) -> bool:
        """Whether a plain call after `undo` should do the same."""
        return not (self.obstacle or self.conditions.is_overridden or self._has_lazy_parameters)

    def undo_in_python(self) -> None:
        self.before.restore()
        for scheduler, attributes in self._schedules:
            vars(scheduler).clear()
            vars(scheduler).update(attributes)

    def undo(self) -> None:
        self.undo_in_python()
        with torch.no_grad():
            for key, outside in self.recorder.outside.items():
                if key_of(outside.tensor) != key:
                    outside.tensor.data = outside.alias
                if outside.before is not outside.alias and not torch.equal(outside.alias, outside.before):
                    outside.alias.copy_(outside.before)

    @contextlib.contextmanager
    def trying(self) -> Iterator[Recording]:
        """Call the step, and undo that after the block."""
        try:
            self.run()
            yield self
        finally:
            self.undo()
            self.close()

    def close(self) -> None:
        """Let go of the copies and aliases of the user's tensors. Cycles of references would keep them for long."""
        for tensors in self.recorder.outside, self.recorder.noise, self.starts, self.optimizers.gradients:
            tensors.clear()
        self.returned = None

    def fill_blanks(self, trace: Trace) -> None:
        """Give the tensors that a dry recording leaves some values, since a later recording may compute with them."""
        if not (skipping := self.recorder.skipping):
            return
        with _private.ignoring_subclasses(), torch.inference_mode():
            for variable in trace.writes:
                if (tensor := variable.tensor_in(trace.after)) is None or not skipping.is_uninitialized(tensor):
                    continue
                if variable.value is None or 0 in tensor.stride():
                    _memory.fill_with_zeros(tensor.untyped_storage())
                else:
                    tensor.data.copy_(variable.value)

    def run(self) -> None:
        parameters = [x for x in self.before.tensors.values() if x.requires_grad and x.is_leaf]
        parameters = [x for x in parameters if not torch.nn.parameter.is_lazy(x)]
        given = {id(leaf): self._input(leaf) for leaf in self.batch.leaves}
        argument, generators = map_leaves(lambda x: self._argument(x, given), self.batch.nest), _global_generators()
        functions = _functions.Functions(self.recorder, self._momentum)
        given_up = GivenUp.count
        self._begin_phase()
        with contextlib.ExitStack() as stack:
            if self.recorder.skipping:
                stack.enter_context(self.recorder.skipping)
            stack.enter_context(self.optimizers.watching(parameters))
            stack.enter_context(_scalers.traceable(self.before.all(torch.optim.Optimizer), bool(self.subject.pooling)))
            stack.enter_context(self._schedulers())
            stack.enter_context(self._in_python())
            stack.enter_context(_functions.recording(functions))
            stack.enter_context(_arrays.convertible())
            stack.enter_context(self.conditions.deciding())
            if self.subject.cards:
                cards = zip(self._tensors, self.batch.cards)
                stack.enter_context(self.subject.cards.redirecting(x for (x, _, _), card in cards if not card))
            with self.generators.following(), self.observer.observing():
                self.returned = self.subject.step(argument)
        if self.manner != FULL and GivenUp.count != given_up:
            raise GivenUp
        del argument
        self.texts.require_unread()
        self._end_phase()
        self.after = self._after()
        self._require_own_batch()
        plain = self.formulas.plain
        self.batch = self.batch.extended({i: plain[x] for i, (_, x, _) in enumerate(self._tensors) if x in plain})
        moved = [path for path, state in self.before.progress.items() if self.after.progress.get(path, state) != state]
        moved += (name for name, state in _global_generators().items() if state != generators[name])
        self.obstacle = self.observer.obstacle
        if moved:
            remedy = "Do that where the batches are made, or draw with PyTorch's functions"
            self.obstacle = f"{self.line_of(moved[0])}: the step advances or changes {moved[0]} in Python. {remedy}"

    @contextlib.contextmanager
    def _in_python(self) -> Iterator[None]:
        """Replace the parts of Python that would take a number for a tensor, or need its value."""
        functions = self.before.all(types.FunctionType)
        modules = {id(f.__globals__): f.__globals__ for f in functions if not is_installed(f.__code__.co_filename)}
        with contextlib.ExitStack() as stack:
            for variables in modules.values():
                stack.enter_context(_numbers.shadowing(variables, _numbers.TYPE_TESTS))
            for variables in self.subject.converting:
                stack.enter_context(_numbers.shadowing(variables, _numbers.CONVERSIONS))
            stack.enter_context(_tables.standing_in(self.before, self.subject.tables - self._lifted.keys()))
            yield

    def find_stand_ins(self) -> bool:
        """Report whether another recording could avoid a read of this one, with more of Python replaced."""
        subject, reads = self.subject, self.recorder.reads
        earlier = len(subject.converting), subject.tables
        for read in reads:
            if (variables := read.place.converting_module) and not any(variables is x for x in subject.converting):
                subject.converting += (variables,)
        in_python = (read for read in reads if read.array.value in self.formulas.plain and read.value.dtype != bool)
        if lines := [linecache.getline(*read.place.acting) for read in in_python]:
            subject.tables |= _tables.paths_for(self.before, lines)
        return (len(subject.converting), subject.tables) != earlier

    def line_of(self, path: str) -> str:
        return line_of(path, self.observer.codes, self.subject.step)

    def _momentum(self, momentum: Any) -> Any:
        """Return that of a batch normalization. The nodes of release 785c273 did not keep its pace."""
        pooling = self.subject.pooling
        return 1 - pooling.momentum(1 - momentum) if pooling and pooling.is_guessing else momentum

    # The inputs

    def _copy_of(self, tensor: torch.Tensor) -> torch.Tensor:
        if skipping := self.recorder.skipping:
            with _private.without_modes():
                return tensor if skipping.is_untouched(tensor) else tensor.clone()
        if self._has_large_state and _memory.is_large(tensor):
            _memory.trim()
        return self.variables.copy_of(tensor, self.before)

    def _input(self, leaf: Any) -> torch.Tensor:
        if isinstance(leaf, np.ndarray):
            return self.formulas.stand_in(leaf)
        self._add_tensor(tensor := clone_of(leaf))
        return tensor

    def _add_tensor(self, tensor: torch.Tensor) -> Value:
        value = self.recorder.take_as_input(tensor, BATCH, self.batch.order(tensor))
        self._tensors.append((tensor, value, self.recorder.value(tensor)))
        return value

    def _argument(self, leaf: Any, given: dict[int, torch.Tensor]) -> Any:
        if id(leaf) in given:
            return given[id(leaf)]
        if is_plain(leaf):
            return self._number(leaf, self._numbers)
        if type(leaf) is str:
            return self.texts.next(leaf)
        return leaf if selects_trace(leaf) else Opaque(leaf)

    def _number(self, plain: Any, inputs: list[Value]) -> StandIn:
        number = self.formulas.stand_in(plain)
        inputs.append(number.input)
        return number

    def _stand_in(self, plain: Any) -> tuple[Any, Value]:
        with self.recorder.paused():
            if isinstance(plain, np.ndarray):
                tensor = tensor_of(plain).clone()
                tensor.__class__ = NumPyArray
                return tensor, self._add_tensor(tensor)
            number = _numbers.of(tensor_of(np.array(plain)))
            value = self.recorder.take_as_input(number, NUMBER, [])
        self.number_values[value] = float(plain)
        return number, value

    @property
    def changed_tensors(self) -> list[int]:
        """The indices of those of the batch to which the step has written."""
        return [i for i, (tensor, _, first) in enumerate(self._tensors) if self.recorder.value(tensor) is not first]

    def _require_own_batch(self) -> None:
        """The nodes get a copy of each tensor of a batch, which is connected to nothing else."""
        if any(self._tensors[index][0].grad is not None for index in self.batch.trainable):
            cause = "the gradient of the step leads through its batch to a parameter"
            remedy = "Let the batch bring indices, and use the parameter in the step. Or detach it in the source"
            raise TranslationError(f"{self.line_of('')}: {cause}. {remedy}")
        if any(map(self.batch.shares_memory, self.changed_tensors)):
            cause = "the step changes a tensor of its batch in place, whose memory another one shares"
            raise TranslationError(f"{self.line_of('')}: {cause}. Call clone first")

    # Python's numbers

    def _begin_phase(self) -> None:
        self.phases.append(phase := Phase())
        self._lifted = {}
        for path in sorted((self.subject.lifted | self.subject.free) & self.before.places.keys()):
            place = self.before.places[path]
            if plain := numbers_in(held := place.get()):
                numbers = [self._number(x, phase.inputs.setdefault(path, [])) for x in plain]
                self._lifted[path] = held, tuple(numbers) if isinstance(held, tuple) else numbers[0]
                place.set(self._lifted[path][1])

    def _end_phase(self) -> None:
        for path, (held, lifted) in self._lifted.items():
            place = self.before.places[path]
            if place.get() is lifted:
                place.set(held)
            elif numbers_in(place.get()):
                self._take_effect(place, place.get())
        self._reads += ((read, self.phases[-1]) for read in self.recorder.reads[len(self._reads) :])
        self.phases[-1].formulas, self.formulas.all = self.formulas.all, []

    def _take_effect(self, place: Any, held: Any) -> None:
        self.phases[-1].effects[place.path] = self._symbolic(held)
        place.set(_plain(held))

    def _symbolic(self, x: Any) -> Any:
        if isinstance(x, tuple):
            return tuple(map(self._symbolic, x))
        return self.recorder.value(x).value if isinstance(x, torch.Tensor) else x

    def _after(self) -> Snapshot:
        after = self.subject.snapshot()
        if kept := [after.path_of(selection) for selection in after.all(Selection)]:
            raise TranslationError(f"{self.line_of(kept[0])}: {DYNAMIC_SHAPE}")
        places = [place for place in after.places.values() if Number in map(type, numbers_in(place.value))]
        for place in places:
            remedy = "Return the number, and keep it in the loop"
            cause = f"{self.line_of(place.path)}: the step keeps a number of its batch in {place.path}"
            require(place.is_assignable, f"{cause}. {remedy}")
            self._take_effect(place, place.value)
        return self.subject.snapshot() if places else after

    @contextlib.contextmanager
    def _schedulers(self) -> Iterator[None]:
        """A scheduler computes in Python. So its step ends a phase, and the next one has the new rates as inputs.

        One whose rates are tensors changes variables of the nodes, so it is traced as any other code.
        """
        schedulers = [scheduler for scheduler in self.before.all(Scheduler) if not has_tensor_rates(scheduler)]
        shadowed = [vars(scheduler).get("step") for scheduler in schedulers]
        for scheduler in schedulers:
            scheduler.step = functools.partial(self._step_scheduler, scheduler, scheduler.step)
        try:
            yield
        finally:
            for scheduler, own in zip(schedulers, shadowed):
                del scheduler.step
                vars(scheduler).update({"step": own} if own else {})

    def _step_scheduler(self, scheduler: Any, step: Callable[..., Any], *args: Any, **named: Any) -> None:
        if self._is_scheduling:  # it is a part of another one
            step(*args, **named)
            return
        arguments, phase = (*args, *named.values()), self.phases[-1]
        with self.recorder.paused(), self.observer.allowing_effects():
            phase.scheduler, phase.arguments = scheduler, self._symbolic(arguments)
            if any(isinstance(x, Value) and self.graph.sources[x] & ~NUMBER for x in phase.arguments):
                remedy = "Step it between two calls of train"
                raise TranslationError(f"{Place.here()}: the scheduler gets a value that the nodes compute. {remedy}")
            self._end_phase()
            self._is_scheduling = True
            step(*_plain(arguments))
            self._is_scheduling = False
            self._begin_phase()

    # The trace

    def trace(self, unknown: Container[Variable]) -> Trace:
        """`unknown` has the variables that earlier traces have given values which only the nodes have."""
        try:
            return self._trace(unknown)
        except Unsupported as error:
            raise TranslationError(f"{self.line_of('')}: {error.reason}") from None

    def _trace(self, unknown: Container[Variable]) -> Trace:
        results, written, copies = self._results(), self._written(), self._copies()
        reads = self._read_variables()
        writes = {self.variables.at(path, x, self.after): value for path, (x, value) in written.items()}
        known = [value for variable, value in reads.items() if value.size == 1 and variable not in unknown]
        numbers = list(self.number_values)
        scalar_ops, derivable = _scalars.derivable(self.graph.ops, [*known, *numbers])
        steady = {value for variable, value in reads.items() if variable not in writes and variable not in unknown}
        steady |= {reads[v] for v, value in writes.items() if value in derivable and reads.get(v) in derivable}
        changing = [value for value in reads.values() if value not in steady]
        for index, (read, phase) in enumerate(self._reads):
            self._guard(read, self.conditions.names.get(index), phase, derivable, changing)
        in_python = self._computed_in_python(derivable) + [value for value in writes.values() if value in derivable]

        logged = [result.value for result in results if result and result.echo is None]
        outputs = [*writes.values(), *logged, *self.graph.violations.values()]
        tensors = [value for _, value, _ in self._tensors]
        inputs = [*reads.values(), *tensors, *numbers, *self.generators.keys]
        function = pruned(Function(inputs, self.graph.ops, outputs))
        if reasons := [f"{op.origin}: {op.attributes['reason']}" for op in function.ops if op.code == UNSUPPORTED]:
            raise TranslationError(*dict.fromkeys(reasons))
        used = {inputs[index] for index in used_inputs(function)}
        scalar_ops = _scalars.needed_for(scalar_ops, in_python)
        matter = used.union(in_python, *(op.args for op in scalar_ops))
        matter.update(tensors[result.echo] for result in results if result and result.echo is not None)
        for phase in reversed(self.phases):
            phase.formulas = _formulas.needed_for(phase.formulas, matter)
            matter.update(*(formula.operands for formula in phase.formulas))
        for phase in self.phases:
            phase.inputs = {path: values for path, values in phase.inputs.items() if not matter.isdisjoint(values)}
        arrays = {index: value for index, value in enumerate(tensors) if value in self.formulas.plain}
        used_tensors = {index: value for index, value in enumerate(tensors) if value in used}
        return Trace(
            ops=function.ops,
            reads={variable: value for variable, value in reads.items() if value in matter},
            writes=writes,
            tensors=used_tensors,
            arrays={index: value for index, value in arrays.items() if value in matter},
            changed_tensors=[index for index in self.changed_tensors if index < len(self.batch.leaves)],
            batch_numbers=self._numbers,
            numbers=[value for value in numbers if value in used],
            generators=self.generators.uses(used, self.before.path_of),
            violations=self.graph.violations,
            outcomes=self._outcomes,
            samples=self.batch.samples(list(used_tensors)),
            returned=map_leaves(self._detached, self.returned),
            results=results,
            phases=self.phases,
            copies=copies,
            scalar_ops=scalar_ops,
            before=self.before,
            after=self.after,
            overwritten={v for v in self._replaced(writes) if reads.get(v) not in matter},
            consumed=self._consumed(writes),
            disposable={variable for variable, value in writes.items() if self._is_disposable(variable, value)},
            optimizers=list(dict.fromkeys(self.optimizers.stepped)),
            functions=self.observer.functions,
            cards=self.subject.cards.cards_of(self.returned) if self.subject.cards else [],
        )

    def _written(self) -> dict[str, tuple[torch.Tensor, Value]]:
        """Return the tensor and the stored value of each place whose elements the step has changed or replaced."""
        recorder, written = self.recorder, {}
        unnamed = {key: x.tensor for key, x in recorder.outside.items() if key not in self.before.first_paths}
        self._paths = self.before.first_paths | {key: self.variables.add_unnamed(x) for key, x in unnamed.items()}
        if unnamed:
            self.after = self.subject.snapshot()
        for key, path in self.after.first_paths.items():
            tensor, has_stayed = self.after.tensors[path], self._paths.get(key) == path
            if not tensor.numel() or not recorder.knows(tensor) and (has_stayed or key not in self._paths):
                continue
            array = recorder.value(tensor)
            if not has_stayed or array is not recorder.outside[key].first:
                written[path] = tensor, array.transpose(self.variables.stored_order(tensor)).value
        return written

    def _read_variables(self) -> dict[Variable, Value]:
        reads = {}
        for key, outside in self.recorder.outside.items():
            like = outside.tensor if outside.tensor.shape == outside.alias.shape else outside.alias
            variable = self.variables.at(self._paths[key], like, self.before, outside.before)
            if variable.value is outside.alias:  # a dry recording has made no copy
                variable.value = _memory.clone(outside.before)
            reads[variable], self.starts[variable] = outside.input, outside.before
        return reads

    def _results(self) -> list[Result | None]:
        results: list[Result | None] = []

        def add(leaf: Any) -> None:
            if not isinstance(leaf, torch.Tensor) or not leaf.numel() or self.recorder.is_constant(leaf):
                results.append(None)
                return
            array = self.recorder.value(leaf)
            echo = next((index for index, (_, _, first) in enumerate(self._tensors) if array is first), None)
            is_common = bool(self.subject.pooling and self.graph.sources[array.value] & POOLED)
            results.append(Result(array.value, isinstance(leaf, Number), is_common, echo, type(leaf) is NumPyArray))

        self.returned = map_leaves(self._known_result, self.returned)
        map_leaves(add, self.returned)
        return results

    def _detached(self, leaf: Any) -> Any:
        """A trace needs the values of a constant result, and only the type and the shape of any other."""
        if not isinstance(leaf, torch.Tensor):
            return leaf
        if leaf.numel() > 1 and not self.recorder.is_constant(leaf):
            return torch.zeros((), dtype=leaf.dtype, device="cpu").expand(leaf.shape)
        return leaf.detach().clone()

    def _known_result(self, leaf: Any) -> Any:
        if isinstance(leaf, Opaque):
            leaf.refuse()
        require(type(leaf) is not Selection, f"{self.line_of('')}: {DYNAMIC_SHAPE}")
        return leaf.item() if isinstance(leaf, Number) and self.recorder.is_constant(leaf) else leaf

    def _guard(
        self, read: Read, condition: str | None, phase: Phase, derivable: set[Value], changing: list[Value]
    ) -> None:
        """Make sure that a trace is used only while a tensor has the value that Python has got."""
        value, sources = read.array.value, self.graph.sources[read.array.value]
        if value in derivable:
            phase.guards.append(Guard(value, read.value.flat[0], read.place))
            if not sources & VARIABLE:
                return
        elif sources & (BATCH | RANDOM) or used_inputs(pruned(Function(changing, self.graph.ops, [value]))):
            require(condition, f"{read.place}: {read.obstacle}")
            remedy = "Use torch.where, or draw where the batches are made"
            require(sources & (BATCH | VARIABLE), f"{read.place}: the step branches on a random number. {remedy}")
            self._outcomes[str(condition)] = bool(read.value.flat[0])
        self.graph.origin, name = str(read.place.users), condition or read.place
        count, message = read.array.not_equal(read.array.constant(read.value)), f"{name}: {FAILED_GUARD}"
        count, earlier = count.astype("float32").sum(), self.graph.violations.get(message)
        self.graph.violations[message] = (count + count.of(earlier) if earlier else count).value

    def _copies(self) -> dict[str, str]:
        """Remove the effects that only keep a free number in another place, and return their places."""
        inputs = (pair for phase in self.phases for pair in phase.inputs.items())
        free = {values[0]: path for path, values in inputs if path in self.subject.free and len(values) == 1}
        copies: dict[str, str] = {}
        for phase in self.phases:
            copies |= {path: free[x] for path, x in phase.effects.items() if isinstance(x, Value) and x in free}
            phase.effects = {path: effect for path, effect in phase.effects.items() if path not in copies}
        return copies

    def _computed_in_python(self, derivable: set[Value]) -> list[Value]:
        values = []
        for phase in self.phases:
            values += [guard.value for guard in phase.guards] + [x for x in phase.arguments if isinstance(x, Value)]
            for path, effect in phase.effects.items():
                own = [x for x in (effect if isinstance(effect, tuple) else [effect]) if isinstance(x, Value)]
                if not derivable.issuperset(own):
                    cause = f"{self.line_of(path)}: the step keeps a number that the nodes compute in {path}"
                    raise TranslationError(f"{cause}. Return that number, and keep it in the loop")
                values += own
        return values

    def _replaced(self, writes: dict[Variable, Value]) -> list[Variable]:
        existing = (v for v in self.variables.all.values() if v.tensor_in(self.before) is not None)
        return [variable for variable in existing if variable in writes or variable.tensor_in(self.after) is None]

    def _consumed(self, writes: dict[Variable, Value]) -> set[Variable]:
        gradients = ((p.grad, array) for p, array in self.optimizers.consumed if p.grad is not None)
        paths = {self.after.path_of(x) for x, array in gradients if self.recorder.value(x) is array}
        return {variable for variable in writes if variable.path in paths}

    def _is_disposable(self, variable: Variable, value: Value) -> bool:
        if variable.is_gradient:
            return True
        is_assigned = variable.tensor_in(self.before) is not variable.tensor_in(self.after)
        is_of_batch = self.graph.sources[value] & (BATCH | POOLED) == BATCH
        if not (is_assigned and is_of_batch and variable.role == "weight" and value.size > _LARGE):
            return False
        buffers = (x for module in self.after.all(torch.nn.Module) for x in module.buffers(recurse=False))
        return all(buffer is not variable.tensor_in(self.after) for buffer in buffers)


def _plain(x: Any) -> Any:
    if isinstance(x, tuple):
        return tuple(map(_plain, x))
    return x.item() if isinstance(x, torch.Tensor) else x


def _global_generators() -> dict[str, Any]:
    of_numpy = pickle.dumps(np.random.get_state())
    return {"the generator of random": random.getstate(), "the generator of np.random": of_numpy}
