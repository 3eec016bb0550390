"""All uses of Keras' private names. A test keeps them out of the other modules.

A new release of Keras may change any of these, so the tests run with the oldest and the newest supported one.
"""

import collections
import contextlib
import functools
import itertools
import operator
import random
import re
import sys
import traceback
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import keras
import numpy as np
from keras.src.activations.activations import ReLU as ReLUOperation
from keras.src.backend import random as backend_random
from keras.src.backend.common import global_state
from keras.src.legacy.preprocessing import image as legacy_image
from keras.src.losses.losses import LossFunctionWrapper
from keras.src.models.functional import Functional
from keras.src.ops import core as core_ops
from keras.src.ops import nn as nn_ops
from keras.src.ops import numpy as numpy_ops
from keras.src.saving import serialization_lib
from keras.src.trainers.epoch_iterator import EpochIterator
from keras.src.utils.naming import to_snake_case

from dlnode._patching import intercepted, wrapped

__all__ = ["EpochIterator", "Functional", "ReLUOperation", "core_ops", "legacy_image", "nn_ops", "numpy_ops"]


def is_built_in(definition: Any) -> bool:
    """Report whether Keras defines a class or a function."""
    return str(getattr(definition, "__module__", "")).startswith("keras.src.")


def is_backend_function(function: Any) -> bool:
    """Report whether TensorFlow, JAX or keras.ops defines a function."""
    return str(getattr(function, "__module__", "")).startswith(("tensorflow.python.", "jax._src.", "keras.src.ops."))


def global_seed() -> int | None:
    """Return the argument of set_random_seed, unless clear_session has forgotten it."""
    seed: int | None = global_state.get_global_attribute("global_random_seed")
    return seed


def seed() -> int:
    """Return Keras' seed. Once clear_session has forgotten that, Keras draws its seeds from Python's generator."""
    given = global_seed()
    if given is not None:
        return given
    generator = random.Random()
    generator.setstate(random.getstate())  # a copy, so that the program draws what it would after `model.fit`
    return generator.getrandbits(64)


class _TensorFlowIfImported:
    """Stands in for Keras' lazy TensorFlow. No object can have a type of TensorFlow before that is imported."""

    def __init__(self, lazy: Any) -> None:
        self.lazy = lazy

    def __getattr__(self, name: str) -> Any:
        return "tensorflow" in sys.modules if name == "available" else getattr(self.lazy, name)


def config(thing: Any) -> Any:
    """Return `get_config()`, which would otherwise spend seconds on importing TensorFlow to look for its types."""
    with wrapped(serialization_lib, "tf", _TensorFlowIfImported):
        return thing.get_config()


def default_name(thing: Any) -> str:
    """Return the name that Keras gives to the first object of a class."""
    name: str = to_snake_case(type(thing).__name__)
    return name


# Layers and tensors


def mask_of(tensor: Any) -> Any:
    """Return the mask of a symbolic tensor, or None."""
    return getattr(tensor, "_keras_mask", None)


def logits_of(tensor: Any) -> Any:
    """Return the input of the sigmoid or softmax that has computed a tensor, or else the tensor."""
    return getattr(tensor, "_keras_logits", tensor)


def all_layers(layer: Any) -> list[Any]:
    """Return a layer and all layers within it."""
    return list(layer._flatten_layers())


def direct_layers(layer: Any) -> list[Any]:
    return list(layer._flatten_layers(include_self=False, recursive=False))


def returning(layer: Any, results: list[Any]) -> contextlib.AbstractContextManager[None]:
    """Make a layer return some tensors in turn, whatever its inputs are."""
    in_turn = itertools.cycle(results)
    return calling(layer, lambda *args, **kwargs: next(in_turn))


@contextlib.contextmanager
def calling(layer: Any, function: Callable[..., Any]) -> Iterator[None]:
    """Make a layer compute another function."""
    own = vars(layer).get("call")
    vars(layer)["call"] = function
    try:
        yield
    finally:
        del vars(layer)["call"]
        if own:
            vars(layer)["call"] = own


