"""What a fit needs of a converted model, whether the table has translated its layers or its step is traced."""

import abc
import hashlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import numpy as np

from dlnode._data import _feeder
from dlnode._data._encoding import Tensors
from dlnode._json import Json
from dlnode._refusals import Refusals, require
from dlnode._run import _rates
from dlnode._run._pooling import Pooling
from dlnode._run._workspace import Run
from dlnode.keras import _optimizer, _schedules
from dlnode.keras._arguments import Request, Sizing
from dlnode.keras._callbacks._changes import Watch
from dlnode.keras._data._batches import Batch
from dlnode.keras._data._source import Source
from dlnode.keras._variables import Tensor
from dlnode.keras._versions import Rules

CHUNK_VALUES = 4_000_000  # that are converted at once


class Converted(abc.ABC):
    """Attributes that a subclass sets:

    tensors: The weights, by their names in a checkpoint.
    scalars: The job's name for each key of the logs that is one number, also for those of validation.
    job_scalars: The names of the values in the job's history, in their order. They are known after `check`.
    """

    FROZEN = "weights in its frozen layers"  # as messages call the tensors of `frozen`
    ALLOWS_NONFINITE = False  # whether the data may have NaN and infinite values

    tensors: dict[str, Tensor]
    scalars: dict[str, str]
    job_scalars: list[str]

    def __init__(self, request: Request, training: Source, rules: Rules) -> None:
        self.request, self.model, self.callbacks, self.rules = request, request.model, request.callbacks, rules
        self.optimizer = request.model.optimizer  # a callback may give the model another one
        self.epochs = request.epochs  # until the plan replaces them
        self.training, self.validation = training, request.validation.source if request.validation else None
        self.fields: Json = {}
        self.origins: dict[str, str] = {}  # for each layer of the job, the part of the Keras model that it translates
        self.has_short_batch = False  # known once the data is stored
        self.pooling: Pooling | None = None  # likewise
        self.local_steps = 1  # the most of a round, as the plan says
        self._epoch_rates: dict[int, list[float]] = {}  # by the optimizer's first step

    def add_callback_fields(self, refusals: Refusals) -> None:
        """Give the job the callbacks that it can imitate. `scalars` must be complete."""
        with refusals.about("the callbacks"):
            self.fields |= self.callbacks.fields(self.model, self.scalars, self.epochs.numbers.start)
        with refusals.about("validation_freq"):
            is_monitored = any(section["monitor"].startswith("val_") for section in self.fields.values())
            is_each_epoch = self.epochs.validation_freq == 1
            require(is_each_epoch or not is_monitored, "it must be 1 if a callback monitors validation")

    # The comparison with Keras

    @abc.abstractmethod
    def check(self, directory: Path) -> None:
        """Compare dlnode with Keras on the first batch, in a new directory. Raise TranslationError if they differ."""

    @abc.abstractmethod
    def warn(self) -> None:
        """Warn of the known differences from `model.fit`."""

    # The data

    @abc.abstractmethod
    def arrays(self, batch: Batch, scale: float = 1, is_training: bool = False) -> dict[str, Any]:
        """Return the arrays that the job reads, for a batch whose inputs are multiplied by `scale`."""

    @abc.abstractmethod
    def read(self, source: Source) -> Iterator[dict[str, Any]]:
        """Yield the arrays of a pass over a stored source."""

    @abc.abstractmethod
    def column_names(self) -> list[list[str]]:
        """Return the names of the arrays in each column of a feed."""

    def example_arrays(self, batch: Batch) -> dict[str, Any]:
        """Return the arrays by which a run knows the shapes of its fed training data."""
        return self.arrays(batch)

    @abc.abstractmethod
    def largest_batch(self, job: Json) -> int:
        """Return the number of samples for which a fed batch has room."""

    @property
    def probed_batch(self) -> int:
        """The number of samples in the largest of the first batches."""
        return max(source.batch_size for source in (self.training, self.validation) if source)

    def for_feed(self, batch: Batch, is_training: bool) -> _feeder.Batch | Tensors:
        """Return a batch as the feeder takes it."""
        return _feeder.Batch(self.arrays(batch, is_training=is_training))

    # The state

    @property
    @abc.abstractmethod
    def frozen(self) -> dict[str, Tensor]:
        """The tensors that training does not change."""

    @abc.abstractmethod
    def other_tensors(self, step: int) -> dict[str, Tensor]:
        """Return the state beside the weights that a checkpoint has after so many steps of the optimizer."""

    def start(self) -> dict[str, Tensor]:
        """Return the initial state of a run."""
        return self.tensors | self.other_tensors(_optimizer.iterations(self.model.optimizer))

    @property
    @abc.abstractmethod
    def trained(self) -> dict[str, Tensor]:
        """The weights that the model takes from a checkpoint."""

    @abc.abstractmethod
    def load(self, path: Path, tensors: dict[str, Tensor], watch: Watch) -> list[str]:
        """Assign tensors without that counting as a change of a callback. Return the names that the file lacks."""

    @abc.abstractmethod
    def load_others(self, checkpoint: Path, tensors: dict[str, Tensor], run: Run, watch: Watch) -> None:
        """Assign the result of `other_tensors` and the optimizer's step, from a checkpoint of a run."""

    # The logs

    @abc.abstractmethod
    def logs(self, values: dict[str, float], is_validation: bool = False) -> dict[str, Any]:
        """Return the logs of training, or those of validation without their prefix, given values by the job's names."""

    @abc.abstractmethod
    def show_in_metrics(self, logs: dict[str, Any]) -> None:
        """Let the model's metric objects return some logs."""

    # The job

    @abc.abstractmethod
    def model_job(self, **paths: str) -> Json:
        """Return the part of the job that describes the model and its data."""

    @abc.abstractmethod
    def plan(self, job: Json, sizing: Sizing, directory: Path) -> Json:
        """Return how a job's batch is divided, as `dlnode job plan` does. `directory` has that of the check."""

    def pool(self, machines: int) -> None:
        """Give each of some machines whole batches, as far as an epoch is known to have so many."""
        epochs = self.epochs
        batches = min(machines, epochs.steps or machines, machines if epochs.is_fed else epochs.batches)
        self.pooling = Pooling(batches) if batches > 1 else None

    @property
    def has_rounds(self) -> bool:
        return self.local_steps > 1

    @property
    def pooled_batches(self) -> int:
        return self.pooling.batches if self.pooling else 1

    def expect_sizes(self, training: set[int], validation: set[int]) -> None:  # noqa: B027
        """Learn the sizes that the batches are known to have."""

    @property
    def hides_optimizer(self) -> bool:
        """Whether the optimizer of `compile` trains, although the job does not describe it."""
        return False

    @property
    def hides_layers(self) -> bool:
        """Whether the job describes neither the layers nor the loss."""
        return False

    def in_keras_terms(self, message: str) -> str:
        """Replace the names of the job's layers in a message of the program."""
        return message

    def starting_at(self, job: Json, step: int, seed: int | None) -> Json:
        """Return a job with the fields that depend on the optimizer's step and on Keras' seed."""
        refusals = Refusals()
        with refusals.about("the learning rate"):
            job = self._with_rate(job, step)
        refusals.check()
        return job | {"seed": job_seed(seed, step), "weights": job["weights"] | {"optimizer_step": step}}

    def _with_rate(self, job: Json, start: int) -> Json:
        ((kind, section),) = job["optimizer"].items()
        return job | {"optimizer": {kind: {"learning_rate": self.learning_rate(start), **section}}}

    def learning_rate(self, start: int) -> float | Json:
        """Return the job's field, if the optimizer begins at a step."""
        optimizer = self.model.optimizer
        if self.epochs.is_fed:  # each batch has its rate, so this one only identifies the run
            return _rates.constant(_schedules.rate_at(optimizer, start))
        ends = np.array(self.epochs.ends())
        if _optimizer.has_schedule(optimizer):
            steps = np.arange(ends[-1])
            in_program = np.round((start + steps) * self.epochs.growth)  # after the same number of samples
            return _rates.table(steps, _schedules.scheduled_rates(optimizer, in_program))
        if not self.callbacks.scheduler:
            return _rates.constant(_optimizer.current_rate(optimizer))
        rates = np.array(self.epoch_rates(start))
        steps = np.unique([0, *ends[:-1], *(ends - 1)])  # the first and the last of each epoch
        return _rates.table(steps, rates[np.searchsorted(ends, steps, side="right")])

    def epoch_rates(self, start: int) -> list[float]:
        """Return the rates of the LearningRateScheduler, if the optimizer begins at a step."""
        if start not in self._epoch_rates:
            starts = {epoch: start + step for epoch, step in zip(self.epochs.numbers, [0, *self.epochs.ends()])}
            self._epoch_rates[start] = _schedules.epoch_rates(self.callbacks.scheduler, self.model.optimizer, starts)
        return self._epoch_rates[start]

    # Stored runs

    @property
    def version(self) -> int:
        """The version of the rules by which a run of this conversion is recognized."""
        return self.rules.version

    @abc.abstractmethod
    def key(self, job: Json, sizing: Sizing) -> str:
        """Return a hash that is equal for fits that differ only in their initial state, or in who observes them."""

    @abc.abstractmethod
    def as_of(self, version: int) -> Converted | None:
        """Return the conversion that continues the runs of an earlier version, or None if there can be no such run."""

    @property
    def corrections(self) -> set[str]:
        """The parts of this model that the first version of the translation got wrong."""
        return set()

    def has_arguments_of(self, run: Run, key: str, job: Json, sizing: Sizing) -> bool:
        """Report whether a run was begun by a call with this job, whose key is given."""
        return run.key == key

    def has_steps_of(self, run: Run, directory: Path) -> bool:
        """Report whether a run with this call's arguments also computes its steps. `directory` is empty."""
        return True

    def resume(self, run: Run) -> None:  # noqa: B027
        """Adapt to the job of a stored run."""


def job_seed(seed: int | None, step: int) -> int:
    """Return the seed of a job, given that of Keras and the optimizer's first step."""
    return int.from_bytes(hashlib.sha256(f"{seed} {step}".encode()).digest()[:6], "big")
