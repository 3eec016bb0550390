"""Lets XLA compile TensorFlow's CTC loss for sparse labels, which `K.ctc_batch_cost` uses."""

import contextlib
from collections.abc import Callable, Iterator
from typing import Any

import numpy as np
import tensorflow as tf

from dlnode._refusals import require
from dlnode.keras._traced import _private

_NEVER = -1e30  # stands for the logarithm of 0, whose gradient would be NaN

_DENSE_LABELS = "a step gets sparse tensors as dense ones, so tf.nn.ctc_loss needs padded labels and label_length"


@contextlib.contextmanager
def in_plain_operations() -> Iterator[None]:
    with _private.intercepted_sparse_ctc(_sparse_loss), _private.intercepted(tf.nn, "ctc_loss", _checked_loss):
        yield


def _checked_loss(
    original: Callable[..., Any], /, labels: Any, logits: Any, label_length: Any, *args: Any, **kwargs: Any
) -> Any:
    require(label_length is not None or isinstance(labels, tf.SparseTensor), _DENSE_LABELS)
    return original(labels, logits, label_length, *args, **kwargs)


def _sparse_loss(
    original: Callable[..., Any],
    labels: Any,
    inputs: Any = None,
    sequence_length: Any = None,
    preprocess_collapse_repeated: bool = False,
    ctc_merge_repeated: bool = True,
    ignore_longer_outputs_than_inputs: bool = False,
    time_major: bool = True,
    logits: Any = None,
    use_cudnn: bool = False,
) -> Any:
    """The last class is the blank. As in TensorFlow, it ends the labels of a sample, and so does any larger number."""
    logits = inputs if logits is None else logits
    if preprocess_collapse_repeated or not ctc_merge_repeated or tf.executing_eagerly():
        options = preprocess_collapse_repeated, ctc_merge_repeated, ignore_longer_outputs_than_inputs, time_major
        return original(labels, logits, sequence_length, *options, use_cudnn=use_cudnn)
    logits = logits if time_major else tf.transpose(logits, [1, 0, 2])
    blank = logits.shape[-1] - 1
    dense = blank + tf.scatter_nd(labels.indices, tf.minimum(labels.values, blank) - blank, labels.dense_shape)
    loss = -_log_likelihood(tf.nn.log_softmax(logits), dense, tf.cast(sequence_length, "int32"))
    return tf.where(loss < -_NEVER / 2, loss, 0.0 if ignore_longer_outputs_than_inputs else np.inf)


def _log_likelihood(scores: Any, labels: Any, durations: Any) -> Any:
    """Sum over all alignments by the forward recursion of Graves et al. (2006). The states are blanks and labels."""
    steps, samples, classes = scores.shape
    blanks = tf.fill(tf.shape(labels), classes - 1)
    states = tf.reshape(tf.stack([blanks, labels], axis=2), [samples, -1])
    states = tf.pad(states, [(0, 0), (0, 1)], constant_values=classes - 1)
    emitted = tf.einsum("tbc,bsc->tbs", scores, tf.one_hot(states, classes))
    may_skip = states != _shifted(states, 2, -1)  # a blank between two different labels is optional

    def advance(before: Any, now: tuple[Any, Any]) -> Any:
        step, emission = now
        paths = [before, _shifted(before, 1, _NEVER), tf.where(may_skip, _shifted(before, 2, _NEVER), _NEVER)]
        return tf.where((step < durations)[:, None], tf.reduce_logsumexp(paths, axis=0) + emission, before)

    position = tf.range(tf.shape(states)[1])
    start = tf.where(position == 0, tf.zeros_like(emitted[0]), _NEVER)
    final = tf.scan(advance, (tf.range(steps), emitted), start)[-1]
    last = 2 * tf.reduce_sum(tf.cast(labels != blanks, "int32"), axis=1, keepdims=True)
    return tf.reduce_logsumexp(tf.where((position == last) | (position == last - 1), final, _NEVER), axis=1)


def _shifted(rows: Any, count: int, fill: float) -> Any:
    return tf.pad(rows, [(0, 0), (count, 0)], constant_values=fill)[:, :-count]
