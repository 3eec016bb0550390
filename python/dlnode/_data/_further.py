"""Keeps the programs that fed batches bring, so that a shape that recurs is not traced again."""

import collections
from collections.abc import Callable, Hashable

_MOST_BYTES = 64 << 20  # of the compressed programs; a few thousand for a small model


class Programs:
    """It drops the least recently used ones, since data such as shuffled graphs has a new shape in most batches."""

    def __init__(self) -> None:
        self.texts: collections.OrderedDict[Hashable, bytes] = collections.OrderedDict()
        self.bytes = 0

    def get(self, form: Hashable, trace: Callable[[], bytes]) -> bytes:
        """Return the program for a form of batches, and trace it unless it is kept."""
        if form in self.texts:
            self.texts.move_to_end(form)
            return self.texts[form]
        text = trace()
        self.bytes += len(text)
        while self.texts and self.bytes > _MOST_BYTES:
            self.bytes -= len(self.texts.popitem(last=False)[1])
        self.texts[form] = text
        return text
