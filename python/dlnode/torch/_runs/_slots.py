"""The variables of a run, and how they are read from one of its states."""

import hashlib
import weakref
from collections.abc import Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

import torch

from dlnode._graph._layouts import inverse, pick
from dlnode._graph._state import FROZEN, Entry, decoded, entry_of, stored_name
from dlnode._json import Json
from dlnode._run import _checkpoints
from dlnode._run._tensors import read_arrays
from dlnode.torch._trace._steps import FILLER, Variable
from dlnode.torch._trace._tensors import bits_of

# The digests that the end of an epoch has left for the next call of `digests_of`, each with its value.
_noted: weakref.WeakKeyDictionary[Variable, tuple[torch.Tensor | None, str]] = weakref.WeakKeyDictionary()


def digest_of(tensor: torch.Tensor) -> str:
    return hashlib.sha256(bits_of(tensor).reshape(-1).view("uint8")).hexdigest()


def digests_of(variables: Iterable[Variable] | Mapping[Variable, torch.Tensor]) -> dict[Variable, str]:
    """Return the digests of the values of some variables: their own, or those that a mapping gives them."""
    pairs = variables.items() if isinstance(variables, Mapping) else ((v, v.value) for v in variables)
    values = {variable: value for variable, value in pairs if value is not None}

    def digest(variable: Variable) -> str:
        value, noted = _noted.pop(variable, (None, ""))
        return noted if value is values[variable] else digest_of(values[variable])

    with ThreadPoolExecutor() as pool:
        return dict(zip(values, pool.map(digest, values)))


def note_digests(digests: Mapping[Variable, str]) -> None:
    """Save the next call of `digests_of` the hashing of some variables."""
    _noted.update({variable: (variable.value, digest) for variable, digest in digests.items()})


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

    def read(self, state: Path, index: int) -> torch.Tensor:
        """Return the value that a checkpoint has for this slot."""
        entry = self.entry(index)
        for file in files_of(state):
            for _, array in read_arrays(file, [stored_name(entry)]):
                value = torch.from_numpy(decoded(entry, array)).to(getattr(torch, self.dtype))
                return value.permute(inverse(list(self.order))).contiguous()
        raise ValueError(f"{state} lacks {self.path}")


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

    def read(self, index: int) -> torch.Tensor:
        return self.slots[index].read(self.path, index)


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
        return [*(slot.entry(index) for index, slot in enumerate(self.slots)), FILLER]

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
