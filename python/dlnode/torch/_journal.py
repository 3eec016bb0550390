"""Records the running call in the directory of its run, so that a restarted script can resume within it.

    call.json      by which the script recognizes the call, and where it lies in the run
    call.batches   the `Mark` of each batch that the feed has got
    call.results   a line of JSON with the values of each update that the nodes have reported
"""

import contextlib
import json
import os
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

from dlnode._data._blocks import Position
from dlnode._data._encoding import hash_of
from dlnode._run._workspace import replace_file
from dlnode.torch._updates import Update

_PART = 16  # bytes of each hash in a mark
_MARK = 2 * _PART + 1


class Mark(NamedTuple):
    """By this, a restarted script recognizes a batch."""

    data: bytes
    settings: bytes  # the numbers of Python that it brings, such as learning rates
    flags: bytes

    @staticmethod
    def of(part_hashes: bytes, settings: Any, flags: int) -> Mark:
        return Mark(hash_of([part_hashes])[:_PART], hash_of([repr(settings).encode()])[:_PART], bytes([flags]))

    @staticmethod
    def decode(stored: bytes) -> Mark:
        return Mark(stored[:_PART], stored[_PART:-1], stored[-1:])


@dataclass
class Journal:
    """Without a key, as for `evaluate`, it writes nothing."""

    run: Path
    key: str
    epoch: int
    first_batch: int  # of the feed
    first_step: int
    places: list[int]  # the slot of each variable
    seed: int | None
    first_data: str = ""  # the hash of the first batch

    batches: list[Mark] = field(default_factory=list)
    results: dict[int, list[float]] = field(default_factory=dict)  # by the number of batches up to their update's end

    @staticmethod
    def begin(run: Path, key: str, position: Position, places: list[int], seed: int | None) -> Journal:
        return Journal(run, key, position.epoch, position.batches, position.steps, places, seed)

    @staticmethod
    def read(run: Path) -> Journal | None:
        try:
            journal = Journal(run, **json.loads((run / "call.json").read_bytes()))
        except FileNotFoundError:
            return None
        with contextlib.suppress(FileNotFoundError):
            marks = (run / "call.batches").read_bytes()
            journal.batches = [Mark.decode(marks[end - _MARK : end]) for end in range(_MARK, len(marks) + 1, _MARK)]
            for line in (run / "call.results").read_bytes().splitlines():
                with contextlib.suppress(ValueError):  # a killed process has cut the line, so it is computed again
                    end, values = json.loads(line)
                    journal.results[end] = values
        return journal

    def began_with(self, update: Update) -> bool:
        return self.first_data == _data_hash(update)

    def note_first(self, update: Update) -> None:
        if self.key and not self.first_data:
            self.first_data = _data_hash(update)
            for name in "call.batches", "call.results":
                (self.run / name).unlink(missing_ok=True)
            fields = asdict(self)
            saved = {name: value for name, value in fields.items() if name not in ("run", "batches", "results")}
            replace_file(self.run / "call.json", json.dumps(saved))

    def note_batch(self, index: int, mark: Mark) -> None:
        self._write("call.batches", b"".join(mark), index * _MARK)

    def require_batch(self, index: int, mark: Mark, same_data: bool) -> None:
        """Raise ValueError unless a batch may stand for the one that the interrupted call has had."""
        if index >= len(self.batches):
            return
        had, restart = self.batches[index], "To restart the call, delete that directory"
        if mark.flags != had.flags:
            raise ValueError(f"the interrupted call in {self.run} had another number of batches. {restart}")
        if mark.settings != had.settings:
            cause = f"at batch {index}, the interrupted call in {self.run} had another learning rate or other number"
            raise ValueError(f"{cause}. {restart}")
        if mark.data != had.data and not same_data:
            cause = f"batch {index} differs from the one that {self.run} has trained on"
            raise ValueError(f"{cause}. To resume that call all the same, pass same_data=True. {restart}")

    def note_results(self, results: dict[int, list[float]]) -> None:
        self.results |= results
        self._write("call.results", "".join(f"\n{json.dumps(item)}" for item in results.items()).encode())

    def _write(self, name: str, data: bytes, offset: int | None = None) -> None:
        if self.key:
            flags = os.O_WRONLY | os.O_CREAT | getattr(os, "O_NOFOLLOW", 0) | getattr(os, "O_BINARY", 0)
            with os.fdopen(os.open(self.run / name, flags, 0o666), "wb") as file:
                file.seek(*((0, os.SEEK_END) if offset is None else (offset,)))
                file.write(data)

    def end(self) -> None:
        """Let no script resume the call."""
        self.key = ""
        (self.run / "call.json").unlink(missing_ok=True)


def _data_hash(update: Update) -> str:
    taken = update.batches[0]
    return hash_of([*map(taken.batch.array, taken.trace.tensors), repr(taken.numbers).encode()]).hex()
