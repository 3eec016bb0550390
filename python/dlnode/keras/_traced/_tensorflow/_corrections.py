"""Corrects two errors of TensorFlow's backend that JAX does not have, both in a trace and in the check's reference."""

import contextlib
from collections.abc import Callable, Iterator
from typing import Any

import tensorflow as tf

from dlnode._fingerprint import names_in
from dlnode.keras._private import is_built_in
from dlnode.keras._traced import _private


@contextlib.contextmanager
def installed() -> Iterator[None]:
    with _private.intercepted_in_subclasses(_private.BaseOptimizer, "apply", _apply_dense):
        with _private.intercepted(_private.raw_operations("nn_ops"), "softmax_cross_entropy_with_logits", _entropy):
            yield


def _apply_dense(original: Callable[..., Any], optimizer: Any, grads: Any, *args: Any, **kwargs: Any) -> Any:
    """Add the repeated rows of a sparse gradient, which an optimizer would otherwise square or clip one by one.

    The user's own optimizer may treat such a gradient by itself, as a lazy Adam does.
    """
    inner = _private.inner_optimizer(optimizer)
    if is_built_in(type(inner)) or "IndexedSlices" not in names_in(type(inner)):
        grads = [tf.convert_to_tensor(g) if isinstance(g, tf.IndexedSlices) else g for g in grads]
    return original(optimizer, grads, *args, **kwargs)


def _entropy(_: Any, features: Any, labels: Any, name: str | None = None) -> tuple[Any, None]:
    """The kernel's gradient is p - y, which is right only if the labels sum to 1.

    The kernel also returns that gradient, but its caller ignores it.
    """
    return -tf.reduce_sum(labels * tf.nn.log_softmax(features), 1), None
