"""Says whether the nodes mostly wait for their feed, and what would help."""

from __future__ import annotations

from dlnode._data._feeder import Feeder
from dlnode._json import Json

_LEAST_SECONDS = 5  # of training and waiting, before the rates mean something


class Pace:
    """Compares the speeds of the nodes and of Python, since the nodes have begun to train on this process's batches."""

    def __init__(self, feeder: Feeder, is_remote: bool) -> None:
        self.feeder, self.is_remote = feeder, is_remote
        self.first: Json | None = None  # the progress report with which the comparison begins
        self.generation = self.view_step = 0  # of the latest view, and the step at which it was first reported
        self.has_advised = False

    def advice(self, progress: Json) -> str | None:
        """Return a message if a progress report is the first to show that the nodes mostly wait."""
        if self.has_advised or not progress.get("feed") or progress["step"] <= self.feeder.position.steps:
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
        names = "samples", "seconds", "waited_seconds"
        samples, training, waiting = (progress["feed"][name] - first["feed"][name] for name in names)
        if not samples or waiting <= training or training + waiting < _LEAST_SECONDS:
            return None
        self.has_advised = True
        cause = self._cause(delivered=samples / (training + waiting))
        return f"the nodes mostly wait for data: they could train on {samples / training:,.0f} samples/s, but {cause}"

    def _cause(self, delivered: float) -> str:
        feeder = self.feeder
        if feeder.tracing_seconds > feeder.seconds and feeder.samples < 2 * delivered * feeder.tracing_seconds:
            cost = f"{feeder.tracing_seconds:,.0f} s for {len(feeder.programs)} shapes so far"
            return f"Python traces a step for each new shape of a batch ({cost}). Fewer shapes shorten that time"
        read = feeder.samples / feeder.seconds
        if read < 2 * delivered:
            remedy = "Read in parallel (workers= of a PyDataset, num_parallel_calls= of map), cache what is not random"
            return f"Python reads {read:,.0f}. {remedy}, or augment with layers such as RandomFlip"
        if self.is_remote and (feeder.last_step is None or feeder.written.steps < feeder.last_step):
            megabytes = delivered * feeder.bytes / feeder.samples / 1e6
            remedy = "Run Python closer to the machines, or yield uint8 images and scale them with a Rescaling layer"
            return f"the link from Python carries {delivered:,.0f} ({megabytes:,.1f} MB/s). {remedy}"
        if feeder.last_step is not None:
            return f"get {delivered:,.0f}, since the feed waits for the callbacks for batches. Use larger batches"
        rates = f"get {delivered:,.0f}, although Python reads {read:,.0f}"
        if feeder.has_been_full:
            return f"{rates}, since the feed waits for checkpoints. Pass dir= with a directory on a faster disk"
        return f"{rates}. Python gets too little time for that, so speed up its callbacks, or free some CPU cores"
