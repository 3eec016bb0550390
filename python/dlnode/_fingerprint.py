"""Describes an object of the user's, such as a dataset or a callback, by hashes that another process can compare.

It follows attributes, containers, closures, the globals that code names, and the locals of a generator. It calls none
of the user's code, and imports no framework.
"""

from __future__ import annotations

import contextlib
import functools
import hashlib
import itertools
import numbers
import os
import sys
import sysconfig
import types
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

_DEPTH = 40
_MOST_OBJECTS = 200_000
_MOST_FILES = 20_000
_FILE_BYTES = 32 << 20  # that are read in all; further files count with their sizes
_CHUNK_BYTES = 4 << 20

_LIBRARIES = tuple({sysconfig.get_path(name) for name in ("stdlib", "purelib", "platlib")})

# The objects of a library are followed only if their modules begin like these. Others hold graphs, locks and models.
_DATA_MODULES = (
    "argparse",
    "keras.src.callbacks",
    "keras.src.legacy.preprocessing",
    "keras.src.optimizers.schedules",
    "scipy.sparse",
    "tensorflow.python.data",
    "torch.utils.data",
    "torchvision",
    "types",
)
_MODEL_MODULES = "keras.src.layers.layer", "keras.src.backend.common.variables", "torch.nn.modules.module"


class Fingerprint(NamedTuple):
    contents: str  # of its arrays and file names, in any order of their rows; empty if it has none
    attributes: str  # of the numbers and texts that it reaches without passing through code
    rest: str  # of its code, of the numbers and texts which that reaches, and of the contents of its files


def fingerprint(thing: Any, reads_files: bool = True) -> Fingerprint:
    walk = _Walk(reads_files)
    walk.visit(thing, "", is_attribute=True, depth=0)
    return Fingerprint(digest(*sorted(walk.contents)) if walk.contents else "", *map(digest, walk.notes))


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
    """Return the attributes and the globals that the user's code within an object names."""
    walk = _Walk(reads_files=False, reads_arrays=False)
    walk.visit(thing, "", is_attribute=True, depth=0)
    return walk.names


class _Walk:
    def __init__(self, reads_files: bool, reads_arrays: bool = True) -> None:
        self.reads_arrays = reads_arrays
        self.files_left, self.bytes_left = _MOST_FILES if reads_files else 0, _FILE_BYTES
        self.contents: list[str] = []
        self.notes: tuple[list[Any], list[Any]] = [], []  # for `attributes`, and for `rest`
        self.names: set[str] = set()
        self.seen: dict[int, Any] = {}  # it keeps the objects, so that no other gets their ids

    def visit(self, thing: Any, name: str, is_attribute: bool, depth: int) -> None:
        notes = self.notes[not is_attribute]
        if isinstance(thing, (str, os.PathLike)) and self._note_files([thing]):
            self.contents.append(digest(os.fspath(thing)))
        elif thing is None or isinstance(thing, (numbers.Number, np.generic, str, bytes, range, os.PathLike)):
            notes.append((name, thing))
        elif id(thing) not in self.seen and depth < _DEPTH and len(self.seen) < _MOST_OBJECTS:
            self.seen[id(thing)] = thing
            if (array := _as_array(thing)) is None:
                is_attribute &= not isinstance(thing, (types.FunctionType, types.GeneratorType, type))
                for key, part in self._parts(thing):
                    self.visit(part, key, is_attribute, depth + 1)
            elif array.size <= 1:
                notes.append((name, array.tolist()))
            elif self.reads_arrays:
                self.contents.append(_unordered_digest(array))
                if array.dtype.kind in "OSU":
                    self._note_files(sorted(map(os.fsdecode, filter(_is_text, array.flat))))

    def _parts(self, thing: Any) -> Iterator[tuple[str, Any]]:
        if isinstance(thing, dict):
            yield from ((key if isinstance(key, str) else "", value) for key, value in list(thing.items()))
        elif isinstance(thing, (list, tuple)):
            yield from zip(itertools.repeat(""), thing)
        elif isinstance(thing, types.MethodType):
            yield from (("self", thing.__self__), ("", thing.__func__))
        elif isinstance(thing, functools.partial):
            yield from (("", thing.func), ("", thing.args), ("", thing.keywords))
        elif isinstance(thing, types.FunctionType):
            yield from (("", thing.__qualname__), ("", thing.__defaults__), ("", thing.__kwdefaults__))
            for name, cell in zip(thing.__code__.co_freevars, thing.__closure__ or ()):
                with contextlib.suppress(ValueError):  # the variable has no value yet
                    yield name, cell.cell_contents
            yield from self._code(thing.__code__, thing.__globals__)
        elif isinstance(thing, types.GeneratorType) and (frame := thing.gi_frame):
            yield from dict(frame.f_locals).items()
            yield from self._code(frame.f_code, frame.f_globals)
        elif isinstance(thing, type):
            yield "", thing.__qualname__
            own = (vars(base).items() for base in thing.__mro__ if not _is_of_library(base))
            members = (pair for pair in itertools.chain(*own) if pair[0] not in ("__doc__", "__firstlineno__"))
            yield from ((name, getattr(member, "__func__", member)) for name, member in members)
        elif isinstance(thing, property):
            yield "", thing.fget
        elif _is_followed(type(thing)):
            is_of_tensorflow = type(thing).__module__.startswith("tensorflow")  # it may have drawn its seeds itself
            attributes = list(getattr(thing, "__dict__", {}).items())
            yield from ((name, value) for name, value in attributes if not (is_of_tensorflow and "seed" in name))
            yield "", type(thing)

    def _code(self, code: types.CodeType, variables: dict[str, Any]) -> Iterator[tuple[str, Any]]:
        """Note the user's code, and yield the globals that it names."""
        if code.co_filename.startswith(_LIBRARIES):
            return
        constants = [c for c in code.co_consts if not isinstance(c, (types.CodeType, frozenset))]
        self.notes[1].append((code.co_code, code.co_names, constants))
        self.names.update(code.co_names)
        yield from ((name, variables[name]) for name in code.co_names if name in variables)
        for inner in code.co_consts:
            if isinstance(inner, types.CodeType):
                yield from self._code(inner, variables)

    def _note_files(self, texts: Iterable[Any]) -> bool:
        """Note the files that some texts name, up to the first that names none. Report whether there are any."""
        if not self.files_left:
            return False
        paths = list(itertools.takewhile(_is_path, itertools.islice(texts, self.files_left)))
        files = list(itertools.islice(itertools.chain.from_iterable(map(_files, paths)), self.files_left))
        self.files_left = max(1, self.files_left - len(files))
        for file in filter(os.path.isfile, files):
            with contextlib.suppress(OSError):  # the source reports a file that it needs and cannot read
                size = os.path.getsize(file)
                is_read = 0 < size <= self.bytes_left
                self.bytes_left -= size if is_read else 0
                self.notes[1].append((file, hashlib.sha256(Path(file).read_bytes()).digest() if is_read else size))
        return bool(paths)


