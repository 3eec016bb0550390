"""Gives random operations with a seed the meaning that they have in TensorFlow's kernels.

* A stateless operation always has the same result for a seed, which a trained model may rely on. XLA would derive other
  numbers from that seed. So if it is a constant, TensorFlow's kernel computes them once, and they become a constant.
  If a variable or the data holds it, the step repeats the kernel's arithmetic. A generator's seeds are left to XLA.
* Stateful operations with equal seeds draw equal numbers, as for an image and its mask. XLA ignores those seeds.
"""

import contextlib
import math
import re
from collections.abc import Callable, Iterator
from typing import Any

import keras
import tensorflow as tf

from dlnode._graph.hlo._dialect import STREAM_SCOPE
from dlnode._refusals import require
from dlnode.keras._traced import _private
from dlnode.keras._traced._tensorflow import _noise, _unrolling

_ITERATIONS = re.compile(_unrolling.ITERATION_SCOPE.format(r"(\d+)"))
_GENERATOR_SCOPE = "dlnode_generator"  # of the operations that give the next seed of a keras.random.SeedGenerator

_KEY_AND_COUNTER = "StatelessRandomGetKeyCounter"
_SCRAMBLING_KEY = 0x02461E29_3EC8F720  # with which TensorFlow derives a key and a counter from a seed
_MANTISSA_BITS = 23
_SMALLEST_UNIFORM = 1e-7  # of which the kernel takes the logarithm

_OTHER_NUMBERS = (
    "dlnode cannot repeat the numbers of {} in {} for this seed. "
    "Draw uniform or normal numbers in float32, or take the seed from a keras.random.SeedGenerator"
)


@contextlib.contextmanager
def installed(shares_streams: bool) -> Iterator[None]:
    with _private.intercepted(keras.random.SeedGenerator, "next", _next_seed), _private.intercepted_operations(_create):
        with _marking_streams() if shares_streams else contextlib.nullcontext():
            yield


# Stateful operations


@contextlib.contextmanager
def _marking_streams() -> Iterator[None]:
    streams: dict[tuple[Any, ...], int] = {}
    automatic: set[tuple[Any, ...]] = set()  # the graph and the seeds of each operation that the user has not seeded

    def derive(original: Callable[[Any], Any], own_seed: Any) -> Any:
        """TensorFlow numbers these operations anew in each loop and branch, which gives unrelated ones equal seeds."""
        seeds = original(own_seed)
        if own_seed is None and not tf.executing_eagerly():
            automatic.add((tf.compat.v1.get_default_graph(), *seeds))
        return seeds

    def create(original: Callable[..., Any], kind: str, name: str | None = None, **given: Any) -> Any:
        if not _noise.draws(kind) or kind.startswith("Stateless"):
            return original(kind, name, **given)
        seeds = given.get("seed"), given.get("seed2")
        if not any(seeds) or (tf.compat.v1.get_default_graph(), *seeds) in automatic:
            return original(kind, name, **given)
        iterations = _ITERATIONS.findall(tf.get_current_name_scope())  # each draws new numbers
        with tf.name_scope(STREAM_SCOPE.format(streams.setdefault((*seeds, *iterations), len(streams)))):
            return original(kind, None, **given)

    with _private.intercepted_operation_seeds(derive), _private.intercepted_operations(create):
        yield


# Stateless operations


def _next_seed(original: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    with tf.name_scope(_GENERATOR_SCOPE):
        return original(*args, **kwargs)


def _create(original: Callable[..., Any], kind: str, name: str | None = None, **given: Any) -> Any:
    structure, is_stateful, op, results = original(kind, name, **given)
    if kind == _KEY_AND_COUNTER or kind.startswith("Stateless") and _noise.draws(kind):
        results = _kernel_results(op) or results
    return structure, is_stateful, op, results


def _kernel_results(op: Any) -> list[Any] | None:
    """Return the results that TensorFlow's kernel has for an operation, or None if those of XLA will do."""
    if all(map(_private.is_constant, op.inputs)):
        return [tf.constant(_private.constant_value(result), result.dtype) for result in op.outputs]
    if op.type in _LEFT_TO_XLA or _follows_generator(op):
        return None
    if op.type == _KEY_AND_COUNTER:
        return _key_and_counter(*op.inputs)
    dtype = op.outputs[0].dtype
    require(op.type in _DISTRIBUTIONS and dtype == tf.float32, _OTHER_NUMBERS.format(op.type, dtype.name))
    return [_DISTRIBUTIONS[op.type](*op.inputs[:3])]


def _follows_generator(op: Any) -> bool:
    """Report whether an operation depends on a generator, and so draws other numbers in each step."""
    pending, seen = [op], {op}
    while pending:
        op = pending.pop()
        is_stateful = _noise.draws(op.type) and not op.type.startswith("Stateless")
        if is_stateful or op.type == "RngReadAndSkip" or _GENERATOR_SCOPE in op.name:
            return True
        earlier = {tensor.op for tensor in op.inputs} - seen
        seen |= earlier
        pending += earlier
    return False


def _key_and_counter(seed: Any) -> list[Any]:
    counter = tf.bitcast(tf.cast(seed, "int64"), "uint64")
    mixed = _noise.raw_bits([2], tf.constant([_SCRAMBLING_KEY], "uint64"), counter, "uint64")
    return [mixed[:1], tf.concat([tf.zeros([1], "uint64"), mixed[1:]], 0)]


def _uniform(shape: Any, key: Any, counter: Any) -> Any:
    return _noise.fractions(_noise.raw_bits(shape, key, counter, "int32"), _MANTISSA_BITS)


def _normal(shape: Any, key: Any, counter: Any) -> Any:
    """Apply the Box-Muller transform to each pair of uniform numbers."""
    size = tf.reduce_prod(shape)
    first, second = tf.unstack(_uniform([(size + 1) // 2, 2], key, counter), 2, axis=1)
    radius = tf.sqrt(-2 * tf.math.log(tf.maximum(first, _SMALLEST_UNIFORM)))
    angle = 2 * math.pi * second
    pairs = tf.stack([radius * tf.sin(angle), radius * tf.cos(angle)], 1)
    return tf.reshape(tf.reshape(pairs, [-1])[:size], shape)


_DISTRIBUTIONS = {"StatelessRandomNormalV2": _normal, "StatelessRandomUniformV2": _uniform}

# XLA derives the same integers from the same bits. Categories follow their logits, so no model relies on fixed ones.
_LEFT_TO_XLA = {"StatelessMultinomial", "StatelessRandomUniformIntV2"}
