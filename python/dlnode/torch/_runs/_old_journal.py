"""Reads the journal of a call that release 785c273 has left.

    call.json      a key, which depends on the tracer of that release, and where the call lies in its run
    call.batches   for each batch, 16 bytes of a hash of its arrays, 16 of one of its settings, and a byte of flags
    call.results   a line of JSON for each update

So nothing in it identifies the call for a later tracer. It is recognized by the results of its first updates instead.
"""

import contextlib
import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import numpy as np

from dlnode._data import _blocks, _encoding
from dlnode._data._results import Reported
from dlnode._json import Json
from dlnode._run._workspace import Run
from dlnode.torch._runs._identity import Identity, Mark, encode_numbers, hash_of_json
from dlnode.torch._runs._journal import BATCHES, HEAD, RESULTS, Head, Journal
from dlnode.torch._runs._slots import Form, Slot
from dlnode.torch._trace._steps import Variable

_FIELDS = {"key", "epoch", "first_batch", "first_step", "places", "seed", "first_data"}
_PART = 16
_MARK = 2 * _PART + 1

COMPARED_UPDATES = 3
_FIRST_TOLERANCE, _LATER_TOLERANCE = 2e-6, 1e-3  # the results of the first update depend on no gradient
_QUANTIZED_TOLERANCE = 0.05  # of the later ones, since the nodes now round the gradients in another way


class OldJournal:
    def __init__(self, run: Run, fields: Json) -> None:
        self.run, self.fields, self.form = run, fields, Form.from_json(run.given or {})
        self.results: dict[int, list[float]] = {}
        with contextlib.suppress(FileNotFoundError):
            for line in (run.path / RESULTS).read_bytes().splitlines():
                with contextlib.suppress(ValueError):  # a killed process has cut the line, so it is computed again
                    end, values = json.loads(line)
                    self.results[end] = values

    @staticmethod
    def read(run: Run) -> OldJournal | None:
        with contextlib.suppress(FileNotFoundError, ValueError, TypeError):
            if (fields := dict(json.loads((run.path / HEAD).read_bytes()))).keys() == _FIELDS:
                return OldJournal(run, fields)
        return None

    def places(self, variables: Sequence[Variable]) -> list[int | None]:
        """Return the slot of each variable, by its path or else by its place in the call."""
        slots, stored = self.form.slots, self.fields["places"]
        by_path = {(slots[index].path, *slots[index][2:]): index for index in stored}
        found = [by_path.get((variable.path, *Slot.of(variable)[2:])) for variable in variables]
        has_same_types = [slots[index][2:] for index in stored] == [Slot.of(variable)[2:] for variable in variables]
        return list(stored) if None in found and has_same_types else found

    def agrees_with(self, results: dict[int, list[float]], room: int) -> bool:
        """Report whether it has the results that the present code gives for the first updates."""
        known = [end for end in results if end in self.results]
        if not known or known[0] != min(results):
            return False
        width = min(room, self.form.room)
        stored = np.array([self.results[end] for end in known]).reshape(len(known), -1, self.form.room)[..., 1:width]
        present = np.array([results[end] for end in known]).reshape(len(known), -1, room)[..., 1:width]
        later = _QUANTIZED_TOLERANCE if self.form.numerics[1] else _LATER_TOLERANCE
        return (
            bool(np.any(stored[0] % 1))  # counts alone would say little
            and np.allclose(present[0], stored[0], _FIRST_TOLERANCE, 0, equal_nan=True)
            and np.allclose(present, stored, later, _FIRST_TOLERANCE, equal_nan=True)
        )

    def convert(
        self, identity: Identity, places: list[int | None], numbers: Sequence[Any], with_formulas: Sequence[bool]
    ) -> Head:
        """Write it in the present format. `numbers` has the arrays that the present tracer adds to a batch.

        That release had no formulas. It fed their operands, such as a learning rate, in place of their results.
        `with_formulas` says which of the first batches have any now. Its last element stands for all later ones.
        """
        fields, form = self.fields, self.form
        digests: list[str | None] = [None] * len(form.slots)
        where = fields["epoch"], fields["first_batch"], fields["first_step"]
        head = Head(identity, *where, places, digests, hash_of_json(self.run.given), form.room, fields["seed"])
        kept = _kept_batches(self.run.path)
        sizes = {tuple(x.size for x in vectors) for vectors in kept.values()}
        is_comparable = not sizes or tuple(x.size for x in numbers) in sizes

        journal, marks = Journal(self.run.path, head), (self.run.path / BATCHES).read_bytes()
        for index in range(len(marks) // _MARK):
            mark, vectors = marks[index * _MARK :][:_MARK], kept.get(head.first_batch + index)
            has_formulas = with_formulas[min(index, len(with_formulas) - 1)]
            data = mark[:_PART].hex() if vectors or is_comparable and not has_formulas else ""
            stored = encode_numbers(vectors) if vectors else None
            present = Mark(data, form.part, stored, "", "", "", mark[-1], has_other_numbers=has_formulas)
            journal.note_batch(index, present)
        journal.note_reported({end: Reported(values) for end, values in self.results.items()})
        journal.make_resumable()  # the lines above follow the old ones, so an interruption before this loses nothing
        return head


def _kept_batches(run: Path) -> dict[int, list[Any]]:
    """Return the numbers and the key of each batch that the feed still has."""
    kept = {}
    for path in _blocks.directory(run).glob("[0-9]*.block"):
        with contextlib.suppress(ValueError):  # the writer deletes a corrupt block
            for batch in _encoding.decode(path.read_bytes(), []):
                if batch.vectors and batch.vectors[-1].dtype in ("float64", "uint64"):
                    count = 2 if batch.vectors[-1].dtype == "uint64" else 1
                    kept[batch.number] = [vector.copy() for vector in batch.vectors[-count:]]
    return kept
