"""The arguments that `fit` shares with `model.fit`, with the defaults that Keras gives them."""

import math
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import keras

from dlnode._refusals import Refusals, require, warn
from dlnode._run import _plans
from dlnode.keras._callbacks._roles import Callbacks
from dlnode.keras._data._batches import Batch
from dlnode.keras._data._source import Reading, Source


@dataclass
class Epochs:
    numbers: range  # as in Keras, from initial_epoch
    steps: int | None  # steps_per_epoch
    validation_freq: int | list[int]

    # These are known once the data is stored and the job is planned.
    samples: int = 0
    batch_size: int = 0
    program_batch_size: int = 0  # which `machines` has raised in the runs of earlier releases

    is_fed: bool = False  # whether the feed ends the epochs; the number of samples is then unknown

    @property
    def batches(self) -> int:
        """The number of steps in a pass over the data."""
        return math.ceil(self.samples / self.batch_size)

    @property
    def growth(self) -> float:
        return self.batch_size / self.program_batch_size

    def ends(self) -> list[int]:
        """Return the number of steps after each epoch. As in Keras, an epoch also ends with a pass over the data."""
        ends = [0]
        for _ in self.numbers:
            ends.append(ends[-1] + min(self.steps or self.batches, self.batches - ends[-1] % self.batches))
        return ends[1:]

    def validates(self, epoch: int) -> bool:
        every = self.validation_freq
        return (epoch + 1) % every == 0 if isinstance(every, int) else epoch + 1 in every


@dataclass
class Data:
    """The training or the validation data of a call of `fit`."""

    name: str  # of its argument
    given: Batch
    reading: Reading
    source: Source | None = None  # None if it is not open, or was refused

    @property
    def is_fed(self) -> bool:
        return bool(self.source and self.source.fed)


@dataclass
class Request:
    """What a call of `fit` asks for."""

    model: Any
    training: Data
    validation: Data | None
    epochs: Epochs
    callbacks: Callbacks
    class_weight: dict[int, float] | None
    same_data: bool = False  # the argument of `fit`
    must_trace: bool = False  # whether `fit` has the argument `device`, since cards compute only traced steps
    must_repeat_data: bool = False  # whether only its batches can show that the fed data is that of a resumed run

    # That a traced step reads, apart from the weights of the model and the variables of its optimizer.
    other_variables: list[Any] = field(default_factory=list)
    eager_steps: Callable[[bool], Any] | None = None  # an `EagerSteps`, if Keras would run the step's Python code

    @property
    def data(self) -> list[Data]:
        return [self.training, self.validation] if self.validation else [self.training]

    @property
    def fed_kinds(self) -> list[str]:
        """The names of the classes of the fed data."""
        return [type(data.given.x).__name__ for data in self.data if data.is_fed]


def limit(name: str, wanted: int | None) -> int | None:
    """Return the setting max_epochs or max_steps_per_epoch of keras.config if it is below a number, or else None."""
    most: int | None = getattr(keras.config, name, lambda: None)()  # Keras 3.10 lacks them
    if not most or wanted is not None and wanted <= most:
        return None
    warn(f"keras.config.{name}() limits this fit to {most}", UserWarning)
    return most


def refuse_steps(request: Request, refusals: Refusals) -> None:
    with refusals.about("steps_per_epoch"):
        is_whole = (request.epochs.steps or 0) % request.model.steps_per_execution == 0
        require(is_whole, "it must be a multiple of steps_per_execution")


@dataclass
class Sizing:
    """The arguments of `fit` that decide the job's `batch` and `sync`."""

    machines: int
    link: str | None
    microbatch: int | None

    @property
    def link_flag(self) -> str:
        return _plans.link_flag(self.link)

    def enlarges_batch(self, request: Request) -> bool:
        """Report whether `machines` has the meaning of an earlier release, whose stored run a fit may resume."""
        return self.machines > 1 and request.training.reading.is_inexact
