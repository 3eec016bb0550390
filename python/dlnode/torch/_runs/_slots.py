"""The variables of a run, and how they are read from one of its states."""

from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

import torch

from dlnode._graph._layouts import inverse, pick
from dlnode._graph._state import FROZEN, Entry, decoded, entry_of, stored_name
from dlnode._json import Json
from dlnode._run import _checkpoints
from dlnode._run._tensors import Vectors
from dlnode.torch._trace._steps import Variable

_OLD_FILLER = Entry("filler", "weight", "float32", (1,), None, "", False)  # a job of 785c273 needed a weight


class Slot(NamedTuple):
    """A variable of a run."""

    path: str  # of the tensor with which the run has begun
    role: str
    dtype: str
    shape: tuple[int, ...]
    order: tuple[int, ...]

    @staticmethod
    def of(variable: Variable) -> Slot:
        return Slot(variable.path, variable.role, variable.dtype, variable.shape, tuple(variable.order))

    @staticmethod
    def from_json(fields: list[Any]) -> Slot:
        return Slot._make([*fields[:3], *map(tuple, fields[3:])])

    def entry(self, index: int) -> Entry:
        return entry_of(f"v/{index}", self.role, self.dtype, tuple(pick(self.shape, self.order)), self.path)


def entries_of(slots: list[Slot]) -> list[Entry]:
    return [slot.entry(index) for index, slot in enumerate(slots)]


def old_entries_of(slots: list[Slot]) -> list[Entry]:
    """Return the state of a job of 785c273."""
    return [*map(_as_old, entries_of(slots)), _OLD_FILLER]


def _as_old(entry: Entry) -> Entry:
    return entry._replace(storage="")


class Reader:
    """Reads the values of some slots from a checkpoint."""

    def __init__(self, state: Path, slots: list[Slot]) -> None:
        self.state, self.slots = state, slots
        self._files = {name: file for file in map(Vectors, files_of(state)) for name in file.described}

    def read(self, index: int) -> torch.Tensor:
        slot = self.slots[index]
        entry = slot.entry(index)
        if stored_name(_OLD_FILLER) in self._files:
            entry = _as_old(entry)
        if (name := stored_name(entry)) not in self._files:
            raise ValueError(f"{self.state} lacks {slot.path}")
        value, dtype = torch.from_numpy(decoded(entry, self._files[name].read(name))), getattr(torch, slot.dtype)
        value = value.view(dtype) if entry.is_half else value.to(dtype)
        return value.permute(inverse(list(slot.order))).contiguous()


def files_of(state: Path) -> list[Path]:
    """Return the files of a checkpoint that have its tensors."""
    return [_checkpoints.weights(state), state / "state.safetensors"]


class Content(NamedTuple):
    """Identifies the value of a tensor."""

    digest: str | None
    dtype: str
    shape: tuple[int, ...]


class State(NamedTuple):
    """A checkpoint, with the digest of each slot as far as that is known."""

    path: Path
    slots: list[Slot]
    digests: list[str | None]

    def places(self) -> dict[Content, int]:
        pairs = (pair for pair in enumerate(zip(self.slots, self.digests)) if pair[1][0].role != FROZEN)
        return {Content(digest, slot.dtype, slot.shape): index for index, (slot, digest) in pairs}

    def reader(self) -> Reader:
        return Reader(self.path, self.slots)


@dataclass
class Form:
    """What the job of a run fixes."""

    slots: list[Slot]
    size: int  # the most samples in a training batch
    largest: int  # in any batch
    room: int  # for the results of a batch
    pooled: int
    microbatch: int
    calls: int  # that it can take
    numerics: list[Any]  # all that affects the bits of a call; empty if the job only evaluates
    files: dict[str, str] = field(default_factory=dict)  # the SHA-256 of each file of the job

    @property
    def entries(self) -> list[Entry]:
        return old_entries_of(self.slots) if self.is_old else entries_of(self.slots)

    @property
    def part(self) -> int:
        """The samples of a batch that a node takes at a time, or 0 for all."""
        return 0 if self.pooled > 1 else self.microbatch

    @property
    def is_old(self) -> bool:
        """Whether release 785c273 has written the job."""
        return not self.files

    def as_json(self) -> Json:
        return asdict(self)

    @staticmethod
    def from_json(fields: Json) -> Form:
        form = Form(**fields)
        form.slots = list(map(Slot.from_json, fields["slots"]))
        return form
