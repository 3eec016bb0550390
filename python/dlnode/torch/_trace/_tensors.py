"""The value that each tensor of a step has in a graph.

A tensor is known by its storage and its strides. So `.data`, writes through views, and tensors that belong to no module
need no special case.
"""

import weakref
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple, NoReturn

import numpy as np
import torch
from torch import Tensor

from dlnode._graph._arrays import Array
from dlnode._graph._functions import TYPES, Unsupported, Value
from dlnode._graph._layouts import inverse, pick
from dlnode._refusals import TranslationError
from dlnode.torch._rules._complex import CONJUGATE, SAME
from dlnode.torch._rules._table import VARIABLE, Graph
from dlnode.torch._rules._views import View
from dlnode.torch._trace._code import Place
from dlnode.torch._trace._storages import ByStorage

Key = tuple[Any, ...]

HALVES = torch.float16, torch.bfloat16

DYNAMIC_SHAPE = "the shape of a result depends on the data, as for x[mask]. Multiply by the mask, or use torch.where"
NEEDS_VALUE = (
    "the step needs the value of a tensor in Python, as `if loss > 1` or a log message does. "
    "Return the tensor to the loop, or use torch.where"
)
_AS_REAL = "Keep its parts, which torch.view_as_real gives, and call torch.view_as_complex within the step"
_ON_CPU = "Keep the model and the data on the CPU"
_ON_CARD = (
    "With dlnode.torch, pass device= to Cluster, and keep the tensor in a variable that the step names. "
    "With Keras, set KERAS_TORCH_DEVICE=cpu"
)

_WITHOUT_TENSORS = {int, float, bool, type(None)}
_TYPES = {getattr(torch, name): dtype for name, dtype in TYPES.items()}


def dtype_of(tensor: Tensor) -> str:
    if dtype := _TYPES.get(tensor.dtype):
        return dtype
    name = str(tensor.dtype).removeprefix("torch.")
    raise Unsupported(f"the type {name}", _AS_REAL if tensor.is_complex() else "Convert the tensor to float32")


def stored_type_of(tensor: Tensor) -> str:
    """Like `dtype_of`, but a type of 16 bits keeps its name."""
    return str(tensor.dtype).removeprefix("torch.") if tensor.dtype in HALVES else dtype_of(tensor)


def widened(tensor: Tensor) -> Tensor:
    """Return a tensor in a type that NumPy and the nodes compute with."""
    return tensor.float() if tensor.dtype in HALVES else tensor


def bits_of(tensor: Tensor) -> Any:
    """Return an array with the bytes of a tensor. It shares their memory, if that is contiguous.

    `Tensor.numpy` would mark the storage for good as one that an array of the user's may share.
    """
    tensor = tensor.detach().resolve_neg()
    array = np.from_dlpack(tensor.view(torch.int16) if tensor.dtype in HALVES else tensor)
    return np.asarray(array, order="C")  # NumPy transposes a kernel three times as fast as PyTorch


def tensor_like(example: Tensor, elements: Any) -> Tensor:
    """Return a vector of NumPy in the type and the shape of a tensor."""
    if example.dtype is torch.float32:  # the usual result, for which NumPy is several times faster
        return torch.from_numpy(elements.astype("float32", copy=False).reshape(example.shape))
    return torch.from_numpy(elements).to(example.dtype).view(example.shape)


def card_of(tensor: Tensor) -> torch.device | None:
    return tensor.device if tensor.is_cuda else None


def key_of(tensor: Tensor) -> Key:
    """Return what identifies the elements of a tensor, as long as its storage exists."""
    return id(tensor.untyped_storage()), *_form(tensor)


def _form(tensor: Tensor) -> Key:
    """A view may show its memory as conjugate or as negative."""
    kind = tensor.dtype, tensor.is_conj(), tensor.is_neg()
    return tensor.storage_offset(), tuple(tensor.shape), tensor.stride(), kind


