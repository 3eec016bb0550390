"""Runs the lines of rule_examples.txt in eager PyTorch, and as a tensor program, on generated inputs."""

import ast
import contextlib
import math
import tempfile
import zlib
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import torch
import torch.utils.checkpoint
from dlnode._graph import _file
from dlnode._graph._functions import UNSUPPORTED, Function, Op, Value
from dlnode._graph._prune import pruned
from dlnode._graph._state import Entry
from dlnode._refusals import TranslationError
from dlnode._run._probe import run_step
from dlnode.torch._trace._functions import Functions, recording
from dlnode.torch._trace._recorder import Recorder
from dlnode.torch._trace._tensors import tensors_in
from torch import Tensor

TABLE = Path(__file__).with_suffix(".txt")

# The inputs that a line may use by name. Their definitions may use the same functions and sizes as a line.
_INPUTS = {
    **dict.fromkeys(("x", "y", "z"), "f(a, b, c)"),
    **dict.fromkeys(("t", "u"), "among([-1.0, 0.0, 0.5, 1.0, 2.0], a, b, c)"),  # with ties
    **dict.fromkeys(("w", "ww"), "among([-inf, -1.5, -0.0, 0.0, 1.0, 2.0, inf, nan], a, b, 8).detach()"),
    **dict.fromkeys(("p", "q"), "between(0.05, 0.95, a, b, c)"),
    **dict.fromkeys(("i", "j"), "among([-7, -4, -2, -1, 1, 2, 3, 6], a, b, c)"),
    **dict.fromkeys(("m", "n"), "among([False, True], a, b, c)"),
    "d": "f(a, b, c, dtype='float64')",
    "s": "f()",
    "v": "f(c)",
    "k": "ids(b, a, b, c)",  # indices along axis 1
    "labels": "ids(b, a)",
    "logits": "f(a, b)",
    "line": "f(a, 4, b + 6)",
    "image": "f(a, 4, b + 6, c + 6)",
    "volume": "f(2, 4, a + 3, b + 3, c + 3)",
    "square": "f(a, c, c) / 4 + 2 * torch.eye(c)",
}


class Example(NamedTuple):
    section: str
    number: int  # of the line
    text: str

    def evaluate(self, names: dict[str, Any]) -> Any:
        """Return the value of the last statement."""
        *statements, last = ast.increment_lineno(ast.parse(self.text), self.number - 1).body
        assert isinstance(last, ast.Expr), "an example ends with an expression"
        exec(compile(ast.Module(statements, []), TABLE, "exec"), names)
        return eval(compile(ast.Expression(last.value), TABLE, "eval"), names)


def read_table() -> list[Example]:
    examples, section = [], ""
    for number, line in enumerate(TABLE.read_text().splitlines(), 1):
        if line.startswith("## "):
            section = line[3:]
        elif line and not line.startswith("#"):
            examples.append(Example(section, number, line))
    return examples


class Inputs:
    """Generates the tensors and layers of an example.

    The seed fixes their shapes. The flag, 0 or 1, selects their values. An example is recorded with 0 and run with 1,
    so that no value can become a constant unnoticed.
    """

    def __init__(self, example: Example, seed: int, flag: int, unrecorded: Any = contextlib.nullcontext) -> None:
        self.example, self.unrecorded = example, unrecorded
        self.shapes = np.random.default_rng([seed, zlib.crc32(example.text.encode())])
        self.random = np.random.default_rng([flag, self.shapes.integers(2**31)])
        self.tensors: list[Tensor] = []
        self.starts: list[Any] = []  # the first values of those
        self.flag = self.given(flag)

    def _add(self, tensors: Sequence[Tensor]) -> None:
        self.tensors += tensors
        self.starts += [tensor.detach().numpy().copy() for tensor in tensors]

    def _tensor(self, array: Any) -> Tensor:
        """Half of the tensors have their axes in another order in memory, often with the channels last."""
        order = list(range(array.ndim))
        if array.ndim > 1 and self.shapes.random() < 0.5:
            order = [0, *order[2:], 1] if self.shapes.random() < 0.5 else self.shapes.permutation(order).tolist()
        with self.unrecorded():
            tensor = torch.tensor(np.array(array.transpose(order), order="C")).permute(np.argsort(order).tolist())
            self._add([tensor.detach().requires_grad_(tensor.is_floating_point())])
        return self.tensors[-1]

    def f(self, *shape: int, dtype: str = "float32") -> Tensor:
        return self._tensor(np.array(self.random.normal(size=shape), dtype))

    def between(self, low: float, high: float, *shape: int) -> Tensor:
        return self._tensor(np.array(self.random.uniform(low, high, shape), "float32"))

    def among(self, values: Sequence[Any], *shape: int) -> Tensor:
        array = np.array(self.random.choice(values, shape))
        return self._tensor(array.astype("float32") if array.dtype.kind == "f" else array)

    def ids(self, count: int, *shape: int) -> Tensor:
        return self.among(range(count), *shape)

    def given(self, values: Any) -> Tensor:
        array = np.array(values)
        return self._tensor(array.astype("float32") if array.dtype.kind == "f" else array)

    def layer(self, make: Callable[[], torch.nn.Module]) -> torch.nn.Module:
        with self.unrecorded():
            torch.manual_seed(int(self.random.integers(2**31)))
            module = make()
            for parameter in module.parameters():
                parameter.data += torch.randn_like(parameter) / 10
            self._add([*module.parameters(), *module.buffers()])
        return module

    def results(self) -> list[Tensor]:
        """Return the values of the example, then all inputs as it has left them, and then their gradients."""
        names = {"torch": torch, "nn": torch.nn, "F": torch.nn.functional, "aten": torch.ops.aten, "grad": _grad}
        names |= {"inf": math.inf, "nan": math.nan, "flag": self.flag, "np": np, "parts": _parts}
        names |= zip("abc", self.shapes.integers(2, 6, 3).tolist())
        names |= {function: getattr(self, function) for function in ("f", "between", "among", "ids", "given", "layer")}
        used = {node.id for node in ast.walk(ast.parse(self.example.text)) if isinstance(node, ast.Name)}
        names |= {name: eval(_INPUTS[name], names) for name in sorted(used & _INPUTS.keys())}

        with self.unrecorded():
            torch.manual_seed(int(self.random.integers(2**31)))
        values = tensors_in(self.example.evaluate(names))
        assert values, "an example has a result"
        leaves = [tensor for tensor in self.tensors if tensor.requires_grad]
        states = [tensor for tensor in self.tensors if not tensor.requires_grad]
        if self.example.section in ("invalid", "random"):
            return [value.detach() for value in values]
        roots = [value for value in values if value.requires_grad]
        seeds = [self.f(*root.shape, dtype=str(root.dtype).removeprefix("torch.")).detach() for root in roots]
        gradients = torch.autograd.grad(roots, leaves, seeds, allow_unused=True) if roots else ()
        return [*values, *states, *tensors_in(gradients)]


