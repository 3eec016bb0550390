"""Keeps a checksum of each batch that a run is fed, so that a source can prove that it gives the same batches again."""

import contextlib
from collections.abc import Iterator
from pathlib import Path

from dlnode._data import _log
from dlnode._data._feeder import Feeder
from dlnode._refusals import TranslationError
from dlnode._run._workspace import replace_file

_BYTES = 4  # of a checksum
_ROOT = "keras"  # of the chain of a log

_OTHER_DATA = (
    "{}: it begins as in {}, but does not give the batches of that run again. "
    "To continue that run on this data, pass same_data=True. To begin a new one, choose another dir"
)


class Rereading:
    """It observes the batches that a feeder reads."""

    def __init__(self, feeder: Feeder, run: Path) -> None:
        given = {"x": feeder.training, "validation_data": feeder.validation}
        self.sources = {name: _Checksums(run, name) for name, source in given.items() if source}
        self.run, self.training = run, self.sources.get("x")
        feeder.note_batch = lambda name, digest: self.sources[name].note(digest[:_BYTES].hex())

    def expect(self, steps: int) -> None:
        """Set the number of training batches that the run has had. Any later ones may have been mended."""
        if self.training:
            self.training.needed = steps

    @contextlib.contextmanager
    def recording(self) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            for source in self.sources.values():
                stack.enter_context(source.recording())
            yield

    def read_known(self, feeder: Feeder) -> None:
        """Let an open feeder read the sources up to its position."""
        at = feeder.position
        feeder.open_epoch = at.epoch if at.in_epoch or at.is_validating else at.epoch - 1
        while self._is_pending() and next(feeder.items, False):
            pass
        if feeder.error:
            raise feeder.error

    def _is_pending(self) -> bool:
        sources = self.sources.values()
        return any(source.count < source.needed for source in sources) and not any(s.differs for s in sources)

    def other_source(self) -> str:
        """Return the name of a source that has not given the batches that were expected, or an empty text."""
        names = (name for name, source in self.sources.items() if source.differs)
        return next(names, "x" if self.training and self.training.count < self.training.needed else "")

    def require_same(self) -> None:
        if name := self.other_source():
            raise TranslationError(_OTHER_DATA.format(name, self.run))


class _Checksums:
    """Those of the batches of one source."""

    def __init__(self, run: Path, name: str) -> None:
        self.path = run / f"{name}.batches"
        _convert(run / f"{name}.checksums", self.path)
        self.known, self.chain = _log.read_batches(self.path, _ROOT)
        self.needed = len(self.known)  # the number of batches that must be the known ones
        self.count = 0  # of the batches that were read
        self.differs = False  # whether one of the needed batches was another
        self.latest: str | None = None  # the end of the log's chain, while batches are added to it

    @contextlib.contextmanager
    def recording(self) -> Iterator[None]:
        """Within a block, store the checksums of the batches that follow the needed ones, unless the log has a gap."""
        self.latest = self.chain[self.needed] if self.needed < len(self.chain) else None
        yield
        self.latest = None

    def note(self, checksum: str) -> None:
        if self.count < self.needed:
            self.differs |= self.known[self.count : self.count + 1] != [checksum]
        elif self.latest:
            self.latest = _log.note_batch(self.path, self.latest, self.count, checksum)
        self.count += 1


def _convert(old: Path, log: Path) -> None:
    """Release 785c273 has stored the bytes of one checksum after another."""
    if not old.exists():
        return
    data, latest, lines = old.read_bytes(), _ROOT, []
    for number in range(len(data) // _BYTES):
        text, latest = _log.line(latest, number, data[number * _BYTES : (number + 1) * _BYTES].hex())
        lines.append(text)
    replace_file(log, "".join(lines))
    old.unlink()