def _is_text(value: Any) -> bool:
    return isinstance(value, (str, bytes, os.PathLike))


def _is_row(value: Any) -> bool:
    """Report whether a value is a scalar, or a record of scalars such as a file name with its label."""
    fields = value.values() if isinstance(value, dict) else value if isinstance(value, (list, tuple)) else [value]
    return all(_is_text(field) or isinstance(field, numbers.Number) for field in fields)


def _is_path(text: Any) -> bool:
    """A separator such as "/" or "." is not taken for a directory."""
    return bool(os.fsdecode(text).strip("./\\")) and os.path.exists(text)


def _files(path: Any) -> Iterator[str]:
    yield os.fsdecode(path)
    for directory, subdirectories, names in os.walk(os.fsdecode(path)):
        subdirectories.sort()
        yield from (os.path.join(directory, name) for name in sorted(names))


def _is_of_library(kind: type) -> bool:
    if kind.__module__ == "__main__":
        return False
    module = sys.modules.get(kind.__module__)
    file = getattr(module, "__file__", None)
    return file.startswith(_LIBRARIES) if file else module is not None


def _is_followed(kind: type) -> bool:
    modules = [base.__module__ for base in kind.__mro__]
    if any(module in _MODEL_MODULES for module in modules):
        return False
    is_data = any(module.startswith(_DATA_MODULES) or module.endswith("dataset_adapter") for module in modules)
    return is_data or not _is_of_library(kind)


def _as_array(thing: Any) -> Any:
    """Return the values of an array, a frame, a tensor or a list of scalars or records, and otherwise None."""
    library = type(thing).__module__.partition(".")[0]
    if isinstance(thing, np.memmap) or library == "h5py" and hasattr(thing, "shape"):  # it may exceed the memory
        file = thing.filename if isinstance(thing, np.memmap) else thing.file.filename
        return np.array([str(file), getattr(thing, "name", ""), str(thing.shape)], object)
    if isinstance(thing, np.ndarray):
        return np.asarray(thing)
    if isinstance(thing, (list, set, frozenset)) and thing:
        return np.fromiter(thing, object, len(thing)) if all(map(_is_row, thing)) else None
    if library == "pandas" and hasattr(thing, "to_numpy"):
        return thing.to_numpy()
    is_eager = type(thing).__name__ == "EagerTensor" and thing.dtype.name not in ("variant", "resource")
    if is_eager or type(thing).__name__ == "ArrayImpl" and isinstance(thing.dtype, np.dtype) and not thing.is_deleted():
        return np.asarray(thing)
    if library == "torch" and type(thing).__name__ == "Tensor":
        return thing.detach().cpu().double().numpy()
    return None


def _chunks(array: Any) -> list[Any]:
    return list(np.array_split(array, min(len(array), 1 + array.nbytes // _CHUNK_BYTES) or 1))


def _unordered_digest(array: Any) -> str:
    """Return a hash that is the same for any order of an array's rows, since a dataset may shuffle those."""
    if array.dtype.hasobject:
        rows = array.reshape(len(array), -1).tolist()
        return digest(sorted(ascii([_plain(value) for value in row]) for row in rows))
    random, total = np.random.RandomState(0), 0
    factors = np.frombuffer(random.bytes(8 * -(-array[:1].nbytes // 4)), "<u8") | np.uint64(1)
    for chunk in _chunks(array):
        rows = np.ascontiguousarray(chunk).reshape(len(chunk), -1).view(np.uint8)
        words = np.pad(rows, [(0, 0), (0, -rows.shape[1] % 4)]).view("<u4")
        sums = words.astype(np.uint64) @ factors  # modulo 2**64
        mixed = (sums ^ sums >> np.uint64(29)) * factors[0]  # so that values which change their rows do not cancel
        total += int((mixed ^ mixed >> np.uint64(32)).sum())
    return digest(str(array.dtype), array.shape, total % 2**64)


def _plain(value: Any) -> Any:
    """Return an element of an array of objects without any address in memory."""
    if isinstance(value, np.ndarray):
        return digest(value)
    return value if _is_text(value) or isinstance(value, (numbers.Number, list, tuple, dict)) else type(value).__name__
