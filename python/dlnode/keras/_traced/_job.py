"""Assembles the job of a model that the table cannot translate. Its steps are traced into a program."""

import copy
import json
import math
from pathlib import Path

import numpy as np

from dlnode._data._further import Programs
from dlnode._data._samples import InexactSamples
from dlnode._graph._file import as_text, from_text
from dlnode._json import Json
from dlnode._refusals import TranslationError
from dlnode._run import _job_file, _plans
from dlnode._run._pooling import Pooling
from dlnode._run._workspace import Run
from dlnode.keras import _optimizer, _private, _versions
from dlnode.keras._arguments import Request, Sizing
from dlnode.keras._converted import Converted
from dlnode.keras._data._batches import Batch
from dlnode.keras._data._source import Source
from dlnode.keras._pooling import is_sgd
from dlnode.keras._traced import _check, _resuming
from dlnode.keras._traced._logs import Logs
from dlnode.keras._traced._model import TracedModel


class Tracing(TracedModel):
    """Checks a traced model, writes its job, and recognizes its stored runs."""

    def __init__(self, request: Request, training: Source) -> None:
        super().__init__(request, training)
        self.checked_plan: Json = {}  # of a whole batch
        self.guessing_runs: frozenset[Path] = frozenset()  # whose steps are those of `Pooling.is_guessing`

    # The comparison with Keras

    def check(self, directory: Path) -> None:
        """The result of `as_of` is not checked, since it is a copy of a conversion that has passed the check."""
        if self.captured.tracer.follows_kernels:
            self.checked_plan = _check.check_traced(self, directory)

    def warn(self) -> None:
        _check.warn_of_tracing(self)

    # The job

    def model_job(self, **paths: str) -> Json:
        scaling = {"scale": self.training.scale} if self.training.scale != 1 else {}
        inputs = len(Batch(self.example.x, None, None).arrays)
        arrays = {
            **paths,
            "inputs": [{"name": name, **(scaling if i < inputs else {})} for i, name in enumerate(self.samples.names)],
            "allow_nonfinite": self.ALLOWS_NONFINITE,
        }
        program: Json = {"steps": as_text(self._file()).decode()}
        if "validation" in paths:
            program["validation_batch"] = max(size for kind, size in self.steps if kind == "test")
        return {
            "name": "keras",
            "definitions": "keras",
            "data": {"arrays": arrays},
            "weights": {"from": _job_file.WEIGHTS},
            "program": program,
        }

    def _file(self) -> bytes:
        return json.dumps(self.file | {"steps": list(self.steps.values())}, separators=(",", ":")).encode()

    def plan(self, job: Json, sizing: Sizing, directory: Path) -> Json:
        if self.pooling:
            return self._pooled_plan(self.pooling, sizing, directory)
        return _plans.with_microbatch(self.checked_plan, job["batch"], job["batch"].get("microbatch"))

    def _pooled_plan(self, pooling: Pooling, sizing: Sizing, directory: Path) -> Json:
        """Raise TranslationError if a step changes a variable in a way that cannot be pooled."""
        file = self._file()
        labels = {entry.name: getattr(entry.variable, "path", entry.label) for entry in self.captured.state.entries}
        used = self.captured.tracer.origins.optimizers
        optimizers = [applied for optimizer in used for applied in _private.applied_optimizers(optimizer)]
        try:
            return _plans.pooled_plan(directory, file, pooling, sizing.link, map(is_sgd, optimizers), labels)
        except _plans.UnpoolableError as error:
            raise TranslationError(f"machines=: {error}") from None

    def _with_rate(self, job: Json, start: int) -> Json:
        """A step without a variable for its rate computes that itself."""
        if not _optimizer.has_rate_variable(self.model.optimizer):
            return job
        return job | {"program": job["program"] | {"learning_rate": self.learning_rate(start)}}

    # Stored runs

    @property
    def version(self) -> int:
        return _resuming.VERSION

    def key(self, job: Json, sizing: Sizing) -> str:
        return _resuming.key(self, job, sizing)

    def as_of(self, version: int) -> Converted | None:
        """The steps are traced again as they were then, since the constants and the results must be the same."""
        if version != _resuming.HASHED_PROGRAMS:
            return None
        older = copy.copy(self)
        older.trace(follows_kernels=False)
        older.expect_sizes(*({size for kind, size in self.steps if kind == own} for own in ("train", "test")))
        return older

    def has_arguments_of(self, run: Run, key: str, job: Json, sizing: Sizing) -> bool:
        if run.version == _resuming.HASHED_PROGRAMS:
            return _resuming.has_stored_arguments(self, job, sizing, run)
        return run.key == key

    def has_steps_of(self, run: Run, directory: Path) -> bool:
        file = from_text(_job_file.read(run.path / "job.yaml")["program"]["steps"])
        if _resuming.has_same_steps(self, file, run, directory):
            return True
        if not (self.pooling and run.has_work and run.converter != _versions.converter()):
            return False
        older = copy.copy(self)
        older.pool_by_guesses(self.pooling.batches)
        if is_same := _resuming.has_same_steps(older, file, run, directory / "older"):
            self.guessing_runs |= {run.path}
        return is_same

    def pool_by_guesses(self, batches: int) -> None:
        """Follow the rules of numerics 14, whose factor of the rate has no limit."""
        self.pooling = Pooling(batches, is_guessing=True)
        self._use(self.own)

    def resume(self, run: Run) -> None:
        """Take the steps and the columns of the stored job. The first fed batches may have other shapes now."""
        if self.pooling and run.path in self.guessing_runs:
            self.pool_by_guesses(self.pooling.batches)
        job = _job_file.read(run.path / "job.yaml")
        steps = from_text(job["program"]["steps"])["steps"]
        if steps != list(self.steps.values()):
            self.steps, self.further = {(step["kind"], step["batch_size"]): step for step in steps}, Programs()
            self.step_logs = Logs(steps)
            self.job_scalars = self.step_logs.names
        if not run.has_exact_batches:
            arrays = job["data"]["arrays"]
            files = {part["name"]: run.path / arrays["path"] / f"{part['name']}.npy" for part in arrays["inputs"]}
            widths = {name: np.load(path, mmap_mode="r").shape[1] for name, path in files.items()}
            first = next(step for (kind, _), step in self.steps.items() if kind == "train")
            values = sum(math.prod(shape[1:]) for shape in self.batch_shapes(first))
            self.samples = InexactSamples(widths, [part["name"] for part in arrays.get("targets", ())], values)