def _as_real(tensor: Tensor) -> Tensor:
    """The array of a complex tensor has a last axis for its two parts."""
    return torch.view_as_real(tensor.detach().resolve_conj()) if tensor.is_complex() else tensor


def _refuse_write(*_: Array) -> NoReturn:
    raise Unsupported("a change to a complex tensor that outlasts the step", _AS_REAL)


def _as_numpy(tensor: Tensor) -> Any:
    """Return a copy, since a storage that NumPy has seen cannot be resized."""
    return widened(tensor.detach()).clone().numpy()


def tensors_in(nest: Any) -> list[Tensor]:
    tensors = []
    for item in nest if isinstance(nest, (list, tuple)) else [nest]:
        if type(item) in _WITHOUT_TENSORS:  # Python is slow to find that an object is no Tensor
            continue
        if isinstance(item, (list, tuple)):
            tensors += tensors_in(item)
        elif isinstance(item, Tensor):
            tensors.append(item)
    return tensors


@dataclass(eq=False, slots=True)
class _Node:
    """A tensor. The present value of a view follows from that of its parent."""

    array: Array
    parent: _Node | None = None
    view: View | None = None
    source: Array | None = None  # the value of the parent from which `array` was taken
    lender: Callable[[], Any] | None = None  # returns the array of NumPy with its memory, as long as that exists

    def read(self) -> Array:
        if self.parent and self.view and (source := self.parent.read()) is not self.source:
            self.array, self.source = self.view.get(source), source
        return self.array

    def write(self, array: Array) -> None:
        if self.lender and self.lender() is not None:
            remedy = "Copy the array with torch.tensor, or keep a tensor in its place"
            raise Unsupported("a write to a tensor that shares its memory with an array of NumPy", remedy)
        if self.parent and self.view:
            self.parent.write(self.view.put(self.parent.read(), array))
            self.source = self.parent.read()
        self.array = array


class Outside(NamedTuple):
    """A tensor that has existed before the step."""

    tensor: Tensor
    alias: Tensor  # it keeps the storage, which an assignment to `data` would replace
    before: Tensor  # a copy
    input: Value  # with its axes in the stored order
    first: Array  # its value until it is written


class Read(NamedTuple):
    """Python has got the value of a tensor."""

    array: Array
    value: Any
    place: Place
    obstacle: str  # if that value depends on the data


