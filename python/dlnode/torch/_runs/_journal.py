"""Records a call in the directory of its run, so that a restarted script can resume within it.

    call.json      the `Head`; it exists only while the call can be resumed
    call.batches   a line with the `Mark` of each batch that the feed has got
    call.results   a line with the values of each update that the nodes have reported
    call.packed    the packed results, whose `Extent` such a line also has

The lines are those of `_data._log`. The checksum of a result covers all batches up to it.
"""

import contextlib
import json
import os
import shutil
import time
from dataclasses import asdict, dataclass
from pathlib import Path

from dlnode._data import _log
from dlnode._data._results import Reported
from dlnode._json import Json
from dlnode._run._workspace import replace_file
from dlnode.torch._runs._identity import Fed, Identity, Mark, hash_of_json
from dlnode.torch._runs._packed import PACKED, Extent, PackedResults

HEAD, BATCHES, RESULTS = "call.json", "call.batches", "call.results"

_SYNC_SECONDS = 2.0


class CorruptError(ValueError):
    """A stored file is not as it was written."""


def write_checked(path: Path, fields: Json) -> None:
    replace_file(path, json.dumps(fields | {"checksum": hash_of_json(fields)}))


def read_checked(path: Path) -> Json:
    with contextlib.suppress(ValueError, TypeError):
        fields = dict(json.loads(path.read_bytes()))
        if fields.pop("checksum", None) == hash_of_json(fields):
            return fields
    raise CorruptError(f"{path} is corrupt")


@dataclass
class Head:
    """By which a script recognizes a call, and where that lies in its run."""

    identity: Identity
    epoch: int
    first_batch: int  # of the feed
    first_step: int
    places: list[int | None]  # the slot of each variable
    digests: list[str | None]  # of each slot at the start
    form: str  # a hash of that of the run
    room: int  # for the results of a batch
    seed: int | None
    lineage: str = ""  # recognizes the call if it has begun with values that only the nodes had

    @staticmethod
    def read(directory: Path) -> Head:
        fields = read_checked(directory / HEAD)
        return Head(Identity(**fields.pop("identity")), **fields)


class Journal:
    """Without a directory, it writes nothing."""

    def __init__(self, directory: Path | None, head: Head) -> None:
        self.directory, self.head = directory, head
        self.batches: list[Mark] = []  # that an earlier process has noted
        self.results: dict[int, list[float]] = {}  # by the number of batches up to their update's end
        self._data: dict[int, bytes | Extent] = {}  # the packed results of these, in memory or in the file
        self._packed = PackedResults(directory) if directory else None
        self.chain = [head.identity.key]  # a hash of the call up to each batch
        self.is_resumable = False
        self._synced_at = time.monotonic()
        self._owner = os.getpid()  # a fork leaves the files to that process

    @property
    def epoch(self) -> int:
        return self.head.epoch

    @property
    def first_step(self) -> int:
        return self.head.first_step

    @staticmethod
    def read(directory: Path, head: Head) -> Journal:
        journal = Journal(directory, head)
        marks, journal.chain = _log.read_batches(directory / BATCHES, head.identity.key)
        journal.batches = [Mark(*fields) for fields in marks]
        for end, content, _ in _log.linked_lines(directory / RESULTS, journal.chain):
            values, extent = (content[0], Extent(*content[1])) if isinstance(content[0], list) else (content, None)
            if not extent or PackedResults(directory).has(extent):
                journal.results[end], journal._data[end] = values, extent or b""
        return journal

    def clear(self) -> None:
        """Remove the lines of the previous call."""
        if self.directory:
            for name in BATCHES, RESULTS, PACKED:
                (self.directory / name).unlink(missing_ok=True)

    def make_resumable(self) -> None:
        if self.directory and self.head.identity.is_training:
            write_checked(self.directory / HEAD, asdict(self.head))
            self.is_resumable = True

    def forget_from(self, index: int) -> None:
        """Forget the batches that the feed has lost, since others may take their place."""
        del self.batches[index:], self.chain[index + 1 :]
        self.results = {end: values for end, values in self.results.items() if end <= index}

    def note_batch(self, index: int, mark: Mark) -> None:
        if self.directory:
            self.chain[index + 1 :] = [_log.note_batch(self.directory / BATCHES, self.chain[index], index, mark)]

    def require_batch(self, index: int, fed: Fed, code: str, same_data: bool) -> None:
        """Raise ValueError unless a batch may stand for the one that the interrupted call has had."""
        difference = fed.difference(self.batches[index], code == self.head.identity.code)
        restart = "To restart the call, delete that directory"
        if difference and not difference.is_in_data:
            cause = f"at batch {index}, the interrupted call in {self.directory} had {difference.what}"
            raise ValueError(f"{cause}. {restart}")
        if difference and not same_data:
            cause = f"batch {index} differs from the one that {self.directory} has trained on"
            raise ValueError(f"{cause}. To resume that call all the same, pass same_data=True. {restart}")

    def note_reported(self, updates: dict[int, Reported]) -> None:
        lines = []
        for end, (values, data) in updates.items():
            self.results[end], self._data[end] = values, data
            if self._packed and end < len(self.chain):
                extent = self._packed.append(data) if data else None
                if extent or not data:
                    self._data[end] = extent or b""
                    content = [values, extent] if extent else values
                    lines.append(_log.line(self.chain[end], end, content)[0])
        if self.directory:
            _log.append(self.directory / RESULTS, "".join(lines))

    def reported(self, end: int) -> Reported:
        data = self._data[end]
        if isinstance(data, Extent):
            assert self._packed, "it has the extent"
            data = self._packed.read(data)
        return Reported(self.results[end], data)

    def take(self, end: int) -> Reported:
        """Like `reported`, but frees the memory."""
        reported = self.reported(end)
        del self.results[end], self._data[end]
        return reported

    def known_results(self, pooled: int) -> int:
        """Return the number of batches up to the first update whose results it lacks."""
        end = 0
        while (following := min(end + pooled, len(self.batches))) > end and following in self.results:
            end = following
        return end

    def sync(self, only_if_due: bool = False) -> None:
        """Let the lines outlast a power failure, as the checkpoints do."""
        if self.directory and self.is_resumable:
            if not only_if_due or time.monotonic() - self._synced_at >= _SYNC_SECONDS:
                _sync_lines(self.directory)
                self._synced_at = time.monotonic()

    def copy_to(self, target: Path) -> None:
        assert self.directory and self._packed, "it has files"
        for name in BATCHES, RESULTS:
            shutil.copyfile(self.directory / name, target / name)
        self._packed.copy_to(target)
        _sync_lines(target)
        write_checked(target / HEAD, asdict(self.head))

    def end(self) -> None:
        """Let no script resume the call."""
        self.is_resumable = False
        if self.directory and os.getpid() == self._owner:
            (self.directory / HEAD).unlink(missing_ok=True)


def _sync_lines(directory: Path) -> None:
    for name in BATCHES, RESULTS, PACKED:
        with contextlib.suppress(FileNotFoundError), (directory / name).open("r+b") as file:
            os.fsync(file.fileno())
