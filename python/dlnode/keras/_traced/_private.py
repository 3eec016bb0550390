"""All uses that tracing makes of the private names of Keras and its backends. A test keeps them out of other modules.

A function imports its backend itself, since only one of TensorFlow, JAX and PyTorch may be installed.
"""

import contextlib
import importlib
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import keras
from keras.src.backend.common.variables import Variable as BaseVariable
from keras.src.optimizers.base_optimizer import BaseOptimizer
from keras.src.trainers.compile_utils import CompileLoss, CompileMetrics, MetricsList

from dlnode._patching import intercepted as intercepted

__all__ = ["CONTAINERS", "BaseOptimizer", "BaseVariable"]

CONTAINERS = CompileLoss, CompileMetrics, MetricsList  # the losses and metrics that only call those of the user


@contextlib.contextmanager
def intercepted_in_subclasses(base: Any, name: str, replacement: Callable[..., Any]) -> Iterator[None]:
    """Intercept a method in a class, and in each subclass that overrides it."""
    with contextlib.ExitStack() as stack:
        for kind in dict.fromkeys(_family(base)):
            if name in vars(kind):
                stack.enter_context(intercepted(kind, name, replacement))
        yield


def _family(base: Any) -> Iterator[Any]:
    yield base
    for kind in base.__subclasses__():
        yield from _family(kind)


# Keras


def wrapped_function(thing: Any) -> Any:
    """Return the function that a loss, a metric or a Lambda layer wraps, or None."""
    if isinstance(thing, keras.metrics.MeanMetricWrapper):
        return thing._fn
    return thing.function if isinstance(thing, keras.layers.Lambda) else getattr(thing, "fn", None)


def inner_optimizer(optimizer: Any) -> Any:
    """Return the optimizer that a LossScaleOptimizer wraps, or else the optimizer itself."""
    return getattr(optimizer, "inner_optimizer", optimizer)


def rate_variable(optimizer: Any) -> Any:
    """Return the variable that holds the learning rate, or None if a schedule or function gives it."""
    rate = getattr(inner_optimizer(optimizer), "_learning_rate", None)
    return rate if isinstance(rate, BaseVariable) else None


def own_counter(optimizer: Any) -> Any:
    """Return the variable that counts the calls of an optimizer, even if that only wraps others."""
    return optimizer._iterations


def intercepted_rates(replacement: Callable[..., Any]) -> contextlib.AbstractContextManager[None]:
    """Intercept the method that gives each optimizer its present learning rate."""
    return intercepted(BaseOptimizer, "_get_current_learning_rate", replacement)


def intercepted_decay(replacement: Callable[..., Any]) -> contextlib.AbstractContextManager[None]:
    """Intercept the method through which each optimizer applies its weight decay."""
    return intercepted_in_subclasses(BaseOptimizer, "_apply_weight_decay", replacement)


def held_value(variable: Any) -> Any:
    """Return what a Keras variable holds, regardless of any scope: a tf.Variable, or an array of JAX."""
    return variable._value


@contextlib.contextmanager
def restoring_variables() -> Iterator[list[Any]]:
    """With JAX, list the variables that the block reads or assigns, and give them their values back afterwards."""
    variables: list[Any] = []
    values: dict[int, Any] = {}

    def touch(original: Callable[..., Any], variable: Any, *args: Any, **kwargs: Any) -> Any:
        if id(variable) not in values:
            variables.append(variable)
            values[id(variable)] = variable._value
        return original(variable, *args, **kwargs)

    try:
        with intercepted(BaseVariable, "value", touch), intercepted(BaseVariable, "assign", touch):
            yield variables
    finally:
        for variable in variables:
            variable._value = values[id(variable)]


def forget_losses(model: Any) -> None:
    """Drop the traced tensors that `add_loss` has left in the layers."""
    for layer in model._flatten_layers():
        layer._losses.clear()
        layer._loss_ids.clear()
        layer._losses_override.clear()


# JAX


def intercepted_seeds(replacement: Callable[..., Any]) -> contextlib.AbstractContextManager[None]:
    """Intercept the function that gives each operation of keras.random its key."""
    return intercepted(importlib.import_module("keras.src.backend.jax.random"), "jax_draw_seed", replacement)


def record_shardings(model: Any) -> None:
    """Do what `model.fit` does before the first step in early releases, such as Keras 3.10."""
    if hasattr(model, "_record_training_state_sharding_spec"):
        model._record_training_state_sharding_spec()


