"""`x[mask]`, whose length depends on the data, on its way to a result of a fixed shape."""

import functools
import math
from collections.abc import Callable, Sequence
from typing import Any, NoReturn

import torch
from torch import Tensor
from torch.nn import functional

from dlnode._refusals import TranslationError
from dlnode.torch import _private
from dlnode.torch._trace import _numbers
from dlnode.torch._trace._code import Place
from dlnode.torch._trace._recorder import Recorder
from dlnode.torch._trace._tensors import DYNAMIC_SHAPE, tensors_in

_OPERATORS = "add sub mul truediv floordiv mod pow and or xor".split()
_OTHER_OPERATORS = "neg abs invert eq ne lt le gt ge matmul getitem".split()

# The element-wise functions that PyTorch does not mark as such.
_ELEMENTWISE = {
    *(f"{side}{name}" for name in _OPERATORS for side in ("", "r")),
    *"rdiv invert to type type_as float double long int bool cpu contiguous detach zeros_like ones_like".split(),
    *"full_like isfinite isclose floor_divide multiply divide subtract log_sigmoid gelu softplus masked_fill".split(),
}

# The position of the argument `dim` of some functions, and its default. Along a later axis, they keep the rows apart.
_AXES: dict[str, tuple[int, int | None]] = {
    **dict.fromkeys("sum mean prod max min amax amin any all var std median count_nonzero".split(), (1, None)),
    **dict.fromkeys("argmax argmin softmax log_softmax logsumexp cumsum gather squeeze unbind".split(), (1, None)),
    **dict.fromkeys(("norm", "linalg_norm", "linalg_vector_norm", "chunk", "split"), (2, None)),
    **dict.fromkeys(("normalize", "cosine_similarity"), (2, 1)),
    **{"sort": (1, -1), "argsort": (1, -1), "topk": (2, -1)},
}
# What a row that does not count must hold, so that it changes no reduction.
_NEUTRAL = {
    **dict.fromkeys(("sum", "any", "count_nonzero", "norm", "linalg_vector_norm"), 0.0),
    **dict.fromkeys(("prod", "all"), 1.0),
    **dict.fromkeys(("max", "amax", "logsumexp"), -math.inf),
    **dict.fromkeys(("min", "amin"), math.inf),
}
_CLASSIFYING = functional.cross_entropy, functional.nll_loss
_COMPARING = (
    functional.mse_loss,
    functional.l1_loss,
    functional.smooth_l1_loss,
    functional.huber_loss,
    functional.binary_cross_entropy,
    functional.binary_cross_entropy_with_logits,
)
_OTHER_COUNT = "the selection by a mask has another length than this line needs"


def select(recorder: Recorder, x: Tensor, mask: Tensor) -> Selection:
    """Return `x[mask]`, for a mask with the shape of the first axes. Like that, it is a copy."""
    return Selection(recorder, x.flatten(0, mask.ndim - 1).clone(), mask.flatten().clone(), mask.shape)


def assign(x: Tensor, mask: Tensor, new: Selection | Tensor) -> None:
    """Do `x[mask] = new`, where `new` has a row for each that the mask selects."""
    shape, spread = x.shape[mask.ndim :], mask.view(*mask.shape, *[1] * (x.ndim - mask.ndim))
    if isinstance(new, Tensor):
        _private.assert_later(mask.sum() == len(new), _OTHER_COUNT)
        x.masked_scatter_(spread, new.expand(-1, *shape))
    elif new.ndim != 1 + len(shape):
        new.refuse()
    elif new.has_mask(mask.flatten()):
        x.copy_(torch.where(spread, new.filled(0).unflatten(0, mask.shape), x))
    else:
        _private.assert_later(mask.sum() == new.mask.sum(), _OTHER_COUNT)
        x.masked_scatter_(spread, new.packed().rows.expand(-1, *shape))


