"""Calls a step once under the recorder, and turns what it has done into a trace."""

import contextlib
import functools
import pickle
import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any

import numpy as np
import torch

from dlnode._graph import _scalars
from dlnode._graph._arrays import Array
from dlnode._graph._functions import UNSUPPORTED, Function, Unsupported, Value
from dlnode._graph._prune import pruned, used_inputs
from dlnode._refusals import TranslationError, require
from dlnode._run._pooling import Pooling
from dlnode.torch._cuda._cards import Cards
from dlnode.torch._nests import map_leaves
from dlnode.torch._rules._table import BATCH, NUMBER, POOLED, RANDOM, VARIABLE
from dlnode.torch._trace import _functions, _numbers
from dlnode.torch._trace._batches import Batch, Opaque, selects_trace
from dlnode.torch._trace._code import Observer, Place, line_of
from dlnode.torch._trace._generators import Generators
from dlnode.torch._trace._numbers import Number, is_plain
from dlnode.torch._trace._optimizers import Optimizers
from dlnode.torch._trace._reach import Scheduler, Snapshot, numbers_in
from dlnode.torch._trace._recorder import Recorder
from dlnode.torch._trace._selections import Selection
from dlnode.torch._trace._steps import Guard, Phase, Result, Trace, Variable
from dlnode.torch._trace._tensors import DYNAMIC_SHAPE, Key, Read, key_of
from dlnode.torch._trace._variables import Variables

_LARGE = 4096  # elements of an activation that a step leaves behind, from which the nodes keep it only if it is read

FAILED_GUARD = "the nodes cannot follow this condition, whose value has changed"


@dataclass
class Subject:
    """What all traces of a call share."""

    step: Callable[[Any], Any]
    pooling: Pooling | None
    variables: Variables
    cards: Cards | None  # if the step may use CUDA
    lifted: frozenset[str] = frozenset()  # the paths of the Python numbers that are inputs, and not constants
    converting: list[dict[str, Any]] = field(default_factory=list)  # the modules that apply `float` or `int` to tensors

    def snapshot(self) -> Snapshot:
        return Snapshot({"step": self.step, "unnamed": self.variables.unnamed})


