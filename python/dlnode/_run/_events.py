"""Trains a run, and gives what happens as an iterator of events. Epochs count from 1, as in the job.

docs/reference/metrics.md describes the reports from which the events come.
"""

import collections
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

from dlnode._json import Json
from dlnode._run import _checkpoints
from dlnode._run._process import Placement, Training

# The kinds of messages that matter for local nodes too.
_NEWS = "device", "joined", "left", "noise", "resume", "standby", "waiting"


class Message(NamedTuple):
    text: str
    is_warning: bool
    is_news: bool  # whether it deserves a line beside a progress bar


class Progress(NamedTuple):
    report: Json


class BatchLogs(NamedTuple):
    logs: list[Json]


class Epoch(NamedTuple):
    """An epoch has ended."""

    report: Json


class EpochState(NamedTuple):
    """The job has kept the state at the end of an epoch. Training waits until the directory is moved or deleted."""

    path: Path


class End(NamedTuple):
    """The nodes have finished, or were stopped."""

    is_finished: bool
    reported_checkpoint: str
    model_sha256: str

    @property
    def checkpoint(self) -> Path | None:
        """The directory of the last state, relative to the run."""
        return _checkpoints.within_run(self.reported_checkpoint) if self.reported_checkpoint else None


type Event = Message | Progress | BatchLogs | Epoch | EpochState | End


class Events:
    """The events of a run, which trains until this is closed.

    With `has_batch_logs`, the state of an epoch is held back until the logs of all its batches were given.
    `cache` replaces the user's directory of decoded data.
    """

    def __init__(
        self,
        run: Path,
        placement: Placement,
        has_batch_logs: bool = False,
        cache: Path | None = None,
        client: str = "python",
    ) -> None:
        self._run, self._is_remote, self.has_batch_logs = run, placement.is_remote, has_batch_logs
        self._training = Training(run, placement, cache, client)
        self._states: collections.deque[Path] = collections.deque()  # that are held back
        self._epoch = self._version = 0  # the latest ones up to which the nodes have sent the logs of the batches
        self._has_ended = False

    @property
    def has_exited(self) -> bool:
        return self._training.has_exited

    def read(self, work: Callable[[], bool] | None = None) -> Iterator[Event]:
        """Yield the unread events. Raise ProgramError if the program fails.

        While there is none, it calls `work`, which does a little and reports whether there was anything to do.
        """
        for kind, report in self._training.reports(work):
            event = self._event(kind, report)
            while self._states and self._is_due(self._states[0]):
                if (state := self._states.popleft()).exists():  # otherwise it was reported twice
                    yield EpochState(state)
            if event:
                yield event

    def _event(self, kind: str, report: Json) -> Event | None:
        if kind == "event":
            return Message(report["text"], report["level"] == "warn", self._is_remote or report["kind"] in _NEWS)
        if kind == "progress":
            self._version = max(self._version, report["transition"])
            return Progress(report)
        if kind == "batches":
            return BatchLogs(report["logs"])
        if kind == "epoch":
            self._epoch = report["epoch"]
            return Epoch(report)
        if kind == "epoch_state":
            self._states.append(self._run / _checkpoints.within_run(report["dir"]))
        if kind == "result":
            self._has_ended = True
            return End(bool(report.get("finished")), report.get("checkpoint") or "", report.get("model_sha256", ""))
        return None

    def _is_due(self, state: Path) -> bool:
        """Report whether the logs of all batches before the state of an epoch have arrived, or never will."""
        if not self.has_batch_logs or self._has_ended or not state.exists():
            return True
        manifest = _checkpoints.manifest(state)
        return bool(self._epoch >= manifest["epoch"] or self._version >= manifest["transition"])

    def stop(self, show: Callable[[Message], None]) -> End | None:
        """Ask the nodes to save their state and end, and wait for that. Only messages are shown meanwhile."""
        self._training.stop()
        end = None
        for kind, report in self._training.reports():
            event = self._event(kind, report)
            if isinstance(event, Message):
                show(event)
            elif isinstance(event, End):
                end = event
        return end

    def close(self) -> None:
        """End the local nodes, or detach from remote ones."""
        self._training.close()
