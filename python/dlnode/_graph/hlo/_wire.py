"""Reads a protocol buffer by the numbers of its fields. JAX ships no generated classes for HLO."""

from __future__ import annotations

from typing import Any

import numpy as np

_VARINT, _FIXED64, _BYTES, _FIXED32 = 0, 1, 2, 5  # the wire types
_FIXED_BYTES = {_FIXED64: 8, _FIXED32: 4}


class Message:
    """The fields of one message. An absent field reads as zero or as empty."""

    def __init__(self, data: bytes) -> None:
        self.fields: dict[int, list[Any]] = {}
        position = 0
        while position < len(data):
            tag, position = _varint(data, position)
            value, position = _field(data, position, tag & 7)
            self.fields.setdefault(tag >> 3, []).append(value)

    def integer(self, field: int) -> int:
        return int(self.fields.get(field, [0])[-1])

    def data(self, field: int) -> bytes:
        return b"".join(self.fields.get(field, ()))

    def text(self, field: int) -> str:
        return self.data(field).decode(errors="replace")

    def message(self, field: int) -> Message:
        return Message(self.data(field))

    def messages(self, field: int) -> list[Message]:
        return [Message(data) for data in self.fields.get(field, ())]

    def integers(self, field: int) -> list[int]:
        """Return a short packed list of integers."""
        data, position, integers = self.data(field), 0, []
        while position < len(data):
            integer, position = _varint(data, position)
            integers.append(integer)
        return integers

    def integer_array(self, field: int) -> Any:
        """Return a packed list of any length, as an array of uint64."""
        data = np.frombuffer(self.data(field), "uint8")
        if not data.size:
            return np.zeros(0, "uint64")
        ends = np.flatnonzero(data < 0x80) + 1
        lengths = np.diff(ends, prepend=0)
        starts = ends - lengths
        shifts = 7 * (np.arange(data.size) - np.repeat(starts, lengths))
        return np.add.reduceat((data & 0x7F).astype("uint64") << shifts.astype("uint64"), starts)


def _field(data: bytes, position: int, wire_type: int) -> tuple[int | bytes, int]:
    """Return the value of a field, and the position after it."""
    if wire_type == _VARINT:
        return _varint(data, position)
    if wire_type == _BYTES:
        length, position = _varint(data, position)
    else:
        length = _FIXED_BYTES[wire_type]
    return data[position : position + length], position + length


def _varint(data: bytes, position: int) -> tuple[int, int]:
    """Return a varint as a signed 64-bit integer, and the position after it."""
    value = data[position]
    if value < 0x80:
        return value, position + 1
    value, shift = value & 0x7F, 0
    while data[position] >= 0x80:
        position += 1
        shift += 7
        value |= (data[position] & 0x7F) << shift
    return value - (1 << 64) if value >> 63 else value, position + 1
