"""Lets a step run without its data: a *dry* recording computes no large tensor, and changes none.

A trace needs the shapes of the tensors, and only a few small values. So an operation on a large tensor gives *blank*
results, whose memory is never touched, and so does each operation on these. If the step needs a value of a blank
tensor, the recording is given up.
"""

import contextlib
import functools
from collections.abc import Iterator
from typing import Any, NamedTuple

import torch
from torch import Tensor

from dlnode.torch import _private
from dlnode.torch._rules._views import VIEWS
from dlnode.torch._trace._observer import unobserved
from dlnode.torch._trace._storages import ByStorage
from dlnode.torch._trace._tensors import tensors_in

LARGE_BYTES = 1 << 16  # of a storage whose operations are skipped


class GivenUp(BaseException):
    """Ends a recording that cannot go on in its manner. It is no Exception, so that a step hardly ever catches it."""

    count = 0  # of all that were raised, which shows one that a bare `except` has caught

    def __init__(self) -> None:
        GivenUp.count += 1


class _Form(NamedTuple):
    shape: tuple[int, ...]
    strides: tuple[int, ...]
    dtype: torch.dtype

    def on(self, device: str) -> Tensor:
        return torch.empty_strided(self.shape, self.strides, dtype=self.dtype, device=device)


class Skipping(_private.RecordingMode):
    """It lies below the recorder, in place of PyTorch's kernels."""

    def __init__(self) -> None:
        super().__init__()
        self._blank = ByStorage[bool]()  # with whether it has never had values

    def is_blank(self, tensor: Tensor) -> bool:
        return tensor.layout == torch.strided and self._blank.get(tensor) is not None

    def is_untouched(self, tensor: Tensor) -> bool:
        """Report whether this mode leaves the memory of a tensor as it is, whatever the step does."""
        return self.is_blank(tensor) or _is_large(tensor)

    def is_uninitialized(self, tensor: Tensor) -> bool:
        return self.is_blank(tensor) and bool(self._blank.get(tensor))

    def require_values(self, tensor: Tensor) -> None:
        if self.is_blank(tensor):
            raise GivenUp

    @contextlib.contextmanager
    def as_false(self, condition: Tensor) -> Iterator[None]:
        """Let a blank condition have a value during the block."""
        with _private.without_modes():
            if not self._blank.get(condition) or _is_large(condition):  # it has values that must stay
                raise GivenUp
            condition.untyped_storage().fill_(0)
        self._blank.remove(condition)
        try:
            yield
        finally:
            self._blank.set(condition, True)

    def compute(self, op: Any, args: Any, kwargs: dict[str, Any]) -> Any:
        """Do the same as a call of an operator that is not composite, without another pass through the dispatcher."""
        with _private.without_dispatch_modes():
            if _private.signature(op).is_view:
                return op(*args, **kwargs)
            return self.__torch_dispatch__(op, (), args, kwargs)

    def __torch_dispatch__(self, op: Any, kinds: Any, args: Any = (), kwargs: Any = None) -> Any:
        kwargs = kwargs or {}
        operands = tensors_in([*args, *kwargs.values()])
        if not any(map(self.is_untouched, operands)):
            return op(*args, **kwargs)
        signature = _private.signature(op)
        if signature.is_composite:
            with self:
                return op.decompose(*args, **kwargs)
        if signature.is_view or signature.name in VIEWS:
            return op(*args, **kwargs)
        if signature.is_in_place and isinstance(args[0], Tensor):
            self._blank.set(args[0], self.is_uninitialized(args[0]))
            result = args[0]
        elif signature.is_mutable:
            raise GivenUp
        elif (forms := _forms_of_results(op, _described(args), _described(tuple(kwargs.items())))) is NotImplemented:
            for tensor in operands:
                self.require_values(tensor)
            return op(*args, **kwargs)
        else:
            result = self._blanks(forms)
            if _reads_only_shapes(op) and not _is_large(result):
                return op(*args, **kwargs)
        if signature.draws:  # the recorder tells draws apart by the state of the generator
            generators = (x for x in (*args, *kwargs.values()) if isinstance(x, torch.Generator))
            torch.rand((), generator=next(generators, None), device="cpu")
        return result

    def _blanks(self, forms: Any) -> Any:
        if type(forms) is not _Form:
            return tuple(map(self._blanks, forms)) if type(forms) is tuple else forms
        tensor = forms.on("cpu")
        if tensor.numel():
            self._blank.set(tensor, True)
        return tensor


def _is_large(tensor: Tensor) -> bool:
    return bool(tensor.layout == torch.strided and tensor.untyped_storage().nbytes() > LARGE_BYTES)


def _reads_only_shapes(op: Any) -> bool:
    name = _private.signature(op).name
    return name.endswith("_like") or name.startswith("new_")


class _Number(NamedTuple):
    """As the key of a cache, 1 must differ from 1.0 and from True."""

    kind: type
    value: Any


def _described(x: Any) -> Any:
    """Return all of some arguments on which the forms of the results depend."""
    if isinstance(x, Tensor):
        if x.layout != torch.strided:
            raise GivenUp
        return _Form(tuple(x.shape), x.stride(), x.dtype)
    if isinstance(x, (list, tuple)):
        return tuple(map(_described, x))
    if isinstance(x, (int, float, complex)):
        return _Number(type(x), x)
    return None if isinstance(x, torch.Generator) else x


def _on_meta(x: Any) -> Any:
    if type(x) is tuple:
        return list(map(_on_meta, x))
    if type(x) is _Form:
        return x.on("meta")
    return x.value if type(x) is _Number else torch.device("meta") if isinstance(x, torch.device) else x


@functools.lru_cache(8192)
def _forms_of_results(op: Any, args: Any, options: Any) -> Any:
    """Return NotImplemented unless they follow from the forms of the operands. PyTorch's kernel then decides."""
    try:
        with unobserved:
            return _forms(op(*_on_meta(args), **dict(_on_meta(options))))
    except (RuntimeError, NotImplementedError):
        return NotImplemented


def _forms(result: Any) -> Any:
    if isinstance(result, (list, tuple)):
        return tuple(map(_forms, result))
    return _described(result) if isinstance(result, Tensor) else result
