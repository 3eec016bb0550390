"""Describes an object of the user's, such as a dataset or a callback, by hashes that another process can compare."""

import argparse
import collections
import contextlib
import hashlib
import itertools
import math
import numbers
import os
import types
import zlib
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

from dlnode._walk import STRUCTURES, Part, Walk, is_of_library, is_scalar

_MOST_FILES = 20_000
_PART_BYTES = 32 << 20  # of the files that one part names, which are read; further ones count with their times
_FILE_BYTES = 256 << 20  # the same for all parts
_CHUNK_BYTES = 4 << 20
_LONGEST_SETTING = 16  # a longer list of numbers counts as an array
_LONGEST_WALKED = 1000  # a longer dictionary of scalars counts as one setting

# The limits of `changeable_values`, which runs in each epoch.
_MOST_WATCHED_PARTS = 10_000
_MOST_WATCHED_NUMBERS = 1 << 21  # in one array

# The objects of a library are followed only if their modules begin like these. Others hold graphs, locks and models.
_DATA_MODULES = (
    "argparse",
    "keras.src.callbacks",
    "keras.src.legacy.preprocessing",
    "keras.src.optimizers.schedules",
    "scipy.sparse",
    "sklearn",
    "tensorflow.python.data",
    "torch.utils.data",
    "torchvision",
    "types",
)
_MODEL_MODULES = "keras.src.layers.layer", "keras.src.backend.common.variables", "torch.nn.modules.module"


@dataclass(frozen=True)
class Fingerprint:
    contents: str  # of its arrays and lists of file names, each in any order of its rows; empty if it has none
    samples: str  # of the paths to those, and of which rows belong together in arrays of one length
    order: str  # of those rows
    settings: str  # of the numbers and texts that it reaches
    code: str  # of the user's
    files: dict[str, str]  # by the path of each part that names some: a hash of their contents
    length: int  # of its longest array

    @classmethod
    def of_arrays(cls, *arrays: Any) -> Fingerprint:
        return cls(digest(*arrays), "", "", "", "", {}, 0)


def fingerprint(thing: Any, files: Files | None = None) -> Fingerprint:
    """Without `files`, the name of a file is only a text."""
    settings, code, hashes = [], [], {}
    arrays: dict[str, _Rows] = {}
    parts = list(_parts(thing))
    unread = _unread_options(parts)
    for path, value, array in _described(parts):
        if isinstance(value, types.CodeType):
            code.append(_instructions(value))
        elif array is not None and array.size > 1:
            arrays[f"{len(arrays)} {path}"] = _Rows(array)
        elif (setting := _setting(value) if array is None else ascii(array.tolist())) is not None:
            settings.append((path, setting))
        if files and path not in unread and (hashed := files.digest(_texts(value, array))):
            hashes[path] = hashed
    contents = digest(*sorted(rows.unordered for rows in arrays.values())) if arrays else ""
    order = digest(*(rows.hashes for rows in arrays.values()))
    length = max((len(rows.hashes) for rows in arrays.values()), default=0)
    return Fingerprint(contents, _samples(arrays), order, digest(settings), digest(code), hashes, length)


def digest(*parts: Any) -> str:
    """Return a hash of some arrays, and of other values by their `repr`."""
    hashed = hashlib.sha256()
    for part in parts:
        if not isinstance(part, np.ndarray):
            hashed.update(ascii(part).encode())
            continue
        hashed.update(f"{part.dtype} {part.shape}".encode())
        for rows in _chunks(np.atleast_1d(part)):
            hashed.update(ascii(rows.tolist()).encode() if rows.dtype.hasobject else rows.tobytes())
    return hashed.hexdigest()


def names_in(thing: Any) -> set[str]:
    """Return the attributes and globals that the user's code within an object names, and the classes of its parts."""
    names: set[str] = set()
    for part in _parts(thing):
        names.update(part.value.co_names if isinstance(part.value, types.CodeType) else [type(part.value).__name__])
    return names


def texts_in(thing: Any) -> set[str]:
    """Return the texts that an object holds, and those in the user's code within it."""
    found = (part.value for part in _parts(thing))
    values = (each for value in found for each in (value.co_consts if isinstance(value, types.CodeType) else [value]))
    return {os.fsdecode(value) for value in values if isinstance(value, (str, os.PathLike))}


