"""Compares the traced steps with those of Keras on real samples, before anything is trained."""

import json
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import keras

from dlnode._graph._check import FEW_SAMPLES, Outcome
from dlnode._graph._loops import STATED_BOUND
from dlnode._graph._state import Arrays
from dlnode._json import Json
from dlnode._refusals import TranslationError, warn
from dlnode._run._probe import Stepped, plan_step, run_step
from dlnode.keras._data._batches import Batch, rows
from dlnode.keras._data._differences import warn_of_unknown_length
from dlnode.keras._optimizer import warn_of_repeated_indices
from dlnode.keras._traced._capture import Captured
from dlnode.keras._traced._model import TracedModel
from dlnode.keras._traced._probe import Probe, probe


def check_traced(t: TracedModel, directory: Path) -> Json:
    """Raise TranslationError unless all steps agree. Return the plan of the batch, as `dlnode job plan` does."""
    directory.mkdir(parents=True)
    file = t.file | {"steps": [t.step("train", t.example.size)]}
    with ThreadPoolExecutor(1) as pool:
        plan = pool.submit(plan_step, directory, json.dumps(file).encode())
        for kind, batch in t.examples.items():
            if not _agrees_on_few(t.captured, kind, batch, directory):
                _compare(t.captured, kind, probe(t.captured, batch, kind), directory)
        return plan.result()


def _agrees_on_few(captured: Captured, kind: str, batch: Batch, directory: Path) -> bool:
    """Report whether the first samples of a batch settle the check, which then needs little time and memory.

    A step may need its whole batch: it may have a fixed size, or take pairs or indices from it. It then fails on a part
    in any way, or has NaN or only zeros as results. That says nothing about the step, and the whole batch decides.
    """
    if batch.size <= FEW_SAMPLES or not batch.is_even:
        return False
    errors: tuple[type[Exception], ...] = (TranslationError, *captured.tracer.backend.STEP_ERRORS)
    try:
        few = probe(captured, rows(batch, 0, FEW_SAMPLES), kind)
        _compare(captured, kind, few, directory)
    except errors:
        return False
    return few.reference.is_telling()


def _compare(captured: Captured, kind: str, prepared: Probe, directory: Path) -> None:
    file, tensors, first = prepared

    def run_program(before: Arrays) -> Stepped:
        with tempfile.TemporaryDirectory(dir=directory) as scratch:
            return run_step(Path(scratch) / kind, file, captured.state.entries, before, tensors)

    with ThreadPoolExecutor(1) as pool:
        meanwhile = pool.submit(run_program, first.before)
        reference = first.with_most_updates()
        stepped = meanwhile.result() if reference is first else run_program(reference.before)
    if what := reference.disagreement(Outcome(reference.before | stepped.state, stepped.logs)):
        versions = f"This is Keras {keras.__version__} with {keras.backend.backend()}"
        raise TranslationError(f"the check on the first batch: {what} from that of Keras' {kind}_step. {versions}")


def warn_of_tracing(t: TracedModel) -> None:
    captured = t.captured
    if captured.is_mixed_precision:
        warn("dlnode ignores the policy of mixed precision, and trains in float32")
    for origin in captured.stated_bounds:
        warn(f"dlnode cannot tell how long a loop in {origin} runs, and fails after {STATED_BOUND} iterations")
    warn_of_repeated_indices(t.model)
    warn_of_unknown_length(t)
    for text in t.training.differences + (t.validation.differences if t.validation else []):
        warn(text)
