"""A traced model: its steps, and how its data, its state and its logs reach a job."""

import hashlib
import json
import math
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import keras
import numpy as np

from dlnode._data import _feeder
from dlnode._data._encoding import Tensors
from dlnode._data._further import Programs
from dlnode._data._samples import InexactSamples, Samples, form_of, size_of
from dlnode._graph._file import as_text
from dlnode._graph._state import WEIGHT_ROLES
from dlnode._json import Json
from dlnode._refusals import NeedsFeed, Refusals, require
from dlnode._run._workspace import Run
from dlnode.keras import _pooling, _private, _variables
from dlnode.keras._arguments import Request
from dlnode.keras._callbacks._changes import Watch
from dlnode.keras._converted import CHUNK_VALUES, Converted
from dlnode.keras._data._batches import Batch, in_float32, rows
from dlnode.keras._data._source import SEVERAL_SHAPES, Source
from dlnode.keras._traced import _obstacles
from dlnode.keras._traced._batches import for_step
from dlnode.keras._traced._capture import Captured, capture
from dlnode.keras._traced._eager import EagerSteps
from dlnode.keras._traced._front import Front, find_front
from dlnode.keras._traced._logs import Logs, Shape, shape_of
from dlnode.keras._traced._stored import initial_tensors, stored_tensors
from dlnode.keras._variables import Tensor
from dlnode.keras._versions import Rules


