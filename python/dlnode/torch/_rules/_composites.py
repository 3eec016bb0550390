"""Functions of PyTorch that are written with simpler ones, so that PyTorch derives their gradients.

Their own kernels read values, or have gradients that no decomposition covers. Each has the parameters of the original.
"""

import functools
import itertools
import math
from collections.abc import Callable
from typing import Any, NamedTuple

import torch
from torch import Tensor
from torch.nn import functional

from dlnode.torch import _private


def _embedding_bag(ids: Tensor, table: Tensor, offsets: Any = None, **options: Any) -> Tensor:
    """The options come by name from torch.nn.functional."""
    mode, weights, padding = options["mode"], options["per_sample_weights"], options["padding_idx"]
    if ids.ndim == 2:
        offsets = torch.arange(0, ids.numel(), ids.shape[1])
    elif options["include_last_offset"]:  # PyTorch leaves later IDs out of its result, but not out of its gradient
        message = "the last offset of embedding_bag must be the number of its IDs"
        _private.assert_later(offsets[-1] == len(ids), message)
        offsets = offsets[:-1]
    ids, count = ids.flatten(), len(offsets)
    bags = torch.searchsorted(offsets.long(), torch.arange(len(ids)), right=True) - 1
    if padding is not None:
        bags = bags.masked_fill(ids == padding % len(table), count)
    of_rows = {name: options[name] for name in ("max_norm", "norm_type", "scale_grad_by_freq", "sparse")}
    rows = functional.embedding(ids, table, **of_rows)
    rows = rows if weights is None else rows * weights.reshape(-1, 1)
    totals, places = rows.new_zeros(count + 1, rows.shape[1]), bags.unsqueeze(1).expand_as(rows)
    if mode != "max":
        return totals.scatter_reduce(0, places, rows, mode, include_self=False)[:count]

    # The first maximum gets the whole gradient. An empty bag takes a row of zeros.
    positions, nowhere = torch.arange(len(ids)).unsqueeze(1), torch.full(totals.shape, len(ids))
    begins = nowhere.scatter_reduce(0, places, positions.expand_as(rows), "amin").gather(0, places) == positions
    ranks = torch.where(rows.isnan(), torch.where(begins, math.inf, -math.inf), rows.detach())  # only a first NaN wins
    maxima = totals.scatter_reduce(0, places, ranks, "amax", include_self=False)
    candidates = torch.where(ranks < maxima.gather(0, places), len(ids), positions)
    first = nowhere.scatter_reduce(0, places, candidates, "amin")
    return functional.pad(rows, (0, 0, 0, 1)).gather(0, first[:count])


def _pdist(input: Tensor, p: float = 2) -> Tensor:
    first, second = torch.triu_indices(len(input), len(input), 1)
    if p == math.inf:  # each of several largest differences gets the whole gradient
        return torch.cdist(input[first].unsqueeze(1), input[second].unsqueeze(1), p).flatten()
    return torch.linalg.vector_norm(input[first] - input[second], p, dim=1)


def _native_dropout(input: Tensor, p: float, train: bool | None) -> tuple[Tensor, Tensor]:
    """PyTorch's decomposition would draw other numbers than its kernel."""
    if train is False:
        return input.clone(), torch.ones_like(input, dtype=torch.bool)
    is_kept = torch.empty_like(input, dtype=torch.bool, memory_format=torch.contiguous_format).bernoulli_(1 - p)
    return input * is_kept * (0 if p == 1 else 1 / (1 - p)), is_kept


