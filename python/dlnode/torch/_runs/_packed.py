"""Stores the packed results of a call one after another in a file, so that the lines of its journal stay short."""

import os
import shutil
from pathlib import Path
from typing import NamedTuple

from dlnode._data._encoding import short_hash
from dlnode._messages import say
from dlnode._run._workspace import link_or_copy

PACKED = "call.packed"
_SHARE_OF_DISK = 8  # the file takes at most the inverse of this of the free space


class Extent(NamedTuple):
    """The place of the results of an update."""

    offset: int
    size: int
    digest: str


class PackedResults:
    def __init__(self, directory: Path) -> None:
        self.path = directory / PACKED
        self._is_full = False

    def append(self, data: bytes) -> Extent | None:
        """Return None if the disk has no room for them."""
        if self._is_full:
            return None
        flags = os.O_WRONLY | os.O_APPEND | os.O_CREAT | getattr(os, "O_NOFOLLOW", 0) | getattr(os, "O_BINARY", 0)
        with os.fdopen(os.open(self.path, flags, 0o666), "wb") as file:
            offset = file.seek(0, os.SEEK_END)
            self._is_full = offset + len(data) > shutil.disk_usage(self.path).free // _SHARE_OF_DISK
            if self._is_full:
                cause = f"the results of this call would fill the disk, so {self.path.parent} keeps no further ones"
                say(f"{cause}. A repeated script computes the call again, unless the step returns less")
                return None
            file.write(data)
        return Extent(offset, len(data), short_hash(data))

    def read(self, extent: Extent) -> bytes:
        with self.path.open("rb") as file:
            file.seek(extent.offset)
            return file.read(extent.size)

    def has(self, extent: Extent) -> bool:
        """Report whether some results are intact."""
        is_within = self.path.exists() and extent.offset + extent.size <= self.path.stat().st_size
        return is_within and short_hash(self.read(extent)) == extent.digest

    def copy_to(self, directory: Path) -> None:
        if self.path.exists():
            link_or_copy(self.path, directory / PACKED)
