"""Gives random operations with a seed the meaning that they have in TensorFlow's kernels.

* A stateless operation with a constant seed always has the same result, which a trained model may rely on. XLA would
  derive other numbers from that seed, so TensorFlow's kernel computes them once, and they become a constant.
* Stateful operations with equal seeds draw equal numbers, as for an image and its mask. XLA ignores those seeds.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Callable
from typing import Any

import tensorflow as tf

from dlnode._graph.hlo._dialect import STREAM_SCOPE
from dlnode.keras._traced import _private
from dlnode.keras._traced._tensorflow import _noise, _unrolling

_ITERATIONS = re.compile(_unrolling.ITERATION_SCOPE.format(r"(\d+)"))


def installed(shares_streams: bool) -> contextlib.AbstractContextManager[None]:
    streams: dict[tuple[Any, ...], int] = {}

    def create(original: Callable[..., Any], kind: str, name: str | None = None, **given: Any) -> Any:
        if not _noise.draws(kind):
            return original(kind, name, **given)
        if kind.startswith("Stateless"):
            structure, is_stateful, op, results = original(kind, name, **given)
            if all(map(_private.is_constant, op.inputs)):
                results = [tf.constant(_private.constant_value(result), result.dtype) for result in results]
            return structure, is_stateful, op, results
        seeds = given.get("seed"), given.get("seed2")
        if not shares_streams or not any(seeds):
            return original(kind, name, **given)
        iterations = _ITERATIONS.findall(tf.get_current_name_scope())  # each draws new numbers
        with tf.name_scope(STREAM_SCOPE.format(streams.setdefault((*seeds, *iterations), len(streams)))):
            return original(kind, None, **given)

    return _private.intercepted_operations(create)
