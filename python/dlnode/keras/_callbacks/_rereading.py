"""Keeps a checksum of each batch that a run is fed, so that a source can prove that it gives the same batches again."""

import contextlib
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO

from dlnode._data._feeder import Feeder
from dlnode._refusals import TranslationError

_BYTES = 4  # of a checksum

_OTHER_DATA = (
    "{}: it begins as in {}, but does not give the batches of that run again. "
    "To continue that run on this data, pass same_data=True. To begin a new one, choose another dir"
)


class Rereading:
    """It observes the batches that a feeder reads."""

    def __init__(self, feeder: Feeder, run: Path) -> None:
        given = {"x": feeder.training, "validation_data": feeder.validation}
        self.sources = {name: _Checksums(run / f"{name}.checksums") for name, source in given.items() if source}
        self.run, self.training = run, self.sources.get("x")
        feeder.note_batch = lambda name, digest: self.sources[name].note(digest[:_BYTES])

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

    def __init__(self, path: Path) -> None:
        self.path = path
        self.known = path.read_bytes() if path.exists() else b""
        self.needed = len(self.known) // _BYTES  # the number of batches that must be the known ones
        self.count = 0  # of the batches that were read
        self.differs = False  # whether one of the needed batches was another
        self.file: BinaryIO | None = None

    @contextlib.contextmanager
    def recording(self) -> Iterator[None]:
        """Within a block, store the checksums of the batches that follow the needed ones."""
        with self.path.open("ab", buffering=0) as self.file:
            self.file.truncate(min(len(self.known), self.needed * _BYTES))
            yield
        self.file = None

    def note(self, checksum: bytes) -> None:
        if self.count < self.needed:
            self.differs |= not self.known.startswith(checksum, self.count * _BYTES)
        elif self.file:
            self.file.write(checksum)
        self.count += 1