def jax_hlo(traced: Any) -> bytes:
    """Return the HLO of a traced function.

    By default, JAX 0.12 would pass large constants as parameters. It would also expand two functions itself: erfc
    without its name, and erf_inv, which draws normal numbers, with other constants than stored runs have.
    """
    modules = "config", "interpreters.mlir", "lib.mlir.dialects"
    config, mlir, dialects = (importlib.import_module(f"jax._src.{name}") for name in modules)
    limit = getattr(config, "embedded_constants_max_bytes", None)
    lax, chlo = importlib.import_module("jax").lax, dialects.chlo
    rules = (lax.erfc_p, lambda _, x, **__: [chlo.erfc(x)]), (lax.erf_inv_p, lambda _, x, **__: [chlo.erf_inv(x)])
    with contextlib.nullcontext() if limit is None else limit(-1):
        lowered = traced.lower(_private_parameters=mlir.LoweringParameters(override_lowering_rules=rules))
        return bytes(lowered.compiler_ir("hlo").as_serialized_hlo_module_proto())


def jax_trace() -> Any:
    """Return an object that compares equal only within the same transformation, loop body or branch of JAX."""
    return importlib.import_module("jax._src.core").get_opaque_trace_state(convention=None)


# PyTorch


def intercepted_generators(replacement: Callable[..., Any]) -> contextlib.AbstractContextManager[None]:
    """Intercept the function that gives each operation of keras.random its torch.Generator."""
    return intercepted(importlib.import_module("keras.src.backend.torch.random"), "torch_seed_generator", replacement)


def draw_seed(seed: Any) -> Any:
    """Return the two integers of a seed. A SeedGenerator advances."""
    return importlib.import_module("keras.src.random.seed_generator").draw_seed(seed)


@contextlib.contextmanager
def intercepted_conditions(replacement: Callable[..., Any]) -> Iterator[None]:
    """Intercept the function behind keras.ops.cond, under both of its names."""
    backend = importlib.import_module("keras.src.backend")
    operations = getattr(backend, "ops", backend)  # Keras 3.16 has moved its operations into ops
    with intercepted(operations.core, "cond", replacement), intercepted(operations, "cond", replacement):
        yield


@contextlib.contextmanager
def calls_of(base: Any, name: str) -> Iterator[list[Any]]:
    """List the objects whose method or property the block calls."""
    objects: dict[int, Any] = {}
    listed: list[Any] = []

    def note(original: Callable[..., Any], thing: Any, *args: Any, **kwargs: Any) -> Any:
        if id(thing) not in objects:
            listed.append(objects.setdefault(id(thing), thing))
        return original(thing, *args, **kwargs)

    with intercepted_in_subclasses(base, name, note):
        yield listed


# TensorFlow

_FUNCTIONS = "tensorflow.python.eager.polymorphic_function"


def call_with_captures(function: Any, args: Sequence[Any], captures: Sequence[Any]) -> list[Any]:
    """Call a concrete function with other tensors in place of those that it has captured."""
    return list(function._call_flat(list(args), captured_inputs=list(captures)))


def with_autograph(function: Callable[..., Any]) -> Callable[..., Any]:
    """Return a function whose `if`, `for` and `len` accept symbolic tensors, as within a tf.function."""
    statuses = importlib.import_module("tensorflow.python.autograph.core.ag_ctx")
    converted = importlib.import_module(f"{_FUNCTIONS}.autograph_util").py_func_from_autograph(function)

    def call(*args: Any, **kwargs: Any) -> Any:
        with statuses.ControlStatusCtx(statuses.Status.ENABLED):
            return converted(*args, **kwargs)

    return call


def inlining_functions() -> contextlib.AbstractContextManager[None]:
    """Trace the body of each tf.function of the user again. Its cached graphs must neither be used nor be added to."""
    tf = importlib.import_module("tensorflow")

    def call(original: Callable[..., Any], function: Any, /, *args: Any, **kwargs: Any) -> Any:
        body = function.python_function
        if tf.executing_eagerly() or str(getattr(body, "__module__", "")).startswith("tensorflow."):
            return original(function, *args, **kwargs)
        return (with_autograph(body) if function._autograph else body)(*args, **kwargs)

    return intercepted(importlib.import_module(f"{_FUNCTIONS}.polymorphic_function").Function, "__call__", call)