class Selection:
    """All rows of a tensor, and a mask for those that count. It is no tensor, so that any other use of it fails."""

    __slots__ = "_count", "_is_shared", "_recorder", "grid", "mask", "rows"

    def __init__(self, recorder: Recorder, rows: Tensor, mask: Tensor, grid: Sequence[int] = ()) -> None:
        self._recorder, self.rows, self.mask = recorder, rows, mask
        self.grid = grid  # the shape that the mask has had, if it is known
        self._count: Any = None  # once the step has asked for it
        self._is_shared = False  # whether another selection would share its memory in PyTorch

    def refuse(self, *_: Any, **__: Any) -> NoReturn:
        raise TranslationError(f"{Place.here()}: {DYNAMIC_SHAPE}")

    __setitem__ = __iter__ = __bool__ = __array__ = __str__ = __float__ = __int__ = refuse

    def __len__(self) -> int:
        raise TranslationError(f"{Place.here()}: the length of x[mask] depends on the data. Use mask.sum()")

    def __getattr__(self, name: str) -> Any:
        if name in ("ndim", "dim", "dtype", "device", "requires_grad", "is_floating_point"):
            return getattr(self.rows, name)
        if name.startswith("_") or not callable(method := getattr(Tensor, name, None)):
            self.refuse()
        return lambda *args, **options: applied(method, (self, *args), options, name)

    @classmethod
    def __torch_function__(cls, function: Any, kinds: Any, args: Any = (), kwargs: Any = None) -> Any:
        return applied(function, args, kwargs or {})

    @property
    def shape(self) -> tuple[Any, ...]:
        self._count = _numbers.of(self.mask.sum()) if self._count is None else self._count
        return self._count, *self.rows.shape[1:]

    def is_length(self, size: Any) -> bool:
        """Report whether `shape` has given a size."""
        return size is self._count

    def with_rows(self, rows: Tensor, mask: Tensor | None = None) -> Selection:
        if mask is None or mask is self.mask:
            return Selection(self._recorder, rows, self.mask, self.grid)
        return Selection(self._recorder, rows, mask)

    def sharing(self, view: Selection) -> Selection:
        self._is_shared = view._is_shared = True
        return view

    def overwrite(self, new: Any) -> Selection:
        if self._is_shared or not isinstance(new, Selection) or new.rows.shape[1:] != self.rows.shape[1:]:
            self.refuse()
        self.rows, self.mask = new.rows.to(self.rows.dtype), new.mask
        return self

    def filled(self, filler: float) -> Tensor:
        """Return the rows, with a filler in those that do not count. No gradient passes through these."""
        if self.rows.dtype == torch.bool:
            filler = filler > 0
        elif not self.rows.is_floating_point():
            limits = torch.iinfo(self.rows.dtype)
            filler = int(min(max(filler, limits.min), limits.max))
        return torch.where(self.mask.view(-1, *[1] * (self.rows.ndim - 1)), self.rows, self.rows.new_full((), filler))

    def packed(self) -> Selection:
        """Return the same selection, with the rows that count first."""
        size = len(self.mask)
        places = torch.where(self.mask, self.mask.cumsum(0) - 1, size)
        rows = self.rows.new_zeros(size + 1, *self.rows.shape[1:]).index_copy(0, places, self.rows)
        return self.with_rows(rows[:size], torch.arange(size) < self.mask.sum())

    def has_mask(self, mask: Tensor) -> bool:
        """If two masks are equal now, the run fails unless they always are."""
        if mask is self.mask:
            return True
        with self._recorder.paused():
            is_equal = bool(torch.equal(mask, self.mask))
        if is_equal:
            _private.assert_later((mask == self.mask).all(), "the masks of two selections are no longer equal")
        return is_equal

    def as_tensor(self) -> Tensor:
        """Return the rows that count. The run fails if their number changes."""
        with self._recorder.paused():
            count = int(self.mask.sum())
        _private.assert_later(self.mask.sum() == count, _OTHER_COUNT)
        return self.packed().rows[:count]


def _aligned(selections: Sequence[Selection]) -> list[Selection]:
    """Return selections of one length with the same mask."""
    first = selections[0]
    if all(first.has_mask(other.mask) for other in selections):
        return [other.with_rows(other.rows, first.mask) for other in selections]
    for other in selections[1:]:
        _private.assert_later(other.mask.sum() == first.mask.sum(), _OTHER_COUNT)
    size, packed = min(len(other.mask) for other in selections), [other.packed() for other in selections]
    return [other.with_rows(other.rows[:size], packed[0].mask[:size]) for other in packed]


def _selections_in(nest: Any) -> list[Selection]:
    if isinstance(nest, (list, tuple)):
        return [selection for item in nest for selection in _selections_in(item)]
    return [nest] if isinstance(nest, Selection) else []