class Recording:
    """After `run`, the user's objects are as the step has left them, until `undo` puts them back."""

    def __init__(self, subject: Subject, batch: Batch) -> None:
        self.subject, self.batch, self.variables = subject, batch, subject.variables
        self.before = subject.snapshot()
        self.variables.learn_kernels(self.before)
        self.recorder = Recorder(self.variables.stored_order)
        self.graph = self.recorder.graph
        self.generators = Generators(self.graph, self.recorder.key, self.before.all(torch.Generator))
        self.recorder.generators, self.observer = self.generators, Observer(self.generators.see)
        self.optimizers = Optimizers(self.recorder, self.before.all(torch.optim.Optimizer), subject.pooling)
        self.phases: list[Phase] = []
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
                if not torch.equal(outside.alias, outside.before):
                    outside.alias.copy_(outside.before)

    def run(self) -> None:
        parameters = [x for x in self.before.tensors.values() if x.requires_grad and x.is_leaf]
        parameters = [x for x in parameters if not torch.nn.parameter.is_lazy(x)]
        argument, generators = map_leaves(self._argument, self.batch.nest), _global_generators()
        functions = _functions.Functions(self.recorder, self._momentum)
        self._begin_phase()
        with contextlib.ExitStack() as stack:
            stack.enter_context(self.optimizers.watching(parameters, self.before.all(torch.amp.GradScaler)))
            stack.enter_context(self._schedulers())
            for variables in self.subject.converting:
                stack.enter_context(_numbers.converting(variables))
            stack.enter_context(_functions.recording(functions))
            if self.subject.cards:
                given = zip(self._tensors, self.batch.cards)
                stack.enter_context(self.subject.cards.redirecting(x for (x, _, _), card in given if not card))
            with self.generators.following(), self.observer.observing():
                self.returned = self.subject.step(argument)
        self._end_phase()
        self.after = self._after()
        moved = [path for path, state in self.before.progress.items() if self.after.progress.get(path, state) != state]
        moved += (name for name, state in _global_generators().items() if state != generators[name])
        self.obstacle = self.observer.obstacle
        if moved:
            remedy = "Do that where the batches are made, or draw with PyTorch's functions"
            self.obstacle = f"{self.line_of(moved[0])}: the step advances or changes {moved[0]} in Python. {remedy}"

    def find_conversions(self) -> bool:
        """Report whether another recording could avoid a read of this one. `float` must return a real number."""
        known, count = self.subject.converting, len(self.subject.converting)
        for read in self.recorder.reads:
            if (variables := read.place.converting_module) and not any(variables is other for other in known):
                known.append(variables)
        return len(known) > count

    def line_of(self, path: str) -> str:
        return line_of(path, self.observer.codes, self.subject.step)

    def _momentum(self, momentum: Any) -> Any:
        pooling = self.subject.pooling
        return 1 - pooling.momentum(1 - momentum) if pooling else momentum

    # The inputs

    def _argument(self, leaf: Any) -> Any:
        if any(leaf is tensor for tensor in self.batch.tensors):
            tensor = leaf.detach().clone().requires_grad_(leaf.requires_grad)
            value = self.recorder.take_as_input(tensor, BATCH, self.batch.order(tensor))
            self._tensors.append((tensor, value, self.recorder.value(tensor)))
            return tensor
        if is_plain(leaf):
            return self._number(leaf, self._numbers)
        return leaf if selects_trace(leaf) else Opaque(leaf)

    def _number(self, plain: Any, inputs: list[Value]) -> Number:
        number = _numbers.compute(lambda x: x, plain)
        inputs.append(self.recorder.take_as_input(number, NUMBER, []))
        self.number_values[inputs[-1]] = float(plain)
        return number

    @property
    def changes_batch(self) -> bool:
        return any(self.recorder.value(tensor) is not first for tensor, _, first in self._tensors)

    # Python's numbers

    def _begin_phase(self) -> None:
        self.phases.append(phase := Phase())
        self._lifted = {}
        for path in sorted(self.subject.lifted & self.before.places.keys()):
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
        """A scheduler computes in Python. So its step ends a phase, and the next one has the new rates as inputs."""
        schedulers = self.before.all(Scheduler)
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

    def trace(self, counters: set[Variable]) -> Trace:
        """`counters` has the scalar variables whose values Python knows, of those that earlier traces have written."""
        try:
            return self._trace(counters)
        except Unsupported as error:
            raise TranslationError(f"{self.line_of('')}: {error.reason}") from None

    def _trace(self, counters: set[Variable]) -> Trace:
        results, written = self._results(), self._written()
        reads = self._read_variables()
        writes = {self.variables.at(path, x, self.after): value for path, (x, value) in written.items()}

        def is_known(variable: Variable) -> bool:
            return variable in counters or variable not in self.variables.written

        known = [value for variable, value in reads.items() if value.size == 1 and is_known(variable)]
        numbers = [*self._numbers, *(x for phase in self.phases for values in phase.inputs.values() for x in values)]
        scalar_ops, derivable = _scalars.derivable(self.graph.ops, [*known, *numbers])
        steady = {value for variable, value in reads.items() if variable not in writes and is_known(variable)}
        steady |= {reads[v] for v, value in writes.items() if value in derivable and reads.get(v) in derivable}
        for read, phase in self._reads:
            self._guard(read, phase, derivable, [value for value in reads.values() if value not in steady])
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
        used_tensors = {index: value for index, value in enumerate(tensors) if value in used}
        return Trace(
            ops=function.ops,
            reads={variable: value for variable, value in reads.items() if value in matter},
            writes=writes,
            tensors=used_tensors,
            batch_numbers=self._numbers,
            numbers=[value for value in numbers if value in used],
            generators=self.generators.uses(used, self.before.path_of),
            violations=self.graph.violations,
            samples=self.batch.samples(list(used_tensors)),
            returned=map_leaves(_detached, self.returned),
            results=results,
            phases=self.phases,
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
            results.append(Result(array.value, isinstance(leaf, Number), is_common, echo))

        self.returned = map_leaves(self._known_result, self.returned)
        map_leaves(add, self.returned)
        return results

    def _known_result(self, leaf: Any) -> Any:
        if isinstance(leaf, Opaque):
            leaf.refuse()
        require(type(leaf) is not Selection, f"{self.line_of('')}: {DYNAMIC_SHAPE}")
        return leaf.item() if isinstance(leaf, Number) and self.recorder.is_constant(leaf) else leaf

    def _guard(self, read: Read, phase: Phase, derivable: set[Value], changing: list[Value]) -> None:
        """Make sure that a trace is used only while a tensor has the value that Python has got."""
        value, sources = read.array.value, self.graph.sources[read.array.value]
        if value in derivable:
            phase.guards.append(Guard(value, read.value.flat[0], read.place))
            if not sources & VARIABLE:
                return
        elif sources & (BATCH | RANDOM) or used_inputs(pruned(Function(changing, self.graph.ops, [value]))):
            require(value.dtype == "bool" and value.size == 1 and read.place.is_check, f"{read.place}: {read.obstacle}")
        self.graph.origin = str(read.place.users)
        count, message = read.array.not_equal(read.array.constant(read.value)), f"{read.place}: {FAILED_GUARD}"
        count, earlier = count.astype("float32").sum(), self.graph.violations.get(message)
        self.graph.violations[message] = (count + count.of(earlier) if earlier else count).value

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
        return is_assigned and is_of_batch and variable.role == "weight" and value.size > _LARGE


def _plain(x: Any) -> Any:
    if isinstance(x, tuple):
        return tuple(map(_plain, x))
    return x.item() if isinstance(x, torch.Tensor) else x


def _detached(leaf: Any) -> Any:
    return leaf.detach().clone() if isinstance(leaf, torch.Tensor) else leaf


def _global_generators() -> dict[str, Any]:
    of_numpy = pickle.dumps(np.random.get_state())
    return {"the generator of random": random.getstate(), "the generator of np.random": of_numpy}
