"""`x[mask]`, whose length depends on the data, on its way to a sum or a mean."""

import functools
from collections.abc import Callable
from typing import Any, NoReturn

import torch
from torch import Tensor
from torch.nn import functional

from dlnode._refusals import TranslationError
from dlnode.torch import _private
from dlnode.torch._trace._code import Place
from dlnode.torch._trace._tensors import DYNAMIC_SHAPE

_OPERATORS = "add sub mul truediv pow and or xor".split()
_UNARY_AND_COMPARISONS = "neg abs invert eq ne lt le gt ge".split()
_ELEMENTWISE = {
    *(f"__{side}{name}__" for name in _OPERATORS for side in ("", "r")),
    *(f"__{name}__" for name in _UNARY_AND_COMPARISONS),
    *"__rdiv__ add sub mul div pow neg abs square sqrt exp log log1p sigmoid tanh relu clamp".split(),
    *"eq ne lt le gt ge float double long int detach".split(),
}
_ALONG_AN_AXIS = {"sum", "mean", "argmax", "softmax", "log_softmax"}
_CLASSIFYING = functional.cross_entropy, functional.nll_loss
_COMPARING = (
    functional.mse_loss,
    functional.l1_loss,
    functional.smooth_l1_loss,
    functional.huber_loss,
    functional.binary_cross_entropy,
    functional.binary_cross_entropy_with_logits,
)


def select(x: Tensor, mask: Tensor) -> Selection:
    """Return `x[mask]`, for a mask with the shape of the first axes."""
    return Selection(x.flatten(0, mask.ndim - 1), mask.flatten().clone())


class Selection:
    """All rows of a tensor, and a mask for those that count. It is no tensor, so that any other use of it fails."""

    __slots__ = "_mask", "_rows"

    def __init__(self, rows: Tensor, mask: Tensor) -> None:
        self._rows, self._mask = rows, mask

    def refuse(self, *_: Any, **__: Any) -> NoReturn:
        raise TranslationError(f"{Place.here()}: {DYNAMIC_SHAPE}")

    __getitem__ = __iter__ = __len__ = __bool__ = __array__ = __str__ = __float__ = refuse

    def __getattr__(self, name: str) -> Any:
        if name not in _ELEMENTWISE | _ALONG_AN_AXIS:
            self.refuse()
        return functools.partial(self._apply, name, getattr(Tensor, name), self)

    @classmethod
    def __torch_function__(cls, function: Any, kinds: Any, args: Any = (), kwargs: Any = None) -> Any:
        return applied(function, args, kwargs or {})

    def _filled(self, filler: int) -> Tensor:
        """Return the rows, with a filler in those that do not count. No gradient passes through these."""
        mask = self._mask.view(-1, *[1] * (self._rows.ndim - 1))
        return torch.where(mask, self._rows, self._rows.new_full((), filler))

    def _operand(self, x: Any, filler: int = 1) -> Any:
        """The usual filler keeps quotients and logarithms finite, and so the gradients of the other operands."""
        if not isinstance(x, Selection):
            return x
        if x._mask is not self._mask:
            if x._mask.shape != self._mask.shape:
                self.refuse()
            _private.assert_later((x._mask == self._mask).all(), "a step may only combine selections of equal masks")
        return x._filled(filler)

    def _apply(self, name: str, function: Callable[..., Any], *args: Any, **options: Any) -> Any:
        given, axes = [*args, *options.values()], self._rows.ndim
        if function in (*_CLASSIFYING, *_COMPARING):
            return self._loss(function, *args, **options)
        if name in ("sum", "mean") and len(given) == 1:
            total = self._filled(0).sum()
            return total if name == "sum" else total / (self._mask.sum() * self._rows[0].numel())
        if name in _ALONG_AN_AXIS:
            axis = args[1] if len(args) > 1 else options.get("dim")
            keeps_rows = isinstance(axis, int) and axis % axes > 0
        else:
            broadcasts = all(x.ndim < axes for x in given if isinstance(x, Tensor))
            has_equal_axes = all(x._rows.ndim == axes for x in given if isinstance(x, Selection))
            keeps_rows = name in _ELEMENTWISE and broadcasts and has_equal_axes and not options.get("inplace")
        if not keeps_rows:
            self.refuse()
        rows = function(*map(self._operand, args), **{key: self._operand(x) for key, x in options.items()})
        return Selection(rows, self._mask)

    def _loss(self, function: Any, x: Any, target: Any, reduction: str = "mean", **options: Any) -> Any:
        are_selected = isinstance(x, Selection) and isinstance(target, Selection)
        is_classifying = function in _CLASSIFYING
        has_old_options = any(options.get(name) is not None for name in ("size_average", "reduce"))
        if not are_selected or has_old_options or target._rows.ndim != x._rows.ndim - is_classifying:
            self.refuse()
        if is_classifying and reduction != "none":  # its mean has weights
            ignored = options.get("ignore_index", -100)
            return function(self._operand(x), self._operand(target, ignored), reduction=reduction, **options)
        if any(isinstance(value, Tensor) for value in options.values()):
            self.refuse()
        targets = self._operand(target, 0 if is_classifying else 1)
        selection = Selection(function(self._operand(x), targets, reduction="none", **options), self._mask)
        return selection if reduction == "none" else getattr(selection, reduction)()


def applied(function: Any, args: Any, options: dict[str, Any]) -> Any:
    """Call a function of PyTorch with arguments of which some are selections."""
    own = [x for x in (*args, *options.values()) if isinstance(x, Selection)]
    if not own:  # they are within a list
        raise TranslationError(f"{Place.here()}: {DYNAMIC_SHAPE}")
    return own[0]._apply(getattr(function, "__name__", ""), function, *args, **options)


def _add_operator(name: str) -> None:
    """Python looks for an operator in the class, and never asks `__getattr__`."""
    setattr(Selection, name, lambda self, *others: self._apply(name, getattr(Tensor, name), self, *others))


for _name in _ELEMENTWISE:
    if _name.startswith("__"):
        _add_operator(_name)
