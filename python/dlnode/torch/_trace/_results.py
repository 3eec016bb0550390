"""How the tensors that a step returns reach Python.

The nodes report a short vector of float64 for each update, which is also in the history of the run. Its first value is
1, unless the step has failed. Each result that still fits follows it. All others are packed into a vector of 32-bit
words, which may have any size and is handed over only once.
"""

from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

import numpy as np

from dlnode._data._results import Reported
from dlnode._graph._arrays import Array, apply, concatenate, where
from dlnode._graph._functions import Builder, Value
from dlnode._refusals import require

_ROOM = 16  # the length of the short vector
_MOST_LOGS = 4096  # the values that the nodes can report for an update


class Result(NamedTuple):
    """A tensor that a step returns."""

    value: Value
    is_number: bool  # whether the user gets it as `item` gives it
    is_common: bool  # whether it follows from a pooled gradient
    echo: int | None  # its index among the tensors of the batch, if it is one of them
    is_array: bool  # whether the user gets that as an array of NumPy


def room_for(pooled: int) -> int:
    """Return the length of the short vector in a new run."""
    return min(_ROOM, _MOST_LOGS // (1 + pooled))


def positions(results: Sequence[Result], room: int) -> list[int | None]:
    """Return where each result begins in the short vector, or None if it is packed."""
    found: list[int | None] = []
    end = 1
    for result in results:
        fits = end + result.value.size <= room
        found.append(end if fits else None)
        end += result.value.size * fits
    return found


class Words(NamedTuple):
    """The lengths of the packed vectors of a batch. With `machines=`, the common results have one of their own."""

    own: int = 0
    common: int = 0

    @staticmethod
    def of(batches: Iterable[Sequence[Result]], room: int, pooled: int) -> Words:
        """Return those that suit the results of all batches of an update."""
        own = common = 0
        for results in batches:
            packed = _packed(results, room)
            own = max(own, sum(_words(one.value) for one in packed if pooled == 1 or not one.is_common))
            common = max(common, sum(_words(one.value) for one in packed if pooled > 1 and one.is_common))
        if pooled > 1 and own:  # a power of two lets a step keep its program beside most other batches
            own = 1 + (1 << (own - 1).bit_length())
        return Words(own, common)


def _packed(results: Sequence[Result], room: int) -> list[Result]:
    return [result for result, start in zip(results, positions(results, room)) if start is None]


def _words(value: Value) -> int:
    return value.size * (2 if _is_wide(value.dtype) else 1)


def _is_wide(dtype: str) -> bool:
    return dtype.endswith("64")


# In a program


def short_logs(b: Builder, results: Sequence[Result], room: int, pooled: int, row: Value) -> dict[str, Value]:
    """Return the logs with the short vector. `row` is the number of the batch within its update."""
    if pooled == 1:
        return {"results": _short(b, results, room).value}
    # The nodes report the mean over the batches, so each batch writes its own row.
    rows = _short(b, results, room, are_common=False).spread((pooled, room), [1])
    own = where(rows.positions(0, "float64").equal(Array(b, row)), rows, 0)
    return {"results": own.value, "common": _short(b, results, room, are_common=True).value}


def _short(b: Builder, results: Sequence[Result], room: int, are_common: bool | None = None) -> Array:
    """With `are_common`, the vector has zeros in place of the results of the other kind."""
    parts = [Array(b, b.full(1, "float64", [1]))]
    for result, start in zip(results, positions(results, room)):
        if start is not None:
            flat = Array(b, result.value).reshape([result.value.size]).astype("float64")
            parts.append(flat if are_common in (None, result.is_common) else flat.filled(0))
    parts.append(Array(b, b.full(0, "float64", [room - sum(part.size for part in parts)])))
    return concatenate(parts, 0)


def packed_logs(
    b: Builder, results: Sequence[Result], room: int, pooled: int, row: Value, words: Words
) -> dict[str, Value]:
    """Return the logs with the packed vectors."""
    own: list[Array] = []
    common: list[Array] = []
    for result in _packed(results, room):
        (common if pooled > 1 and result.is_common else own).extend(_as_words(Array(b, result.value)))
    if pooled > 1:  # so each batch sends its vector, even if its results follow from the state alone
        own.append(Array(b, row).reshape([1]).astype("uint32"))
    vectors = {"packed": (own, words.own), "packed common": (common, words.common)}
    return {name: _padded(b, parts, length) for name, (parts, length) in vectors.items() if length}


def _as_words(x: Array) -> list[Array]:
    """A tensor of 64 bits gives the low halves of its elements, and then the high ones."""
    x = x.reshape([x.size])
    if _is_wide(x.dtype):
        bits = _bitcast(x, "uint64")
        return [bits.astype("uint32"), apply("shift_right_logical", bits, 32).astype("uint32")]
    return [_bitcast(x if x.dtype.endswith("32") else x.astype("int32"), "uint32")]


def _bitcast(x: Array, dtype: str) -> Array:
    return x if x.dtype == dtype else x.op("bitcast", [], x.shape, dtype)


def _padded(b: Builder, parts: list[Array], length: int) -> Value:
    padding = Array(b, b.full(0, "uint32", [length - sum(part.size for part in parts)]))
    return concatenate([*parts, padding], 0).value


# In Python


def unpack(batches: Sequence[Sequence[Result]], reported: Reported, pooled: int) -> list[list[Any]]:
    """Return, for each batch of an update, a vector with the elements of each of its results."""
    if pooled == 1 and not reported.data:  # the usual case: a few numbers
        floats = np.array(reported.values)
        starts = positions(batches[0], len(floats))
        if None not in starts:
            return [[_from_floats(floats[at:][: one.value.size], one.value) for one, at in zip(batches[0], starts)]]
    rows = np.array(reported.values).reshape(1 if pooled == 1 else pooled + 1, -1)
    room = rows.shape[1]
    words, data = Words.of(batches, room, pooled), np.frombuffer(reported.data, "<u4")
    own, common = data[: pooled * words.own], data[pooled * words.own :]
    own, common = own.reshape(pooled, words.own), common.reshape(pooled, words.common)

    def of_batch(row: int, results: Sequence[Result]) -> Iterable[Any]:
        short = {False: rows[row] * len(batches), True: rows[-1]}  # the nodes have divided the first
        unread = {False: own[row], True: common[row]}
        for result, start in zip(results, positions(results, room)):
            is_common, value = pooled > 1 and result.is_common, result.value
            if start is not None:
                yield _from_floats(short[is_common][start : start + value.size], value)
            else:
                mine, unread[is_common] = np.split(unread[is_common], [_words(value)])
                yield _from_words(mine, value.dtype)

    return [list(of_batch(row, results)) for row, results in enumerate(batches)]


def _from_floats(floats: Any, value: Value) -> Any:
    if value.is_float:
        return floats.copy()
    is_exact = all(abs(floats) < 2**53)
    require(is_exact, "the step returns an integer of more than 53 bits. Return its halves")
    return np.rint(floats)


def _from_words(words: Any, dtype: str) -> Any:
    if _is_wide(dtype):
        low, high = words.astype("uint64").reshape(2, words.size // 2)
        return (high << np.uint64(32) | low).view(dtype)
    return words.view(dtype).copy() if dtype.endswith("32") else words.view("int32").astype(dtype)
