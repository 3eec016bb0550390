"""Looks at the user's Python code, to tell which of its lines runs or has caused something."""

import ast
import dis
import functools
import inspect
import itertools
import linecache
import os
import re
import sys
import types
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

import torch

import dlnode
from dlnode._walk import is_installed

_TORCH, _DLNODE = (os.path.dirname(str(package.__file__)) + os.sep for package in (torch, dlnode))
_FRONT_ENDS = "transformers", "lightning"  # packages whose steps and objects are watched as those of any library
_OF_FRONT_ENDS = tuple(_DLNODE + name + os.sep for name in _FRONT_ENDS)
_TESTS_FOR_NAN = {"isnan", "isinf", "isfinite"}

_base_name = functools.cache(os.path.basename)


class Line(NamedTuple):
    file: str
    number: int

    def __str__(self) -> str:
        """Without the directory, since programs contain this."""
        return f"{_base_name(self.file)}:{self.number}"

    @property
    def quoted(self) -> str:
        text = linecache.getline(self.file, self.number).strip()
        return f"{self} `{text}`" if text else str(self)


def frames() -> Iterator[types.FrameType]:
    frame: types.FrameType | None = sys._getframe(1)
    while frame:
        yield frame
        frame = frame.f_back


def _line(frame: types.FrameType) -> Line:
    return Line(frame.f_code.co_filename, frame.f_lineno)


@functools.cache
def is_users(file: str) -> bool:
    return not is_installed(file) and not file.startswith(("<frozen", "<string>", "<eval_with_key>"))


def is_own_class(kind: type) -> bool:
    """Report whether the objects of a class belong to dlnode, and so are no state of a step."""
    package, _, inner = kind.__module__.partition(".")
    return package == "dlnode" and inner.partition(".")[0] not in _FRONT_ENDS


@functools.cache
def is_own_file(file: str) -> bool:
    return file.startswith(_DLNODE) and not file.startswith(_OF_FRONT_ENDS)


def is_own_code(code: types.CodeType) -> bool:
    return is_own_file(code.co_filename)


def users_line() -> Line:
    """Return the innermost running line that is in no installed package, or else the outermost one."""
    frame = sys._getframe(1)
    while not is_users(frame.f_code.co_filename) and (caller := frame.f_back):
        frame = caller
    return _line(frame)


class Place(NamedTuple):
    """Where a step does something: the user's line, and the one that does it, perhaps in a library."""

    users: Line
    acting: Line
    variables: dict[str, Any]  # the global ones of that line

    @staticmethod
    def here() -> Place:
        own = _DLNODE, os.path.join(_TORCH, "overrides"), os.path.join(_TORCH, "_"), os.path.join(_TORCH, "utils", "_")
        acting = next(frame for frame in frames() if not frame.f_code.co_filename.startswith(own))
        return Place(users_line(), _line(acting), acting.f_globals)

    def __str__(self) -> str:
        return self.users.quoted + ("" if self.acting == self.users else f" (in {self.acting.quoted})")

    @property
    def converting_module(self) -> dict[str, Any] | None:
        """The global variables of the acting line, if that calls `float` or `int`."""
        return self.variables if re.search(r"(?<![\w.])(float|int)\(", linecache.getline(*self.acting)) else None

    @property
    def is_check(self) -> bool:
        """Whether the acting line only makes sure that all is well: it asserts, raises an error or tests for NaN."""
        try:
            tree = ast.parse("".join(linecache.getlines(self.acting.file)))
        except SyntaxError:  # as for a cell of a notebook with its magic commands
            return False
        statements = (node for node in ast.walk(tree) if isinstance(node, (ast.Assert, ast.If)))
        return any(_is_check(statement, self.acting.number) for statement in statements)


def _is_check(statement: ast.Assert | ast.If, line: int) -> bool:
    if not statement.lineno <= line <= (statement.test.end_lineno or 0):
        return False
    if isinstance(statement, ast.Assert) or isinstance(statement.body[-1], ast.Raise):
        return True
    names = (getattr(node, "attr", None) or getattr(node, "id", None) for node in ast.walk(statement.test))
    return not _TESTS_FOR_NAN.isdisjoint(names)


def line_of(path: str, codes: Iterable[types.CodeType], step: Any) -> str:
    """Return a line of some code that is likely to change the place with a path, or else the first one of a step."""
    words = [word for word in re.findall(r"[A-Za-z_]\w*", path) if word not in ("self", "the", "of", "length")]
    own = sorted((code for code in codes if is_users(code.co_filename)), key=lambda code: code.co_firstlineno)
    instructions = [(code, one) for code in own for one in dis.get_instructions(code)]
    for word, verb in itertools.product(reversed(words), ("STORE", "LOAD")):
        for code, one in instructions:
            if one.argval == word and one.opname.startswith(verb):
                starts = (line for offset, line in dis.findlinestarts(code) if offset <= one.offset and line)
                return Line(code.co_filename, [code.co_firstlineno, *starts][-1]).quoted
    first = getattr(inspect.unwrap(step), "__code__", None)
    return (Line(first.co_filename, first.co_firstlineno) if first else users_line()).quoted
