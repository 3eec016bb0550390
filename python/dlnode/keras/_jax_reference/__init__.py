"""Runs a function that JAX has traced, without compiling it as a whole.

The reference of a check runs once, on a few samples, and XLA's time to compile it grows faster than its depth. So this
package walks the operations. NumPy computes the common ones. XLA computes each of the others, and compiles it
only once for equal layers.
"""

import functools
from collections.abc import Callable, Sequence
from typing import Any

import jax
import numpy as np
from jax.extend.core import Literal

from dlnode.keras._jax_reference._rules import RULES, takes_types

_QUICK_OPTIONS = {
    "xla_backend_optimization_level": 0,
    "xla_llvm_disable_expensive_passes": True,
    "xla_cpu_parallel_codegen_split_count": 1,
    "xla_cpu_use_fusion_emitters": False,
}

_LARGEST_CONVOLUTION = 1 << 28  # in multiply-adds; beyond that, XLA is faster although it must compile it

_CALLS = "jit", "pjit", "custom_jvp_call"  # whose only effect is that of their body


def as_function(traced: Any) -> Callable[..., list[Any]]:
    """Return the result of `jax.jit(...).trace(...)` as a function. Its arguments and results are flat arrays."""
    compiled = functools.cache(lambda: traced.lower().compile(known_options()))

    def run(*arrays: Any) -> list[Any]:
        with np.errstate(all="ignore"):
            results = _evaluate(traced.jaxpr, arrays)
        if not all(np.isfinite(result).all() for result in results):  # XLA's simplifications remove some NaNs
            arguments, _ = jax.tree.unflatten(traced.in_tree, arrays)
            results = jax.tree.leaves(compiled()(*arguments))
        return list(map(np.asarray, results))

    return run


def _evaluate(closed: Any, arguments: Sequence[Any]) -> list[Any]:
    jaxpr = closed.jaxpr
    values = dict(zip([*jaxpr.constvars, *jaxpr.invars], [*closed.consts, *arguments]))

    def read(atom: Any) -> Any:
        value = atom.val if isinstance(atom, Literal) else values[atom]
        return value if _is_key(atom.aval) else np.asarray(value, atom.aval.dtype)

    for equation, dead in _schedule(jaxpr):
        values.update(zip(equation.outvars, _apply(equation, list(map(read, equation.invars)))))
        for variable in dead:
            del values[variable]
    return list(map(read, jaxpr.outvars))


def _schedule(jaxpr: Any) -> list[tuple[Any, set[Any]]]:
    """Return the equations on which the results depend, each with the variables that it is the last to read."""
    needed = {atom for atom in jaxpr.outvars if not isinstance(atom, Literal)}
    schedule = []
    for equation in reversed(jaxpr.eqns):
        if not needed.isdisjoint(equation.outvars):
            last = {atom for atom in equation.invars if not isinstance(atom, Literal)} - needed
            needed |= last
            schedule.append((equation, last))
    return schedule[::-1]


def _is_key(aval: Any) -> bool:
    return bool(jax.dtypes.issubdtype(aval.dtype, jax.dtypes.extended))


def _apply(equation: Any, operands: list[Any]) -> Sequence[Any]:
    primitive, parameters = equation.primitive, equation.params
    if primitive.name in _CALLS:
        return _evaluate(parameters.get("jaxpr") or parameters["call_jaxpr"], operands)
    if _suits_numpy(equation):
        return [RULES[primitive.name](parameters, *operands)]
    types = tuple((operand.shape, operand.dtype) for operand in operands)
    results = _compiled(primitive, tuple(parameters.items()), types)(*operands)
    return results if primitive.multiple_results else [results]


def _suits_numpy(equation: Any) -> bool:
    avals = [atom.aval for atom in (*equation.invars, *equation.outvars)]
    if equation.primitive.name == "conv_general_dilated":
        _, kernel, result = avals
        features = kernel.shape[equation.params["dimension_numbers"].rhs_spec[0]]
        if result.size * kernel.size > _LARGEST_CONVOLUTION * features:
            return False
    is_plain = all(aval.size and not _is_key(aval) for aval in avals)
    return is_plain and takes_types(equation.primitive.name, [aval.dtype for aval in avals])


@functools.lru_cache(maxsize=1024)
def _compiled(primitive: Any, parameters: tuple[tuple[str, Any], ...], types: tuple[Any, ...]) -> Any:
    function = jax.jit(lambda *operands: primitive.bind(*operands, **dict(parameters)))
    return function.lower(*(jax.ShapeDtypeStruct(*each) for each in types)).compile(known_options())


@functools.cache
def known_options() -> dict[str, Any]:
    """Return those of _QUICK_OPTIONS that this release of XLA has. It adds and removes such options freely."""
    known, lowered = {}, jax.jit(lambda: None).lower()
    for name, value in _QUICK_OPTIONS.items():
        try:
            lowered.compile({name: value})
        except jax.errors.JaxRuntimeError as error:
            if "No such compile option" not in str(error):
                raise
        else:
            known[name] = value
    return known
