"""Opens the training and the validation data of a fit, and stores what is not fed."""

import shutil
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import keras

from dlnode._data._store import Stored, Unstorable, store
from dlnode._refusals import NeedsFeed, Refusals, SeveralShapes, TranslationError
from dlnode._run._workspace import Workspace
from dlnode.keras import _private
from dlnode.keras._arguments import Data, Request, Sizing
from dlnode.keras._callbacks._access import Tripwire
from dlnode.keras._converted import Converted
from dlnode.keras._data import _tf_data
from dlnode.keras._data._batches import Batch, are_arrays
from dlnode.keras._data._sharing import reaches, shared_state
from dlnode.keras._data._source import SEVERAL_SHAPES, Source
from dlnode.keras._data._sources import open_fed, open_source, stand_in, survey

EXAMPLE = "example"  # the directory in a run that has one batch of its fed training data


class JobData(NamedTuple):
    """How a job reads its data."""

    paths: dict[str, str]  # the fields `path` and `validation`, relative to a run
    shuffle: bool


def open_all(request: Request, prefers_storing: bool, refusals: Refusals) -> None:
    for data in request.data:
        data.reading.prefers_storing = prefers_storing
        if _tf_data.is_dataset(data.given.x):
            _tf_data.fill_fragile_caches(data.given.x)
    _open(request, request.data, refusals)


def open_by_default(request: Request, refusals: Refusals) -> None:
    """Open the data again that was stored only because the run of an earlier release needed that."""
    preferring = [data for data in request.data if data.reading.prefers_storing]
    for data in preferring:
        data.reading.prefers_storing = False
    _open(request, [data for data in preferring if not data.is_fed], refusals)


def open_exactly(request: Request, refusals: Refusals) -> None:
    """Open the data again that was stored by the rules of an earlier release."""
    inexact = [data for data in request.data if data.reading.is_inexact]
    for data in inexact:
        data.reading.is_inexact = False
    _open(request, [data for data in inexact if not data.is_fed], refusals)


def _open(request: Request, some: list[Data], refusals: Refusals) -> None:
    callbacks = request.callbacks
    for data in reversed(some):
        is_probing = keras.backend.backend() != "tensorflow" and not data.reading.is_validation
        data.reading.is_building = is_probing and _private.builds_in_an_epoch(request.model)
        data.reading.may_change = callbacks.has_custom_code
        data.reading.shares_state = _shares_state(data, request)
        with refusals.about(data.name):
            if data.reading.is_validation and callbacks.reads_validation_batches:
                data.source = open_fed(data.given, data.reading, "a callback gets the logs of its batches")
            else:
                data.source = _open_source(data, request.model)
    training = request.training
    training.source = training.source or stand_in(training.given, request.model)


def _shares_state(data: Data, request: Request) -> bool:
    if are_arrays(data.given.x):
        return False
    hooks = [] if data.reading.is_validation else request.callbacks.train_batch_hooks
    return reaches(data.given.x, [request.model]) or bool(hooks and shared_state(data.given, hooks))


def _open_source(data: Data, model: keras.Model) -> Source:
    """A dataset that computes its first batches with the model gives other ones once that has trained."""
    tripwire = Tripwire(lambda: tripwire.disarm())
    with tripwire.watching():
        tripwire.arm(model.trainable_variables)
        was_armed = tripwire.is_armed
        source = open_source(data.given, data.reading)
        uses_model = was_armed and not tripwire.is_armed
    return open_fed(data.given, data.reading, "it uses the model") if uses_model and not source.fed else source


def feed_instead(data: Data, reason: str) -> None:
    refusals = Refusals()
    with refusals.about(data.name):
        data.source = open_fed(data.given, data.reading, reason)
    refusals.check()


def close_all(request: Request) -> None:
    for data in request.data:
        if data.source and data.source.fed:
            data.source.fed.reader.close()


def survey_all(request: Request, convert: Callable[[Batch], Batch], refusals: Refusals) -> None:
    """Record the obstacles that would show only while the data is stored."""
    for data in request.data:
        if data.source:
            with refusals.about(data.name):
                survey(data.source, convert)


def store_all(t: Converted, workspace: Workspace, sizing: Sizing) -> JobData:
    """Store the data that is not fed, and tell the conversion its sizes. Raise NeedsFeed if some cannot be stored."""
    directory, epochs = workspace.scratch / "data", t.epochs
    shutil.rmtree(directory, ignore_errors=True)  # it exists after an attempt that has raised NeedsFeed
    stored = {data.name: _store(t, data, directory) for data in t.request.data if not data.is_fed}
    t.has_short_batch = any(part.has_short_batch for part in stored.values())
    if fed := t.training.fed:
        epochs.batch_size = epochs.program_batch_size = fed.example.size
        epochs.steps = fed.reader.steps
        t.has_short_batch |= fed.is_uneven
    else:
        epochs.samples = stored["x"].samples
        epochs.batch_size = epochs.program_batch_size = min(stored["x"].batch_size, stored["x"].samples)
    if not sizing.enlarges_batch(t.request):
        t.pool(sizing.machines)
    sizes = [_batch_sizes(data, stored.get(data.name)) for data in t.request.data]
    t.expect_sizes(sizes[0], sizes[1] if len(sizes) > 1 else set())
    kept = f"../{workspace.keep_data(directory).name}" if stored else ""
    paths = {"path": EXAMPLE if fed else f"{kept}/training"}
    if "validation_data" in stored:
        paths["validation"] = f"{kept}/validation"
    return JobData(paths, not fed and stored["x"].shuffle)


def _store(t: Converted, data: Data, directory: Path) -> Stored:
    source, is_validation = data.source, data.reading.is_validation
    assert source, "a program without obstacles has its data"
    path = directory / ("validation" if is_validation else "training")
    try:
        return store(path, source, lambda: t.read(source), data.reading.steps if is_validation else None)
    except Unstorable as error:
        raise NeedsFeed(str(error), is_validation) from None
    except SeveralShapes:
        raise NeedsFeed(SEVERAL_SHAPES, is_validation) from None
    except TranslationError as error:
        raise TranslationError(*(f"{data.name}: {part}" for part in error.parts)) from None


def _batch_sizes(data: Data, stored: Stored | None) -> set[int]:
    """Return the sizes that the batches of some data are known to have."""
    if not stored:
        assert data.source, "a program without obstacles has its data"
        return {data.source.batch_size}
    return {min(stored.batch_size, stored.samples), stored.samples % stored.batch_size} - {0}
