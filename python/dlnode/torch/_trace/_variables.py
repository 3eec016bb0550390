"""The tensors that the steps of a call read and write, each known by the path of its place."""

import collections
from collections.abc import Callable
from typing import Any

import torch

from dlnode._refusals import TranslationError
from dlnode.torch import _private
from dlnode.torch._rules._images import kernel_order
from dlnode.torch._trace._memory import clone, is_large
from dlnode.torch._trace._rate_limits import POOLED_STABILITY
from dlnode.torch._trace._reach import Snapshot
from dlnode.torch._trace._steps import Variable
from dlnode.torch._trace._tensors import key_of, stored_type_of


class Variables:
    def __init__(self) -> None:
        self.all: dict[tuple[Any, ...], Variable] = {}
        self.written: set[Variable] = set()
        self.unnamed: list[torch.Tensor] = []  # to which no path from the step leads, as in a library's cache
        self.is_pooled = False  # whether the call has machines=
        self.counters: set[Any] = set()  # the keys of the Python numbers that optimizers change in their steps
        self.on_read: Callable[[Variable, torch.Tensor], None] = lambda *_: None  # gets a new one, and its tensor
        self.load: Callable[[], bool] = lambda: False  # gives outdated tensors their values, if there are any
        self._optimized: tuple[Snapshot | None, set[int]] = None, set()  # the ids of the optimizers' parameters there
        self._kernels: set[tuple[int, ...]] = set()  # the shapes of the weights of convolutions

    def learn_kernels(self, snapshot: Snapshot) -> None:
        """A tensor with the shape of a kernel, such as its moments, is stored in the order that the products read."""
        layers = filter(_private.is_convolution, snapshot.all(torch.nn.Module))
        weights = [tensor for layer in layers for tensor in layer.parameters(recurse=False)]
        weights += (tensor for tensor in snapshot.all(torch.nn.Parameter) if tensor.ndim == 4)
        shapes = (tuple(x.shape) for x in weights if not torch.nn.parameter.is_lazy(x) and x.ndim > 2)
        self._kernels = self._kernels or set(shapes)

    def stored_order(self, tensor: torch.Tensor) -> list[int]:
        return kernel_order(tensor.ndim) if tuple(tensor.shape) in self._kernels else list(range(tensor.ndim))

    def at(self, path: str, tensor: torch.Tensor, snapshot: Snapshot, value: torch.Tensor | None = None) -> Variable:
        """Return the variable for what a place holds. `value` is that of a new one."""
        dtype, shape = stored_type_of(tensor), tuple(tensor.shape)
        if (path, dtype, shape) not in self.all:
            role = "optimizer" if self._is_of_optimizer(path, snapshot) else "weight"
            self.all[path, dtype, shape] = Variable(path, role, dtype, shape, self.stored_order(tensor), value)
            if value is not None:
                self.on_read(self.all[path, dtype, shape], snapshot.tensors.get(path, tensor))
        variable = self.all[path, dtype, shape]
        if variable.role == "weight" and self._is_trained(tensor, snapshot):
            variable.role = "trainable"
        return variable

    def _is_of_optimizer(self, path: str, snapshot: Snapshot) -> bool:
        is_limit = path in snapshot.places and snapshot.places[path].key == POOLED_STABILITY
        return path in snapshot.optimizer_paths or is_limit or self._is_of_scaler(path, snapshot)

    def _is_of_scaler(self, path: str, snapshot: Snapshot) -> bool:
        """A GradScaler is no part of the model. With `machines=`, it changes once in an update, as its optimizer."""
        owner = snapshot.places.get(path.rpartition(".")[0])
        return bool(owner and isinstance(owner.value, torch.amp.GradScaler))

    def _is_trained(self, tensor: torch.Tensor, snapshot: Snapshot) -> bool:
        """With `machines=`, a trained tensor changes once in an update. That is right only if an optimizer has it."""
        if not (tensor.requires_grad and tensor.is_leaf):
            return False
        if self.is_pooled and self._optimized[0] is not snapshot:
            groups = (group for optimizer in snapshot.all(torch.optim.Optimizer) for group in optimizer.param_groups)
            self._optimized = snapshot, {id(parameter) for group in groups for parameter in group["params"]}
        return not self.is_pooled or id(tensor) in self._optimized[1]

    def prepare(self, snapshot: Snapshot, counters: dict[Variable, Any]) -> None:
        """Give the counters the values that the nodes will have, so that a call of the step takes the same branches.

        The values of other tensors do not matter. A large one gets that of its variable, so `copy_of` needs no memory.
        """
        with _private.ignoring_subclasses(), torch.inference_mode():
            for variable in self.written:
                if (tensor := variable.tensor_in(snapshot)) is None or variable.is_outdated:
                    continue
                if variable in counters:
                    tensor.data.fill_(counters[variable].item())
                elif is_large(tensor) and variable.value is not None and 0 not in tensor.stride():
                    tensor.data.copy_(variable.value)

    def copy_of(self, tensor: torch.Tensor, snapshot: Snapshot) -> torch.Tensor:
        """Return a copy that must not be changed. It is the value of a variable, if that is equal."""
        if is_large(tensor):
            path = snapshot.first_paths.get(key_of(tensor))
            variable = self.all.get((path, stored_type_of(tensor), tuple(tensor.shape)))
            value = variable and variable.value
            if value is not None and value.dtype == tensor.dtype and torch.equal(value, tensor):
                return value
        return clone(tensor)

    def forget_values(self) -> None:
        """Free their memory, once the user's tensors have them."""
        for variable in self.all.values():
            variable.value = None

    def add_unnamed(self, tensor: torch.Tensor) -> str:
        """Return the path of a tensor to which there has been none."""
        self.unnamed.append(tensor)
        return f"unnamed[{len(self.unnamed) - 1}]"

    def require_apart(self, snapshot: Snapshot, read: set[Variable]) -> None:
        """Refuse variables that share elements, if a step writes one and reads another."""
        spans: dict[int, list[tuple[Variable, int, int]]] = collections.defaultdict(list)
        for variable in self.all.values():
            if (tensor := variable.tensor_in(snapshot)) is not None and snapshot.path_of(tensor) == variable.path:
                first = tensor.storage_offset()
                last = first + sum((size - 1) * stride for size, stride in zip(tensor.shape, tensor.stride()))
                spans[id(tensor.untyped_storage())].append((variable, first, last))
        pairs = ((one, other) for group in spans.values() for one in group for other in group if one is not other)
        for (one, first, last), (other, start, end) in pairs:
            if one in self.written and other in read and first <= end and start <= last:
                remedy = "Give one of them its own memory with clone"
                raise TranslationError(f"the step changes {one.path}, whose memory {other.path} shares. {remedy}")
