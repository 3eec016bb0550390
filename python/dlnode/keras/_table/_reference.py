"""Computes the steps of a translated model in Keras, without random numbers and without changing a variable."""

import contextlib
import importlib
from collections.abc import Callable, Iterator
from typing import Any, cast

import keras
import numpy as np

from dlnode._graph._check import GRADIENT
from dlnode._graph._state import Arrays
from dlnode.keras import _private, _variables
from dlnode.keras._callbacks._logs import withdraw
from dlnode.keras._data._batches import Batch
from dlnode.keras._data._calls import call_model
from dlnode.keras._data._leading import to_backend
from dlnode.keras._table._augment import RANDOM_LAYERS
from dlnode.keras._table._model import TranslatedModel
from dlnode.keras._variables import Tensor

PENALTY = "penalty:"  # begins the name of the part of a gradient that the tensor's regularizer adds

_CORRECTIONS = "dlnode.keras._traced._tensorflow._corrections"

Results = tuple[Arrays, Arrays]  # of a step, by their names: its tensors, and its logs


class KerasSteps:
    """The steps on one batch, as functions of the weights. These have the job's names and the shapes of Keras."""

    def __init__(self, t: TranslatedModel, batch: Batch) -> None:
        self.t, self.model, self.batch = t, t.model, batch
        self.variables = {name: tensor.variable for name, tensor in t.tensors.items()}
        self.learned = [name for name, tensor in t.trained.items() if tensor.variable.trainable]
        self.statistics = [name for name in t.trained if name not in self.learned]
        computed = [call.operation for call in t.inputs.preprocessing if call not in t.inputs.results]
        withdraw(t.objectives.trackers.values())
        self.is_traceable = all(getattr(operation, "supports_jit", True) for operation in computed)

    def weights(self) -> Arrays:
        return {name: _variables.values(variable) for name, variable in self.variables.items()}

    def test_step(self) -> Callable[[Arrays], Results]:
        """Its tensors are the outputs in the form of the job's, by the names of their targets."""
        return self._on_batch(self._test)

    def train_step(self) -> Callable[[Arrays], Results]:
        """Its tensors are the next statistics, the gradients and their penalties. The optimizer does not run."""
        return self._on_batch(self._train)

    def _on_batch(self, step: Callable[[Arrays, Batch], Results]) -> Callable[[Arrays], Results]:
        prepared = _prepared(step, (self.weights(), self.batch), self.is_traceable)
        return lambda state: prepared({name: state[name] for name in self.variables}, self.batch)

    def _test(self, weights: Arrays, batch: Batch) -> Results:
        loss, (predicted, _, metrics) = self._forward(weights, batch, training=False)
        outputs = {}
        for output, tensor in zip(self.t.objectives.outputs, keras.tree.flatten(predicted)):
            logits = _private.logits_of(tensor) if output.swapped else tensor
            outputs[output.target] = keras.activations.get(output.swapped or output.appended)(logits)
        return outputs, self._logs(batch, predicted, metrics) | {"loss": loss}

    def _train(self, weights: Arrays, batch: Batch) -> Results:
        def forward(learned: Arrays) -> tuple[Any, Any]:
            loss, others = self._forward(weights | learned, batch, training=True)
            return loss, (loss, *others)

        def penalty(learned: Arrays) -> tuple[Any, Any]:
            return sum(self.variables[name].regularizer(value) for name, value in learned.items()), ()

        learned = {name: weights[name] for name in self.learned}
        gradients, (loss, predicted, tensors, metrics) = _differentiate(forward, learned)
        tensors |= {GRADIENT + name: gradient for name, gradient in gradients.items()}
        if regularized := {name: value for name, value in learned.items() if self.variables[name].regularizer}:
            tensors |= {PENALTY + name: gradient for name, gradient in _differentiate(penalty, regularized)[0].items()}
        return tensors, self._logs(batch, predicted, metrics) | {"loss": loss}

    def _forward(self, weights: Arrays, batch: Batch, training: bool) -> tuple[Any, tuple[Any, Arrays, list[Any]]]:
        """Return the loss, and then the outputs, the next statistics and the variables of the metrics."""
        model = self.model
        values = [(self.variables[name], value) for name, value in weights.items()]
        values += [(variable, np.zeros(variable.shape, variable.dtype)) for variable in model.metrics_variables]
        with self._as_in_the_job(), keras.StatelessScope(values, collect_losses=True) as scope:
            predicted = call_model(model, batch.x, training)
            loss = model.compute_loss(batch.x, batch.y, predicted, batch.weight, training=training)
        statistics = {name: scope.get_current_value(self.variables[name]) for name in self.statistics}
        return loss, (predicted, statistics, list(map(scope.get_current_value, model.metrics_variables)))

    def _logs(self, batch: Batch, predicted: Any, metrics: list[Any]) -> Arrays:
        with keras.StatelessScope(zip(self.model.metrics_variables, metrics)):
            return dict(self.model.compute_metrics(batch.x, batch.y, predicted, batch.weight))

    @contextlib.contextmanager
    def _as_in_the_job(self) -> Iterator[None]:
        """Leave out random numbers, and the errors of TensorFlow that dlnode does not copy.

        The random layers that Keras computes for the job repeat their results, and all others do nothing.
        """
        inputs = self.t.inputs
        of_job = [call.operation for call in self.t.trace.calls if call not in inputs.preprocessing]
        with contextlib.ExitStack() as stack:
            stack.enter_context(_private.without_dropout())
            if keras.backend.backend() == "tensorflow":
                stack.enter_context(importlib.import_module(_CORRECTIONS).installed())
            for layer in {layer for layer in of_job if type(layer) in RANDOM_LAYERS}:
                stack.enter_context(_private.calling(layer, lambda images, *args, **kwargs: images))
            stack.enter_context(inputs.repeating())
            yield