def changeable_values(thing: Any, changer: Any) -> dict[str, str]:
    """Return comparable forms of an object's scalars, and of the arrays that another one reaches too, by their paths.

    The order of an array's rows does not count, nor do a generator's own variables, which any reader advances.
    Of a large container or array, only the size counts.
    """
    parts = watched_parts(thing)
    reached = {id(part.value): part.value for part in watched_parts(changer)}
    generators = [part.value for part in parts if isinstance(part.value, types.GeneratorType)]
    cursors = {f"{name} of {each.__qualname__}" for each in generators for name in each.gi_code.co_varnames}
    values = {}
    for path, value, *_ in (part for part in parts if part.path not in cursors):
        if is_scalar(value):
            values[path] = digest(value)
        elif id(value) in reached and (_is_long(value) or _is_array(value)):
            values[path] = _watched_form(value)
    return values


def watched_parts(
    thing: Any, omits: Callable[[Any, str], bool] | None = None, enters_classes: bool = True
) -> list[Part]:
    """Return the parts of an object, within limits on the work. `omits` gets an object and an attribute's name."""

    def enters(value: Any) -> bool:
        return not _is_long(value) and is_followed(value) and (enters_classes or not isinstance(value, type))

    walk = Walk(enters, lambda owner, name: _is_omitted(owner, name) or bool(omits and omits(owner, name)))
    return list(itertools.islice(walk.parts(Part("", thing)), _MOST_WATCHED_PARTS))


def _watched_form(value: Any) -> str:
    if _is_long(value) or math.prod(getattr(value, "shape", ())) > _MOST_WATCHED_NUMBERS:
        return digest(len(value))
    array = _as_array(value)
    if array.dtype.kind in "OSU" and array.size > _LONGEST_WALKED:
        return digest(len(array))
    return _Rows(array).unordered if array.size > 1 else digest(array)


# The parts of an object


def _parts(thing: Any) -> Iterator[Part]:
    return Walk(is_followed, _is_omitted).parts(Part("", thing))


def _unread_options(parts: list[Part]) -> set[str]:
    """Return the paths of the options that the user's code does not name, such as `args.out_dir` in a dataset."""
    codes = [part.value for part in parts if isinstance(part.value, types.CodeType)]
    named = {name for code in codes for name in (*code.co_names, *code.co_consts) if isinstance(name, str)}
    kinds = argparse.Namespace, types.SimpleNamespace
    holders = (part for part in parts if isinstance(part.value, kinds))
    return {f"{part.path}.{name}" for part in holders for name in vars(part.value).keys() - named}


def _described(parts: list[Part]) -> Iterator[tuple[str, Any, Any]]:
    """Yield the path and the value of each part, and its array if it has one. A repeated part has its first path."""
    for path, value, _, first_path in parts:
        if first_path is None:
            yield path, value, _as_array(value) if _is_array(value) else None
        elif not isinstance(value, (type, types.FunctionType)):
            yield path, _Repeated(first_path), None


class _Repeated(NamedTuple):
    first_path: str


def _setting(value: Any) -> str | None:
    if isinstance(value, (type, types.FunctionType)):
        return value.__qualname__
    if isinstance(value, (types.BuiltinFunctionType, np.ufunc)):
        return value.__name__
    if _is_lookup(value):
        return digest(value)
    return ascii(value) if is_scalar(value) or isinstance(value, _Repeated) else None


def _instructions(code: types.CodeType) -> Any:
    """The order of a set differs between processes, and a walk visits the nested code itself."""
    constants = (constant for constant in code.co_consts if not isinstance(constant, types.CodeType))
    return code.co_code, code.co_names, [sorted(map(ascii, c)) if isinstance(c, frozenset) else c for c in constants]


def _is_long(thing: Any) -> bool:
    return isinstance(thing, (dict, list, tuple, set, frozenset, collections.deque)) and len(thing) > _LONGEST_WALKED


def _is_lookup(thing: Any) -> bool:
    """Report whether an object is a long dictionary of scalars, such as the labels by the names of the samples."""
    return isinstance(thing, dict) and _is_long(thing) and _are_fields(thing) and _are_fields(thing.values())


def is_followed(thing: Any) -> bool:
    if _is_array(thing) or _is_lookup(thing):
        return False
    modules = [str(base.__module__) for base in type(thing).__mro__]
    if any(module in _MODEL_MODULES for module in modules):
        return False
    is_data = any(module.startswith(_DATA_MODULES) or module.endswith("dataset_adapter") for module in modules)
    return is_data or isinstance(thing, STRUCTURES) or not is_of_library(type(thing))


