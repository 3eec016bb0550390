"""A tensor whose values the nodes have not kept, such as a gradient after a call. Any use of them is refused."""

from typing import Any

import torch

from dlnode._refusals import TranslationError
from dlnode.torch import _private
from dlnode.torch._trace._code import users_line
from dlnode.torch._trace._tensors import tensors_in
from dlnode.torch._tripwire import HARMLESS, function_name

_MOVING = {"to", "cpu", "cuda", "float", "double", "half", "bfloat16", "type", "contiguous", "detach", "data"}
_WITHOUT_VALUES = {
    *HARMLESS,
    *"grad_fn is_cpu is_meta is_mkldnn is_nested is_quantized detach_ requires_grad_ share_memory_".split(),
    *"stride storage_offset untyped_storage is_inference is_conj is_neg zeros_like empty_like".split(),
}
_REPLACING = {"zero_", "fill_", "copy_"}  # all values of their first argument


class Lost(torch.Tensor):
    """It holds NaN, so that a use which bypasses Python, as by a backward pass that adds to it, cannot hide."""

    description = "a tensor"

    @classmethod
    def __torch_function__(cls, function: Any, kinds: Any, args: Any = (), kwargs: Any = None) -> Any:
        name, kwargs = _private.single(function_name(function)), kwargs or {}
        is_replacing = name in _REPLACING
        used = [x for x in tensors_in([*args[is_replacing:], *kwargs.values()]) if isinstance(x, Lost)]
        if used and name not in _MOVING and name not in _WITHOUT_VALUES and not _private.only_compares_types(name):
            raise TranslationError(refusal(used[0].description))
        with _private.ignoring_subclasses():
            result = function(*args, **kwargs)
        for tensor in tensors_in(args[0]) if is_replacing else ():
            find(tensor)
        if name in _MOVING and isinstance(result, torch.Tensor):
            _mark(result, used[0].description)
        return result

    def __repr__(self, **_: Any) -> str:
        return f"<{self.description}, which the nodes have not kept>"

    def __deepcopy__(self, memo: Any) -> Lost:
        return self

    def __reduce_ex__(self, protocol: Any) -> Any:
        """A saved model gets None in its place."""
        return type(None), ()


def describe(path: str) -> str:
    return f"the gradient of {path.removesuffix('.grad')}" if path.endswith(".grad") else f"the activations in {path}"


def refusal(description: str) -> str:
    remedy = "Use it in the step, which may return its norm"
    if description.startswith("the gradient"):
        remedy += ", or call zero_grad first"
    return f"{users_line().quoted}: this uses {description}, which the nodes do not keep. {remedy}"


def lose(tensor: torch.Tensor, path: str) -> None:
    find(tensor)
    if tensor.is_floating_point():
        with torch.inference_mode(tensor.is_inference()):
            is_own = tensor.is_contiguous() and tensor.untyped_storage().nbytes() == tensor.nbytes
            is_in_place = is_own and path.endswith(".grad")  # activations may be a tensor of the batch
            tensor.data = tensor.data.fill_(torch.nan) if is_in_place else torch.full_like(tensor, torch.nan)
    _mark(tensor, describe(path))


def shrink(tensor: torch.Tensor) -> None:
    """Free the memory of a lost tensor that a step has replaced. `lose` gives it some again."""
    with _private.ignoring_subclasses(), torch.inference_mode(tensor.is_inference()):
        tensor.data = tensor.new_zeros(()).expand(tensor.shape)


def _mark(tensor: Any, description: str) -> None:
    if type(tensor) is torch.Tensor:
        tensor.__class__, tensor.description = Lost, description


def find(tensor: Any) -> None:
    """Make it an ordinary tensor again, if it was lost."""
    if type(tensor) is Lost:
        tensor.__class__ = torch.Tensor
        del tensor.description
