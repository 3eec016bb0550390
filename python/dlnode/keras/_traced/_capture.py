"""The function `capture`, which traces the steps of a model for some batch sizes."""

import contextlib
import copy
import importlib
from collections.abc import Iterable, Sequence
from typing import Any, cast

import keras
import numpy as np

from dlnode._data._samples import is_even, size_of
from dlnode._graph import _file, _random
from dlnode._graph._functions import TYPES
from dlnode._graph._state import Held
from dlnode._refusals import Refusals, TranslationError, require
from dlnode._run._pooling import Pooling
from dlnode.keras import _pooling
from dlnode.keras._objects import runs_eagerly
from dlnode.keras._private import all_layers
from dlnode.keras._traced import _effects, _lower
from dlnode.keras._traced._lower import Lowered
from dlnode.keras._traced._origins import Origins
from dlnode.keras._traced._pooled import pooled
from dlnode.keras._traced._state import State
from dlnode.keras._traced._step import Backend, Front, Step

Batch = Sequence[Any]  # x, y and sample_weight: each is None, an array, or a nested structure of arrays

BACKENDS = {"jax": "_jax", "tensorflow": "_tensorflow._backend", "torch": "_torch"}  # with their modules
OTHER_BACKEND = "If the model's own code uses only keras.ops, set KERAS_BACKEND to jax, tensorflow or torch"


def capture(
    model: Any,
    batch: Batch,
    train_sizes: Iterable[int],
    test_sizes: Iterable[int] = (),
    test_batch: Batch | None = None,
    seed: int = 0,
    front: Front | None = None,
    follows_kernels: bool = True,
) -> Captured:
    """Trace the train_step and test_step of a compiled model.

    As `model.fit` does, this builds what is not built yet. No variable changes its value.

    Args:
        batch: Gives the structure, shapes and types. Its values and its size do not matter.
        train_sizes: The batch sizes for which train_step is traced.
        test_sizes: The batch sizes for which test_step is traced.
        test_batch: Like `batch`, if the validation data has another form.
        seed: The seed of the random operations that have none, such as those of tf.random. The present state
            counts too, so that a second fit draws other numbers.
        front: The leading layers whose results the batches have in place of x.
        follows_kernels: As in Step.

    Raises:
        TranslationError: With each layer or function that cannot be traced.
    """
    tracer = Tracer(model, front, follows_kernels)
    kinds = ("train", batch, train_sizes), ("test", test_batch or batch, test_sizes)
    refusals, steps = Refusals(), []
    for kind, example, sizes in kinds:
        with refusals.about(""):
            steps += [tracer.lower(tracer.step(kind, example, size)) for size in sorted(set(sizes), reverse=True)]
    refusals.check()
    return Captured(tracer, steps, seed)


class Tracer:
    """Traces the steps of one model with Keras' backend."""

    def __init__(self, model: Any, front: Front | None, follows_kernels: bool) -> None:
        self.model, self.front, self.follows_kernels = model, front, follows_kernels
        self.backend = _backend()
        self.origins = Origins(self.backend.named_scope)

    def step(self, kind: str, batch: Batch, size: int) -> Step:
        """`size` replaces the length of the batch, unless its tensors have several lengths."""
        has_rows = is_even(_arrays(batch))

        def symbolic(array: Any) -> Any:
            if array is None:
                return None
            dtype = self.dtype(array)
            return keras.KerasTensor((size, *array.shape[1:]) if has_rows else tuple(array.shape), dtype)

        data = keras.tree.map_structure(symbolic, _data(batch))
        return Step(self.model, kind, data, self.origins, self.front, self.follows_kernels)

    def lower(self, step: Step) -> Lowered:
        """Build what is missing, and return the function of a step. Raises TranslationError."""
        is_built = all(layer.built for layer in all_layers(self.model))  # building must draw seeds, as in `model.fit`
        with _effects.restoring_generators() if is_built else contextlib.nullcontext():
            with _lower.refusing(step), step.origins.marking():
                self.backend.build(step)
            lowered = _lower.lower(self.backend, step)
            if runs_eagerly(self.model):
                _effects.require_constant(lowered, lambda: _lower.lower(self.backend, step))
        return lowered

    def dtype(self, array: Any) -> str:
        """Return the type in which a step receives an array."""
        dtype = str(getattr(array.dtype, "name", array.dtype))
        is_text = dtype.startswith(("str", "bytes", "object"))
        require(not is_text, "the data: strings cannot be traced. Convert them to numbers before the model")
        require(dtype in TYPES, f"the data: the type {dtype} cannot be traced")
        require(array.shape and None not in array.shape[1:], f"the data: a tensor has the open shape {array.shape}")
        return TYPES[self.backend.dtype(dtype)]


