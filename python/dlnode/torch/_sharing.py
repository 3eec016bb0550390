"""Finds the state that the source of a call shares with its loop. Reading ahead would change what either of them sees.

The names in their code show most of it before the first result, and the source is then read in step with the loop.
All else that both can reach is compared around each body and each read, and a change there is refused.
"""

import collections
import contextlib
import dis
import inspect
import operator
import types
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Any, NamedTuple

import numpy as np
import torch

from dlnode._refusals import TranslationError
from dlnode.torch import _private
from dlnode.torch._names import Key, Names, Part, Reach, names_of
from dlnode.torch._trace._code import frames, is_users, users_line
from dlnode.torch._trace._reach import checksum

_OF_A_SOURCE = "__iter__", "__next__", "__getitem__", "__getitems__", "__call__", "forward"
_OF_A_BODY = "__call__", "forward", "__setitem__", "__iadd__", "__str__"
_COMPARED_ITEMS = 4096  # of a container; a larger one has only its length
_COMPARED_BYTES = 1 << 20  # of an array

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
        elif "next" in frame.f_code.co_names:
            yield _Loop(frame, names_of(frame.f_code), None)
        if not frame.f_code.co_flags & inspect.CO_GENERATOR:
            return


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
    """The values of some parts at one time."""

    def __init__(self, parts: dict[Key, Part]) -> None:
        self.parts = parts
        self._values = list(map(_fingerprint, parts.values()))

    def changed(self) -> list[Key]:
        pairs = zip(self.parts, self._values, map(_fingerprint, self.parts.values()))
        return [key for key, (summary, items), now in pairs if now[0] != summary or not _are_same(now[1], items)]


def _are_same(items: list[Any], others: list[Any]) -> bool:
    return len(items) == len(others) and all(map(operator.is_, items, others))


def _fingerprint(part: Part) -> tuple[Any, list[Any]]:
    """Return what must stay equal, and the objects that must stay the same."""
    thing = part.read()
    if not part.is_contents:
        return (repr(thing), []) if isinstance(thing, (int, float, str)) else (None, [thing])
    if isinstance(thing, torch.Tensor):
        with _private.ignoring_subclasses():
            return _private.version_of(thing), []
    if isinstance(thing, np.ndarray):
        return checksum(thing) if thing.nbytes <= _COMPARED_BYTES else None, []
    if not isinstance(thing, (list, dict, set, collections.deque)):
        return _private.batches_read(thing), []
    items = thing.values() if isinstance(thing, dict) else thing
    return len(thing), list(items) if len(thing) <= _COMPARED_ITEMS else []


class Sharing:
    """It must be made while the loop asks for its first result. `followed` returns what the tracer puts back itself."""

    def __init__(self, source: Any, followed: Callable[[], Collection[Key]]) -> None:
        self.followed = followed
        loops, of_source, known = list(_loops()), reach_of(source), followed()
        body = _reach_of_code((loop.frame, loop.body) for loop in loops)
        rest = _reach_of_code((loop.frame, loop.rest) for loop in loops)
        self.has_users_code = bool(loops) or of_source.has_users_code

        own = {key: part for key, part in of_source.parts.items() if key not in known}
        self._common = {key: body.parts[key] for key in own if key in body.parts}
        shared = [part for key, part in self._common.items() if body.may_write(key) or of_source.may_write(key)]
        shared += (rest.parts[key] for key in own if key in rest.parts and of_source.may_write(key))
        if not shared and isinstance(source, Iterator) and any(loop.rest for loop in loops):
            whole = _reach_of_code((loop.frame, names_of(loop.frame.f_code)) for loop in loops)
            if (id(source), None) not in whole.parts:  # so no later call can get the batches that were read ahead
                shared += (part for each in of_source.iterators if (part := whole.parts.get((id(each), None))))
        self.shared = min((part.path for part in shared), key=len, default="")

    @contextlib.contextmanager
    def unchanged_by(self, who: str, other: str) -> Iterator[None]:
        """Surround the body or a read of the source, while the source is ahead."""
        before = Fingerprint(self._common)
        yield
        if (changed := before.changed()) and (changed := [key for key in changed if key not in self.followed()]):
            cause = f"{who} changes {self._common[changed[0]].path}, which {other} uses, but the batches are read ahead"
            raise TranslationError(f"{users_line().quoted}: {cause}. {IN_PIECES}, with n = 1 if each batch matters")