class TracedModel(Converted):
    """Raises TranslationError with each part that cannot be traced."""

    FROZEN = "values in the variables that it does not train"
    ALLOWS_NONFINITE = True

    def __init__(self, request: Request, training: Source) -> None:
        super().__init__(request, training, Rules())
        self._require_storable()
        refusals = Refusals()
        _obstacles.refuse_for_tracing(request, refusals)
        self.front: Front | None = None
        with refusals.about(""):
            self.front = find_front(self.model, training.first.x)
        refusals.check()
        self.keeps_float64 = request.training.reading.keeps_float64
        with refusals.about("the data"):
            self.example = self._for_step(_whole_batch(training), is_training=True)
            test = self._for_step(_whole_batch(self.validation), is_training=False) if self.validation else None
        refusals.check()
        self.examples = {"train": self.example} | ({"test": test} if test else {})
        has_one_shape = self._has_one_shape()
        alike = self.examples.values() if has_one_shape else [self.example]
        self.samples = Samples([batch.arrays for batch in alike])
        self._require_feeds(has_one_shape)

        self.trace(follows_kernels=True)
        self.step_logs = Logs(self.file["steps"])
        self.job_scalars = self.step_logs.names
        self.scalars = {
            prefix + key: prefix + key
            for kind, prefix in (("train", ""), ("test", "val_"))
            for key, shape in self.step_logs.shapes.get(kind, {}).items()
            if not shape
        }

        entries = self.captured.state.entries
        request.other_variables = self._other_variables()
        request.eager_steps = EagerSteps(self.captured, self.examples) if self.captured.is_eager else None
        with refusals.about("the learning rate"):
            is_written = any(entry.is_learning_rate and entry.name in self._changed() for entry in entries)
            require(not (is_written and self.callbacks.sets_rate), "both the step and a callback set it")
        self.add_callback_fields(refusals)
        refusals.check()

    def trace(self, follows_kernels: bool) -> None:
        """Trace the steps for whole batches."""
        test = self.examples.get("test")
        sizes = [self.example.size], [test.size] if test else []
        self.own = capture(self.model, self.example, *sizes, test, self._seed(), self.front, follows_kernels)
        self.own_file = json.loads(self.own.file)  # as `own`, it has nothing of machines=
        self.captured, self.file = self.own, self.own_file
        self.steps = {(step["kind"], step["batch_size"]): step for step in self.file["steps"]}  # of the job
        self.further = Programs()  # that fed batches bring; empty for a form whose step the job has
        state = self.captured.state
        self.tensors = stored_tensors(state, [entry for entry in state.entries if entry.role in WEIGHT_ROLES])

    def _require_storable(self) -> None:
        if self.training.augment:
            raise NeedsFeed("a traced step cannot augment on the nodes", is_validation=False)
        for data in self.request.data:
            if data.source:  # an earlier release mixed the batches of a traced step, unless they were shuffled whole
                data.source.keeps_batches = data.reading.is_inexact
        if not self.validation or self.validation.fed:
            return
        if self.validation.scale != self.training.scale:
            raise NeedsFeed("it is scaled otherwise than the training data", is_validation=True)
        if self.epochs.validation_freq != 1:
            raise NeedsFeed("some epochs lack a validation, which may change the state", is_validation=True)

    def _has_one_shape(self) -> bool:
        """Report whether all batches seem to be rows of the same shapes."""
        feeds = [source.fed for source in (self.training, self.validation) if source and source.fed]
        if any(fed.has_several_shapes for fed in feeds) or self.front and self.front.has_open_shapes:
            return False
        examples = [batch.arrays for batch in self.examples.values()]
        return all(map(Samples(examples).has_shapes_of, examples))

    def _require_feeds(self, has_one_shape: bool) -> None:
        """Raise NeedsFeed for stored data whose samples Python must prepare anew, or that need steps of their own."""
        custom = self.front.custom_call if self.front else None
        for source, is_validation in (self.training, False), (self.validation, True):
            if not source or source.fed:
                continue
            if not has_one_shape:
                raise NeedsFeed(SEVERAL_SHAPES, is_validation)
            if custom or self.front and source.scale != 1:
                raise NeedsFeed(f"Keras computes {custom or 'the first layers'} on each batch", is_validation)

    def _seed(self) -> int:
        """Return the seed of the random operations that have none."""
        text = f"{_private.seed()} {self.epochs.numbers.start}"
        return int.from_bytes(hashlib.sha256(text.encode()).digest()[:6], "big")

    def _other_variables(self) -> list[Any]:
        """Return the variables that a step reads, and that neither the model nor its optimizer lists."""
        identity = self.captured.tracer.backend.identity
        listed = {id(identity(variable)) for variable in [*self.model.weights, *self.model.optimizer.variables]}
        entries = [entry for entry in self.captured.state.entries if entry.role not in ("seed", "metric")]
        held = set(map(id, self.captured.constants.values()))
        return [entry.variable for entry in entries if id(entry.variable) not in listed | held]

    # The steps

    def _changed(self) -> set[str]:
        """Return the names of the variables that a step may change."""
        outputs = [step["function"]["outputs"] for step in self.own_file["steps"]]
        entries, own = enumerate(self.captured.state.entries), len(self.own.state.entries)
        return {entry.name for i, entry in entries if i >= own or any(values[i] != i for values in outputs)}

    @property
    def hides_optimizer(self) -> bool:
        """A step of the user's own may apply other optimizers instead."""
        identity, changed = self.captured.tracer.backend.identity, self._changed()
        counter = identity(_private.step_counter(self.model.optimizer))
        return any(entry.variable is counter and entry.name in changed for entry in self.captured.state.entries)

    @property
    def hides_layers(self) -> bool:
        return True

    def pool(self, machines: int) -> None:
        super().pool(machines)
        if self.pooling:
            self._use(self.own.with_memories())

    def _use(self, captured: Captured) -> None:
        """Take another state, for which all steps must be traced again."""
        self.captured, self.file, self.steps = captured, json.loads(captured.file), {}

    def expect_sizes(self, training: set[int], validation: set[int]) -> None:
        """Give the job the steps for some batch sizes, and no others."""
        refusals, steps = Refusals(), {}
        for kind, sizes in ("train", training), ("test", validation):
            for size in sorted(sizes, reverse=True):
                with refusals.about(f"a batch of {size} samples"):
                    steps[kind, size] = self.step(kind, size)
                    self.step_logs.add(steps[kind, size])
        refusals.check()
        self.steps = steps

    def step(self, kind: str, size: int) -> Json:
        """Return the step for a batch size, in the JSON form."""
        if (kind, size) in self.steps:
            return dict(self.steps[kind, size])
        example = self.examples[kind]
        if size == example.size:  # its arrays may differ in length
            return self.step_for(kind, example)
        blank = example.map(lambda array: np.broadcast_to(array[:1], (size, *array.shape[1:])))
        return self.step_for(kind, blank)

    def step_for(self, kind: str, batch: Batch) -> Json:
        """Return the step for the shapes of a batch, in the JSON form."""
        own = self._own_step(kind, batch)
        return dict(own or json.loads(self.captured.further(kind, batch, self.pooling))["steps"][0])

    def _own_step(self, kind: str, batch: Batch) -> Json | None:
        """Return the job's step for a batch, if it has one."""
        own, tensors = self.steps.get((kind, batch.size)), self.captured.tensors(batch)
        given = [f"{tensor.dtype}[{','.join(map(str, tensor.shape))}]" for tensor in tensors]
        return own if own and self._batch_inputs(own) == given else None

    def _batch_inputs(self, step: Json) -> list[str]:
        return list(step["function"]["inputs"][len(self.file["state"]) :])

    def batch_shapes(self, step: Json) -> list[Shape]:
        """Return the shapes of the batch tensors that a step takes."""
        return list(map(shape_of, self._batch_inputs(step)))

    def _further_program(self, kind: str, batch: Batch) -> bytes:
        """Return the program that a batch of the feed must bring, or nothing if the job has its step."""
        if self._own_step(kind, batch):
            return b""
        file = self.captured.further(kind, batch, self.pooling)
        self.step_logs.add(json.loads(file)["steps"][0])
        return as_text(file)

    # The data

    def _for_step(self, batch: Batch, is_training: bool) -> Batch:
        has_only_weights = batch.y is None and batch.weight is not None
        is_supported = not has_only_weights or self.request.training.reading.is_inexact
        require(is_supported, "sample weights without targets are not supported; make them a part of x")
        batch = batch if self.keeps_float64 else in_float32(batch)
        return for_step(batch, self.front, self.request.class_weight, is_training)

    def arrays(self, batch: Batch, scale: float = 1, is_training: bool = False) -> dict[str, Any]:
        return self._arrays(self._for_step(batch, is_training), scale)

    def _arrays(self, batch: Batch, scale: float) -> dict[str, Any]:
        if scale != self.training.scale:
            factor = np.float32(self.training.scale / scale)
            batch = batch._replace(x=keras.tree.map_structure(lambda array: array * factor, batch.x))
        return self.samples.arrays(batch.arrays)

    def example_arrays(self, batch: Batch) -> dict[str, Any]:
        return self.samples.example(self._for_step(batch, is_training=True).arrays)

    def largest_batch(self, job: Json) -> int:
        """Each sample may need memory."""
        feeds = [source.fed for source in (self.training, self.validation) if source and source.fed]
        return self.probed_batch * (4 if any(fed.is_uneven or fed.has_several_shapes for fed in feeds) else 1)

    def for_feed(self, batch: Batch, is_training: bool) -> _feeder.Batch | Tensors:
        batch = self._for_step(batch, is_training)
        kind, tensors = "train" if is_training else "test", self.captured.tensors(batch)
        program = self.further.get((kind, form_of(tensors)), lambda: self._further_program(kind, batch))
        if isinstance(self.samples, InexactSamples):
            return _feeder.Batch(self._arrays(batch, 1), program)
        copies = [tensor.copy() for tensor in tensors]  # a source may reuse its arrays
        return Tensors(copies, size_of(copies), program, is_for_step=True)

    def read(self, source: Source) -> Iterator[dict[str, Any]]:
        batches = source.read(math.ceil(CHUNK_VALUES / self.samples.size))
        return (self.arrays(batch, source.scale, source is self.training) for batch in batches)

    def column_names(self) -> list[list[str]]:
        return [[name] for name in self.samples.names]

    # The state

    @property
    def frozen(self) -> dict[str, Tensor]:
        """These include the settings that are variables, such as the rate of a second optimizer."""
        state, changed = self.captured.state, self._changed()
        kept = (entry for entry in state.entries if entry.name not in changed and not entry.is_learning_rate)
        return stored_tensors(state, [entry for entry in kept if entry.role in ("weight", "optimizer")])

    def other_tensors(self, step: int) -> dict[str, Tensor]:
        """A learning rate that the step only reads is left out, since callbacks have set the next one."""
        state, changed = self.captured.state, self._changed()
        entries = (entry for entry in state.entries if not entry.is_learning_rate or entry.name in changed)
        return stored_tensors(state, [entry for entry in entries if entry.role not in WEIGHT_ROLES])

    def start(self) -> dict[str, Tensor]:
        return initial_tensors(self.captured.state)

    @property
    def trained(self) -> dict[str, Tensor]:
        """A step for another batch size may change any variable."""
        return self.tensors

    def load(self, path: Path, tensors: dict[str, Tensor], watch: Watch) -> list[str]:
        absent = _variables.load(path, tensors)
        watch.remember_model()
        return absent

    def load_others(self, checkpoint: Path, tensors: dict[str, Tensor], run: Run, watch: Watch) -> None:
        """The tensors include the step of each optimizer."""
        self.load(checkpoint / "state.safetensors", tensors, watch)
        _pooling.note_loaded(self.captured.memories)

    # The logs

    def logs(self, values: dict[str, float], is_validation: bool = False) -> dict[str, Any]:
        return self.step_logs.of("test" if is_validation else "train", values)

    def show_in_metrics(self, logs: dict[str, Any]) -> None:
        """Do nothing, since the variables of the metrics are loaded with the weights."""


def _whole_batch(source: Source) -> Batch:
    """Return the first batch of a source, as the model gets it."""
    if source.fed:
        return source.fed.example
    if source.first.size >= source.batch_size:
        return rows(source.first, 0, source.batch_size)
    batch = next(iter(source.read(source.batch_size)))
    if source.scale == 1:
        return batch
    return batch._replace(x=keras.tree.map_structure(lambda array: np.float32(array / source.scale), batch.x))
