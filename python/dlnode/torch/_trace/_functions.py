"""Replaces the functions of PyTorch that the recorder cannot follow: they read values, or bypass the dispatcher."""

import contextlib
import types
from collections.abc import Callable, Iterator
from typing import Any

import numpy as np
import torch
from torch import Tensor
from torch.distributions import constraints
from torch.nn import functional
from torch.nn.attention import SDPBackend, sdpa_kernel

from dlnode._graph._functions import Unsupported
from dlnode._patching import intercepted
from dlnode._refusals import TranslationError
from dlnode.torch import _private
from dlnode.torch._rules import _layers, _views
from dlnode.torch._rules._composites import COMPOSITES
from dlnode.torch._rules._recurrent import CELLS
from dlnode.torch._rules._table import BATCH, RANDOM
from dlnode.torch._trace import _encoders, _lists, _numbers, _recurrent, _selections
from dlnode.torch._trace._code import Place
from dlnode.torch._trace._numbers import Number
from dlnode.torch._trace._recorder import Recorder
from dlnode.torch._trace._tensors import NEEDS_VALUE, tensors_in

_PRINTS = "the step turns a tensor into text. Return the tensor, and print it in the loop"
_EXPORTS = "the step gives a tensor to NumPy. Use PyTorch's functions, or return it"
_PACKED = "a packed sequence cannot be traced. Give the layer the padded batch"
_READS = {
    **dict.fromkeys(("__bool__", "__float__", "__int__", "__index__"), NEEDS_VALUE),
    "tolist": "the step needs the values of a tensor in Python. Return the tensor, and call tolist in the loop",
    **dict.fromkeys(("numpy", "__array__", "__dlpack__"), _EXPORTS),
    "__reduce_ex__": "the step saves a tensor. Do that between two calls of train",
    **dict.fromkeys(("__repr__", "__str__", "__format__"), _PRINTS),
}

# These read the memory of their second argument, which the dispatcher does not see.
_READS_OF_SECOND = {"tensor_split": NEEDS_VALUE, **dict.fromkeys((*CELLS, "_pad_packed_sequence"), _PACKED)}
_CALLING_PYTHON = "apply_", "map_", "map2_"  # for each element
_LEADING_PARAMETERS = "input", "size", "other", "fill_value"  # in their order, of the functions with a method here