def _grad(y: Tensor, x: Tensor) -> Tensor:
    """Return a gradient that has a gradient itself, as for a penalty."""
    return torch.autograd.grad(y.square().sum(), x, create_graph=True)[0]


def _parts(*tensors: Tensor) -> list[Tensor]:
    return [torch.view_as_real(tensor.resolve_conj()) for tensor in tensors]


def in_pytorch(inputs: Inputs) -> list[Any]:
    return [tensor.detach().numpy() for tensor in inputs.results()]


class Recorded(NamedTuple):
    ops: list[Op]
    inputs: dict[Value, tuple[int, list[int]]]  # the number of each tensor, and the order of its axes
    key: Value
    results: list[Value]
    violations: dict[str, Value]


def _memory_order(tensor: Tensor) -> list[int]:
    return sorted(range(tensor.ndim), key=lambda axis: -tensor.stride(axis))


def record(example: Example, seed: int) -> Recorded:
    """Raise TranslationError where a trace would."""
    recorder = Recorder(_memory_order)
    given = Inputs(example, seed, 0, recorder.paused)
    with recording(Functions(recorder)):
        tensors = given.results()
    results = [x.astype("float64").value for x in recorder.value(tensors)]
    graph = recorder.graph
    ops = pruned(Function([], graph.ops, [*results, *graph.violations.values()])).ops
    reasons = [f"{read.place}: {read.obstacle}" for read in recorder.reads if not read.place.is_check]
    reasons += [f"{op.origin}: {op.attributes['reason']}" for op in ops if op.code == UNSUPPORTED]
    if reasons:
        raise TranslationError(*reasons)
    numbers = {id(tensor.untyped_storage()): number for number, tensor in enumerate(given.tensors)}
    outside = recorder.outside.values()
    inputs = {x.input: (numbers[id(x.alias.untyped_storage())], _memory_order(x.alias)) for x in outside}
    return Recorded(ops, inputs, recorder.key, results, graph.violations)


class Computed(NamedTuple):
    results: list[Any]
    failures: list[str]  # the messages of the assertions that have failed


def in_program(recordings: Sequence[Recorded], given: Sequence[Inputs]) -> list[Computed]:
    """Run all recordings as one program, since each run is a process."""
    inputs = {}
    for one, own in zip(recordings, given):
        inputs |= {value: own.starts[number].transpose(order) for value, (number, order) in one.inputs.items()}
        inputs[one.key] = own.random.integers(2**63, size=3, dtype="uint64")
    entries = [Entry(f"v/{i}", "weight", x.dtype, x.shape, None, "", False) for i, x in enumerate(inputs)]
    outputs = (value for one in recordings for value in (*one.results, *one.violations.values()))
    logs = {value: f"log {i}" for i, value in enumerate(outputs) if value.size}
    ops = [op for one in recordings for op in one.ops]
    function = Function([*inputs, Value("uint8", (1,))], ops, [*inputs, *logs])
    file = _file.encode(entries, [_file.FileStep("train", 1, list(logs.values()), function, [])])
    state = {entry.name: array for entry, array in zip(entries, inputs.values())}
    with tempfile.TemporaryDirectory() as directory:
        stepped = run_step(Path(directory) / "step", file, entries, state, [np.zeros(1, "uint8")])

    def array(value: Value) -> Any:
        return stepped.logs[logs[value]].reshape(value.shape) if value.size else np.zeros(value.shape)

    return [
        Computed(list(map(array, one.results)), [message for message, count in one.violations.items() if array(count)])
        for one in recordings
    ]


def difference(computed: Computed, wanted: list[Any]) -> str:
    """Describe the first result that differs by more than rounding, if there is one."""
    if computed.failures or len(computed.results) != len(wanted):
        return f"{len(computed.results)} results for {len(wanted)}, and the failed assertions {computed.failures}"
    for number, (got, want) in enumerate(zip(computed.results, wanted)):
        if got.shape != want.shape:
            return f"result {number} has the shape {got.shape}, want {want.shape}"
        share = 2e-5 if want.dtype.kind == "f" else 0
        scale = np.abs(want[np.isfinite(want)].astype("float64")).max(initial=1)
        wrong = ~np.isclose(got, want, rtol=share, atol=share * scale / 2, equal_nan=True)
        if wrong.any():
            return f"result {number} has {got[wrong][:4]}, want {want[wrong][:4]} ({wrong.sum()} of {wrong.size})"
    return ""
