"""Hashes the values of variables, and verifies the states that the nodes hand over.

A call may do both with the whole state, so they use xxHash, which is as fast as the memory. SHA-256 is at least ten
times slower. It serves only for the hash of the model, which is computed when someone asks for it.
"""

import hashlib
from collections.abc import Callable, Container, Iterable, Mapping
from pathlib import Path
from typing import Any

import torch
import xxhash

from dlnode._graph._state import WEIGHT_ROLES
from dlnode._run import _checkpoints
from dlnode.torch._trace._steps import Variable
from dlnode.torch._trace._tensors import bits_of

_CHECKSUM = ".xxh64"  # ends the name of the file that a local node writes beside a large one


def _bytes_of(tensor: torch.Tensor) -> Any:
    return bits_of(tensor).reshape(-1).view("uint8")


def digest_of(tensor: torch.Tensor) -> str:
    """Return the hash by which a value is recognized."""
    return str(xxhash.xxh3_128_hexdigest(_bytes_of(tensor)))


def digests_of(variables: Iterable[Variable]) -> dict[Variable, str]:
    """Return those of the variables that have a value."""
    return {variable: digest_of(variable.value) for variable in variables if variable.value is not None}


def is_intact(state: Path) -> bool:
    """Report whether the files of an epoch's state are as a node has written them."""
    return _checkpoints.is_intact(state, _has_its_checksum)


def _has_its_checksum(path: Path) -> bool:
    try:
        wanted = path.with_name(path.name + _CHECKSUM).read_bytes()
    except FileNotFoundError:
        return False
    return _checkpoints.hash_of_file(path, xxhash.xxh64).encode() == wanted


class ModelHash:
    """The hash of the weights among some variables. It keeps their present values until they are hashed."""

    def __init__(
        self,
        variables: Iterable[Variable],
        known: Mapping[Variable, str],
        lagging: Container[Variable] = (),
        load: Callable[[], None] | None = None,
    ) -> None:
        """`known` has the SHA-256 of some of them. Only the nodes have `lagging`, until `load` leads to `take`."""
        weights = [variable for variable in variables if variable.role in WEIGHT_ROLES]
        self._lagging, self._load = [variable for variable in weights if variable in lagging], load
        weights = [variable for variable in weights if variable not in lagging]
        self._parts = {variable: known[variable] for variable in weights if variable in known}
        self._values = {v: v.value for v in weights if v not in known and v.value is not None}

    def take(self, read: Callable[[Variable], torch.Tensor]) -> None:
        self._values |= {variable: read(variable) for variable in self._lagging}
        self._lagging, self._load = [], None

    def parts(self) -> dict[Variable, str]:
        """Return the SHA-256 of each weight."""
        if self._lagging and self._load:
            self._load()
        assert not self._lagging, "no later call has replaced them"
        self._parts |= _sha256_of(self._values)
        self._values = {}
        return self._parts

    def hexdigest(self) -> str:
        parts = sorted((variable.path, part) for variable, part in self.parts().items())
        return hashlib.sha256("".join(part for _, part in parts).encode()).hexdigest()


class FixedWeights:
    """Remembers the SHA-256 of the weights that the calls of a run only read, so that no copy of them must be kept."""

    def __init__(self) -> None:
        self._by_digest: dict[str, str] = {}

    def parts(self, variables: Iterable[Variable]) -> dict[Variable, str]:
        """Return the SHA-256 of the weights among some variables."""
        weights = digests_of(variable for variable in variables if variable.role in WEIGHT_ROLES)
        known = {variable: self._by_digest[digest] for variable, digest in weights.items() if digest in self._by_digest}
        parts = known | _sha256_of({v: v.value for v in weights if v not in known and v.value is not None})
        self._by_digest = {weights[variable]: part for variable, part in parts.items()}
        return parts


def _sha256_of(values: Mapping[Variable, torch.Tensor]) -> dict[Variable, str]:
    return {variable: hashlib.sha256(_bytes_of(value)).hexdigest() for variable, value in values.items()}