class Functions(torch.overrides.TorchFunctionMode):
    """`momentum` changes that of each batch normalization."""

    def __init__(self, recorder: Recorder, momentum: Callable[[Any], Any] = lambda momentum: momentum) -> None:
        super().__init__()
        self.recorder, self.momentum = recorder, momentum

    def __torch_function__(self, function: Any, kinds: Any, args: Any = (), kwargs: Any = None) -> Any:
        name, kwargs = getattr(function, "__name__", ""), dict(kwargs or {})
        if name == "__get__" and _selections.Selection not in kinds:  # half of all calls only read an attribute
            return function(*args)
        if _selections.Selection in kinds and name != "__setitem__":
            return NotImplemented  # so PyTorch asks that class
        try:
            if name in _READS:
                with self.recorder.paused():
                    self.recorder.read(args[0], _READS[name])
                    return function(*args, **kwargs)
            if _private.is_foreach(name):
                return self._for_each(_private.single(name), *args, **kwargs)
            return self._call(function, name, args, kwargs)
        except Unsupported as error:
            raise TranslationError(f"{Place.here()}: {error.reason}") from None

    def _call(self, function: Any, name: str, args: Any, kwargs: dict[str, Any]) -> Any:
        if name in CELLS and isinstance(args[3], bool):  # otherwise the sequences are packed
            return _recurrent.network(self.recorder, function, *args)
        if name in _CALLING_PYTHON:
            raise Unsupported(f"Tensor.{name}", "Use PyTorch's functions")
        if name in _READS_OF_SECOND:
            with self.recorder.paused():
                for tensor in tensors_in([*args[1:2], kwargs.get("tensor_indices_or_sections")]):
                    self.recorder.read(tensor, _READS_OF_SECOND[name])
        if name == "new" and len(args) == 2 and _lists.is_list(args[1]) and _lists.has_tensors(args[1]):
            return _lists.stacked(args[1], args[0].dtype)
        if name == "new":  # a number is a size
            return function(args[0], *map(self._plain, args[1:]), **kwargs)
        if composite := COMPOSITES.get(function):
            return composite(*args, **kwargs)
        if special := getattr(self, f"_on_{name.strip('_')}", None):
            leading = [kwargs[parameter] for parameter in _LEADING_PARAMETERS if parameter in kwargs]
            options = {parameter: arg for parameter, arg in kwargs.items() if parameter not in _LEADING_PARAMETERS}
            return special(function, *args, *leading, **options)
        return self._with_numbers(function, args, kwargs)

    def _with_numbers(self, function: Any, args: Any, kwargs: dict[str, Any]) -> Any:
        """Where a kernel takes no tensor for a number, it gets the value."""
        if Number not in map(type, args) and Number not in map(type, kwargs.values()):
            return function(*args, **kwargs)
        promoted, options = _promoted(args, kwargs)
        try:
            return function(*promoted, **options)
        except (RuntimeError, TypeError):
            is_own_method = args and type(args[0]) is Number
            if is_own_method or isinstance(function, types.FunctionType):
                raise
        return function(*map(self._plain, args), **{name: self._plain(arg) for name, arg in kwargs.items()})

    def _plain(self, x: Any) -> Any:
        if type(x) is not Number:
            return x
        with self.recorder.paused():
            self.recorder.read(x)
            return Tensor.item(x)

    def _for_each(self, name: str, *args: Any, **kwargs: Any) -> list[Any]:
        is_in_place, name = name.endswith("_"), name.removesuffix("_")
        name = {"maximum": "clamp_min", "minimum": "clamp_max", "norm": "vector_norm"}.get(name, name)
        owner = torch.Tensor if is_in_place else torch.linalg if name == "vector_norm" else torch
        function = getattr(owner, name + "_" * is_in_place)
        count = max(len(arg) for arg in args if isinstance(arg, (list, tuple)))
        rows = ([arg[i] if isinstance(arg, (list, tuple)) else arg for arg in args] for i in range(count))
        return [self._call(function, name, row, kwargs) for row in rows]

    def _is_constant(self, tensor: Tensor) -> bool:
        with self.recorder.paused():
            return self.recorder.is_constant(tensor)

    def _is_changing_mask(self, mask: Any) -> bool:
        """Any other mask selects the same positions in each step, or is refused."""
        if not isinstance(mask, Tensor) or mask.dtype != torch.bool or not mask.ndim:
            return False
        with self.recorder.paused():
            return bool(self.recorder.graph.sources[self.recorder.value(mask).value] & (BATCH | RANDOM))

    # The functions that `_call` finds by their names

    def _on_masked_select(self, function: Any, x: Tensor, mask: Tensor, **options: Any) -> Any:
        if options or not self._is_changing_mask(mask):
            return function(x, mask, **options)
        return _selections.select(self.recorder, *torch.broadcast_tensors(x, mask))

    def _on_mm(self, function: Any, matrix: Any, *others: Any, **options: Any) -> Any:
        """A sparse matrix, such as the edges of a graph, may multiply a dense one."""
        x = others[0] if len(others) == 1 and not options else None
        if not matrix.is_sparse or matrix.requires_grad or x is None or (matrix.ndim, x.ndim) != (2, 2):
            return function(matrix, *others, **options)
        with self.recorder.paused():
            positions, values = _private.sparse_parts(matrix)
        terms = x.index_select(0, positions[1]) * values.unsqueeze(1)
        return x.new_zeros(matrix.shape[0], x.shape[1]).index_add(0, positions[0], terms)

    _on_spmm = _on_sparse_mm = _on_matmul = _on_mm

    def _on_item(self, function: Any, tensor: Tensor) -> Any:
        return function(tensor) if tensor.numel() != 1 or self._is_constant(tensor) else _numbers.of(tensor)

    def _on_add(self, function: Any, x: Any, *others: Any, **options: Any) -> Any:
        """PyTorch would take the value of a tensor that is given as a factor."""
        if len(others) == 2 and not function.__name__.startswith("addc"):  # the old form add(alpha, y)
            others, options = others[1:], options | {"alpha": others[0]}
        elif len(others) == 3:  # the old form addcmul(value, y, z), or that for lists, which has the value last
            is_first = not isinstance(others[0], Tensor) or isinstance(others[0], Number)
            others, options = others[is_first:][:2], options | {"value": others[0 if is_first else 2]}
        (x, *operands), options = _promoted((x, *others), options)
        for name in "alpha", "value":
            if isinstance(options.get(name), Tensor):
                operands[0] = operands[0] * options.pop(name)
        return function(x, *operands, **options)

    _on_sub = _on_addcmul = _on_addcdiv = _on_add

    def _on_clamp(self, function: Any, x: Tensor, min: Any = None, max: Any = None, **options: Any) -> Any:
        """PyTorch takes two numbers or two tensors."""
        (x, *limits), _ = _promoted((x, min, max), {})
        if tensors_in(limits):
            for place in (place for place, y in enumerate(limits) if y is not None and not tensors_in(y)):
                limits[place] = torch.tensor(limits[place], dtype=torch.result_type(x, limits[place]))
        return function(x, *limits, **options)

    _on_clip = _on_clamp

    def _on_max(self, function: Any, *args: Any, **options: Any) -> Any:
        """A number is an axis here, where a tensor would be another operand."""
        return function(*args[:1], *map(self._plain, args[1:]), **options)

    _on_min = _on_max

    def _on_scatter(self, function: Any, *args: Any, **options: Any) -> Any:
        """PyTorch spreads a number over the indices, but no scalar tensor."""
        if len(args) == 4 and type(args[3]) is Number:
            return function(*args[:3], args[3].to(args[0].dtype).expand(args[2].shape), **options)
        return self._with_numbers(function, args, options)

    def _on_tensor(self, function: Any, *args: Any, **options: Any) -> Any:
        """PyTorch would copy the values of tensors and numbers that are given within a list."""
        is_method = function.__name__ == "new_tensor"
        data, *_ = args[is_method:] or [options.get("data", options.get("obj"))]
        if isinstance(data, np.ndarray):
            return _from_numpy(self.recorder, function(*args, **options), data)
        if type(data) is not Number and (isinstance(data, Tensor) or not _lists.has_tensors(data)):
            return function(*args, **options)
        dtype = options.get("dtype") or (args[0].dtype if is_method else None)
        return _lists.stacked(data, dtype).requires_grad_(bool(options.get("requires_grad")))

    _on_as_tensor = _on_asarray = _on_new_tensor = _on_tensor

    def _on_cond(self, function: Any, condition: Any, if_true: Any, if_false: Any, operands: Any) -> Any:
        """It is a branch of Python. Computing both sides could give gradients that are not finite."""
        with self:
            return (if_true if condition else if_false)(*operands)

    def _on_full(self, function: Any, *args: Any, **options: Any) -> Any:
        fill = args[-1] if args else None
        if not isinstance(fill, Tensor):
            return function(*args, **options)
        blank = 0.0 if fill.is_floating_point() else False if fill.dtype == torch.bool else 0
        return function(*args[:-1], blank, **options).copy_(fill)

    _on_full_like = _on_new_full = _on_full

    def _on_getitem(self, function: Any, x: Tensor, index: Any) -> Any:
        """PyTorch would take the value of an index that is a scalar tensor."""
        index = _lists.as_index(index)
        if masked := self._masked(function, x, index):
            return _selections.select(self.recorder, *masked)
        if not (found := self._scalar_index(x, index)):
            return function(x, index)
        axis, position, rest = found
        part = x.index_select(axis, position)
        with self.recorder.paused():
            self.recorder.define_as_view(part, x, _views.at_index(axis, self.recorder.value(position)))
        return self._on_getitem(function, part, rest)

    def _on_setitem(self, function: Any, x: Tensor, index: Any, new: Any) -> None:
        index = _lists.as_index(index)
        new = new.to(x.dtype) if type(new) is Number else new
        is_selected = isinstance(new, _selections.Selection)
        if is_selected or isinstance(new, Tensor) and new.ndim and len(new) != 1:
            masked = self._masked(Tensor.__getitem__, x, index)
            if masked and (is_selected or new.ndim == 1 + masked[0].ndim - masked[1].ndim):
                _selections.assign(*masked, new)
                return
        if not (found := self._scalar_index(x, index)):
            function(x, index, new)
            return
        axis, position, rest = found
        part = x.index_select(axis, position)
        self._on_setitem(function, part, rest, new)
        x.index_copy_(axis, position, part)

    def _masked(self, getitem: Any, x: Tensor, index: Any) -> tuple[Tensor, Tensor] | None:
        """If an index begins with a mask that changes, return the view that the rest of it gives, and the mask."""
        mask, *rest = index if isinstance(index, tuple) and index else (index,)
        if not self._is_changing_mask(mask) or x.shape[: mask.ndim] != mask.shape:
            return None
        if not all(map(_selections.is_basic, rest)):
            return None
        return getitem(x, (*[slice(None)] * mask.ndim, *rest)) if rest else x, mask

    def _scalar_index(self, x: Tensor, index: Any) -> tuple[int, Tensor, tuple[Any, ...]] | None:
        """Find a scalar that changes, or a slice that moves.

        Return its axis, its positions, and the index that takes the same from a tensor with only these positions.
        """
        items = index if isinstance(index, tuple) else (index,)
        for place, item in enumerate(items):
            is_moving = isinstance(item, slice) and item.step is None and self._are_changing(item.start, item.stop)
            if not is_moving and not (self._are_changing(item) and not item.ndim):
                continue
            is_from_end = any(earlier is Ellipsis for earlier in items[:place])
            axis = x.ndim - _indexed_axes(items[place:]) if is_from_end else _indexed_axes(items[:place])
            if not is_moving:
                position = torch.where(item < 0, item + x.shape[axis], item).long().view(1)
                return axis, position, (*items[:place], 0, *items[place + 1 :])
            if (positions := self._window(item.start.view(()), item.stop.view(()), x.shape[axis])) is not None:
                return axis, positions, (*items[:place], slice(None), *items[place + 1 :])
        return None

    def _are_changing(self, *scalars: Any) -> bool:
        is_integer = (isinstance(x, Tensor) and x.dtype in (torch.int32, torch.int64) for x in scalars)
        return all(is_integer) and all(x.numel() == 1 and not self._is_constant(x) for x in scalars)

    def _window(self, start: Tensor, stop: Tensor, size: int) -> Tensor | None:
        """Return the positions of a slice, on the condition that it keeps its length and lies within its axis."""
        with self.recorder.paused():
            length = int(stop - start)
        if not 0 < length <= size or not (stop - start == length) & (start >= 0) & (stop <= size):
            return None
        return start.long().clamp(0, size - length) + torch.arange(length)

    def _on_is_all_true(self, function: Any, condition: Tensor) -> Tensor:
        """With this, the classes of torch.distributions check their arguments."""
        holds = function(condition)
        with self.recorder.paused():
            is_true = bool(holds)
        if is_true:
            _private.assert_later(holds, "an argument of a distribution is invalid")
        return torch.tensor(is_true)

    def _on_ctc_loss(self, function: Any, *args: Any, **options: Any) -> Any:
        """PyTorch would turn lists of lengths into tensors without the dispatcher."""
        lengths = (x if isinstance(x, Tensor) else _lists.stacked(x) for x in args[2:4])
        return function(*args[:2], *lengths, *args[4:], **options)

    def _on_scaled_dot_product_attention(self, function: Any, *args: Any, **options: Any) -> Any:
        given = dict(zip(("query", "key", "value", "attn_mask", "dropout_p", "is_causal"), args)) | options
        rules: dict[str, Any] = {"add": _layers.causal_mask} if given.get("is_causal") else {}
        if not given.get("dropout_p"):  # with dropout, PyTorch has no kernel of its own
            rules["_safe_softmax"] = _layers.attention_weights
        with self.recorder.replacing(**rules):
            return self._with_numbers(function, args, options)

    def _on_deepcopy(self, function: Any, tensor: Tensor, memo: Any) -> Tensor:
        """PyTorch would copy the storage."""
        if not tensor.is_leaf:
            return function(tensor, memo)  # it raises an error
        return tensor.detach().clone().requires_grad_(tensor.requires_grad)

    def _on_one_hot(self, function: Any, input: Tensor, num_classes: int = -1) -> Any:
        if num_classes < 0:
            with self.recorder.paused():
                self.recorder.read(input, "one_hot needs num_classes")
                num_classes = int(input.max()) + 1
        return input.new_zeros((*input.shape, num_classes)).scatter_(-1, input.unsqueeze(-1), 1)

    def _on_batch_norm(self, function: Any, *args: Any, **options: Any) -> Any:
        if function is not functional.batch_norm:
            return function(*args, **options)
        names = "input running_mean running_var weight bias training momentum eps".split()
        options = {"momentum": 0.1} | dict(zip(names, args)) | options
        momentum = options["momentum"] = self.momentum(options["momentum"])
        olds = options["running_mean"], options["running_var"]
        if not isinstance(momentum, Tensor) or olds[0] is None:
            return function(**options)
        news = [old.clone() for old in olds]
        result = function(**options | {"running_mean": news[0], "running_var": news[1], "momentum": 1.0})
        for old, new in zip(olds, news):
            old.lerp_(new, momentum.to(old.dtype))
        return result


