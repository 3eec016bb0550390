"""Finds the state that the source of a call shares with its loop. Reading ahead would change what either of them sees.

The names in their code show most of it before the first result, and the source is then read in step with the loop.
All else that both can reach is compared around each body and each read, and a change there is refused.
"""

import collections
import contextlib
import dis
import inspect
import linecache
import operator
import pickle
import random
import types
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Any, NamedTuple

import numpy as np
import torch

from dlnode._refusals import TranslationError
from dlnode.torch import _private
from dlnode.torch._names import GENERATORS, Key, Names, Part, Reach, names_of
from dlnode.torch._trace._code import frames, is_users, users_line
from dlnode.torch._trace._reach import checksum

_OF_A_SOURCE = "__iter__", "__next__", "__getitem__", "__getitems__", "__call__", "forward"
_OF_A_BODY = "__call__", "forward", "__setitem__", "__iadd__", "__str__"
_COMPARED_ITEMS = 4096  # of a container that is compared for each batch
_COMPARED_BYTES = 1 << 20  # of an array, likewise
_PARTIES = "the body of the loop", "the source of the batches"

IN_PIECES = "Train on itertools.islice(batches, n) at a time"


class _Loop(NamedTuple):
    """The user's code that asks for the results."""

    frame: types.FrameType
    body: Names
    rest: Names | None  # what follows the loop, if the body may leave it


def _loops() -> Iterator[_Loop]:
    """Yield the innermost one, and those that take the results from it through generators."""
    for frame in (frame for frame in frames() if is_users(frame.f_code.co_filename)):
        instructions = list(dis.get_instructions(frame.f_code))
        head = [one for one in instructions if one.offset <= frame.f_lasti][-1]
        if head.opname == "FOR_ITER":
            yield _for_loop(frame, instructions, head)
        elif _calls_next(frame, head):
            yield _enclosing_loop(frame, instructions, head)
        if not frame.f_code.co_flags & inspect.CO_GENERATOR:
            return


def _calls_next(frame: types.FrameType, call: dis.Instruction) -> bool:
    """Report whether a call is `next(…)`. Functions such as `list` and `sum` take all results at once."""
    line, _, column, _ = call.positions or dis.Positions()
    return linecache.getline(frame.f_code.co_filename, line or 0).encode()[column:].startswith(b"next(")


def _enclosing_loop(frame: types.FrameType, instructions: list[dis.Instruction], call: dis.Instruction) -> _Loop:
    """Return the loop around a call of `next`. If there is none, all code after the call counts as the body."""
    jumps = (one for one in instructions if one.opname == "JUMP_BACKWARD" and one.argval <= call.offset < one.offset)
    first = min((jump.argval for jump in jumps), default=call.offset)
    return _Loop(frame, Names.of(one for one in instructions if one.offset >= first), None)


def _for_loop(frame: types.FrameType, instructions: list[dis.Instruction], head: dis.Instruction) -> _Loop:
    """The compiler moves the handlers of errors to the end, so those are found by their lines."""

    def line_of(one: dis.Instruction) -> int | None:
        return one.positions and one.positions.lineno

    inside = [one for one in instructions if head.offset < one.offset < head.argval]
    later = [one for one in instructions if one.offset >= head.argval]
    lines = {line for one in inside if (line := line_of(one))}
    handlers = [one for one in later if min(lines) < (line_of(one) or 0) <= max(lines)] if lines else []
    own = range(head.offset - 2, head.argval + 1)  # a jump to the head may land on its extended argument
    leaves = any(one.opname.startswith("RETURN") or "JUMP" in one.opname and one.argval not in own for one in inside)
    return _Loop(frame, Names.of(inside + handlers), Names.of(later) if leaves else None)


def reach_of(source: Any) -> Reach:
    reach = Reach(_OF_A_SOURCE, enters_libraries=True)
    reach.add_object("the batches", source)
    return reach


def _reach_of_code(codes: Iterable[tuple[types.FrameType, Names | None]]) -> Reach:
    reach = Reach(_OF_A_BODY, enters_libraries=False)
    for frame, names in codes:
        if names:
            reach.add_frame(frame, names)
    return reach


