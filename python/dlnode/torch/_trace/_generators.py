"""Follows PyTorch's generators through a step, and gives each batch the keys of its random numbers.

The nodes draw from *streams*. Each generator that a step finds has one, whose key each batch takes from that generator.
So seeding a generator fixes its numbers, and no others. A generator that the step itself seeds has no stream from then
on: PyTorch's numbers are the same in each step, and become constants.
"""

import contextlib
import sys
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import torch
from torch import Tensor

from dlnode._graph._functions import Value
from dlnode._refusals import TranslationError
from dlnode.torch import _private
from dlnode.torch._rules._table import RANDOM, Graph
from dlnode.torch._trace._code import Place

Key = list[int]  # a seed, and the two halves of a counter

_SAVING = "get_state", "clone_state", "__reduce_ex__"
_SEEDING = "manual_seed", "seed", "set_state", "__setstate__"
METHODS = *_SAVING, *_SEEDING  # that `Generators.see` must get
_EVENTS = sys.monitoring.events


def _bytes_of(generator: torch.Generator) -> bytes:
    with _private.without_modes():
        state: bytes = generator.get_state().numpy().tobytes()
    return state


def _is_global(generator: torch.Generator) -> bool:
    return _private.identity_of(generator) == _private.identity_of(torch.default_generator)


@dataclass(eq=False)
class Stream:
    key: Value
    draws: dict[bytes, int] = field(default_factory=dict)  # the number of each, by the state of its generator

    def number(self, generator: torch.Generator) -> int:
        """A generator that returns to an earlier state, as in a checkpoint of activations, repeats its numbers."""
        return self.draws.setdefault(generator.get_state().numpy().tobytes(), len(self.draws))


@dataclass(eq=False)
class _Followed:
    generator: torch.Generator
    found: Tensor  # its state before the step
    own: Stream | None  # None if the step has created it
    present: Stream | None  # from which it draws now


class Use(NamedTuple):
    """What a trace does with a generator."""

    generator: torch.Generator
    path: str  # of the place that holds it, if there is one
    key: Value | None  # of its stream, if the nodes draw from that
    advances: bool
    last_state: Tensor | None  # if the step leaves it seeded


class Generators:
    """Those of one recording. `key` is that of the global one, and `known` has others that exist before the step."""

    def __init__(self, graph: Graph, key: Value, known: Iterable[torch.Generator]) -> None:
        self.graph = graph
        self._global = Stream(key)
        self._followed: dict[int, _Followed] = {}
        self._saved: dict[bytes, Stream | None] = {_bytes_of(torch.Generator()): None}  # the stream of some states
        self._seeds_of_cards: set[int] = set()  # that the step has set; a generator on the CPU stands in for each
        self._failed_seeding: Place | None = None
        self._uses: list[Use] = []
        self._add(torch.default_generator, self._global)
        for generator in known:
            if generator.device.type == "cpu" and not _is_global(generator):
                self._add(generator, self._new_stream())

    @property
    def keys(self) -> list[Value]:
        """The inputs of all streams."""
        return [followed.own.key for followed in self._followed.values() if followed.own]

    def uses(self, used: Collection[Value], path_of: Callable[[Any], str]) -> list[Use]:
        """Return what the finished step has done, given the inputs that its program needs."""
        uses = (use._replace(key=use.key if use.key in used else None) for use in self._uses)
        return [use._replace(path=path_of(use.generator)) for use in uses if use.key or use.last_state is not None]

    def stream_of(self, generator: torch.Generator) -> Stream | None:
        """Return None if its numbers are the same in each step."""
        return self._follow(generator).present

    def _new_stream(self) -> Stream:
        return Stream(self.graph.input("uint64", [3], RANDOM))

    def _add(self, generator: torch.Generator, own: Stream | None, present: Stream | None = None) -> None:
        followed = _Followed(generator, generator.get_state(), own, own or present)
        self._followed[_private.identity_of(generator)] = followed

    def _follow(self, generator: torch.Generator) -> _Followed:
        """One that no path leads to belongs to a library, unless it has the state of a new one or of a copy."""
        identity = _private.identity_of(generator)
        if identity not in self._followed:
            if (state := _bytes_of(generator)) in self._saved:
                self._add(generator, None, self._saved[state])
            else:
                self._add(generator, None if generator.initial_seed() in self._seeds_of_cards else self._new_stream())
        return self._followed[identity]

    def see(self, event: int, generator: Any, name: str) -> None:
        """Take an event of sys.monitoring for a built-in method of any object."""
        if name not in METHODS or not isinstance(generator, torch.Generator):
            return
        if event == _EVENTS.C_RAISE:
            self._failed_seeding = Place.here()
        elif generator.device.type != "cpu":
            if event == _EVENTS.C_RETURN and name == "manual_seed":
                self._seeds_of_cards.add(generator.initial_seed())
        elif event == _EVENTS.CALL:
            self._follow(generator)
        elif name in _SAVING:
            self._saved[_bytes_of(generator)] = self.stream_of(generator)
        elif name == "seed":  # from the operating system, so it differs in each step
            followed = self._follow(generator)
            followed.present = followed.own or self._global
        else:
            self._follow(generator).present = None if name == "manual_seed" else self._saved.get(_bytes_of(generator))

    @contextlib.contextmanager
    def following(self) -> Iterator[None]:
        """Surround the recorded call of the step."""
        with self.restoring():
            try:
                yield
            except RuntimeError as error:
                if not self._failed_seeding or not str(error).endswith("got Number"):
                    raise
                cause = "the step seeds a generator with a number that changes"
                remedy = "Seed it where the batches are made, or once before the call"
                raise TranslationError(f"{self._failed_seeding}: {cause}. {remedy}") from None
            self._uses = list(map(_use_of, self._followed.values()))

    @contextlib.contextmanager
    def restoring(self) -> Iterator[None]:
        """After the block, each generator of the step has the state in which the recording has found it."""
        try:
            yield
        finally:
            for followed in self._followed.values():
                followed.generator.set_state(followed.found)