def updated(optimizer: Any, tensors: dict[str, Tensor], gradients: Arrays) -> Arrays:
    """Return the values that some weights and their optimizer state would have after an update of these weights."""
    variables = {name: tensor.variable for name, tensor in tensors.items()}

    def update(before: Arrays, gradients: Arrays) -> Arrays:
        for name, value in before.items():  # as arguments, so that they are no constants of a compiled function
            variables[name].assign(value)
        optimizer.apply(list(gradients.values()), [variables[name] for name in gradients])
        return {name: keras.ops.convert_to_tensor(variable) for name, variable in variables.items()}

    counters = [variable for variable in optimizer.variables if variable.ndim == 0]
    arguments = {name: _variables.values(variable) for name, variable in variables.items()}, gradients
    with _keeping([*variables.values(), *counters]):
        return _prepared(update, arguments, is_traceable=True)(*arguments)


@contextlib.contextmanager
def _keeping(variables: list[Any]) -> Iterator[None]:
    """Undo what a block assigns to some variables. The optimizers of TensorFlow and PyTorch ignore a StatelessScope."""
    saved = [keras.ops.convert_to_numpy(variable).copy() for variable in variables]
    try:
        yield
    finally:
        for variable, value in zip(variables, saved):
            variable.assign(value)


def _prepared[T](function: Callable[..., T], example: tuple[Any, ...], is_traceable: bool) -> Callable[..., T]:
    """Return a function of nested tensors as one of nested arrays."""
    if keras.backend.backend() == "jax" and is_traceable:
        return _prepared_in_jax(function, example)

    def tensors(arrays: tuple[Any, ...]) -> Any:
        return keras.tree.map_structure(lambda array: None if array is None else to_backend(array), arrays)

    run: Callable[..., Any] = function
    if keras.backend.backend() == "tensorflow":  # its losses find more logits in a graph, as in model.fit
        graph = importlib.import_module("tensorflow").function(function, autograph=False)
        run = graph.get_concrete_function(*tensors(example))  # a call of `graph` would warn of frequent tracing
    return lambda *arrays: cast(T, keras.tree.map_structure(_variables.values, run(*tensors(arrays))))


def _prepared_in_jax[T](function: Callable[..., T], example: tuple[Any, ...]) -> Callable[..., T]:
    jax = importlib.import_module("jax")
    traced = jax.jit(function).trace(*example)
    flat = importlib.import_module("dlnode.keras._jax_reference").as_function(traced)
    structure = jax.tree.structure(traced.out_info)
    return lambda *arrays: cast(T, jax.tree.unflatten(structure, flat(*jax.tree.leaves(arrays))))


def _differentiate(function: Callable[[Arrays], tuple[Any, Any]], tensors: Arrays) -> tuple[Arrays, Any]:
    """Return the dense gradient of a function's first result, and its second result."""
    library = importlib.import_module(keras.backend.backend())
    if library.__name__ == "jax":
        gradients, others = library.grad(function, has_aux=True)(tensors)
        return gradients, others
    if library.__name__ == "tensorflow":
        with library.GradientTape() as tape:
            tape.watch(tensors)
            value, others = function(tensors)
        gradients = tape.gradient(value, tensors, unconnected_gradients="zero")
        return {name: library.convert_to_tensor(gradient) for name, gradient in gradients.items()}, others
    leaves = {name: tensor.detach().requires_grad_() for name, tensor in tensors.items()}
    value, others = function(leaves)
    return dict(zip(leaves, library.autograd.grad(value, list(leaves.values()), materialize_grads=True))), others
