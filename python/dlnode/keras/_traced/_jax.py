"""Traces and runs a step with JAX. The functions are those of _step.Backend."""

import contextlib
import functools
from collections.abc import Callable
from typing import Any

import jax
import keras
import numpy as np

from dlnode._graph.hlo._dialect import Dialect
from dlnode._graph.hlo._module import Module
from dlnode._refusals import TranslationError
from dlnode.keras._jax_reference import as_function
from dlnode.keras._private import build as build_symbolically
from dlnode.keras._traced import _crop, _private
from dlnode.keras._traced._step import Logs, Runnable, Step, Trace, flat_logs, from_hlo

STEP_ERRORS = ()

_DIALECT = Dialect(narrows=True, selects_by_masks=True)

_CALLBACK = "a callback such as jax.debug.print runs Python, which the nodes lack. Remove it, or log the value"


def named_scope(name: str) -> Any:
    return jax.named_scope(name)


def identity(variable: Any) -> Any:
    return variable


def dtype(name: str) -> str:
    return str(jax.dtypes.canonicalize_dtype(name).name)


def dense(gradient: Any) -> Any:
    return gradient


def filled(gradient: Any, row: Any) -> Any:
    return jax.numpy.broadcast_to(row.astype(gradient.dtype), gradient.shape)


def barrier(tensors: list[Any]) -> list[Any]:
    return list(jax.lax.optimization_barrier(tensors))


def context() -> Any:
    return _private.jax_trace()


def fixed_noise() -> contextlib.AbstractContextManager[None]:
    return contextlib.nullcontext()  # XLA's generator is that of the format


def build(step: Step) -> None:
    build_symbolically(step.model, step.symbolic_argument)
    _private.record_shardings(step.model)


def trace(step: Step) -> Trace:
    """A variable that the step's state lacks would become a constant, so a second trace takes it as an argument."""
    variables = _distinct([variable for group in _groups(step) for variable in group])
    while True:
        pure = _PureStep(step, variables)
        tensors = [*map(_private.held_value, variables), *step.tensors]
        traced = pure.jit().trace(*(jax.ShapeDtypeStruct(tensor.shape, tensor.dtype) for tensor in tensors))
        if len(pure.touched) == len(variables):
            hlo = _private.jax_hlo(traced)
            _refuse_callbacks(step, hlo)
            convert = functools.partial(from_hlo, step, hlo, _DIALECT if step.follows_kernels else Dialect())
            return Trace(variables, pure.logs, convert, traced=traced)
        variables = pure.touched


def _refuse_callbacks(step: Step, hlo: bytes) -> None:
    """Refuse also the callbacks without a result, which the converter would omit."""
    if b"callback" not in hlo:
        return
    instructions = (one for part in Module(hlo).computations.values() for one in part.instructions)
    for call in instructions:
        if call.opcode == "custom-call" and "callback" in call.target() and call.has_effect():
            raise TranslationError(f"{step.origins.of(call.scope) or step.method}: {_CALLBACK}")


def runnable(step: Step, trace: Trace) -> Runnable:
    function = as_function(trace.traced)
    dtypes = [_private.held_value(variable).dtype for variable in trace.variables]

    def run(values: list[Any], arrays: list[Any]) -> tuple[list[Any], Logs]:
        results = function(*map(np.asarray, values, dtypes), *arrays)
        return results[: len(values)], dict(zip(trace.logs, results[len(values) :]))

    return run


class _PureStep:
    """A step as a function of the values of some variables, and of the batch."""

    def __init__(self, step: Step, variables: list[Any]) -> None:
        self.step = step
        self.variables = variables
        self.touched: list[Any] = []  # after a call: `variables`, and then the others that it has used
        self.logs: list[str] = []  # after a call

    def jit(self) -> Any:
        return jax.jit(self._call, keep_unused=True)

    def _call(self, *args: Any) -> list[Any]:
        step, groups = self.step, _groups(self.step)
        with _private.restoring_variables() as self.touched:
            for variable, value in zip(self.variables, args):
                variable.assign(value)
            state = tuple([variable.value for variable in group] for group in groups)
            with _private.intercepted_seeds(self._key), _crop.static_size(), step.running() as more_logs:
                with step.argument(args[len(self.variables) :]) as data:
                    logs, state = getattr(step.model, step.method)(state, data)
            for group, values in zip(groups, state):
                for variable, value in zip(group, values):
                    variable.assign(value)
            logs = step.final_logs(flat_logs(logs))  # only now, since a log may be a variable itself
            self.logs = [*logs, *more_logs]
            return [*(variable.value for variable in self.variables), *logs.values(), *more_logs.values()]

    def _key(self, draw_seed: Callable[[Any], Any], seed: Any) -> Any:
        """Give a generator a key whose numbers take one rng-bit-generator, and not many rounds of Threefry.

        Any other seed keeps the numbers of Keras. It may be the same in each call, and the model may rely on them.
        """
        key = draw_seed(seed)
        may_be_fixed = self.step.follows_kernels and not (seed is None or isinstance(seed, keras.random.SeedGenerator))
        if may_be_fixed or jax.dtypes.issubdtype(key.dtype, jax.dtypes.prng_key):
            return key
        return jax.random.wrap_key_data(jax.numpy.resize(key, 4), impl="unsafe_rbg")


def _groups(step: Step) -> list[list[Any]]:
    """Return the variables whose values are the state that Keras passes to a step."""
    model = step.model
    optimizer = [model.optimizer.variables if model.optimizer else []] if step.kind == "train" else []
    return [model.trainable_variables, model.non_trainable_variables, *optimizer, model.metrics_variables]


def _distinct(variables: list[Any]) -> list[Any]:
    return list({id(variable): variable for variable in variables}.values())
