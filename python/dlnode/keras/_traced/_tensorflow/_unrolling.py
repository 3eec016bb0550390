"""Unrolls the loops of TensorFlow for which XLA cannot allocate memory.

These are loops that need a gradient but have no maximum_iterations, and loops that fill an empty TensorArray.
"""

import contextlib
import inspect
import itertools
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import tensorflow as tf

from dlnode._refusals import require
from dlnode.keras._traced import _private

MOST_ITERATIONS = 256  # of one loop
MOST_NESTED_ITERATIONS = 4096  # of all loops together

ITERATION_SCOPE = "dlnode_iteration_{}_"  # the name scope of an iteration, with its number within its loop

_GROWING = f"a TensorArray may grow only in a loop of at most {MOST_ITERATIONS} fixed iterations. Give it its size"


def has_empty_array(operations: Iterable[Any]) -> bool:
    """Report whether some operations create a TensorArray of size 0. XLA may end the process if that grows."""
    return any(map(_reserves_nothing, operations))


def _reserves_nothing(op: Any) -> bool:
    return bool(op.type == "TensorListReserve" and _private.constant_value(op.inputs[1]) == 0)


@contextlib.contextmanager
def installed() -> Iterator[None]:
    unroller = _Unroller()
    with _private.intercepted_loops(unroller.loop), _private.intercepted(tf.TensorArray, "write", unroller.write):
        with _private.intercepted(tf.TensorArray, "size", unroller.size):
            yield


class _Unroller:
    def __init__(self) -> None:
        self.iterations = 0
        self.contents: dict[Any, list[Any]] = {}  # the elements of the arrays that have grown, by their tensors

    def loop(self, original: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Run the iterations in Python for as long as the condition is a constant. A real loop does the others."""
        call = inspect.signature(original).bind(*args, **kwargs)
        cond, body, given = (call.arguments[name] for name in ("cond", "body", "loop_vars"))
        limit, has_gradient = call.arguments.get("maximum_iterations"), call.arguments.get("back_prop", True)
        lacks_bound = has_gradient and limit is None
        if tf.executing_eagerly() or not (lacks_bound or self._has_growing_array(given)):
            return original(*args, **kwargs)
        require(has_gradient, "a TensorArray may not grow in a loop with back_prop=False. Use tf.stop_gradient")

        state = _like(given, given)
        for count in itertools.count():
            continues = cond(*state) if limit is None else tf.logical_and(cond(*state), count < limit)
            is_continuing = _private.constant_value(tf.convert_to_tensor(continues))
            is_at_limit = count == MOST_ITERATIONS or self.iterations == MOST_NESTED_ITERATIONS
            if is_continuing is None or is_continuing and is_at_limit:
                break
            if not is_continuing:
                return state[0] if len(state) == 1 and not call.arguments.get("return_same_structure") else state
            self.iterations += 1
            with tf.name_scope(ITERATION_SCOPE.format(count)):
                state = _like(given, body(*state))
        require(not self._has_growing_array(state), _GROWING)
        call.arguments.update(loop_vars=state, maximum_iterations=None if limit is None else limit - count)
        return original(*call.args, **call.kwargs)

    def write(self, original: Callable[..., Any], array: Any, index: Any, value: Any, name: str | None = None) -> Any:
        """Write to a growing array by creating another one."""
        elements = self._elements(array)
        if elements is None:
            return original(array, index, value, name)
        position = _private.constant_value(tf.convert_to_tensor(index))
        require(position in range(len(elements) + 1), "a TensorArray may grow only by appending. Give it its size")
        elements = [*elements[:position], tf.convert_to_tensor(value, array.dtype), *elements[position + 1 :]]
        written = tf.TensorArray(array.dtype, len(elements), dynamic_size=True).unstack(tf.stack(elements))
        self.contents[written.flow.ref()] = elements
        return written

    def size(self, original: Callable[..., Any], array: Any, name: str | None = None) -> Any:
        elements = self._elements(array)
        return original(array, name) if elements is None else tf.constant(len(elements))

    def _has_growing_array(self, state: Any) -> bool:
        return any(self._elements(variable) is not None for variable in tf.nest.flatten(state))

    def _elements(self, variable: Any) -> list[Any] | None:
        """Return the elements of a TensorArray that was created empty in order to grow, or else None."""
        if tf.executing_eagerly() or not isinstance(variable, tf.TensorArray) or not variable.dynamic_size:
            return None
        return [] if _reserves_nothing(variable.flow.op) else self.contents.get(variable.flow.ref())


def _like(given: Any, state: Any) -> Any:
    """Return the variables of a loop in the structure that it was given, with tensors in place of numbers."""
    composites = tf.TensorArray, tf.IndexedSlices, tf.SparseTensor, tf.RaggedTensor
    leaves = [leaf if isinstance(leaf, composites) else tf.convert_to_tensor(leaf) for leaf in tf.nest.flatten(state)]
    return tf.nest.pack_sequence_as(given, leaves)
