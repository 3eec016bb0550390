"""Gives nn.TransformerEncoder the results of its fast path, which a trace cannot take: zeros at padded positions."""

from typing import Any

import torch
from torch import Tensor


def forward(
    original: Any,
    encoder: Any,
    src: Tensor,
    mask: Tensor | None = None,
    src_key_padding_mask: Tensor | None = None,
    is_causal: bool | None = None,
) -> Any:
    padding = src_key_padding_mask
    if padding is None or mask is not None or not _drops_padding(encoder, src):
        return original(encoder, src, mask, padding, is_causal)
    is_padded = padding != 0
    is_dropped = torch.arange(padding.shape[1]) >= (~is_padded).sum(1, keepdim=True)
    if getattr(encoder, "mask_check", True):  # PyTorch then needs all padding at the end
        is_dropped = is_dropped & (is_dropped == is_padded).all()
    else:
        padding = is_dropped
    with encoder.layers[-1].register_forward_hook(lambda _, __, y: y.masked_fill(is_dropped.unsqueeze(2), 0)):
        return original(encoder, src, None, padding, is_causal)


def _drops_padding(encoder: Any, x: Tensor) -> bool:
    first = encoder.layers[0]
    if not getattr(encoder, "use_nested_tensor", False) or first.training or x.ndim != 3:
        return False
    return not torch.is_grad_enabled() or not any(tensor.requires_grad for tensor in (x, *first.parameters()))
