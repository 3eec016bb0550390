"""Chooses how a model is converted: by the table of layers if that is sure of it, and otherwise by tracing its step."""

import shutil
from collections.abc import Callable
from typing import NamedTuple

import keras

from dlnode._patching import without_collections
from dlnode._refusals import Disagreement, NeedsFeed, Refusals, TranslationError, first_sentence, require, warn
from dlnode._run._workspace import Workspace
from dlnode.keras import _optimizer, _schedules
from dlnode.keras._arguments import Request, Sizing
from dlnode.keras._converted import Converted
from dlnode.keras._data import _opening
from dlnode.keras._data._batches import for_layers
from dlnode.keras._objects import describe
from dlnode.keras._table import _differences, _plan
from dlnode.keras._table._job import runs_in_keras, translate
from dlnode.keras._traced._capture import BACKENDS, OTHER_BACKEND
from dlnode.keras._traced._job import Tracing
from dlnode.keras._versions import Rules

_DEVICE = "device="  # stands for the obstacle of a model that the table could translate
_WITHOUT_DEVICE = "device= needs a traced step. Without that argument, dlnode translates this model for CPUs"


class Choice(NamedTuple):
    """A conversion that has passed its check, and whose data is stored or fed."""

    t: Converted
    data: _opening.JobData
    obstacle: str  # of the table, for which the step is traced; empty if the model is translated

    @property
    def is_traced(self) -> bool:
        return bool(self.obstacle)

    @property
    def is_traced_for_device(self) -> bool:
        """Whether the same fit without `device=` would translate the model."""
        return self.obstacle == _DEVICE


def choose(
    request: Request, sizing: Sizing, workspace: Callable[[], Workspace], found: Refusals, obstacle: str = ""
) -> Choice:
    """Translate a model, or else trace its step. Raise TranslationError with all obstacles if neither works.

    Args:
        workspace: Opens the directory of the runs. A model that is refused before its check needs none.
        found: The obstacles that the arguments and the data have shown.
        obstacle: That of an earlier choice in this fit, after which the table is not tried again.
    """
    if request.must_trace and not can_trace():
        cause = f"device= needs a traced step, and dlnode cannot trace with the backend {keras.backend.backend()}"
        raise TranslationError(f"{cause}. {OTHER_BACKEND}")
    while True:
        try:
            t = None
            if not obstacle:
                t, obstacle = _translated(request, sizing, workspace, found)
            if t:
                try:
                    return Choice(t, _opening.store_all(t, workspace(), sizing), "")
                except TranslationError as error:  # later samples may have what the table lacks
                    if not can_trace():
                        raise
                    obstacle = error.parts[0]
            t = _traced(request, workspace, obstacle)
            return Choice(t, _opening.store_all(t, workspace(), sizing), obstacle)
        except NeedsFeed as need:  # each of the two sources raises it at most once
            _opening.feed_instead(request.data[need.is_validation], need.reason)


def _translated(
    request: Request, sizing: Sizing, workspace: Callable[[], Workspace], found: Refusals
) -> tuple[Converted | None, str]:
    """Return the checked translation, or else the first obstacle, if tracing may overcome it."""
    general, of_table = Refusals(), Refusals()
    general.parts, general.errors = list(found.parts), list(found.errors)
    _divide_work(request)
    t = None
    with of_table.about(""), without_collections():
        t = translate(request, Rules(), of_table)
    if t and not request.training.reading.is_inexact:  # the run of an earlier release may have such layers
        _differences.refuse_other_gradients(t, of_table)
        _differences.refuse_compiled_preprocessing(t, of_table)
        _differences.refuse_read_metrics(t, of_table)
        _plan.refuse_uneven_batches(t, sizing, of_table)
    if t and not of_table or not can_trace():
        _refuse_feeds(request, sizing, of_table)
    if not can_trace():
        general.errors += of_table.errors
        general.parts += of_table.parts + (why_no_tracing() if of_table.parts else [])
    _raise(request, general)
    if t and not of_table:
        if request.must_trace:
            return None, _DEVICE
        _check(t, workspace(), of_table)
    if of_table and can_trace():
        return None, of_table.parts[0] if of_table.parts else _as_obstacle(request, of_table.errors[0])
    _raise(request, of_table)
    return t, ""