def without_dropout() -> contextlib.AbstractContextManager[None]:
    """Within a block, let the dropout of all layers keep each value. Other threads are not affected."""
    return intercepted(backend_random, "dropout", lambda _, x, *args, **kwargs: x)


def argument(layer: Any, name: str) -> Any:
    """Return an argument of a layer's constructor. The attention layers keep theirs in private attributes."""
    return getattr(layer, name) if hasattr(layer, name) else getattr(layer, f"_{name}")


def draws_new_seed(layer: Any) -> bool:
    """Report whether an EinsumDense draws its kernel with a seed that is not its initializer's."""
    given, copy = getattr(layer, "kernel_initializer", None), getattr(layer, "_update_kernel_initializer", None)
    if not copy or not isinstance(given, keras.initializers.VarianceScaling):
        return False
    return bool(copy([0], [1]).seed != given.seed)


def has_own_state(layer: Any) -> bool:
    """Report whether a layer has weights or seeds besides those of the layers within it."""
    return bool(layer._trainable_variables or layer._non_trainable_variables or layer._seed_generators)


def has_own_weights(layer: Any) -> bool:
    return bool(layer._trainable_variables or layer._non_trainable_variables)


def has_own_metrics(layer: Any) -> bool:
    """Report whether a layer tracks metrics, apart from those that `compile` has given it."""
    compiled = getattr(layer, "_loss_tracker", None), getattr(layer, "_compile_metrics", None)
    return any(all(metric is not other for other in compiled) for metric in layer._metrics)


@contextlib.contextmanager
def keeping_graph(model: Any) -> Iterator[None]:
    """Remove the nodes that the symbolic calls of the block add to Keras' graph."""
    parts = all_layers(model)
    parts += [operation for part in parts for operation in getattr(part, "operations", ())]
    lengths = [(nodes, len(nodes)) for part in parts for nodes in (part._inbound_nodes, part._outbound_nodes)]
    try:
        yield
    finally:
        for nodes, length in lengths:
            del nodes[length:]


# Compiled models


def trainer_attributes() -> set[str]:
    """Return the names of the methods and properties that make up Keras' loops for training and inference."""
    trainers = [base for base in keras.Model.__mro__ if base.__module__.endswith(".trainer")]
    return {name for base in trainers for name in vars(base) if not name.startswith("__")}


def build(model: Any, symbolic_batch: tuple[Any, Any, Any]) -> None:
    """As `model.fit` does, build the model and the optimizer, and assign losses and metrics to the outputs."""
    with intercepted(keras.initializers.Zeros, "__call__", _zeros_by_numpy):
        model._symbolic_build(data_batch=symbolic_batch)


def _zeros_by_numpy(original: Callable[..., Any], initializer: Any, shape: Any, dtype: Any = None) -> Any:
    """JAX would compile a program for each shape of the optimizer state."""
    if keras.backend.backend() == "jax" and dtype == "float32":
        return keras.ops.convert_to_tensor(np.zeros(shape, dtype))
    return original(initializer, shape, dtype)


def builds_in_an_epoch(model: Any) -> bool:
    """Report whether `model.fit` begins an epoch of its data only to build the model, its losses or its metrics."""
    if hasattr(model, "_maybe_symbolic_build"):  # with JAX, Keras 3.16 reads that batch without an epoch
        return False
    parts = [*all_layers(model), model._compile_loss, model._compile_metrics]
    return any(part is not None and not part.built for part in parts)


def loss_tracker(model: Any) -> Any:
    """Return the metric of the total loss. Each call of `compile` creates a new one."""
    return model._loss_tracker


def as_validation(callbacks: Any) -> dict[str, Any]:
    """Return the arguments with which `model.fit` calls `evaluate`, apart from those about the data."""
    return {"callbacks": callbacks, "return_dict": True, "_use_cached_eval_dataset": True}


class AssignedLoss(NamedTuple):
    output: int  # the index in the flattened outputs
    loss: Any
    weight: Any  # from loss_weights, or None
    name: str
    tracker: Any  # the metric of this loss if there are several, or None


