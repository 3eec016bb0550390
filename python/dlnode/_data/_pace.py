"""Says whether the feed is the bound of the nodes, and what would help."""

from collections.abc import Sized
from typing import NamedTuple, Protocol

from dlnode._data._blocks import Writer
from dlnode._json import Json

_LEAST_SECONDS = 5  # of training and waiting, before the rates mean something
_LEAST_WAIT = 0.25  # the fraction of the time from which the feed counts as the bound
_NEARLY = 1.25  # a source that is at most so many times as fast as the feed is its bound


class Feeder(Protocol):
    """What the writer of a feed knows of its own speed. The class in _feeder describes these."""

    samples: int
    seconds: float
    tracing_seconds: float
    has_been_full: bool
    last_step: int | None

    @property
    def programs(self) -> Sized: ...

    @property
    def writer(self) -> Writer | None: ...

    @property
    def has_lacked_space(self) -> bool: ...


class Remedies(NamedTuple):
    """The advice in the terms of a front end."""

    for_reading: str
    for_scaling: str
    for_other_work: str  # that Python does beside reading


class Pace:
    """Compares the speeds of the nodes and of Python, since the nodes have begun to train on this process's batches."""

    def __init__(self, feeder: Feeder, is_remote: bool, remedies: Remedies) -> None:
        self.feeder, self.is_remote, self.remedies = feeder, is_remote, remedies
        self.first: Json | None = None  # the progress report with which the comparison begins
        self.generation = self.view_step = 0  # of the latest view, and the step at which it was first reported
        self.has_advised = False

    def advice(self, progress: Json, first_step: int) -> str | None:
        """Return a message if a progress report is the first to show that the nodes wait much.

        An earlier process has written the batches before `first_step`.
        """
        if self.has_advised or not progress.get("feed") or progress["step"] <= first_step:
            return None
        if self.feeder.has_lacked_space:  # that wait is part of all rates
            return None
        if progress["generation"] != self.generation:  # a wait for a lost node says nothing about the data
            self.generation, self.first, self.view_step = progress["generation"], None, progress["step"]
        if progress["step"] <= self.view_step:
            return None
        first = self.first
        if not first or first["node"] != progress["node"] or first["feed"]["samples"] > progress["feed"]["samples"]:
            self.first = first = progress
        names = "samples", "seconds", "waited_seconds", "copy_seconds"
        samples, training, waiting, copying = (progress["feed"][name] - first["feed"][name] for name in names)
        seconds = training + waiting
        if not samples or waiting < _LEAST_WAIT * seconds or seconds < _LEAST_SECONDS:
            return None
        self.has_advised = True
        cause = self._cause(delivered=samples / seconds, is_copying=copying > waiting / 2)
        could = f"they could train on {samples / training:,.0f} samples/s"
        return f"the nodes wait for data {waiting / seconds:.0%} of the time: {could}, but {cause}"

    def _cause(self, delivered: float, is_copying: bool) -> str:
        """`is_copying` says that the nodes mostly wait for batches that Python has written already."""
        feeder = self.feeder
        is_tracing = feeder.tracing_seconds > feeder.seconds and feeder.samples < 2 * delivered * feeder.tracing_seconds
        if is_tracing and len(feeder.programs) > 1:
            cost = f"{feeder.tracing_seconds:,.0f} s for {len(feeder.programs)} shapes so far"
            return f"Python traces a step for each new shape of a batch ({cost}). Fewer shapes shorten that time"
        read = feeder.samples / feeder.seconds
        if read < (_NEARLY if is_copying else 2) * delivered:
            return f"Python reads {read:,.0f}. {self.remedies.for_reading}"
        has_floats = feeder.writer and 2 * feeder.writer.image_bytes > feeder.writer.bytes  # mostly images of these
        if is_copying and self.is_remote:
            other = ", or yield pixels of at most 256 levels, which take a byte each" if has_floats else ""
            return f"the link from Python carries {delivered:,.0f}. Run Python closer to the machines{other}"
        if is_copying:
            other = f", or yield uint8 images and {self.remedies.for_scaling}" if has_floats else ""
            return f"they read and verify {delivered:,.0f}. Free some CPU cores{other}"
        if feeder.last_step is not None:
            return f"get {delivered:,.0f}, since the feed waits for the callbacks for batches. Use larger batches"
        rates = f"get {delivered:,.0f}, although Python reads {read:,.0f}"
        if feeder.has_been_full:
            return f"{rates}, since the feed waits for the disk. Pass dir= with a directory on a faster disk"
        remedy = f"{self.remedies.for_other_work}, or free some CPU cores"
        return f"{rates}. Python gets too little time for that, so {remedy}"