def _stft(x: Tensor, n_fft: int, **options: Any) -> Tensor:
    """PyTorch finds the frames by their addresses, which would hide that each belongs to one sample."""
    window, width = options["window"], options["win_length"] or n_fft
    margins = (n_fft - width) // 2, (n_fft - width + 1) // 2
    if options["center"]:
        x = functional.pad(x.unsqueeze(-2), [n_fft // 2] * 2, options["pad_mode"]).squeeze(-2)
    elif options.get("align_to_window"):
        x = functional.pad(x, margins)
    window = functional.pad(x.new_ones(width) if window is None else window, margins)
    frames = x.unfold(-1, n_fft, options["hop_length"] or n_fft // 4) * window
    is_one_sided = not frames.is_complex() if options["onesided"] is None else options["onesided"]
    transform = torch.fft.rfft if is_one_sided else torch.fft.fft
    spectra: Tensor = transform(frames, norm="ortho" if options["normalized"] else None).transpose(-1, -2)
    is_complex = frames.is_complex() if options["return_complex"] is None else options["return_complex"]
    return spectra if is_complex else torch.view_as_real(spectra)


def _grid_sample(x: Tensor, grid: Tensor, mode: str, padding_mode: str, align_corners: bool | None) -> Tensor:
    sizes, points = x.shape[2:], grid.flatten(1, -2).unbind(-1)[::-1]
    taps = [_taps(point, size, mode, padding_mode, bool(align_corners)) for point, size in zip(points, sizes)]
    pixels, terms = x.flatten(2), []
    for corner in itertools.product(*taps):
        place: Any = 0
        for tap, size in zip(corner, sizes):
            place = place * size + tap.position
        values = pixels.gather(2, place.unsqueeze(1).expand(-1, x.shape[1], -1))
        is_inside = functools.reduce(torch.logical_and, (tap.is_inside for tap in corner))
        weight = torch.where(is_inside, functools.reduce(torch.mul, (tap.weight for tap in corner)), 0)
        terms.append(torch.where(is_inside.unsqueeze(1), values, 0) * weight.unsqueeze(1))
    return sum(terms[1:], terms[0]).unflatten(2, grid.shape[1:-1])


class _Tap(NamedTuple):
    position: Tensor
    weight: Tensor
    is_inside: Tensor


def _taps(point: Tensor, size: int, mode: str, padding: str, aligns: bool) -> list[_Tap]:
    """Return the positions along one axis that each point reads, and their weights."""
    point = (point + 1) * ((size - 1) / 2) if aligns else (point + 1) * (size / 2) - 0.5
    point = point if mode == "bicubic" else _padded(point, size, padding, aligns)
    floor = point.detach().floor()
    if mode == "nearest":
        taps = [(point.detach().round(), point.round() * 0 + 1)]
    elif mode == "bilinear":
        taps = [(floor, floor + 1 - point), (floor + 1, point - floor)]
    else:
        t = point - floor
        weights = _far(t + 1), _near(t), _near(1 - t), _far(2 - t)
        taps = [(_padded(floor + shift, size, padding, aligns), weight) for shift, weight in enumerate(weights, -1)]
    return [_Tap(at.long().clamp(0, size - 1), weight, (at >= 0) & (at < size)) for at, weight in taps]


def _near(distance: Tensor) -> Tensor:
    """The cubic kernel of Keys with a = -0.75, up to the distance 1."""
    return (1.25 * distance - 2.25) * distance * distance + 1


def _far(distance: Tensor) -> Tensor:
    return ((-0.75 * distance + 3.75) * distance - 6) * distance + 3


def _padded(point: Tensor, size: int, padding: str, aligns: bool) -> Tensor:
    if padding == "zeros":
        return point
    low, span = (0, size - 1) if aligns else (-0.5, size)
    if padding == "reflection" and span:
        phase = (point - low).abs() % (2 * span)
        point = torch.where(phase < span, phase, 2 * span - phase) + low
    return torch.where(point <= 0, 0, torch.where(point >= size - 1, size - 1, point))  # without a gradient at the ends


def _bilinear(input1: Tensor, input2: Tensor, weight: Tensor, bias: Tensor | None = None) -> Tensor:
    product = torch.einsum("...i,oij,...j->...o", input1, weight, input2)
    return product if bias is None else product + bias


def _softshrink(input: Tensor, lambd: float = 0.5) -> Tensor:
    return torch.where(input.abs() > lambd, input - input.sign() * lambd, input * 0)


COMPOSITES: dict[Any, Callable[..., Any]] = {
    functional.bilinear: _bilinear,
    functional.embedding_bag: _embedding_bag,
    functional.grid_sample: _grid_sample,
    functional.pdist: _pdist,
    functional.softshrink: _softshrink,
    torch.native_dropout: _native_dropout,
    torch.stft: _stft,
    Tensor.stft: _stft,
}