def assigned_losses(model: Any, outputs: int) -> list[AssignedLoss]:
    compiled = model._compile_loss
    indices = keras.tree.pack_sequence_as(compiled._y_pred_build_structure, list(range(outputs)))
    trackers = compiled.metrics or [None]
    return [
        AssignedLoss(functools.reduce(operator.getitem, e.path, indices), e.loss, e.loss_weights, e.name, tracker)
        for e, tracker in zip(compiled._flat_losses, trackers)
    ]


def compiled_losses(model: Any) -> list[AssignedLoss]:
    """Return the losses of `compile`, or none if the step does not use them."""
    compiled = model._compile_loss
    if compiled is None or not compiled.built:
        return []
    return assigned_losses(model, len(keras.tree.flatten(compiled._y_pred_build_structure)))


class LoggedMetric(NamedTuple):
    key: str  # in the logs
    metric: Any
    output: str | None  # its name, if the model has several
    is_weighted: bool


def logged_metrics(model: Any) -> list[LoggedMetric]:
    """Return the metrics of `compile`, or none if the step does not use them."""
    compiled = model._compile_metrics
    if compiled is None or not compiled.built:
        return []
    found, uses = [], collections.Counter[str]()
    for is_weighted, groups in (False, compiled._flat_metrics), (True, compiled._flat_weighted_metrics):
        for group in filter(None, groups):
            prefix = f"{group.output_name}_" if group.output_name else ""
            for metric in group.metrics:
                name = prefix + metric.name
                if is_weighted and uses[name]:
                    name = f"{prefix}weighted_{metric.name}"
                key = f"{name}_{uses[name]}" if uses[name] else name
                uses[name] += 1
                found.append(LoggedMetric(key, metric, group.output_name, is_weighted))
    return found


def direction(metric: Any) -> str:
    """Return "up" or "down" if Keras knows which values of a metric are better, and otherwise nothing."""
    return getattr(metric, "_direction", None) or ""


def assigned_metrics(model: Any, outputs: Any) -> Iterator[tuple[Any, Any, str | None]]:
    """Yield each metric after the tensor of its output, and before the prefix of its key in the logs."""
    if compiled := model._compile_metrics:
        for tensor, group in zip(compiled._flatten_y(outputs), compiled._flat_metrics):
            for metric in group.metrics if group else ():
                yield tensor, metric, group.output_name


def given_metrics(model: Any) -> tuple[list[Any], list[Any]]:
    """Return the arguments `metrics` and `weighted_metrics` of `compile`, flattened."""
    compiled = model._compile_metrics
    given = (compiled._user_metrics, compiled._user_weighted_metrics) if compiled else (None, None)
    plain, weighted = ([metric for metric in keras.tree.flatten(part) if metric is not None] for part in given)
    return plain, weighted


def loss_function(loss: Any) -> Any:
    """Return the function that Keras has wrapped as a loss, or None."""
    return loss.fn if type(loss) is LossFunctionWrapper else None


def loss_arguments(loss: Any) -> dict[str, Any]:
    """Return the arguments of a built-in loss. Its `get_config` omits some."""
    return dict(getattr(loss, "_fn_kwargs", {}))


def metric_function(metric: Any) -> tuple[Any, dict[str, Any]]:
    """Return the function of a MeanMetricWrapper, and its arguments."""
    return metric._fn, metric._fn_kwargs


# Optimizers

_MOMENTS = {"m": "_momentums", "v": "_velocities"}
_STATES = {
    "adagrad": {"accumulator": "_accumulators"},
    "adam": _MOMENTS,
    "adamw": _MOMENTS,
    "lamb": _MOMENTS,
    "rmsprop": {"v": "_velocities", "velocity": "_momentums"},
    "sgd": {"velocity": "momentums"},
}


def optimizer_class(optimizer: Any) -> Any:
    """Return the class that the program has named. The PyTorch backend substitutes a subclass of its own."""
    kind = type(optimizer)
    return getattr(keras.optimizers, kind.__name__) if kind.__module__.startswith("keras.src.backend.torch.") else kind


