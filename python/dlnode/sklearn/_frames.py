"""Converts the columns of pandas, Polars and NumPy to floats, integers or texts, without importing the first two."""

import datetime
import decimal
import json
import numbers
from collections.abc import Sequence
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray
from sklearn.utils import check_array

from dlnode._json import Json

_NO_INTEGER = -(2**63)  # a missing value in a column of integers
_MISSING_TYPES = {"NoneType", "NAType", "NaTType"}


class Column(NamedTuple):
    type: str  # "float", "int" or "text"
    values: NDArray[Any]  # of 8 bytes each; for texts, their indices
    texts: Sequence[str] = ()


def is_frame(x: Any) -> bool:
    return hasattr(x, "columns") and (hasattr(x, "iloc") or hasattr(x, "get_columns"))


def as_table(x: Any) -> Any:
    """Return a frame or a matrix with at least one row and one column."""
    if not is_frame(x):
        if np.ma.is_masked(x):  # scikit-learn would drop the mask
            x = np.where(x.mask, np.array(None), x.data)
        dtype = object if isinstance(x, (list, tuple)) else None  # NumPy would turn numbers beside strings into strings
        return check_array(x, dtype=dtype, ensure_all_finite=False, input_name="X")
    if 0 in x.shape:
        raise ValueError(f"X has the shape {x.shape}, but needs at least one row and one column")
    return x


def columns_of(table: Any) -> list[Column]:
    """Convert a result of as_table."""
    if not is_frame(table):
        return [from_array(values) for values in table.T]
    if hasattr(table, "iloc"):
        return [_from_pandas(series) for _, series in table.items()]
    return [_from_polars(series) for series in table.get_columns()]


def encode(names: Sequence[str], columns: Sequence[Column], rows: Any = slice(None)) -> tuple[Json, list[bytes]]:
    """Return the frame and the parts of a request."""
    parts = [column.values[rows].tobytes() for column in columns]
    described = [{"name": name, "type": c.type, "texts": c.texts} for name, c in zip(names, columns)]
    return {"rows": len(parts[0]) // 8, "columns": described}, parts


def _from_pandas(series: Any) -> Column:
    if isinstance(series.dtype, np.dtype):
        return from_array(series.to_numpy())
    if series.dtype.name == "category":  # only the categories in use are sent; the code of a gap is -1
        codes, indices = np.unique(series.array.codes, return_inverse=True)
        used = series.dtype.categories.take(codes[codes >= 0])
        return Column("text", indices.astype("<i8"), [""] * (len(codes) - len(used)) + list(map(_text, used)))
    return _from_objects(series.to_numpy(dtype=object).tolist())


def _from_polars(series: Any) -> Column:
    if series.dtype.is_float() or series.dtype.is_integer() and not series.null_count():
        return from_array(series.to_numpy())
    return _from_objects(series.to_list())


def from_array(values: NDArray[Any]) -> Column:
    kind = values.dtype.kind
    if kind == "c":
        raise ValueError("Complex data not supported")
    if kind == "f":
        return Column("float", values.astype("<f8", copy=False))
    if kind == "m":
        return from_array(values / np.timedelta64(1, "s"))
    if kind == "M":
        times, indices = np.unique(values.astype("datetime64[us]"), return_inverse=True)
        return Column("text", indices.astype("<i8"), list(map(_text, times.tolist())))
    if np.can_cast(values.dtype, np.int64):
        return Column("int", values.astype("<i8", copy=False))
    return _from_objects(values.tolist())


def _from_objects(values: list[Any]) -> Column:
    """Convert a column by the types of its values. Unless all are numbers or all are durations, they are texts."""
    if set(map(type, values)) == {str}:
        return _from_texts(values)
    values = [None if is_missing(value) else value for value in values]
    types = set(map(type, values)) - {type(None)}
    if all(issubclass(t, (datetime.timedelta, np.timedelta64)) for t in types):
        return from_array(np.array(values, "timedelta64[us]"))
    if all(issubclass(t, (numbers.Integral, np.bool_)) for t in types):
        if all(value is None or abs(int(value)) < 2**63 for value in values):  # longer IDs keep their digits as texts
            return from_array(np.array([_NO_INTEGER if value is None else value for value in values], np.int64))
    elif all(issubclass(t, (numbers.Real, decimal.Decimal, np.bool_)) for t in types):
        return from_array(np.array(values, np.float64))
    return _from_texts(list(map(_text, values)))


def _from_texts(values: list[str]) -> Column:
    indices = {text: i for i, text in enumerate(dict.fromkeys(values))}
    return Column("text", np.fromiter(map(indices.__getitem__, values), "<i8", len(values)), list(indices))


def has_missing(given: Any) -> bool:
    """Report whether some targets or weights are None, NaN, NaT, NA or masked."""
    values = np.asarray(given)
    if values.dtype == object and any(map(is_missing, values.flat)):
        return True
    return bool(np.ma.is_masked(given) or values.dtype.kind in "fmM" and (values != values).any())


def is_missing(value: Any) -> bool:
    if isinstance(value, (float, np.generic, decimal.Decimal)):
        return bool(value != value)
    return type(value).__name__ in _MISSING_TYPES


def _text(value: Any) -> str:
    if value is None:
        return ""
    if isinstance(value, (bool, np.bool_)):  # as in a batch whose column has only booleans
        return str(int(value))
    if isinstance(value, bytes):
        return value.decode(errors="backslashreplace")
    if isinstance(value, (list, tuple, dict, np.ndarray)):
        return json.dumps(value, default=lambda part: part.tolist() if hasattr(part, "tolist") else str(part))
    return str(value)
