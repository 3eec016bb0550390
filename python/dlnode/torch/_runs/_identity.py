"""Recognizes a stored call, and each of its batches.

The same tracer gives the same programs for the same code, so their digests show any edit. Another release of dlnode or
of PyTorch may give other programs. The call is then recognized by its start, its data and a hash of the user's code.
"""

import argparse
import functools
import hashlib
import itertools
import json
import types
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import torch

import dlnode
from dlnode._data._encoding import Tensors, short_hash
from dlnode._walk import STRUCTURES, Part, Walk, is_of_library, is_scalar
from dlnode.torch import _private
from dlnode.torch._updates import Update

_MOST_PARTS, _MOST_BYTES = 200_000, 1 << 20  # of the settings, and of an array among them
_OF_PYTORCH = torch.nn.Module, torch.optim.Optimizer, torch.optim.lr_scheduler.LRScheduler
_WITH_SETTINGS = *STRUCTURES, *_OF_PYTORCH, argparse.Namespace, types.SimpleNamespace


def hash_of_json(value: Any) -> str:
    return short_hash(json.dumps(value).encode())


def hash_of_tensors(update: Update) -> str:
    """Return a hash of the first batch of an update."""
    taken = update.batches[0]
    return short_hash(*map(taken.batch.array, taken.trace.tensors))


@functools.cache
def this_tracer() -> str:
    """Return a hash of dlnode's source and of PyTorch's version, which decide the program of a step."""
    sources = (path.read_bytes() for path in sorted(Path(dlnode.__file__).parent.rglob("*.py")))
    return short_hash(torch.__version__.encode(), *sources)[:8]


def hash_of_code(step: Callable[[Any], Any]) -> str:
    """Return a hash of the user's code that a step can reach, and of its settings. The tracer has no part in it."""

    def enters(thing: Any) -> bool:
        return isinstance(thing, _WITH_SETTINGS) or not is_of_library(type(thing))

    def omits(thing: Any, name: str) -> bool:
        return isinstance(thing, _OF_PYTORCH) and name.startswith("_") and name not in _private.MODULE_MEMBERS

    digest = hashlib.sha256()
    for part in itertools.islice(Walk(enters, omits).parts(Part("step", step)), _MOST_PARTS):
        digest.update(repr([part.path, _description(part.value)]).encode())
    return digest.hexdigest()


def _description(thing: Any) -> Any:
    if isinstance(thing, types.CodeType):
        constants = [_description(x) for x in thing.co_consts if not isinstance(x, types.CodeType)]
        return thing.co_code, thing.co_names, constants
    if isinstance(thing, frozenset):
        return sorted(map(repr, filter(is_scalar, thing)))
    if isinstance(thing, tuple):
        return list(map(_description, thing))
    if isinstance(thing, np.ndarray) and thing.dtype.kind in "biuf" and thing.nbytes <= _MOST_BYTES:
        return short_hash(thing.tobytes())
    if isinstance(thing, (type, types.FunctionType, types.BuiltinFunctionType)):
        return thing.__name__
    return thing if is_scalar(thing) else type(thing).__name__


@dataclass
class Identity:
    """That of a call at its start."""

    key: str  # a hash of the values, of the main and the first program, of the first settings and of the plan
    tracer: str
    code: str  # a hash of the user's code, and of the options that affect the model
    paths: list[str]  # of its variables
    values: list[str | None]  # their digests
    first_data: str
    is_training: bool

    def find_in(self, stored: Identity) -> list[int | None] | None:
        """Return the index of each variable in a stored call, or None if that is another call, apart from its data."""
        if self.is_training != stored.is_training:
            return None
        if self.key == stored.key:
            return list(range(len(self.paths)))
        own = dict(zip(self.paths, self.values))
        has_same_values = all(own.get(path, "") == value for path, value in zip(stored.paths, stored.values))
        if self.tracer == stored.tracer or self.code != stored.code or not has_same_values:
            return None
        indices = {path: index for index, path in enumerate(stored.paths)}
        return list(map(indices.get, self.paths))


class Mark(NamedTuple):
    """By this, a repeated script recognizes a batch."""

    data: str  # a hash of all its arrays; empty if it cannot be compared
    microbatch: int  # on which that depends; 0 for whole batches
    numbers: (
        list[tuple[str, str]] | None
    )  # the type and the bytes of each array that the tracer adds, if they are known
    settings: str  # a hash of those numbers that are no part of the batch, such as learning rates
    step: str  # a hash of its program and of the variables that this uses
    tracer: str
    flags: int
    uses_blake3: bool = False  # for the parts from whose hashes `data` follows
    has_other_numbers: bool = False  # its tracer gave `numbers` another meaning, so they serve only for `data`


def encode_numbers(arrays: Sequence[Any]) -> list[tuple[str, str]]:
    return [(_name_of(array.dtype), array.tobytes().hex()) for array in arrays]


@functools.cache
def _name_of(dtype: Any) -> str:
    return str(dtype.name)


def _decode_numbers(numbers: list[tuple[str, str]]) -> list[Any]:
    return [np.frombuffer(bytes.fromhex(values), dtype) for dtype, values in numbers]


class Difference(NamedTuple):
    what: str
    is_in_data: bool = False


class Fed(NamedTuple):
    """A batch as the feed gets it."""

    batch: Tensors
    mark: Mark

    def difference(self, had: Mark, has_same_code: bool) -> Difference | None:
        """Compare it with the batch of a stored call."""
        own = self.mark
        if own.flags != had.flags:
            return Difference("another number of batches")
        is_retraced = has_same_code and own.tracer != had.tracer
        if own.step != had.step and not is_retraced:
            return Difference("a step that computes something else")
        if own.step == had.step and own.settings != had.settings:
            return Difference("another learning rate or other number")
        if own.step == had.step:
            is_same = self._hash(had, own.numbers) == had.data
        else:
            has_numbers = had.has_other_numbers or self._has_numbers(had.numbers)
            is_same = has_numbers and had.data in ("", self._hash(had, had.numbers))
        return None if is_same else Difference("other data", is_in_data=True)

    def _has_numbers(self, others: list[tuple[str, str]] | None) -> bool:
        """Another tracer may order the numbers differently. If it has more or fewer, they cannot be compared."""
        pairs = zip(_decode_numbers(self.mark.numbers or []), _decode_numbers(others or []))
        comparable = ((one, other) for one, other in pairs if (one.dtype, one.size) == (other.dtype, other.size))
        return all(np.array_equal(np.sort(one), np.sort(other), equal_nan=True) for one, other in comparable)

    def _hash(self, like: Mark, numbers: list[tuple[str, str]] | None) -> str:
        """Return the hash that it would have with the parts of another batch, and with other numbers."""
        own, batch = self.mark.numbers or [], self.batch
        numbers = own if numbers is None else [(dtype, values) for dtype, values in numbers]
        if (like.microbatch, like.uses_blake3, numbers) == (self.mark.microbatch, self.mark.uses_blake3, own):
            return self.mark.data
        arrays = [*batch.arrays[: len(batch.arrays) - len(own)], *_decode_numbers(numbers)]
        tensors = Tensors(arrays, batch.samples, uses_blake3=like.uses_blake3)
        return short_hash(tensors.divided(like.microbatch or batch.samples).part_hashes)