def optimizer_state(optimizer: Any, kind: str, variable: Any) -> dict[str, Any]:
    """Return the state that an optimizer of a job's kind has for a variable, by the names in a checkpoint."""
    lists = {name: getattr(optimizer, attribute, None) for name, attribute in _STATES[kind].items()}
    return {name: states[optimizer._get_variable_index(variable)] for name, states in lists.items() if states}


def optimized_variables(optimizer: Any) -> list[Any]:
    """Return the variables for which an optimizer was built."""
    return list(optimizer._trainable_variables)


def is_decayed(optimizer: Any, variable: Any) -> bool:
    return bool(optimizer._use_weight_decay(variable))


def applied_optimizers(optimizer: Any) -> list[Any]:
    """Return the optimizers that update the weights. A LossScaleOptimizer and a MultiOptimizer only wrap others."""
    optimizer = getattr(optimizer, "inner_optimizer", optimizer)
    return list(getattr(optimizer, "_inner_optimizers", [optimizer]))


def storage(variable: Any) -> tuple[Any, str]:
    """Return the object and the attribute through which all uncompiled code reaches the values of a variable."""
    if keras.backend.backend() != "tensorflow":
        return variable, "_value"
    return variable._value if isinstance(variable, keras.Variable) else variable, "_handle"


def noting_compiled_calls(note: Callable[[Any], None]) -> contextlib.AbstractContextManager[None]:
    """Within a block, call `note` with each variable of a tf.function that is about to run."""
    if keras.backend.backend() != "tensorflow":  # other compiled functions take their variables as arguments
        return contextlib.nullcontext()
    from tensorflow.python.eager.polymorphic_function.concrete_function import ConcreteFunction

    def noting(original: Any) -> Any:
        def call(function: Any, *args: Any, **kwargs: Any) -> Any:
            for variable in function.variables:
                note(variable)
            return original(function, *args, **kwargs)

        return call

    return wrapped(ConcreteFunction, "_call_flat", noting)


@contextlib.contextmanager
def outside_traces() -> Iterator[None]:
    """Let a block use the real values of variables, even while the caller is traced or in a scope of Keras."""
    with contextlib.ExitStack() as stack:
        if keras.backend.backend() == "tensorflow":
            stack.enter_context(sys.modules["tensorflow"].init_scope())
        elif keras.backend.backend() == "jax":
            stack.enter_context(sys.modules["jax"].ensure_compile_time_eval())
        for scope in "stateless_scope", "autocast_scope":
            stack.callback(global_state.set_global_attribute, scope, global_state.get_global_attribute(scope))
            global_state.set_global_attribute(scope, None)
        yield


def is_saving_or_looping() -> bool:
    """Report whether the caller runs within Keras' code for saving, or within its loops over batches."""
    modules = (str(frame.f_globals.get("__name__")) for frame, _ in traceback.walk_stack(None))
    return any(re.match(r"keras\.src\..*(export|saving|trainer$)", module) for module in modules)


def restored_epoch(model: Any) -> int | None:
    """Return the epoch that BackupAndRestore has put in the place of initial_epoch."""
    epoch: int | None = model._initial_epoch
    return epoch


def step_counter(optimizer: Any) -> Any:
    """Return the variable that counts the batches, also if the optimizer accumulates their gradients."""
    return getattr(optimizer, "inner_optimizer", optimizer)._iterations


def given_rate(optimizer: Any) -> Any:
    """Return the variable, schedule or function that gives the learning rate."""
    return getattr(optimizer, "inner_optimizer", optimizer)._learning_rate


@contextlib.contextmanager
def hiding_rate(optimizer: Any) -> Iterator[None]:
    """Let `get_config` omit the learning rate, since a custom schedule may lack that method."""
    rate = optimizer._learning_rate
    vars(optimizer)["_learning_rate"] = None
    try:
        yield
    finally:
        vars(optimizer)["_learning_rate"] = rate


# tf.distribute


def strategy_of(model: Any) -> Any:
    """Return the strategy in whose scope a model was created, or None."""
    return getattr(model, "_distribute_strategy", None)


