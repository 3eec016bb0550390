"""What a cluster knows from its earlier traces. It saves traces and checks, and changes no program."""

import collections
import contextlib
import threading
import warnings
import weakref
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from dlnode._messages import say
from dlnode._refusals import DifferenceWarning
from dlnode.torch._trace._code import users_line
from dlnode.torch._trace._kept import Family

_FIRST_AUDIT = 256  # results of a cluster; the interval then doubles
_LONG_SECONDS = 10.0  # after which the user learns what dlnode is doing


@dataclass
class Experience:
    directory: Callable[[], Path]  # for the files of a check
    digests: set[str] = field(default_factory=set)
    trusted: set[str] = field(default_factory=set)  # the structures of those that two calls of a step have given
    verified: set[str] = field(default_factory=set)  # the structures of those that have equalled a plain call
    steady: set[str] = field(default_factory=set)  # the digests of those that have followed themselves
    obstacles: set[str] = field(default_factory=set)  # that one call has had, which may have imported a module
    checked: set[str] = field(default_factory=set)  # the origins of operations
    plain: collections.Counter[str] = field(default_factory=collections.Counter)  # the plain calls for each digest
    dry_attempts: dict[int, int] = field(default_factory=dict)  # that may still fail, for each costly step
    families: list[Family] = field(default_factory=list)  # the traces of earlier calls, the latest last
    results: int = 0  # that all loops have got
    next_audit: int = _FIRST_AUDIT  # the number of those after which the step is traced again
    written_batches: weakref.WeakKeyDictionary[Any, set[Any]] = field(default_factory=weakref.WeakKeyDictionary)
    warned: set[str] = field(default_factory=set)
    has_advised: bool = False  # on the speed of the source

    def say_once(self, text: str) -> None:
        if text not in self.warned:
            self.warned.add(text)
            say(text)

    def warn_once(self, text: str) -> None:
        if text not in self.warned:
            self.warned.add(text)
            warnings.warn_explicit(text, DifferenceWarning, *users_line())

    @contextlib.contextmanager
    def saying_if_long(self, text: str) -> Iterator[None]:
        """Say what a block does, once it has taken some seconds."""
        timer = threading.Timer(_LONG_SECONDS, self.say_once, [text])
        timer.start()
        try:
            yield
        finally:
            timer.cancel()
            timer.join()