class Fingerprint:
    """The values of some parts at one time. Unless it `is_thorough`, a large one has only its length."""

    def __init__(self, parts: dict[Key, Part], is_thorough: bool = True) -> None:
        self.parts, self.is_thorough = parts, is_thorough
        self._values = self._read()

    def _read(self) -> list[tuple[Any, list[Any]]]:
        return [_fingerprint(part, self.is_thorough) for part in self.parts.values()]

    def changed(self) -> list[Key]:
        pairs = zip(self.parts, self._values, self._read())
        return [key for key, (summary, items), now in pairs if now[0] != summary or not _are_same(now[1], items)]


def _are_same(items: list[Any], others: list[Any]) -> bool:
    return len(items) == len(others) and all(map(operator.is_, items, others))


def _fingerprint(part: Part, is_thorough: bool) -> tuple[Any, list[Any]]:
    """Return what must stay equal, and the objects that must stay the same."""
    thing = part.read()
    if not part.is_contents:
        return (repr(thing), []) if isinstance(thing, (int, float, str)) else (None, [thing])
    if isinstance(thing, torch.Tensor):
        with _private.ignoring_subclasses():
            return _private.version_of(thing), []
    if isinstance(thing, np.ndarray):
        return checksum(thing) if is_thorough or thing.nbytes <= _COMPARED_BYTES else None, []
    if isinstance(thing, GENERATORS) and not isinstance(thing, random.SystemRandom):
        return thing.get_state().numpy().tobytes() if isinstance(thing, torch.Generator) else pickle.dumps(thing), []
    if not isinstance(thing, (list, dict, set, collections.deque)):
        return _private.batches_read(thing), []
    items = thing.values() if isinstance(thing, dict) else thing
    return len(thing), list(items) if is_thorough or len(thing) <= _COMPARED_ITEMS else []


class Sharing:
    """It must be made while the loop asks for its first result. `followed` returns what the tracer puts back itself."""

    def __init__(self, source: Any, followed: Callable[[], Collection[Key]]) -> None:
        self.followed = followed
        loops, of_source, known = list(_loops()), reach_of(source), followed()
        body = _reach_of_code((loop.frame, loop.body) for loop in loops)
        rest = _reach_of_code((loop.frame, loop.rest) for loop in loops)
        self.has_users_code = bool(loops) or of_source.has_users_code
        self.of_source, self._count = of_source.parts.keys(), 0

        def is_variable(key: Key) -> bool:
            return key in known and isinstance(of_source.parts[key].read(), torch.Tensor)

        self._common = {key: body.parts[key] for key in of_source.parts if key in body.parts and not is_variable(key)}
        self.has_common = bool(self._common)
        of_body = [part for key, part in self._common.items() if body.may_write(key)]
        written = (key for key in of_source.parts if key not in known and of_source.may_write(key))
        shared = of_body + [part for key in written if (part := body.parts.get(key) or rest.parts.get(key))]
        if not shared and of_source.iterators and any(loop.rest for loop in loops):
            whole = _reach_of_code((loop.frame, names_of(loop.frame.f_code)) for loop in loops)
            if (id(source), None) not in whole.parts:  # so no later call can get the batches that were read ahead
                shared += (part for each in of_source.iterators if (part := whole.parts.get((id(each), None))))
        self.shared = min((part.path for part in shared), key=len, default="")
        self.changed_by_body = min((part.path for part in of_body), key=len, default="")

    @contextlib.contextmanager
    def watching(self, is_body: bool) -> Iterator[None]:
        """Surround the body or a read of the source, while the source is ahead."""
        self._count += is_body
        before = Fingerprint(self._common, is_thorough=is_body and self._count.bit_count() == 1)
        yield
        changed = before.changed()
        if changed and not is_body:
            changed = [key for key in changed if key not in self.followed()]
        if changed:
            who, other = _PARTIES if is_body else reversed(_PARTIES)
            cause = f"{who} changes {self._common[changed[0]].path}, which {other} uses, but the batches are read ahead"
            raise TranslationError(f"{users_line().quoted}: {cause}. {IN_PIECES}, with n = 1 if each batch matters")
