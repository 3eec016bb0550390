"""Notices when the user's code touches some tensors. Code that touches none of them runs at its full speed.

A few functions of PyTorch, such as torch.tensor, read a tensor without a call of `__torch_function__`. So the storage
of an outdated tensor is also sealed, and they fail.
"""

import collections
import contextlib
import functools
import gc
import itertools
import weakref
from collections.abc import Callable, Container, Iterable, Iterator
from typing import Any, NamedTuple

import torch

from dlnode.torch import _private
from dlnode.torch._trace._tensors import tensors_in

# These say nothing about the values of a tensor.
HARMLESS = {
    "shape", "dtype", "device", "layout", "ndim", "is_cuda", "is_leaf", "is_sparse", "requires_grad", "grad",
    "size", "dim", "numel", "nelement", "element_size", "is_floating_point", "is_complex", "__len__", "__hash__",
}  # fmt: skip

_UNNOTICED = (
    "dlnode loads the trained values of this tensor when it is used, but cannot notice this use. "
    "In place of torch.tensor(p) or x.data = p, write p.detach().clone() or x.data = p.detach()"
)


class _Armed(NamedTuple):
    tensor: torch.Tensor
    wire: Any
    tag: Any

    def trip(self) -> None:
        self.wire._on_trip(self.tensor, self.tag)


_armed: dict[int, _Armed] = {}  # by id
_sealed: dict[int, torch.UntypedStorage] = {}  # by the id of an armed tensor
_found_aliases = weakref.WeakValueDictionary[int, torch.Tensor]()  # by id


def function_name(function: Any) -> str:
    """Return that of a function or a property which `__torch_function__` has got."""
    name: str = getattr(function, "__name__", "")
    return getattr(function.__self__, "__name__", "") if name in ("__get__", "__set__") else name


@functools.cache
def _armed_class(plain: Any) -> type:
    def use(cls: Any, function: Any, kinds: Any, args: Any = (), kwargs: Any = None) -> Any:
        name, is_getter = function_name(function), getattr(function, "__name__", "") == "__get__"
        if name not in HARMLESS or name in ("requires_grad", "grad") and not is_getter and _minds_setting(args[0]):
            for tensor in tensors_in([*args, *(kwargs or {}).values()]):
                _trip(tensor)
        with _private.ignoring_subclasses():
            result = function(*args, **kwargs or {})
        return _trip(result) if name == "grad" else result

    def tripping(name: str) -> Any:  # these read the class of the tensor before they call any function
        return lambda tensor, *args: getattr(_trip(tensor), name)(*args)

    methods = {name: tripping(name) for name in ("__deepcopy__", "__reduce_ex__", "__repr__")}
    members = {"__torch_function__": classmethod(use), "__slots__": (), **methods}
    armed: type = type(plain)(plain.__name__, (plain,), members)
    return armed


def _minds_setting(tensor: torch.Tensor) -> bool:
    armed = _armed.get(id(tensor))
    return not armed or bool(armed.wire.minds_attributes)


def _trip(tensor: torch.Tensor) -> torch.Tensor:
    if armed := _armed.get(id(tensor)):
        armed.trip()
    return tensor


class _Reporting:
    """Stands in for a function that reads tensors unreported. It equals that one, which PyTorch looks up in sets."""

    def __init__(self, function: Any, reads_all: bool) -> None:
        functools.update_wrapper(self, function)
        self.function, self.reads_all = function, reads_all

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        armed = (each.tensor for each in list(_armed.values()))
        for tensor in armed if self.reads_all else tensors_in([*args, *kwargs.values()]):
            _trip(tensor)
        return self.function(*args, **kwargs)

    def __eq__(self, other: object) -> bool:
        return other is self or other is self.function

    def __hash__(self) -> int:
        return hash(self.function)


def report_all_reads(is_wanted: bool) -> None:
    """Let the usual functions that read unreported trip the wire, or end that. No step may be traced meanwhile."""
    for module, name in (torch, "tensor"), (torch, "as_tensor"), (torch, "asarray"), (torch.jit, "script"):
        function = getattr(module, name, None)
        if function and is_wanted != isinstance(function, _Reporting):
            setattr(module, name, _Reporting(function, module is torch.jit) if is_wanted else function.function)


def _has_memory(tensor: torch.Tensor) -> bool:
    return bool(tensor.is_cpu or tensor.is_cuda)


def _aliases_of(tensors: list[torch.Tensor]) -> list[torch.Tensor]:
    """Return the other tensors that use the storages of some.

    A search of all objects takes long beside a large dataset. It is needed only if a storage has an unknown user.
    """
    storages, own = {id(storage): storage for storage in (x.untyped_storage() for x in tensors)}, set(map(id, tensors))

    def aliases_among(candidates: Iterable[torch.Tensor]) -> list[torch.Tensor]:
        dense = (x for x in candidates if x.layout == torch.strided and _has_memory(x) and id(x) not in own)
        return [x for x in dense if id(x.untyped_storage()) in storages]

    aliases = aliases_among(_plain_tensors(list(_found_aliases.values())))
    users = collections.Counter(id(x.untyped_storage()) for x in (*tensors, *aliases))
    if any(_private.tensors_on(storage) != users[key] for key, storage in storages.items()):
        aliases = aliases_among(_plain_tensors(gc.get_objects()))
        _found_aliases.update({id(x): x for x in aliases})
    return aliases