def _is_omitted(owner: Any, name: str) -> bool:
    """TensorFlow may have drawn its seeds itself, and each fit gives a callback its model and its parameters."""
    if name in ("params", "_model"):
        return any(base.__module__.startswith("keras.src.callbacks") for base in type(owner).__mro__)
    return "seed" in name and type(owner).__module__.startswith("tensorflow")


# Arrays


def _is_array(thing: Any) -> bool:
    """Report whether an object is an array, a frame, a tensor, or a list of scalars or of records."""
    library, name = str(type(thing).__module__).partition(".")[0], type(thing).__name__
    if isinstance(thing, (list, set, frozenset)):
        is_setting = len(thing) <= _LONGEST_SETTING and all(isinstance(item, numbers.Number) for item in thing)
        return not is_setting and (_are_fields(thing) or all(_are_fields(_fields(row)) for row in thing))
    if name == "EagerTensor":
        return thing.dtype.name not in ("variant", "resource")
    if name == "ArrayImpl":
        return isinstance(thing.dtype, np.dtype) and not thing.is_deleted()
    is_frame = library == "pandas" and hasattr(thing, "to_numpy")
    return isinstance(thing, np.ndarray) or is_frame or (library, name) in (("h5py", "Dataset"), ("torch", "Tensor"))


def _as_array(thing: Any) -> Any:
    if place := _place_in_file(thing):  # it may exceed the memory
        return np.array([place], object)
    if isinstance(thing, list) and set(map(type, thing)) in ({int}, {float}):
        return np.array(thing)
    if isinstance(thing, (list, set, frozenset)):
        return np.fromiter(thing if isinstance(thing, list) else sorted(thing, key=ascii), object, len(thing))
    if hasattr(thing, "detach"):
        return thing.detach().cpu().double().numpy()
    return np.asarray(thing.to_numpy() if hasattr(thing, "to_numpy") else thing)


def _place_in_file(array: Any) -> list[str]:
    """Return the file of an array that is on disk, and a description of its place. Otherwise return nothing."""
    if type(array).__module__.startswith("h5py"):
        return [array.file.filename, f"{array.name} {array.shape}"]
    if not isinstance(array, np.memmap) or not array.filename or array.mode == "c":
        return []
    whole = array
    while isinstance(whole.base, np.memmap):  # a slice has the `offset` of the whole array
        whole = whole.base
    offset = whole.offset + array.ctypes.data - whole.ctypes.data
    return [os.fspath(array.filename), f"{offset} {array.strides} {array.shape} {array.dtype}"]


def _is_text(value: Any) -> bool:
    return isinstance(value, (str, bytes, os.PathLike))


def _are_fields(values: Iterable[Any]) -> bool:
    """Report whether some values are all texts or numbers, as in a record of a file name and its label."""
    return all(issubclass(kind, (str, bytes, os.PathLike, numbers.Number)) for kind in set(map(type, values)))


def _fields(row: Any) -> Iterable[Any]:
    return row.values() if isinstance(row, dict) else row if isinstance(row, (list, tuple)) else [row]


