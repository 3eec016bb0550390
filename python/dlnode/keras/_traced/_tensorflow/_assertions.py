"""Keeps the conditions under which TensorFlow's kernels fail. XLA drops them, so they are marked for the converter."""

import contextlib
from collections.abc import Callable, Iterator
from typing import Any

import tensorflow as tf

from dlnode._graph.hlo._dialect import ASSERTION_SCOPE, INVERTIBLE_SCOPE
from dlnode.keras._traced import _private
from dlnode.keras._traced._tensorflow import _slices


@contextlib.contextmanager
def marking(messages: list[str]) -> Iterator[None]:
    """Mark each assertion with the index at which its message is appended."""

    def marked(condition: Any, message: str) -> Any:
        """The converter counts the elements that are false. Unlike a conjunction, a sum keeps a loop divided."""
        with tf.name_scope(ASSERTION_SCOPE.format(len(messages))):
            violations = tf.cast(tf.logical_not(condition), "float32")
        messages.append(message)
        return tf.reduce_all(tf.equal(violations, 0))

    def mark_invertible(original: Callable[..., Any], matrices: Any) -> None:
        """XLA has no LU decomposition, so the converter computes the condition. The Assert only keeps the mark."""
        with tf.name_scope(INVERTIBLE_SCOPE.format(len(messages))):
            negated = tf.negative(matrices)
        messages.append("a matrix is not invertible")
        original("Assert", condition=True, data=[negated], summarize=0)

    def create(original: Callable[..., Any], kind: str, name: str | None = None, **given: Any) -> Any:
        if kind == "Assert":
            given["condition"] = marked(given["condition"], _message(given["data"]))
        created = original(kind, name, **given)
        for condition, message in _CONDITIONS[kind](created[2]) if kind in _CONDITIONS else ():
            original("Assert", condition=marked(condition, message), data=[message], summarize=0)
        if kind in ("MatrixInverse", "MatrixSolve"):
            mark_invertible(original, created[2].inputs[0])
        return created

    with _private.intercepted_operations(create):
        yield


def _message(data: list[Any]) -> str:
    """Return the constant texts of an assertion, without those that only introduce a value."""
    values = (tf.get_static_value(part) if tf.is_tensor(part) else part for part in data)
    texts = (tf.compat.as_text(value).strip() for value in values if isinstance(value, (str, bytes)))
    told = [text.rstrip(":.") for text in texts if text and not text.endswith("=")]
    return ": ".join(["an assertion has failed", *told])


Conditions = Iterator[tuple[Any, str]]


def _finite(op: Any) -> Conditions:
    yield tf.math.is_finite(op.inputs[0]), f"{op.get_attr('message').decode()}: a tensor has NaN or infinite values"


def _valid_labels(op: Any) -> Conditions:
    logits, labels = op.inputs
    yield (labels >= 0) & (labels < tf.shape(logits, labels.dtype)[1]), "a label is outside the range of the classes"


def _valid_subscript(op: Any) -> Conditions:
    """A range is clamped, but a single index must exist. Static ones were checked when the operation was created."""
    x, begin = op.inputs[:2]
    indexed, new, ellipsis = (op.get_attr(f"{name}_mask") for name in ("shrink_axis", "new_axis", "ellipsis"))
    if not indexed or not begin.shape.is_fully_defined() or x.shape.is_fully_defined() and _private.is_constant(begin):
        return
    masks = {"new_axis_mask": new, "ellipsis_mask": ellipsis}
    for entry, axis in _slices.sliced_axes(begin.shape[0], masks).items():
        if indexed >> entry & 1:
            index, length = tf.unstack(begin)[entry], tf.shape(x, begin.dtype)[axis]
            yield (index >= -length) & (index < length), "an index of a subscript is out of range"


_CONDITIONS: dict[str, Callable[[Any], Conditions]] = {
    "CheckNumerics": _finite,
    "CheckNumericsV2": _finite,
    "SparseSoftmaxCrossEntropyWithLogits": _valid_labels,
    "StridedSlice": _valid_subscript,
}
