"""Receives what the nodes report for a batch of a feed."""

import base64
import contextlib
import zlib
from pathlib import Path
from typing import NamedTuple

from dlnode._json import Json


class Reported(NamedTuple):
    values: list[float]  # the scalars of the job
    data: bytes = b""  # the elements of the results of the step, which may have any size

    @staticmethod
    def of(values: list[float | str], results: str | None) -> Reported:
        """Decode the JSON forms of both."""
        return Reported(list(map(float, values)), base64.b64decode(results or ""))


def take_reported(run: Path, log: Json) -> Reported | None:
    """Return the content of a batch's log, and delete its file. Return None if that file is missing or corrupt."""
    reported, name = Reported.of(log["values"], log.get("results")), log.get("results_file")
    if not name:
        return reported
    data = None
    for path in (run / "checkpoints" / "epoch-states" / "results").glob("[0-9]*"):
        with contextlib.suppress(FileNotFoundError, PermissionError):  # on Windows, another node may be replacing it
            if path.name == name:
                data = path.read_bytes()
            if path.name <= name:  # a slower node may have written an earlier one again
                path.unlink()
    is_intact = data is not None and name.endswith(f"-{zlib.crc32(data):08x}")
    return reported._replace(data=data) if data and is_intact else None