def _chunks(array: Any) -> list[Any]:
    return list(np.array_split(array, min(len(array), 1 + array.nbytes // _CHUNK_BYTES) or 1))


class _Rows:
    """The hashes of an array's rows. A dataset may shuffle those, or an array of their indices."""

    def __init__(self, array: Any) -> None:
        self.hashes = _hashes_of_objects(array) if array.dtype.hasobject else _hashes_of_numbers(array)
        self.unordered = digest(str(array.dtype), array.shape, np.sort(self.hashes))
        self.are_integers = array.ndim == 1 and isinstance(array[0], numbers.Integral)

    @property
    def are_indices(self) -> bool:
        return self.are_integers and bool(np.diff(np.sort(self.hashes)).all())


def _samples(arrays: dict[str, _Rows]) -> str:
    """Return a hash that is the same only if the arrays of one length were shuffled together, as labels must be."""
    joined: dict[int, Any] = collections.defaultdict(lambda: np.uint64(0))
    for rows in arrays.values():
        if not rows.are_indices:
            joined[len(rows.hashes)] = _mixed(joined[len(rows.hashes)] + rows.hashes)
    return digest([(path, rows.unordered) for path, rows in arrays.items()], *map(np.sort, joined.values()))


def _hashes_of_objects(array: Any) -> Any:
    if array.ndim == 1 and set(map(type, array)) in ({str}, {bytes}):  # many file names, for which this is faster
        texts = (text if isinstance(text, bytes) else text.encode(errors="surrogatepass") for text in array)
        return np.fromiter((zlib.crc32(text) << 32 | zlib.adler32(text) for text in texts), "<u8", len(array))
    rows = (ascii([_plain(value) for value in row]).encode() for row in array.reshape(len(array), -1).tolist())
    return np.frombuffer(b"".join(hashlib.blake2b(row, digest_size=8).digest() for row in rows), "<u8")


def _hashes_of_numbers(array: Any) -> Any:
    factors = np.frombuffer(np.random.RandomState(0).bytes(8 * -(-array[:1].nbytes // 4)), "<u8") | np.uint64(1)
    sums = []
    for chunk in _chunks(array):
        rows = np.ascontiguousarray(chunk).reshape(len(chunk), -1).view(np.uint8)
        words = np.pad(rows, [(0, 0), (0, -rows.shape[1] % 4)]).view("<u4")
        sums.append(words.astype(np.uint64) @ factors)  # modulo 2**64
    return np.concatenate(sums)


def _mixed(hashes: Any) -> Any:
    """Return a function of each hash that is not linear, so that sums of them do not cancel."""
    hashes = (hashes ^ hashes >> np.uint64(29)) * np.uint64(0x9E3779B97F4A7C15)
    return hashes ^ hashes >> np.uint64(32)


def _plain(value: Any) -> Any:
    """Return an element of an array of objects without any address in memory."""
    if isinstance(value, np.ndarray):
        return digest(value)
    return value if _is_text(value) or isinstance(value, (numbers.Number, list, tuple, dict)) else type(value).__name__


# Files


def _texts(value: Any, array: Any) -> list[str]:
    """Return the texts of a part that may name files. In a table, its first row shows which columns have such."""
    if _is_lookup(value):
        array = np.fromiter(value.values(), object, len(value))
    if array is None or not array.size or array.dtype.kind not in "OSU":
        return [os.fsdecode(value)] if isinstance(value, (str, os.PathLike)) else []
    rows = np.atleast_1d(array)
    rows = rows.reshape(len(rows), -1)

    def fields(row: Any) -> list[Any]:
        return [field for cell in row for field in _fields(cell)]

    columns = [index for index, field in enumerate(fields(rows[0])) if _is_text(field) and _is_path(field)]
    if columns and rows.shape[1] == 1 and _are_fields(rows[:, 0]):
        return sorted(map(os.fsdecode, filter(_is_text, rows[:, 0])))
    cells = (row[index] for row in map(fields, rows if columns else ()) for index in columns if index < len(row))
    return sorted(map(os.fsdecode, filter(_is_text, cells)))


def _is_path(text: Any) -> bool:
    """A separator such as "/" or "." is not taken for a directory."""
    return bool(os.fsdecode(text).strip("./\\")) and os.path.exists(text)


def files_at(path: str, excluded: Path | None) -> Iterator[str]:
    """Yield the file that a text names, or all files within that directory. None is within `excluded`."""
    if not _is_path(path):
        return
    if os.path.isfile(path):
        yield path
    for directory, subdirectories, names in os.walk(path):
        if excluded and Path(directory).resolve().is_relative_to(excluded):
            subdirectories.clear()
            continue
        subdirectories.sort()
        yield from filter(os.path.isfile, (os.path.join(directory, name) for name in sorted(names)))


class Files:
    """Hashes the files of one fingerprint, within limits on the work. `excluded` is the directory of the runs."""

    def __init__(self, excluded: Path | None) -> None:
        self.excluded, self.files_left, self.bytes_left = excluded, _MOST_FILES, _FILE_BYTES

    def digest(self, texts: list[str]) -> str:
        """Return a hash of the files that some texts name, or an empty text if there are none."""
        named = (file for text in texts[: self.files_left] for file in files_at(text, self.excluded))
        notes, allowed = [], min(self.bytes_left, _PART_BYTES)
        for file in itertools.islice(named, self.files_left):
            with contextlib.suppress(OSError):  # the source reports a file that it needs and cannot read
                status = os.stat(file)
                if 0 < status.st_size <= allowed:
                    notes.append((file, hashlib.sha256(Path(file).read_bytes()).hexdigest()))
                    allowed, self.bytes_left = allowed - status.st_size, self.bytes_left - status.st_size
                else:
                    notes.append((file, f"{status.st_size} {status.st_size and status.st_mtime_ns}"))
        self.files_left = max(1, self.files_left - len(notes))
        return digest(notes) if notes else ""
