"""Makes the random numbers of TensorFlow repeatable, for the check on the first batch.

Without a seed they cannot be repeated, and with one, TensorFlow's kernels and XLA derive other numbers from the same
bits. So the check replaces each random operation by arithmetic on Philox's raw bits, on which both agree. The
distributions are only roughly right, which does not matter to a comparison.
"""

import contextlib
import functools
import inspect
import math
import re
from collections.abc import Callable, Iterator
from typing import Any

import tensorflow as tf

from dlnode.keras._traced import _private

_PHILOX = 1
_FRACTION_BITS = 24
_RAW_BITS = "StatelessRandomUniformFullIntV2"
_RANDOM = re.compile("Random(?!Get)|TruncatedNormal|Multinomial|Shuffle|CandidateSampler")

Arguments = dict[str, Any]  # of a raw operation, by name
Draw = Callable[[Any], Any]  # returns numbers in [0, 1) of a shape


def draws(kind: str) -> bool:
    """Report whether a type of operation gives random numbers, other than the raw bits on which all agree."""
    return kind != _RAW_BITS and bool(_RANDOM.search(kind))


def is_unrepeatable(op: Any, is_compiled: bool) -> bool:
    """Report whether a graph uses numbers of an operation for which `model.fit` may have other ones than XLA."""
    is_repeated = is_compiled and op.type.startswith("Stateless")  # XLA computes both
    return draws(op.type) and not is_repeated and any(result.consumers() for result in op.outputs)


def raw_bits(shape: Any, key: Any, counter: Any, dtype: str) -> Any:
    return getattr(tf.raw_ops, _RAW_BITS)(shape=shape, key=key, counter=counter, alg=_PHILOX, dtype=dtype)


def fractions(bits: Any, digits: int) -> Any:
    """Return numbers in [0, 1), given random integers and the number of their lowest bits that count."""
    return tf.cast(tf.bitwise.bitwise_and(bits, 2**digits - 1), "float32") * 2.0**-digits


@contextlib.contextmanager
def fixed() -> Iterator[None]:
    """Let the numbers of each random operation depend only on how many came before it in the block."""
    count = 0

    def draw(shape: Any) -> Any:
        nonlocal count
        key, counter = tf.constant([count], "uint64"), tf.zeros([2], "uint64")
        count += 1
        return fractions(raw_bits(shape, key, counter, "int32"), _FRACTION_BITS)

    def loop(original: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Give each iteration the numbers of the first, whether the body is traced once or unrolled."""
        call = inspect.signature(original).bind(*args, **kwargs)
        body, count_before = call.arguments["body"], None

        def iteration(*state: Any) -> Any:
            nonlocal count, count_before
            if count_before is None:
                count_before = count
            count = count_before
            return body(*state)

        call.arguments["body"] = iteration
        return original(*call.args, **call.kwargs)

    with contextlib.ExitStack() as stack:
        stack.enter_context(_private.intercepted_loops(loop))
        for group, substitutes in _SUBSTITUTES.items():
            for name, substitute in substitutes.items():
                call = functools.partial(_call, substitute, draw)
                stack.enter_context(_private.intercepted(_private.raw_operations(group), name, call))
        yield


def _call(substitute: Callable[[Draw, Arguments], Any], draw: Draw, original: Any, /, *args: Any, **kwargs: Any) -> Any:
    if tf.executing_eagerly():
        return original(*args, **kwargs)
    arguments = inspect.signature(original).bind(*args, **kwargs)
    arguments.apply_defaults()
    tensors = [value for value in arguments.arguments.values() if tf.is_tensor(value)]
    if original.__name__.startswith("stateless") and all(map(_private.is_constant, tensors)):
        return original(*args, **kwargs)  # both sides have the numbers of `model.fit`
    return substitute(draw, arguments.arguments)


def _uniform(draw: Draw, given: Arguments) -> Any:
    return tf.cast(draw(given["shape"]), given["dtype"])


def _normal(draw: Draw, given: Arguments) -> Any:
    return tf.cast((draw(given["shape"]) - 0.5) * math.sqrt(12), given["dtype"])


def _integers(draw: Draw, given: Arguments) -> Any:
    low, high = tf.convert_to_tensor(given["minval"]), tf.convert_to_tensor(given["maxval"])
    return low + tf.cast(draw(given["shape"]) * 2**_FRACTION_BITS, low.dtype) % (high - low)


def _gamma(draw: Draw, given: Arguments) -> Any:
    alpha = tf.convert_to_tensor(given["alpha"])
    return tf.stop_gradient(alpha * tf.cast(draw(given["shape"]) + 0.5, alpha.dtype))


def _unseeded_gamma(draw: Draw, given: Arguments) -> Any:
    shape = tf.concat([tf.cast(given["shape"], "int32"), tf.shape(given["alpha"])], 0)
    return _gamma(draw, given | {"shape": shape})


def _categories(draw: Draw, given: Arguments) -> Any:
    shape = tf.shape(given["logits"])
    indices = _integers(draw, {"shape": [shape[0], given["num_samples"]], "minval": 0, "maxval": shape[1]})
    return tf.cast(indices, given["output_dtype"])


def _shuffled(_: Draw, given: Arguments) -> Any:
    return tf.stop_gradient(tf.reverse(given["value"], [0]))


_SUBSTITUTES: dict[str, dict[str, Callable[[Draw, Arguments], Any]]] = {
    "random_ops": {
        "multinomial": _categories,
        "random_gamma": _unseeded_gamma,
        "random_shuffle": _shuffled,
        "random_standard_normal": _normal,
        "random_uniform": _uniform,
        "random_uniform_int": _integers,
        "truncated_normal": _normal,
    },
    "stateless_random_ops": {"stateless_multinomial": _categories},
    "stateless_random_ops_v2": {
        "stateless_random_gamma_v3": _gamma,
        "stateless_random_normal_v2": _normal,
        "stateless_random_uniform_int_v2": _integers,
        "stateless_random_uniform_v2": _uniform,
        "stateless_shuffle": _shuffled,
        "stateless_truncated_normal_v2": _normal,
    },
}