def _indexed_axes(items: Any) -> int:
    """Return the number of the axes that some items of an index use."""
    count = 0
    for item in items:
        item = torch.as_tensor(item) if isinstance(item, (list, np.ndarray)) else item
        if isinstance(item, Tensor) and item.dtype in (torch.bool, torch.uint8):
            count += item.ndim
        elif item is not None and item is not Ellipsis and not isinstance(item, bool):
            count += 1
    return count


def _from_numpy(recorder: Recorder, tensor: Tensor, array: Any) -> Tensor:
    with recorder.paused():
        recorder.note_lender(tensor, array)
    return tensor


def _promoted(args: Any, kwargs: dict[str, Any]) -> tuple[Any, dict[str, Any]]:
    """Give each float number the type that a float of Python gets beside the tensors of a call."""
    given = [*args, *kwargs.values()]
    if Number not in map(type, given):
        return args, kwargs
    dtypes = {tensor.dtype for tensor in tensors_in(given) if type(tensor) is not Number}
    if not dtypes or torch.float64 in dtypes:
        return args, kwargs

    def promoted(arg: Any) -> Any:
        return arg.float() if type(arg) is Number and arg.is_floating_point() else arg

    return tuple(map(promoted, args)), {name: promoted(arg) for name, arg in kwargs.items()}


