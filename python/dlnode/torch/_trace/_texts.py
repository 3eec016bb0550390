"""Finds out whether a step reads a text of its batch, such as a file name. Only then does the text select a trace."""

import weakref
from collections.abc import Collection
from typing import Any, NoReturn

from dlnode.torch._trace._dry import GivenUp

_OPERATORS = """
    eq ne lt le gt ge hash bool len iter reversed getitem contains add radd mul rmul mod rmod
    str repr format int float complex index fspath sizeof dir
""".split()


class Texts:
    """Hides the texts with some indices from one recording."""

    def __init__(self, hidden: Collection[int]) -> None:
        self.hidden = hidden
        self.read: set[int] = set()  # those of them that the step has asked for
        self._count = 0
        self._stand_ins: dict[int, weakref.ref[Any]] = {}

    def next(self, text: str) -> Any:
        """Return what the step gets for the next text of its batch."""
        index, self._count = self._count, self._count + 1
        if index not in self.hidden:
            return text
        stand_in = _Text(self, index)
        self._stand_ins[index] = weakref.ref(stand_in)
        return stand_in

    def require_unread(self) -> None:
        """Call this once the batch is gone. A text that is still there has been returned or kept."""
        self.read.update(index for index, stand_in in self._stand_ins.items() if stand_in() is not None)
        if self.read:
            raise GivenUp


class _Text:
    """It passes a test for the type `str`, which tells nothing of its value."""

    def __init__(self, texts: Texts, index: int) -> None:
        self._source = texts, index

    def __getattribute__(self, name: str) -> Any:
        if name == "__class__":
            return str
        if not hasattr(str, name):
            raise AttributeError(f"'str' object has no attribute {name!r}")
        _give_up(self)


def _give_up(text: _Text, *_: Any) -> NoReturn:
    texts, index = object.__getattribute__(text, "_source")
    texts.read.add(index)
    raise GivenUp


for _name in _OPERATORS:
    setattr(_Text, f"__{_name}__", _give_up)