def _plain_tensors(things: list[Any]) -> Iterable[torch.Tensor]:
    return itertools.compress(things, map({torch.Tensor, torch.nn.Parameter}.__contains__, map(type, things)))


def _seal(tensor: torch.Tensor) -> None:
    with _private.ignoring_subclasses():
        if tensor.layout == torch.strided:
            _sealed[id(tensor)] = tensor.untyped_storage()
            _private.seal(_sealed[id(tensor)], _UNNOTICED)


@contextlib.contextmanager
def bypassing(tensor: torch.Tensor) -> Iterator[None]:
    """Surround dlnode's own use of the values of a tensor, which may be armed."""
    _unseal(tensor)
    with _private.ignoring_subclasses():
        yield


def seal_outdated() -> None:
    """Seal the tensors again that are still outdated after `bypassing`."""
    for tensor, wire, tag in list(_armed.values()):
        if wire.is_outdated(tag):
            _seal(tensor)


def is_guardable(tensor: torch.Tensor) -> bool:
    """Report whether only this tensor has its memory: no view, no array of NumPy and no other process."""
    with _private.ignoring_subclasses():
        if tensor.layout != torch.strided or not tensor.is_cpu:
            return False
        storage = tensor.untyped_storage()
    if _private.tensors_on(storage) != 1 or not storage.resizable():
        return False
    was_sealed = id(tensor) in _sealed
    _unseal(tensor)  # or the question would abort the process
    is_shared = storage.is_shared()
    if was_sealed:
        _seal(tensor)
    return not is_shared


def _unseal(tensor: torch.Tensor) -> None:
    if (storage := _sealed.pop(id(tensor), None)) is not None:
        _private.seal(storage, None)


def _disarm(tensor: torch.Tensor) -> None:
    _unseal(tensor)
    if _armed.pop(id(tensor), None):
        tensor.__class__ = type(tensor).__base__


class Tripwire[T]:
    """Calls `on_use` with the tag of a tensor, before any function first uses its values. `turn` surrounds that."""

    def __init__(
        self,
        on_use: Callable[[T], None],
        is_outdated: Callable[[T], bool],
        turn: Callable[[], Any] = contextlib.nullcontext,
    ) -> None:
        self.on_use, self.is_outdated, self.turn = on_use, is_outdated, turn
        self._tensors: dict[int, tuple[torch.Tensor, T]] = {}
        self._aliases: set[int] = set()  # the keys of those that `find_aliases` has added
        self.is_armed = False  # whether all of them are
        self.minds_attributes = True  # whether it is a use to set `grad` or `requires_grad`, as zero_grad does
        self.outer: Tripwire[Any] | None = None  # is armed and disarmed with this one, and learns of a use first

    @property
    def tensors(self) -> list[tuple[torch.Tensor, T]]:
        return list(self._tensors.values())

    def add(self, tensors: Iterable[tuple[torch.Tensor, T]]) -> None:
        added = {id(tensor): (tensor, tag) for tensor, tag in tensors}
        self._tensors |= added
        self._aliases -= added.keys()
        self.is_armed = False

    def find_aliases(self) -> None:
        """Add all tensors that share the storage of an added one, as those of a state_dict do. None may be armed."""
        self._tensors = {key: pair for key, pair in self._tensors.items() if key not in self._aliases}
        tags = {id(tensor.untyped_storage()): tag for tensor, tag in self._tensors.values()}
        own = [tensor for tensor, _ in self._tensors.values()]
        aliases = {id(x): (x, tags[id(x.untyped_storage())]) for x in _aliases_of(own)}
        self._tensors |= aliases
        self._aliases = set(aliases)

    def arm(self, only: Container[T] | None = None) -> None:
        """Arm all tensors, or only those with some tags."""
        if self.is_armed:
            return
        for key, (tensor, tag) in self._tensors.items():
            if key not in _armed and (only is None or tag in only):
                _armed[key] = _Armed(tensor, self, tag)
                tensor.__class__ = _armed_class(tensor.__class__)
            if only is None and self.is_outdated(tag):
                _seal(tensor)
        self.is_armed = only is None
        if self.outer:
            self.outer.arm()

    def _on_trip(self, tensor: torch.Tensor, tag: T) -> None:
        with self.turn():
            armed = _armed.get(id(tensor))  # while this thread waited, its state may have been loaded
            if armed and armed.wire is not self:  # or its call has ended, and has left that state on the nodes
                armed.trip()
            elif armed:
                self._use(id(tensor), tag)
                _disarm(tensor)

    def _use(self, key: int, tag: T) -> None:
        self.is_armed = False
        if self.outer and key in self.outer._tensors:
            self.outer._use(key, self.outer._tensors[key][1])
        self.on_use(tag)

    def disarm(self) -> None:
        self.is_armed = False
        for tensor, _ in self._tensors.values():
            _disarm(tensor)
        if self.outer:
            self.outer.disarm()