@contextlib.contextmanager
def without_strategy(model: Any, variables: list[Any]) -> Iterator[None]:
    """Leave the scope of any strategy, and let a model and its distributed variables use only their first replica."""
    tf = sys.modules["tensorflow"]
    with contextlib.ExitStack() as stack:

        def replace(owner: Any, name: str, value: Any) -> None:
            stack.callback(object.__setattr__, owner, name, getattr(owner, name))
            object.__setattr__(owner, name, value)  # Keras would track the value

        for name in "_distribution_strategy_stack", "_variable_creator_stack":
            replace(tf.compat.v1.get_default_graph(), name, [])
        for layer in all_layers(model):
            if strategy_of(layer):
                replace(layer, "_distribute_strategy", None)
                for name in "train_function", "test_function", "predict_function":
                    replace(layer, name, None)
        wrapped_optimizer = getattr(model.optimizer, "inner_optimizer", model.optimizer)
        for optimizer in model.optimizer, wrapped_optimizer, *applied_optimizers(model.optimizer):
            replace(optimizer, "_distribution_strategy", tf.distribute.get_strategy())
        for variable in variables:
            if isinstance(whole := variable._value, tf.distribute.DistributedValues):
                first = whole.values[0]
                first.assign(whole.numpy())  # that of a metric is the sum of its replicas
                stack.callback(whole.assign, first)
                replace(variable, "_value", first)
        yield


# Callbacks


def comparison(callback: Any) -> Any:
    """Return the function by which a monitoring callback decides whether a value is better than another."""
    if callback.monitor_op is None:
        callback._set_monitor_op()
    return callback.monitor_op


def checkpoint_path(saver: Any, epoch: int, logs: dict[str, Any]) -> str:
    return str(saver._get_file_path(epoch, None, logs))


def profiles_batches(tensorboard: Any) -> bool:
    return bool(tensorboard._should_trace)


# Data


def iterate(epochs: EpochIterator) -> Iterator[Any]:
    """Begin a pass over the data, without its epoch hooks."""
    batches: Iterator[Any] = iter(epochs._get_iterator())
    return batches


def continue_with(epochs: EpochIterator, elements: Iterator[Any]) -> None:
    """Make the next pass over the data one that has begun already."""

    def once() -> Iterator[Any]:
        del epochs._get_iterator
        return elements

    epochs._get_iterator = once


def seed_first_epoch(epochs: EpochIterator) -> None:
    """Give the sampler of a DataLoader the number of the first epoch, as Keras 3.16 does when it begins."""
    adapter = epochs.data_adapter
    sampler: Any = getattr(getattr(adapter, "_dataloader", None), "sampler", None)
    if hasattr(adapter, "_epoch") and hasattr(sampler, "set_epoch"):
        sampler.set_epoch(adapter._epoch + 1)  # Keras counts its reset before the first epoch too


def count_epoch(epochs: EpochIterator) -> None:
    """Count an epoch that was not read. From Keras 3.16, the count seeds the order of a PyDataset or a sampler."""
    if hasattr(epochs.data_adapter, "_epoch"):
        epochs.data_adapter._epoch += 1


def has_ended_pass(epochs: EpochIterator) -> bool:
    """Report whether the element that was just read is known to be the last one of the data."""
    return bool(epochs._num_batches and epochs._steps_seen >= epochs._num_batches)


def stop_workers(epochs: EpochIterator) -> None:
    if enqueuer := getattr(epochs.data_adapter, "enqueuer", None):
        enqueuer.stop()


def dataset_inputs(dataset: Any) -> list[Any]:
    """Return the datasets from which a tf.data.Dataset reads."""
    return list(dataset._inputs())


def dataset_setting(dataset: Any, name: str) -> Any:
    """Return an argument of the last stage of a tf.data.Dataset, such as buffer_size, or None if it has no such one."""
    return getattr(dataset, f"_{name}", None)


def dataset_graphs(dataset: Any) -> list[Any]:
    """Return the GraphDef of each function that the last stage of a tf.data.Dataset calls."""
    return [wrapper.function.graph.as_graph_def() for wrapper in dataset._functions()]


# ImageDataGenerator


def read_images(iterator: Any, indices: Any) -> Any:
    return iterator._get_batches_of_transformed_samples(indices)