class _Call:
    """A call of a function of PyTorch, some of whose arguments are selections."""

    def __init__(self, function: Callable[..., Any], name: str, args: Any, options: dict[str, Any]) -> None:
        self.function, self.name, self.args, self.options = function, name, args, options
        self.given = [*args, *options.values()]
        self.selections = _selections_in(self.given)
        self.x = self.selections[0]

    def result(self) -> Any:
        if self.function in (*_CLASSIFYING, *_COMPARING):
            return self._loss(*self.args, **self.options)
        if special := getattr(self, f"_on_{self.name}", None):
            return special(*self.args, **self.options)
        has_two_operands = self.name in ("max", "min") and len(self.selections + tensors_in(self.given)) > 1
        if self.name in _AXES and not has_two_operands:
            return self._along_axes()
        self._require(self.name in _ELEMENTWISE or _is_pointwise(self.name))
        self._require(self.name != "where" or len(self.given) > 1)
        self._require(*(x.ndim < self.x.ndim or x.shape[0] == 1 and x.ndim == self.x.ndim for x in self._tensors()))
        return self._for_rows()

    def _tensors(self) -> list[Tensor]:
        return [] if self.name in ("to", "type_as") else tensors_in(self.given)

    def _require(self, *conditions: Any) -> None:
        if not all(conditions):
            self.x.refuse()

    def _for_rows(self, integer_filler: int = 1) -> Any:
        """Call a function that keeps the rows apart. A filler of 1 keeps quotients and logarithms finite."""
        self._require(*(other.ndim == self.x.ndim for other in self.selections), "out" not in self.options)
        aligned = _aligned(self.selections)
        operands = [x.filled(1 if x.rows.is_floating_point() else integer_filler) for x in aligned]
        remaining = iter(operands)

        def replaced(arg: Any) -> Any:
            if isinstance(arg, (list, tuple)) and _selections_in(arg):
                return type(arg)(map(replaced, arg))
            return next(remaining) if isinstance(arg, Selection) else arg

        def selected(rows: Any) -> Any:
            self._require(isinstance(rows, Tensor))
            is_view = rows.untyped_storage() is operands[0].untyped_storage()
            return self.x.sharing(aligned[0].with_rows(rows)) if is_view else aligned[0].with_rows(rows)

        result = self.function(*map(replaced, self.args), **{key: replaced(x) for key, x in self.options.items()})
        if self.options.get("inplace"):
            return self.x.overwrite(aligned[0].with_rows(result))
        return type(result)(list(map(selected, result))) if isinstance(result, tuple) else selected(result)

    # Reductions

    def _along_axes(self) -> Any:
        position, default = _AXES[self.name]
        dim = self.args[position] if position < len(self.args) else self.options.get("dim", self.options.get("axis"))
        dims = [dim] if type(dim) is int else dim if isinstance(dim, (list, tuple)) else [default] * bool(default)
        self._require(self.args and self.args[0] is self.x, not tensors_in(self.given))
        axes = [axis % self.x.ndim for axis in dims] or list(range(self.x.ndim))
        if 0 not in axes:
            return self._for_rows(integer_filler=0 if self.name == "gather" else 1)
        has_indices = dims and self.name in ("max", "min", "median")
        order = self.args[1] if len(self.args) > 1 else self.options.get("p", self.options.get("ord", 2))
        self._require(not has_indices)
        self._require("norm" not in self.name or order in ("fro", None) or order != "nuc" and order > 0)
        if self.name in ("max", "min", "amax", "amin"):
            _private.assert_later(self.x.mask.any(), f"{self.name} gets a selection without elements")
        if self.name in _NEUTRAL:
            return self.function(self.x.filled(_NEUTRAL[self.name]), *self.args[1:], **self.options)
        count = self.x.mask.sum() * math.prod(self.x.rows.shape[axis] for axis in axes if axis)
        if self.name == "mean":
            return self.x.filled(0).sum(*self.args[1:], **self.options) / count
        if self.name == "median":
            return torch.where(self.x.filled(0).isnan().any(), math.nan, self.x.filled(math.nan).nanmedian())
        self._require(self.name in ("var", "std"), len(self.args) <= 1 + bool(dims))
        variance = self._variance(axes, count)
        if self.name == "var":
            return variance
        return torch.where(variance == 0, 0, torch.where(variance == 0, 1, variance).sqrt())  # with a gradient of 0

    def _variance(self, axes: list[int], count: Tensor) -> Tensor:
        correction = self.options.get("correction")
        correction = int(self.options.get("unbiased", True)) if correction is None else correction
        filled = self.x.filled(0)
        deviations = self.x.with_rows(filled - filled.sum(axes, keepdim=True) / count.clamp(min=1)).filled(0)
        return deviations.square().sum(axes, self.options.get("keepdim", False)) / (count - correction).clamp(min=0)

    def _on_bincount(self, ids: Any, weights: Any = None, minlength: int = 0) -> Tensor:
        self._require(*(isinstance(x, Selection) for x in (ids, weights) if x is not None))
        if weights is not None:
            ids, weights = _aligned([ids, weights])
            return torch.bincount(ids.filled(0), weights.filled(0), minlength)
        counts = torch.bincount(ids.filled(0), minlength=minlength)
        return counts - (torch.arange(len(counts)) == 0) * (~ids.mask).sum()

    # Losses

    def _loss(self, x: Any, target: Any, reduction: str = "mean", **options: Any) -> Any:
        self._require(isinstance(x, Selection), isinstance(target, Selection), len(self.selections) == 2)
        self._require(options.get("size_average") is None, options.get("reduce") is None)
        x, target = _aligned([x, target])
        has_classes = self.function in _CLASSIFYING and not target.rows.is_floating_point()
        self._require(target.ndim == x.ndim - has_classes, x.ndim > (self.function in _CLASSIFYING))
        if has_classes:  # its mean has weights
            classes = target.long().filled(options.get("ignore_index", -100))
            losses = self.function(x.filled(1), classes, reduction=reduction, **options)
            return x.with_rows(losses) if reduction == "none" else losses
        has_relative_weights = self.function in (functional.mse_loss, functional.l1_loss, functional.huber_loss)
        weights = tensors_in(list(options.values()))
        self._require(*(weight.ndim < x.ndim and not has_relative_weights for weight in weights))
        selection = x.with_rows(self.function(x.filled(1), target.filled(1), reduction="none", **options))
        return selection if reduction == "none" else getattr(selection, reduction)()

    def _on_ctc_loss(self, scores: Any, labels: Any, durations: Any, lengths: Any, *rest: Any, **options: Any) -> Any:
        """Give each text a row of labels again."""
        self._require(len(self.selections) == 1, labels is self.x, self.x.ndim == 1, scores.ndim == 3)
        lengths, size = torch.as_tensor(lengths), len(labels.mask)
        _private.assert_later(lengths.sum() == labels.mask.sum(), "the target lengths do not add up to the labels")
        room = labels.grid[1] if list(labels.grid[:-1]) == [len(lengths)] else size
        places = (lengths.cumsum(0) - lengths).unsqueeze(1) + torch.arange(room)
        padded = labels.packed().rows[places.clamp(max=size - 1)]
        return self.function(scores, padded, durations, lengths, *rest, **options)

    # Layers

    def _on_linear(self, *_: Any, **__: Any) -> Any:
        self._require(len(self.selections) == 1, self.given[0] is self.x, self.x.ndim > 1)
        return self._for_rows()

    def _on_matmul(self, x: Any, other: Any) -> Any:
        self._require(other.ndim <= 2)
        return self._on_linear()

    _on_mm = _on_matmul

    def _on_layer_norm(self, x: Any, normalized_shape: Sequence[int], *_: Any, **__: Any) -> Any:
        self._require(len(normalized_shape) < x.ndim)
        return self._on_linear()

    def _on_embedding(self, ids: Any, *_: Any, **options: Any) -> Any:
        self._require(len(self.selections) == 1, ids is self.x)
        self._require(options.get("max_norm") is None, not options.get("scale_grad_by_freq"))
        return self._for_rows(integer_filler=0)

    def _on_one_hot(self, *_: Any, **__: Any) -> Any:
        return self._for_rows(integer_filler=0)

    # Shapes

    def _on_size(self, x: Selection, dim: int | None = None) -> Any:
        return x.shape if dim is None else x.shape[dim]

    def _on_numel(self, x: Selection) -> Any:
        return math.prod(x.shape[1:], start=x.shape[0])

    _on_nelement = _on_numel

    def _on_unsqueeze(self, x: Selection, dim: int) -> Any:
        self._require(dim % (x.ndim + 1))
        return self._for_rows()

    def _on_flatten(self, x: Selection, start_dim: int = 0, end_dim: int = -1) -> Any:
        return self._for_rows() if start_dim % x.ndim else self._on_view(x, -1, *x.rows.shape[end_dim % x.ndim + 1 :])

    def _on_view(self, x: Selection, *sizes: Any, shape: Any = ()) -> Any:
        first, *rest = shape or (sizes[0] if isinstance(sizes[0], (list, tuple)) else sizes)
        self._require(*(type(size) is int for size in rest))
        if x.is_length(first):
            return x.sharing(x.with_rows(x.rows.reshape(len(x.rows), *rest)))
        self._require(type(first) is int)
        if first != -1:
            x.sharing(x)
            return x.as_tensor().reshape(first, *rest)
        old, new = math.prod(x.rows.shape[1:]), math.prod(rest)
        if old % new == 0:
            return x.sharing(x.with_rows(x.rows.reshape(-1, *rest), x.mask.repeat_interleave(old // new)))
        elements, size = x.mask.sum() * old, x.rows.numel() // new
        _private.assert_later(elements % new == 0, _OTHER_COUNT)
        rows = x.packed().rows.flatten()[: size * new].view(size, *rest)
        return x.sharing(x.with_rows(rows, torch.arange(size) * new < elements))

    _on_reshape = _on_view

    def _on_cat(self, parts: Sequence[Any], dim: int = 0) -> Any:
        if dim % self.x.ndim:
            self._require(not tensors_in(parts))
            return self._for_rows()
        rows = [x if isinstance(x, Tensor) else x.rows for x in parts]
        masks = [torch.ones(len(x), dtype=torch.bool) if isinstance(x, Tensor) else x.mask for x in parts]
        return self.x.with_rows(torch.cat(rows), torch.cat(masks))

    def _on_stack(self, parts: Sequence[Any], dim: int = 0) -> Any:
        self._require(dim % (self.x.ndim + 1), not tensors_in(parts))
        return self._for_rows()

    def _on_getitem(self, x: Any, index: Any) -> Any:
        items = index if isinstance(index, tuple) else (index,)
        if isinstance(x, Tensor):  # the selection has the indices
            self._require(len(items) == 1, items[0] is self.x, self.x.dtype in (torch.int32, torch.int64))
            return self.x.with_rows(x[self.x.filled(0)])
        if isinstance(index, Selection):
            self._require(index.ndim == 1, index.dtype == torch.bool)
            x, index = _aligned([x, index])
            return x.with_rows(x.rows, index.filled(0))
        self._require(items, *map(is_basic, items))
        skips_rows = items[0] is Ellipsis and sum(item is not None for item in items) <= x.ndim
        self._require(skips_rows or items[0] == slice(None))
        return x.sharing(x.with_rows(x.rows[index]))


def is_basic(item: Any) -> bool:
    """Report whether an item of an index gives a view."""
    return item is None or item is Ellipsis or type(item) in (int, slice)


@functools.cache
def _is_pointwise(name: str) -> bool:
    packet = getattr(torch.ops.aten, name, None)
    tags = {tag for overload in (packet.overloads() if packet else ()) for tag in getattr(packet, overload).tags}
    return torch.Tag.pointwise in tags and torch.Tag.nondeterministic_seeded not in tags


def applied(function: Any, args: Any, options: dict[str, Any], name: str = "") -> Any:
    """Call a function of PyTorch with arguments of which some are selections."""
    name = name or getattr(function, "__name__", "")
    if not _selections_in([*args, *options.values()]):
        raise TranslationError(f"{Place.here()}: {DYNAMIC_SHAPE}")
    if name.endswith("_") and not name.endswith("__"):
        if not isinstance(args[0], Selection) or not hasattr(Tensor, name[:-1]):
            raise TranslationError(f"{Place.here()}: {DYNAMIC_SHAPE}")
        return args[0].overwrite(applied(getattr(Tensor, name[:-1]), args, options))
    return _Call(function, name.strip("_"), args, options).result()


def _add_operator(name: str) -> None:
    """Python looks for an operator in the class, and never asks `__getattr__`."""
    setattr(Selection, name, lambda *args: applied(getattr(Tensor, name), args, {}, name))


def _add_assignment(name: str) -> None:
    setattr(Selection, f"__i{name}__", lambda x, other: x.overwrite(getattr(x, f"__{name}__")(other)))


for _name in *_OPERATORS, *(f"r{name}" for name in _OPERATORS), *_OTHER_OPERATORS:
    _add_operator(f"__{_name}__")
for _name in _OPERATORS:
    _add_assignment(_name)
