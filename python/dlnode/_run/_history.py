"""Keeps the history of a run whose epoch states have only their own epochs, as with `checkpoint.short_history`."""

import contextlib
import json
import os
from pathlib import Path

from dlnode._json import Json
from dlnode._run import _checkpoints


class EpochFile:
    """A file with a line of JSON for some epochs. A later line for an epoch replaces the earlier ones."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.epochs: dict[int, Json] = {}
        for line in path.read_bytes().splitlines() if path.exists() else ():
            with contextlib.suppress(ValueError):  # a killed process has cut the line, so its epoch is shown again
                entry = json.loads(line)
                self.epochs[entry["epoch"]] = entry

    def append(self, entry: Json) -> None:
        flags = os.O_WRONLY | os.O_APPEND | os.O_CREAT | getattr(os, "O_NOFOLLOW", 0)
        with os.fdopen(os.open(self.path, flags, 0o666), "w", encoding="utf-8") as file:
            file.write("\n" + json.dumps(entry))
            file.flush()
            os.fsync(file.fileno())
        self.epochs[entry["epoch"]] = entry


class History:
    """Epochs count from 1, as in the job."""

    def __init__(self, run: Path) -> None:
        self.file = EpochFile(run / "history.jsonl")

    def keep(self, state: Path) -> None:
        """Store the epochs of a state, before that is removed."""
        for entry in _checkpoints.meta(state)["history"]:
            if entry["epoch"] not in self.file.epochs:
                self.file.append(entry)

    def of(self, meta: Json) -> list[Json]:
        """Return all epochs up to a checkpoint or a state."""
        recent: list[Json] = meta["history"] or []
        return [self.file.epochs[epoch] for epoch in range(1, recent[0]["epoch"] if recent else 1)] + recent
