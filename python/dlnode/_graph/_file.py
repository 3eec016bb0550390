"""Writes the JSON form of a program, as the Go package internal/compute/program reads it."""

import base64
import gzip
import itertools
import json
from collections.abc import Iterable
from typing import Any, NamedTuple

from dlnode._graph._functions import POOL, Function, Op, Value
from dlnode._graph._state import Entry
from dlnode._json import Json

VERSION = 1

_LONGEST_MESSAGE = 500  # bytes


class FileStep(NamedTuple):
    kind: str
    batch_size: int
    logs: list[str]
    function: Function  # (state..., batch tensors...) → (next state..., logs..., violations...)
    assertions: list[str]  # the message for each of the violations, a float32 scalar that must be 0
    results: int = 0  # the number of the last logs that reach Python as they are, and no history


def encode(state: Iterable[Entry], steps: Iterable[FileStep]) -> bytes:
    file = {"version": VERSION, "state": list(map(_variable, state)), "steps": list(map(_step, steps))}
    return json.dumps(file, separators=(",", ":")).encode() + b"\n"


def _variable(entry: Entry) -> Json:
    fields = {"name": entry.name, "shape": _shape(entry), "role": entry.role, "learning_rate": entry.is_learning_rate}
    return _without_zeros(fields | {"storage": entry.storage})


def _step(step: FileStep) -> Json:
    fields = {"kind": step.kind, "batch_size": step.batch_size, "logs": step.logs}
    assertions = [_printable(message, number) for number, message in enumerate(step.assertions)]
    numbers = _numbers(step.function)
    pooled = [numbers[op.results[0]] for op in step.function.ops if op.code == POOL]
    optional = _without_zeros({"results": step.results, "assertions": assertions, "pooled": pooled})
    return fields | optional | {"function": _function(step.function)}


def _printable(message: str, number: int) -> str:
    """Return a message within the format's limits. The number keeps it distinct if it must be changed."""
    if message.isprintable() and len(message.encode()) <= _LONGEST_MESSAGE:
        return message
    printable = "".join(character if character.isprintable() else " " for character in message)
    return f"{printable.encode()[:_LONGEST_MESSAGE].decode(errors='ignore')} ({number})"


def _numbers(function: Function) -> dict[Value, int]:
    values = itertools.chain(function.inputs, *(op.results for op in function.ops))
    return {value: number for number, value in enumerate(values)}


def _function(function: Function) -> Json:
    numbers = _numbers(function)
    return {
        "inputs": list(map(_shape, function.inputs)),
        "ops": [_op(op, numbers) for op in function.ops],
        "outputs": [numbers[output] for output in function.outputs],
    }


def _op(op: Op, numbers: dict[Value, int]) -> Json:
    code = "reshape" if op.code == POOL else op.code  # a copy, which the step lists
    fields = {"op": code, "args": [numbers[arg] for arg in op.args], "results": list(map(_shape, op.results))}
    fields |= {"origin": op.origin, **op.attributes, "bodies": list(map(_function, op.bodies))}
    if op.code == "constant":
        array = op.attributes["data"]
        fields["data"] = base64.b64encode(array.astype(array.dtype.newbyteorder("<")).tobytes()).decode()
    return _without_zeros(fields)


def _shape(tensor: Value | Entry) -> str:
    return f"{tensor.dtype}[{','.join(map(str, tensor.shape))}]"


def _without_zeros(fields: dict[str, Any]) -> Json:
    """Omit the fields that Go omits."""
    return {name: value for name, value in fields.items() if value or isinstance(value, dict)}


def as_text(file: bytes) -> bytes:
    """Return a program in the form that a job or a batch has."""
    return base64.b64encode(gzip.compress(file, compresslevel=4, mtime=0))


def from_text(text: str) -> Json:
    """Return the JSON form of the program in a job."""
    return dict(json.loads(gzip.decompress(base64.b64decode(text))))