@contextlib.contextmanager
def recording(functions: Functions) -> Iterator[None]:
    """Record all that PyTorch does in the block. Its global settings and its generator are as before afterwards."""
    recorder = functions.recorder

    def in_float32(original: Any, autocast: Any) -> Any:
        recorder.has_halves |= _private.is_enabled(autocast)
        with _private.disabled(autocast):
            return original(autocast)

    def from_numpy(original: Any, array: Any) -> Any:
        if isinstance(array, Tensor):  # the arrays of a batch are tensors
            return array
        return _from_numpy(recorder, original(array), array)

    def is_positive_definite(_: Any, __: Any, matrix: Tensor) -> Any:
        """PyTorch's own check branches on the symmetry."""
        return constraints.symmetric.check(matrix) & (torch.linalg.cholesky_ex(matrix).info == 0)

    def refuse_wrapper(*_: Any, **__: Any) -> None:
        remedy = "Remove it and DistributedSampler, and start the script once, without torchrun"
        raise TranslationError(f"{Place.here()}: the model is wrapped in DistributedDataParallel. {remedy}")

    with contextlib.ExitStack() as stack:
        recorder.has_halves |= torch.is_autocast_enabled("cpu")
        stack.enter_context(torch.autocast("cpu", enabled=False))
        stack.enter_context(intercepted(torch.autocast, "__enter__", in_float32))
        stack.enter_context(intercepted(torch, "from_numpy", from_numpy))
        stack.enter_context(intercepted(torch.nn.parallel.DistributedDataParallel, "forward", refuse_wrapper))
        stack.enter_context(intercepted(type(constraints.positive_definite), "check", is_positive_definite))
        stack.enter_context(_private.as_if_compiling())
        stack.enter_context(_private.within_backward(functions))
        stack.enter_context(_numbers.accepted())
        stack.enter_context(torch.jit.optimized_execution(False))
        stack.enter_context(torch.random.fork_rng([]))
        stack.enter_context(sdpa_kernel(SDPBackend.MATH))
        if torch.backends.mha.get_fastpath_enabled():
            stack.enter_context(intercepted(torch.nn.TransformerEncoder, "forward", _encoders.forward))
        stack.callback(torch.backends.mha.set_fastpath_enabled, torch.backends.mha.get_fastpath_enabled())
        torch.backends.mha.set_fastpath_enabled(False)
        with recorder, functions:
            yield
