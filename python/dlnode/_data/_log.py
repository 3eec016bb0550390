"""The log of the batches that a run was fed, by which a restarted script shows that it gives the same ones again.

A line is JSON: the number of a batch, what its front end notes of it, and a checksum that also covers all batches
before it. So a reader can skip any line that is corrupt, or that belongs to batches which a later process has replaced.
"""

import contextlib
import json
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from dlnode._data._encoding import short_hash

_APPENDING = os.O_WRONLY | os.O_APPEND | os.O_CREAT | getattr(os, "O_NOFOLLOW", 0) | getattr(os, "O_BINARY", 0)


def read_batches(path: Path, root: str) -> tuple[list[Any], list[str]]:
    """Return the notes on the batches up to the first missing one, and their chain.

    That has the checksum before each batch and after the last. It begins with `root`.
    """
    notes, chain = list[Any](), [root]
    for number, note, checksum in linked_lines(path, chain):
        notes[number:], chain[number + 1 :] = [note], [checksum]
    return notes, chain


def note_batch(path: Path, before: str, number: int, note: Any) -> str:
    """Append a batch, which replaces any from its number on. Return the checksum after it, given that before it."""
    text, checksum = line(before, number, note)
    append(path, text)
    return checksum


def line(before: str, number: int, content: Any) -> tuple[str, str]:
    """Return a line, and its checksum. That is the hash of the JSON of the three arguments."""
    members = f"{number}, {json.dumps(content)}"
    checksum = short_hash(f"[{json.dumps(before)}, {members}]".encode())
    return f'\n[{members}, "{checksum}"]', checksum


def append(path: Path, lines: str) -> None:
    file, unwritten = os.open(path, _APPENDING, 0o666), lines.encode()
    try:
        while unwritten:
            unwritten = unwritten[os.write(file, unwritten) :]
    finally:
        os.close(file)


def linked_lines(path: Path, chain: list[str]) -> Iterator[tuple[int, Any, str]]:
    """Yield the number, the content and the checksum of each line that continues a chain at its number."""
    with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
        for text in file:
            try:
                number, content, checksum = json.loads(text)
            except (ValueError, TypeError):
                continue
            is_known = isinstance(number, int) and 0 <= number < len(chain)
            if is_known and checksum == line(chain[number], number, content)[1]:
                yield number, content, checksum