class Tensors:
    """`stored_order` gives the order of the axes in which the nodes keep a tensor of the state."""

    def __init__(self, stored_order: Callable[[Tensor], Sequence[int]]) -> None:
        super().__init__()
        self.graph, self.stored_order = Graph(), stored_order
        self.copy_of: Callable[[Tensor], Tensor] = Tensor.clone  # a copy that nothing will change; it may exist already
        self.outside: dict[Key, Outside] = {}
        self.reads: list[Read] = []
        self._nodes = ByStorage[dict[Key, _Node]]()  # and then by the form of their tensor

    def define(self, tensor: Tensor, array: Array) -> None:
        """Give a new tensor its value."""
        self._nodes.set(tensor, {_form(tensor): _Node(array)})

    def note_lender(self, tensor: Tensor, array: Any) -> None:
        """A tensor from NumPy may be written once nothing else can see its array."""
        while isinstance(array.base, np.ndarray):
            array = array.base
        if array.base is None and (node := self._node(tensor)).lender:
            node.lender = weakref.ref(array)

    def define_as_view(self, tensor: Tensor, parent: Tensor, view: View) -> None:
        """Let a copy of some elements stand for a view of them. If that matters, the check sees a difference."""
        node = self._node(parent)
        self._nodes.set(tensor, {_form(tensor): _Node(node.array, node, view)})

    def take_as_input(self, tensor: Tensor, source: int, order: Sequence[int]) -> Value:
        """Define a tensor by a new input, which has its axes in some order."""
        if tensor.is_complex():
            raise TranslationError(f"{Place.here()}: the batch has a complex tensor. {_AS_REAL}")
        value = self.graph.input(dtype_of(tensor), pick(tensor.shape, order), source)
        node = _Node(Array(self.graph, value).transpose(inverse(order)))
        self._nodes_beside(tensor)[_form(tensor)] = node
        return value

    def knows(self, tensor: Tensor) -> bool:
        """Report whether a tensor has a value. A complex one that is constant or from outside needs no variable."""
        node = self._nodes_beside(tensor).get(_form(tensor))
        if node and tensor.is_complex():
            return not self.is_constant(tensor) and not (node.view and node.view.put is _refuse_write)
        return node is not None

    def value(self, arg: Any) -> Any:
        """Return the present array of a tensor, a list with those of several, or any other argument as it is."""
        if type(arg) in _WITHOUT_TENSORS:
            return arg
        if isinstance(arg, Tensor):
            if arg.is_complex():
                raise Unsupported("a complex tensor that outlasts the step", _AS_REAL)
            return self._node(arg).read()
        return list(map(self.value, arg)) if isinstance(arg, (list, tuple)) else arg

    def is_constant(self, tensor: Tensor) -> bool:
        return not self.graph.sources[self._node(tensor).read().value]

    def read(self, tensor: Tensor, obstacle: str = NEEDS_VALUE) -> None:
        """Note that Python gets the value of a tensor."""
        if not self.is_constant(tensor):
            self.reads.append(Read(self._node(tensor).read(), _as_numpy(_as_real(tensor)), Place.here(), obstacle))

    def _node(self, tensor: Tensor) -> _Node:
        if tensor.layout != torch.strided or tensor.is_nested:
            raise Unsupported("a sparse tensor", "Use dense ones, and sparse=False in embeddings")
        nodes, form = self._nodes_beside(tensor), _form(tensor)
        if form not in nodes:
            self._add_outside(tensor)
        return nodes[form]

    def _nodes_beside(self, tensor: Tensor) -> dict[Key, _Node]:
        """Return those of all tensors with the same storage."""
        nodes = self._nodes.get(tensor)
        return self._nodes.set(tensor, {}) if nodes is None else nodes

    def _add_outside(self, tensor: Tensor) -> None:
        if tensor.device.type != "cpu":
            raise Unsupported(f"a tensor on {tensor.device}", _ON_CARD if tensor.is_cuda else _ON_CPU)
        if not tensor.numel():
            self._nodes_beside(tensor)[_form(tensor)] = _Node(self._constant(tensor))
            return
        if tensor.is_complex():
            self._add_complex(tensor)
            return
        value = self.take_as_input(tensor, VARIABLE, self.stored_order(tensor))
        alias = tensor.detach()
        self.outside[key_of(tensor)] = Outside(tensor, alias, self.copy_of(alias), value, self.value(tensor))

    def _add_complex(self, tensor: Tensor) -> None:
        """Its parts are a variable, which the step may read, as for a rotary embedding."""
        if tensor.requires_grad:
            raise Unsupported("a complex parameter", _AS_REAL)
        plain, view = (tensor.conj(), CONJUGATE) if tensor.is_conj() else (tensor, SAME)
        self._define_view(tensor, self._node(torch.view_as_real(plain)), View(view.get, _refuse_write))

    def _like(self, tensor: Tensor | None) -> Any:
        """That of a complex tensor is like one of its parts."""
        if tensor is None:
            return None
        return Array(self.graph, Value(dtype_of(_as_real(tensor)), tuple(tensor.shape)))

    def _constant(self, tensor: Tensor) -> Array:
        real = _as_real(tensor.to_dense())
        return Array(self.graph, self.graph.constant(_as_numpy(real), dtype_of(real)))

    def _define_view(self, tensor: Tensor, parent: _Node, view: View) -> None:
        node = _Node(parent.array, parent, view) if tensor.numel() else _Node(self._constant(tensor))
        self._nodes_beside(tensor).setdefault(_form(tensor), node)
