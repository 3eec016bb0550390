"""Notes what the hooks between two epochs change in fed data, since a resumed fit does not call those hooks again."""

import contextlib
from collections.abc import Iterator
from pathlib import Path

from dlnode._fingerprint import changeable_values
from dlnode._run._history import EpochFile
from dlnode.keras._arguments import Request

_MISSING = (
    "callbacks have changed {} before epoch {}, and a resumed fit does not call their earlier hooks again. "
    "Derive it from the number of the epoch in on_epoch_begin. To resume without that change, pass same_data=True"
)


class FedChanges:
    """Epochs count from 1, as in the job. `changed` has the values that hooks have left in this fit, by their paths."""

    def __init__(self, request: Request, run: Path, changed: dict[str, str]) -> None:
        self.request, self.changed = request, changed
        self.file = EpochFile(run / "fed-changes.jsonl")
        self.left = self._values()  # as the hooks have last left them
        self.cursors: set[str] = set()  # the paths that reading changes, so also a callback that only reads

    def _values(self) -> dict[str, str]:
        callbacks = self.request.callbacks
        fed = [data for data in self.request.data if data.is_fed and callbacks.has_custom_code]
        sources = {data.name: data.given.x if data.given.y is None else data.given for data in fed}
        parts = ((name, changeable_values(source, callbacks.observers)) for name, source in sources.items())
        return {name + path: value for name, values in parts for path, value in values.items()}

    @contextlib.contextmanager
    def noting(self, epoch: int, is_observed: bool) -> Iterator[None]:
        """Record the changes of a block that ends an epoch and begins the next one."""
        if not is_observed:
            yield
            return
        before = self._values()
        self.cursors.update(_differences(self.left, before))
        yield
        self.left = self._values()
        self.changed.update(_differences(before, self.left))
        for path in self.cursors:
            self.changed.pop(path, None)
        if self.left and self.changed:
            self.file.append({"epoch": epoch, "changed": dict(self.changed)})

    def require_repeated(self, epoch: int) -> None:
        """Raise an error unless the data is as the hooks had left it when an epoch began in an earlier process."""
        self.left = self._values()
        wanted = self.file.epochs.get(epoch - 1, {}).get("changed")
        if not wanted or self.request.same_data:
            return
        self.changed.update(wanted)
        if missing := [path for path, value in wanted.items() if self.left.get(path) != value]:
            raise RuntimeError(_MISSING.format(missing[0], self.request.epochs.numbers[epoch - 1] + 1))


def _differences(before: dict[str, str], after: dict[str, str]) -> dict[str, str]:
    return {path: value for path, value in after.items() if before.get(path, value) != value}