class Captured:
    """The traced steps of a model.

    Attributes:
        file: The program, in the JSON form. It is the same for each trace of equal models.
        state: The variables that the program names.
        is_mixed_precision: Whether float32 has replaced a type of 16 bits.
        is_eager: Whether Keras would run the model's Python code in each step, and so see changed attributes.
        stated_bounds: The origins of the loops whose bound could not be derived, and is STATED_BOUND.
        memories: The variable of each optimizer in which pooled steps limit the factor of its rate.
    """

    def __init__(self, tracer: Tracer, steps: list[Lowered], seed: int) -> None:
        self.tracer = tracer
        model = tracer.model
        optimizers = [optimizer for optimizer in (model.optimizer, *tracer.origins.optimizers) if optimizer]
        used = (variable for step in steps for variable in step.trace.variables)
        self.state = State(tracer.backend, model, optimizers, used)

        self.key = Held("the generator of tf.random", _random.first_key(seed))
        if any(step.draws_without_seed for step in steps):
            self.key.assign(_random.first_key(seed + (self.state.checksum() << 32)))
            self.state.add("seed", self.key)
        found = (pair for step in steps for pair in _lower.large_constants(step.function))
        self.constants = {digest: Held(f"a constant of {op.origin}", op.attributes["data"]) for digest, op in found}
        for constant in self.constants.values():
            self.state.add("weight", constant)

        self.memories: dict[Any, Any] = {}
        self.file = self.encode(steps)
        self.is_mixed_precision = any(step.is_mixed_precision for step in steps)
        self.is_eager = runs_eagerly(model)
        self.stated_bounds = list(dict.fromkeys(origin for step in steps for origin in step.stated_bounds))

    def with_memories(self) -> Captured:
        """Return a copy whose state ends with the memories. Its file has no steps."""
        tracer, extended = self.tracer, copy.copy(self)
        extended.state = self.state.copy()
        extended.memories = {optimizer: _pooling.memory_of(optimizer) for optimizer in tracer.origins.optimizers}
        for memory in extended.memories.values():
            extended.state.add("optimizer", tracer.backend.identity(memory))
        extended.file = extended.encode([])
        return extended

    def tensors(self, batch: Batch) -> list[Any]:
        """Return the arrays of a batch in the order and the types in which a step takes them."""
        return [np.ascontiguousarray(array, self.tracer.dtype(array)) for array in _arrays(batch)]

    def further(self, kind: str, batch: Batch, pooling: Pooling | None = None) -> bytes:
        """Return a program with the same state and one step, "train" or "test", for the size and shapes of a batch."""
        tracer = self.tracer
        step = tracer.step(kind, batch, size_of(_arrays(batch)))
        if pooling:
            step.watch = lambda: pooled(tracer.backend, tracer.model, pooling, self.memories)
        return self.encode([tracer.lower(step)])

    def encode(self, steps: list[Lowered]) -> bytes:
        connected = [_lower.connect(step, self.state, self.key, self.constants) for step in steps]
        return _file.encode(self.state.entries, connected)


def _backend() -> Backend:
    name = keras.backend.backend()
    if name not in BACKENDS:
        raise TranslationError(f"a step cannot be traced with the backend {name}. {OTHER_BACKEND}")
    return cast(Backend, importlib.import_module(f"{__package__}.{BACKENDS[name]}"))


def _data(batch: Batch) -> Any:
    """Return a batch as `model.fit` passes it to a step."""
    return keras.utils.pack_x_y_sample_weight(*batch)


def _arrays(batch: Batch) -> list[Any]:
    return [array for array in keras.tree.flatten(_data(batch)) if array is not None]
