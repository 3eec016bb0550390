"""Makes the functions of PyTorch take the CPU where a script names a card."""

import re
from typing import Any

import torch

from dlnode.torch import _private

_CUDA = re.compile(r"cuda(:\d+)?")
_PLACES_OF_DEVICE = {"to": 1, _private.PARSE_TO: 0}  # among the positional arguments of some functions


def names_card(device: Any) -> bool:
    """Report whether the argument for a device means a card. An integer is the index of one."""
    if isinstance(device, torch.device):
        return bool(device.type == "cuda")
    return type(device) is int or isinstance(device, str) and bool(_CUDA.fullmatch(device))


def on_cpu(device: Any) -> Any:
    """Return the argument for a device, with the CPU in place of a card."""
    return torch.device("cpu") if names_card(device) else device


class Redirection(torch.overrides.TorchFunctionMode):
    """A script computes under this mode what it would with "cpu" in place of "cuda"."""

    is_active = True

    def __torch_function__(self, function: Any, kinds: Any, args: Any = (), kwargs: Any = None) -> Any:
        kwargs = kwargs or {}
        if not self.is_active:
            return function(*args, **kwargs)
        name = getattr(function, "__name__", "")
        if name == "cuda":
            return args[0].to("cpu", memory_format=kwargs.get("memory_format", torch.preserve_format))
        if name == "pin_memory":
            return args[0]
        if name == "record_stream":
            return None
        if name in _PLACES_OF_DEVICE:
            args = [on_cpu(arg) if place == _PLACES_OF_DEVICE[name] else arg for place, arg in enumerate(args)]
        elif name == "type" and len(args) > 1:
            args = [args[0], _type_on_cpu(args[1]), *args[2:]]
        if "device" in kwargs:
            kwargs = kwargs | {"device": on_cpu(kwargs["device"])}
        if kwargs.get("pin_memory"):
            kwargs = kwargs | {"pin_memory": False}
        return function(*args, **kwargs)


def _type_on_cpu(kind: Any) -> Any:
    """Return the argument of Tensor.type, with torch.FloatTensor in place of torch.cuda.FloatTensor."""
    if isinstance(kind, str):
        return kind.replace("torch.cuda.", "torch.")
    return kind.dtype if getattr(kind, "is_cuda", False) else kind