def _as_obstacle(request: Request, error: Exception) -> str:
    """Describe an error of the attempt to translate, or raise it if the model fails in Keras too."""
    if not request.training.source or not runs_in_keras(request.model, request.training.source):
        raise error
    return f"{describe(request.model)}, whose translation ended with {type(error).__name__}: {first_sentence(error)}"


def _traced(request: Request, workspace: Callable[[], Workspace], obstacle: str) -> Converted:
    """Return the checked steps of a model, which are needed because of an obstacle of the table."""
    refusals = Refusals()
    _opening.open_by_default(request, refusals)  # a traced step is never planned anew, and has no runs of version 1
    refusals.check()
    _divide_work(request)
    assert request.training.source, "a request without obstacles has its data"
    with refusals.about(""), without_collections():
        t = Tracing(request, request.training.source)
    if not refusals:
        _check(t, workspace(), refusals)
    if refusals.parts and obstacle == _DEVICE:
        refusals.parts.append(_WITHOUT_DEVICE)
    _raise(request, refusals)
    return t


def _check(t: Converted, workspace: Workspace, refusals: Refusals) -> None:
    with refusals.about(""):
        try:
            check(t, workspace)
        except Disagreement as error:
            if can_trace():
                warn(f"please report a bug in dlnode, which traces the step instead: {error.parts[0]}", RuntimeWarning)
            raise


def check(t: Converted, workspace: Workspace) -> None:
    directory = workspace.scratch / "check"
    shutil.rmtree(directory, ignore_errors=True)  # it exists after an earlier conversion
    with without_collections():
        t.check(directory)


def _divide_work(request: Request) -> None:
    """Decide which of the epochs' ends and rates the job knows, and which Python gives it."""
    callbacks, optimizer, epochs = request.callbacks, request.model.optimizer, request.epochs
    scheduler, plateau = callbacks.scheduler, callbacks.plateau
    epochs.is_fed = request.training.is_fed
    request.other_variables, request.eager_steps = [], None  # until a step is traced
    if _optimizer.has_rate_variable(optimizer):
        if scheduler and (epochs.is_fed or not _schedules.is_foreseeable(scheduler, optimizer, epochs.numbers)):
            callbacks.leave_to_python(scheduler)
        is_reused = plateau and callbacks.keeps_best(plateau) and not request.training.reading.is_inexact
        if plateau and (is_reused or not _optimizer.current_rate(optimizer) > 0):
            callbacks.leave_to_python(plateau)


def _refuse_feeds(request: Request, sizing: Sizing, refusals: Refusals) -> None:
    """Refuse fed data if the job gets new batches, as only a translated one of an earlier release does."""
    for data in request.data:
        if data.source and data.source.fed:
            with refusals.about(data.name):
                cause = f"it cannot be stored, because {data.source.fed.reason}"
                require(not sizing.enlarges_batch(request), f"machines= plans new batches for stored data, but {cause}")


def _raise(request: Request, refusals: Refusals) -> None:
    """If there are obstacles, raise them together with those that would show only while the data is stored."""
    if refusals.parts:
        _opening.survey_all(request, for_layers if not can_trace() else lambda batch: batch, refusals)
    refusals.check()


def can_trace() -> bool:
    return keras.backend.backend() in BACKENDS


def why_no_tracing() -> list[str]:
    """Return what an error adds to the obstacles of the table, if the step cannot be traced."""
    cause = f"dlnode could trace such a step, but not with the backend {keras.backend.backend()}"
    return [f"{cause}. {OTHER_BACKEND}"]