def _use_of(followed: _Followed) -> Use:
    generator, state = followed.generator, followed.generator.get_state()
    with _private.without_modes():
        advances = not torch.equal(state, followed.found)
    key = followed.own.key if followed.own else None
    return Use(generator, "", key, advances, None if followed.present else state)


class Seeds:
    """Takes the keys of the batches of a call from the generators, and leaves those as the steps would.

    A source often draws from the global generator too. That one therefore gives only one seed until it is seeded
    again, and the keys count the batches. Any other gives a seed for each batch.
    """

    def __init__(self) -> None:
        self.of_call: int | None = None  # the first seed of the global generator
        self._origin: tuple[int, bytes] | None = None  # the seed and the state from which it has given its last seed
        self._restart: tuple[int, int] | None = None  # that seed and the number of its batch, unless it is the first
        self._advances = 0  # the batches that have drawn from that seed
        self._others: dict[int, torch.Generator] = {}  # that have given seeds

    def take(self, uses: list[Use], number: int, places: Mapping[str, Any]) -> dict[Value, Key]:
        """Return the keys of the batch with some number. That which follows from the seed of the call is left out."""
        keys = {}
        for use in uses:
            held = places[use.path].get() if use.path in places else None  # the source may have replaced it
            generator = held if isinstance(held, torch.Generator) and held.device.type == "cpu" else use.generator
            if use.key and (key := self._key(generator, use.advances and use.last_state is None, number)):
                keys[use.key] = key
            if use.last_state is not None:
                generator.set_state(use.last_state)
        return keys

    def _key(self, generator: torch.Generator, advances: bool, number: int) -> Key | None:
        is_global = _is_global(generator)
        if not is_global:
            self._others[_private.identity_of(generator)] = generator
        if not advances:
            return [_drawn_seed(generator.clone_state()), 0, (self._advances if is_global else 0) << 32]
        return self._global_key(number) if is_global else [_drawn_seed(generator), 0, 0]

    def _global_key(self, number: int) -> Key | None:
        generator = torch.default_generator
        present = generator.initial_seed(), _bytes_of(generator)
        if not self._origin:
            self._origin, self.of_call = present, _drawn_seed(generator)
        elif present == self._origin or present[0] != self._origin[0] or _is_just_seeded(generator):
            self._origin, self._restart, self._advances = present, (_drawn_seed(generator), number), 0
        self._advances += 1
        return [self._restart[0], 0, (number - self._restart[1]) << 32] if self._restart else None

    @contextlib.contextmanager
    def in_body(self) -> Iterator[None]:
        """Surround the body of the loop. Later batches have their keys already, so it must not seed their generator."""
        before = [(generator, generator.initial_seed(), _bytes_of(generator)) for generator in self._others.values()]
        yield
        for generator, seed, state in before:
            if _bytes_of(generator) != state and (generator.initial_seed() != seed or _is_just_seeded(generator)):
                remedy = "Seed it where the batches are made, or between two calls"
                raise TranslationError(f"{Place.here()}: the body of the loop seeds a generator of the step. {remedy}")


def _drawn_seed(generator: torch.Generator) -> int:
    return int(torch.randint(2**62, (), generator=generator, device="cpu"))


def _is_just_seeded(generator: torch.Generator) -> bool:
    return _bytes_of(generator) == _bytes_of(torch.Generator().manual_seed(generator.initial_seed()))