def create_variable(**arguments: Any) -> Any:
    """Create a tf.Variable, without the creators that tf.function has installed."""
    variables = importlib.import_module("tensorflow.python.ops.resource_variable_ops")
    return variables.default_variable_creator_v2(None, **arguments)


def tensorflow_numpy() -> Any:
    """Return the module that implements keras.ops.numpy. Keras 3.16 has moved it."""
    backend = importlib.import_module("keras.src.backend")
    return getattr(backend, "ops", backend).numpy


def raw_operations(group: str) -> Any:
    """Return the generated module through which TensorFlow creates a group of operations, such as "random"."""
    return importlib.import_module(f"tensorflow.python.ops.gen_{group}")


def intercepted_operations(replacement: Callable[..., Any]) -> contextlib.AbstractContextManager[None]:
    """Intercept the function that adds each operation to a graph, given its type, its name and its arguments.

    That returns the structure of the results, whether the operation is stateful, the operation, and the results.
    """
    library = importlib.import_module("tensorflow.python.framework.op_def_library")
    return intercepted(library, "_apply_op_helper", replacement)


def intercepted_operation_seeds(replacement: Callable[..., Any]) -> contextlib.AbstractContextManager[None]:
    """Intercept the function that derives the two seeds of a stateful random operation from its own, or from None."""
    return intercepted(importlib.import_module("tensorflow.python.framework.random_seed"), "get_seed", replacement)


def intercepted_sparse_ctc(replacement: Callable[..., Any]) -> contextlib.AbstractContextManager[None]:
    """Intercept the function through which each version of tf.nn.ctc_loss computes the loss of sparse labels."""
    return intercepted(importlib.import_module("tensorflow.python.ops.ctc_ops"), "_ctc_loss_impl", replacement)


def pooling_result(maxima: Any, places: Any) -> Any:
    """Return the named tuple of tf.nn.max_pool_with_argmax."""
    return raw_operations("nn_ops")._MaxPoolWithArgmaxOutput(maxima, places)


def unique_result(values: Any, indices: Any, counts: Any) -> Any:
    """Return the named tuple of tf.unique_with_counts."""
    return raw_operations("array_ops")._UniqueWithCountsOutput(values, indices, counts)


def top_k_result(values: Any, indices: Any) -> Any:
    """Return the named tuple of tf.math.top_k."""
    return raw_operations("nn_ops")._TopKV2Output(values, indices)


def optimization_barrier(tensors: list[Any]) -> list[Any]:
    return list(importlib.import_module("tensorflow.compiler.tf2xla.python.xla").optimization_barrier(*tensors))


def sorted_by(keys: Any, values: Any) -> Any:
    """Return some values in the ascending order of their keys. Only XLA can run this."""
    return importlib.import_module("tensorflow.compiler.tf2xla.python.xla").key_value_sort(keys, values)[1]


def intercepted_loops(replacement: Callable[..., Any]) -> contextlib.AbstractContextManager[None]:
    """Intercept the function through which tf.while_loop and AutoGraph create a loop."""
    return intercepted(importlib.import_module("tensorflow.python.ops.while_loop"), "while_loop", replacement)


def constant_value(tensor: Any) -> Any:
    """Return the array of a symbolic tensor that depends only on constants and shapes, or else None."""
    tensors = importlib.import_module("tensorflow.python.framework.tensor_util")
    value = tensors.constant_value(tensor)
    return tensors.try_evaluate_constant(tensor) if value is None else value


def is_constant(tensor: Any) -> bool:
    """Report whether `constant_value` knows a tensor, which may also be given as an array or a list."""
    return constant_value(importlib.import_module("tensorflow").convert_to_tensor(tensor)) is not None


def bodies(op: Any) -> list[Any]:
    """Return the graphs of the condition and body of a loop, or of the branches of a conditional."""
    if op.type in ("While", "StatelessWhile"):
        loops = importlib.import_module("tensorflow.python.ops.while_v2")
        return [loops._get_graph(op, "cond", "_cond_graph"), loops._get_graph(op, "body", "_body_graph")]
    if op.type in ("If", "StatelessIf", "Case", "StatelessCase"):
        return list(importlib.import_module("tensorflow.python.ops.cond_v2").get_func_graphs(op))
    return []
