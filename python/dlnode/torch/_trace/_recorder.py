"""Runs each ATen operation on the real tensors, and appends it to a graph."""

import contextlib
import math
from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Any

import torch
from torch import Tensor

from dlnode._graph._arrays import Array, apply
from dlnode._graph._functions import Unsupported, Value
from dlnode._graph._layouts import inverse, memory_order
from dlnode._graph._random import Generator
from dlnode._refusals import TranslationError
from dlnode.torch import _private
from dlnode.torch._rules import _complex, _indices, _layers, _matrices, _noise, _remedies, _views
from dlnode.torch._rules._complex import Pair
from dlnode.torch._rules._table import BATCH, COMPLEX, NOISE, POOLED, RANDOM, RULES, unsupported
from dlnode.torch._rules._views import VIEWS, View
from dlnode.torch._trace._code import Place, users_line
from dlnode.torch._trace._dry import GivenUp, Skipping
from dlnode.torch._trace._generators import Generators, Stream
from dlnode.torch._trace._halves import Halves, rounded
from dlnode.torch._trace._observer import unobserved
from dlnode.torch._trace._tensors import DYNAMIC_SHAPE, HALVES, NEEDS_VALUE, Tensors, dtype_of, tensors_in

# No rule gets these.
_OPTIONS = {"dtype", "layout", "device", "pin_memory", "memory_format", "non_blocking", "generator"}
_ONLY_OF_SHAPES = {"is_same_size", "_has_compatible_shallow_copy_type", "_assert_tensor_metadata", "_assert_scalar"}
_INDEXING = {"index", "index_put", "_index_put_impl"}
_IN_TYPE_OF_OUT = {"sum", "prod", "mean", "cumsum", "cumprod", "arange", "linspace", "full", "rand", "randn"}
_MAKING_COMPLEX = {"complex", "polar", "_fft_r2c"}
_USUAL_ARGUMENTS = {int, float, bool, str, type(None), torch.device, torch.layout, torch.memory_format}
_USUAL_TYPES = {torch.float32, torch.float64, torch.int64, torch.int32, torch.uint8, torch.bool}
_DRAWS_OF_AN_OPERATION = 4  # at most


class _RefusingOnErrors:
    """PyTorch has accepted the arguments of an operator, so an error only shows that its translation lacks a case."""

    def __init__(self, op: Any) -> None:
        self.op = op

    def __enter__(self) -> None:
        pass

    def __exit__(self, _: object, error: BaseException | None, __: object) -> None:
        if isinstance(error, Exception) and not isinstance(error, (Unsupported, TranslationError)):
            raise _missing(self.op, " with these arguments") from error


def _missing(op: Any, detail: str = "", is_complex: bool = False) -> Unsupported:
    remedy = _remedies.for_missing(_private.signature(op).name, is_complex)
    return Unsupported(f"the operator {op.overloadpacket}{detail}", remedy)


def _has_complex(args: Any, kwargs: dict[str, Any]) -> bool:
    given = [*args, *kwargs.values()]
    has_number = any(isinstance(x, complex) or isinstance(x, torch.dtype) and x.is_complex for x in given)
    return has_number or any(tensor.is_complex() for tensor in tensors_in(given))


def _are_usual(args: Any) -> bool:
    """Report whether some arguments certainly have no type of 16 bits and no complex one."""
    for arg in args:
        kind = type(arg)
        if kind in (list, tuple):
            is_usual = _are_usual(arg)
        elif kind in _USUAL_ARGUMENTS:
            is_usual = True
        else:
            is_usual = (arg.dtype if isinstance(arg, Tensor) else arg if kind is torch.dtype else None) in _USUAL_TYPES
        if not is_usual:
            return False
    return True


def _has_nothing_to_compute(op: Any, operands: list[Tensor], results: list[Tensor]) -> bool:
    """Report whether all results are empty, or follow from empty operands alone. No rule needs those cases."""
    return _are_empty(results) or _are_empty(operands) and "empty" not in _private.signature(op).name


def _are_empty(tensors: list[Tensor]) -> bool:
    return bool(tensors) and not any(map(Tensor.numel, tensors))


def _is_dense(result: Any) -> bool:
    return isinstance(result, Tensor) and result.layout == torch.strided


def _narrowed(array: Array, tensor: Tensor) -> Array:
    """Return an array in the type of a tensor. The format keeps an integer of 16 bits in one of 32."""
    array = array.astype(dtype_of(tensor))
    if tensor.dtype in HALVES:
        return rounded(array, tensor.dtype)
    if tensor.element_size() != 2:
        return array
    return apply("shift_right_arithmetic", apply("shift_left", array, 16), 16) if tensor.is_signed() else array & 0xFFFF


class Recorder(Tensors, _private.RecordingMode):
    supports_higher_order_operators = True  # so that it can refuse them

    def __init__(self, stored_order: Callable[[Tensor], Sequence[int]], seeds: Collection[int] = ()) -> None:
        super().__init__(stored_order)
        self.has_halves = False  # whether float32 has replaced a type of 16 bits
        self._halves = Halves()

        self.key = self.graph.input("uint64", [3], RANDOM)
        self.noise: dict[Value, Tensor] = {}  # the numbers that PyTorch has drawn
        self.generators: Generators | None = None  # if the user's code seeds them
        # Keras makes a generator for each draw, and these are known by their seeds.
        self.keys: dict[int, Value] = {}  # in place of `key`
        self.fixed_seeds = seeds  # whose numbers are the same in each step
        self._stream = Stream(self.key)  # of all others

        self.skipping: Skipping | None = None  # in a dry recording
        self.bytes = 0  # of all activations that the step has computed
        self.most_bytes = math.inf  # beyond which the recording is given up

        self._decomposing: list[Any] = []
        self._replaced: dict[str, Any] = {}  # rules that precede the usual ones
        self._is_paused = False

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        """Let PyTorch compute without a record."""
        was_paused, self._is_paused = self._is_paused, True
        try:
            with _private.without_function_modes():
                yield
        finally:
            self._is_paused = was_paused

    @contextlib.contextmanager
    def replacing(self, **rules: Callable[..., Array]) -> Iterator[None]:
        """Use other rules for some operators."""
        before, self._replaced = self._replaced, rules
        try:
            yield
        finally:
            self._replaced = before

    def overwrite(self, tensor: Tensor, array: Array) -> None:
        """Give a tensor and its views another value."""
        self._node(tensor).write(array)

    # The values that Python gets

    def is_constant(self, tensor: Tensor) -> bool:
        """The caller will use the values of a constant."""
        is_constant = super().is_constant(tensor)
        if is_constant and self.skipping:
            self.skipping.require_values(tensor)
        return is_constant

    def read(self, tensor: Tensor, obstacle: str = NEEDS_VALUE) -> None:
        with self._with_values_of(tensor):
            super().read(tensor, obstacle)

    def _constant(self, tensor: Tensor) -> Array:
        with self._with_values_of(tensor):
            return super()._constant(tensor)

    def _with_values_of(self, tensor: Tensor) -> contextlib.AbstractContextManager[None]:
        if not self.skipping:
            return contextlib.nullcontext()
        self.skipping.require_values(tensor)
        return _private.without_modes()

    # Operations

    def __torch_dispatch__(self, op: Any, kinds: Any, args: Any = (), kwargs: Any = None) -> Any:
        kwargs = kwargs or {}
        if self._is_paused or op.namespace == "profiler":
            return op(*args, **kwargs)
        if op.namespace == "higher_order":
            reason = Unsupported(f"the operator {op.name()}", _remedies.for_higher_order(op.name())).reason
            raise TranslationError(f"{Place.here()}: {reason}")
        if self._decomposing:
            return self._record(op, args, kwargs)
        with unobserved, _private.without_function_modes():
            self.graph.origin = f"{_private.signature(op).name} at {users_line()}"
            try:
                return self._record(op, args, kwargs)
            except Unsupported as error:
                raise TranslationError(f"{Place.here()}: {error.reason}") from error.__cause__

    def _record(self, op: Any, args: Any, kwargs: dict[str, Any]) -> Any:
        signature = _private.signature(op)
        name, is_usual = signature.name, _are_usual(args) and _are_usual(kwargs.values())
        if not is_usual:
            self.has_halves |= kwargs.get("dtype") in HALVES
            kwargs = self._halves.options(args, kwargs)
        if name in _ONLY_OF_SHAPES:
            return op(*args, **kwargs)
        if signature.is_composite:  # autograd expands these, but not within a decomposition or inference_mode
            with self:
                return op.decompose(*args, **kwargs)
        if op.namespace == "c10d":
            raise Unsupported("torch.distributed", "Remove it, and start the script once: the cluster divides the work")
        if signature.outs:
            return self._write_outs(op, signature.outs, args, kwargs)
        if not is_usual and self._halves.needs_float32(op, args, kwargs):
            self.has_halves = True
            with self:
                return self._halves.in_float32(op, args, kwargs)
        if op.namespace == "aten":
            if special := getattr(self, f"_op_{name.strip('_')}", None):
                return special(op, *args, **kwargs)
            full = (*args, *signature.defaults[len(args) :])
            if name in _complex.VIEWS_OF_PARTS:
                return self._view_of_parts(op, _complex.VIEWS_OF_PARTS[name], args[0])
            if name in VIEWS:
                return self._view(op, VIEWS[name], full)
            if name in _INDEXING:
                full = (args[0], self._without_masks(name, *args[:3]), *full[2:])
            if name in _MAKING_COMPLEX or not is_usual and _has_complex(args, kwargs):
                rule = COMPLEX.get(f"{name}.{signature.overload}", COMPLEX.get(name))
                return self._apply_complex(op, rule, full, kwargs) if rule else self._without_rule(op, args, kwargs)
            for table, follow in (NOISE, self._draw), (self._replaced, self._apply), (RULES, self._apply):
                if rule := table.get(f"{name}.{signature.overload}", table.get(name)):
                    return follow(op, rule, full, kwargs)
        return self._without_rule(op, args, kwargs)

    def _compute(self, op: Any, args: Any, kwargs: dict[str, Any]) -> Any:
        return self.skipping.compute(op, args, kwargs) if self.skipping else op(*args, **kwargs)

    def _apply(self, op: Any, rule: Callable[..., Any], args: Any, kwargs: dict[str, Any]) -> Any:
        operands = self.value(args)
        if _private.signature(op).name in _matrices.FACTOR_THE_TRANSPOSE and args[0].is_contiguous():
            operands[0] = operands[0].move_axis(-1, -2)
        options = {name: self.value(arg) for name, arg in kwargs.items() if name not in _OPTIONS}
        result = self._compute(op, args, kwargs)
        if _has_nothing_to_compute(op, tensors_in(args), tensors_in(result)):
            for tensor in tensors_in(result):
                self._store(op, tensor, self._constant(tensor))
            return result
        with _RefusingOnErrors(op):
            if isinstance(result, (list, tuple)):
                tensors, arrays = result, rule(list(map(self._like, result)), *operands, **options)
            else:
                tensors, arrays = [result], [rule(self._like(result), *operands, **options)]
            for tensor, array in zip(tensors, arrays):
                if tensor is not None:
                    self._store(op, tensor, array)
        if _private.signature(op).name in _layers.WRITES_STATISTICS and arrays[-1]:
            for tensor, array in zip(args[3:5], arrays[-2:]):
                self._node(tensor).write(array)
        return result

    def _operand(self, arg: Any) -> Any:
        """Like `value`, but a complex tensor gives a pair of arrays."""
        if isinstance(arg, (list, tuple)):
            return list(map(self._operand, arg))
        return Pair.of(self._node(arg).read()) if isinstance(arg, Tensor) and arg.is_complex() else self.value(arg)

    def _apply_complex(self, op: Any, rule: Callable[..., Any], args: Any, kwargs: dict[str, Any]) -> Any:
        operands, result = self._operand(args), op(*args, **kwargs)
        options = {name: arg for name, arg in kwargs.items() if name not in _OPTIONS}
        if _has_nothing_to_compute(op, tensors_in(args), [result]):
            self._store(op, result, self._constant(result))
            return result
        with _RefusingOnErrors(op):
            array = rule(self._like(result), *operands, **options)
            if isinstance(array, Pair):
                array = array.joined() if result.is_complex() else array.real
            self._store(op, result, array)
        return result

    def _store(self, op: Any, tensor: Tensor, array: Array) -> None:
        shape = (*tensor.shape, *[2] * tensor.is_complex())
        assert array.shape == shape, f"{op} gives the shape {array.shape}, want {shape}"
        array = array if tensor.is_complex() else _narrowed(array, tensor)
        if _private.signature(op).is_in_place:
            self._node(tensor).write(array)
            return
        self.define(tensor, array)
        if self.graph.sources[array.value] & (BATCH | POOLED) == BATCH:
            self.bytes += tensor.nbytes
            if self.bytes > self.most_bytes:
                raise GivenUp

    def _view(self, op: Any, rule: Callable[..., list[View]], args: Any) -> Any:
        parent, shape, dtype = self._node(args[0]), tuple(args[0].shape), args[0].dtype
        result = self._compute(op, args, {})
        tensors = tensors_in(result)
        if tensors and tensors[0].dtype != dtype:
            raise Unsupported("a view with another type", "Convert the values with `to`, or let the batch bring it")
        for tensor, view in zip(tensors, rule(shape, [tuple(tensor.shape) for tensor in tensors], *args[1:])):
            self._define_view(tensor, parent, _complex.of_pairs(view) if tensor.is_complex() else view)
        return result

    def _view_of_parts(self, op: Any, view: View, x: Tensor | complex) -> Any:
        if isinstance(x, complex):  # a gradient conjugates the number by which the step has multiplied
            return self._op_lift_fresh(op, torch.tensor(x.conjugate(), dtype=torch.complex128))
        parent, result = self._node(x), op(x)
        self._define_view(result, parent, view)
        return result

    def _stream_of(self, generator: torch.Generator) -> Stream | None:
        if self.generators:
            return self.generators.stream_of(generator)
        seed = generator.initial_seed()
        if seed in self.keys:
            self._stream.number(generator)  # each draw of the step has a number
            return Stream(self.keys[seed])
        return None if seed in self.fixed_seeds else self._stream

    def _draw(self, op: Any, rule: Callable[..., Array], args: Any, kwargs: dict[str, Any], kernel: Any = None) -> Any:
        """`kernel` draws PyTorch's numbers in place of the operator."""
        given = (arg for arg in (*args, *kwargs.values()) if isinstance(arg, torch.Generator))
        real = next(given, torch.default_generator)
        if not (stream := self._stream_of(real)):
            return self._draw_constant(op, args, kwargs)
        key, first = Array(self.graph, stream.key), stream.number(real) * _DRAWS_OF_AN_OPERATION
        generator = Generator(self.graph, (key + key.constant([0, 0, first])).value)

        operands, result = self.value(args), (kernel or op)(*args, **kwargs)
        out, order = self._like(result), list(range(result.ndim))
        is_elementwise = _private.signature(op).name not in _noise.ALONG_AN_AXIS
        if isinstance(operands[0], Array) and operands[0].shape == out.shape and is_elementwise:
            order = memory_order(operands[0].value)
            operands = [x.broadcast_to(out.shape).transpose(order) if isinstance(x, Array) else x for x in operands]
        with _RefusingOnErrors(op):
            drawn = rule(generator, self._like(result.permute(order)), *operands).astype(out.dtype)
        self.noise[drawn.value] = result.permute(order).clone(memory_format=torch.contiguous_format)
        self._store(op, result, drawn.transpose(inverse(order)))
        return result

    def _draw_constant(self, op: Any, args: Any, kwargs: dict[str, Any]) -> Any:
        signature = _private.signature(op)
        ignores_first = signature.is_in_place or signature.name.endswith("_like") or signature.overload == "p"
        for tensor in tensors_in(args[ignores_first:]):
            self.read(tensor, "the step seeds a generator, and draws with probabilities that change. Seed it only once")
        result = op(*args, **kwargs)
        self._store(op, result, self._constant(result))
        return result

    def _without_masks(self, name: str, x: Tensor, indices: Any, new: Tensor | None = None) -> list[Tensor | None]:
        """Replace each mask by the positions that it has now, unless it only says where to write one value or row."""
        if new is not None and len(tensors_in(indices)) == 1 and indices[-1] is not None:
            later_axes = x.ndim - (len(indices) - 1) - indices[-1].ndim
            if new.shape[: max(0, new.ndim - later_axes)].numel() == 1:
                return list(indices)
        replaced: list[Tensor | None] = []
        for index in indices:
            is_mask = index is not None and index.dtype in (torch.bool, torch.uint8)
            replaced += self._computed_now(torch.where, [index], {}) if is_mask else [index]
        return replaced

    def _computed_now(self, op: Any, args: Any, kwargs: dict[str, Any]) -> Any:
        """Return the results of an operation as constants, whose operands must then stay as they are."""
        remedy = "" if op is torch.where else _remedies.for_dynamic_shape(_private.signature(op).name)
        obstacle = f"the shape of a result of {op.overloadpacket} depends on the data. {remedy}" if remedy else ""
        for tensor in tensors_in([*args, *kwargs.values()]):
            self.read(tensor, obstacle or DYNAMIC_SHAPE)
        result = op(*args, **kwargs)
        copies = [tensor.clone() for tensor in tensors_in(result)]  # they may share a storage
        for tensor in copies:
            self.define(tensor, self._constant(tensor))
        return copies[0] if isinstance(result, Tensor) else tuple(copies)

    def _write_outs(self, op: Any, names: list[str], args: Any, kwargs: dict[str, Any]) -> Any:
        outs = [kwargs[name] for name in names]
        options = {name: arg for name, arg in kwargs.items() if name not in names}
        if _private.signature(op).name in _IN_TYPE_OF_OUT and not options.get("dtype"):
            options["dtype"] = outs[0].dtype
        with self:
            results = op.overloadpacket(*args, **options)
            for out, result in zip(outs, tensors_in(results)):
                out.resize_(result.shape).copy_(result)
        return outs[0] if len(outs) == 1 else tuple(outs)

    def _without_rule(self, op: Any, args: Any, kwargs: dict[str, Any]) -> Any:
        signature = _private.signature(op)
        if torch.Tag.dynamic_output_shape in op.tags:
            return self._computed_now(op, args, kwargs)
        if torch.Tag.inplace_view in op.tags or signature.name == "set":
            remedy = "Assign a new tensor to the variable, or use copy_"
            raise Unsupported(f"the operator {op.overloadpacket}, which changes the memory of a tensor,", remedy)
        if signature.is_in_place and hasattr(torch.ops.aten, signature.name):
            with self:
                return args[0].copy_(getattr(torch.ops.aten, signature.name)(*args, **kwargs))
        is_pure = not (signature.is_mutable or op.is_view or torch.Tag.nondeterministic_seeded in op.tags)
        if self._decomposing or not is_pure:
            return self._decompose(op, args, kwargs)

        # PyTorch's own kernel gives the results, so that the check also covers the decomposition.
        operands = [self._node(tensor).read() for tensor in tensors_in([*args, *kwargs.values()])]
        result, is_complex = op(*args, **kwargs), _has_complex(args, kwargs)
        reals = list(result) if isinstance(result, (list, tuple)) else [result]
        try:
            with _RefusingOnErrors(op):
                parts = self._decompose(op, args, kwargs)
                parts = parts if isinstance(parts, (list, tuple)) else [parts]
                arrays = [self._node(part).read() if isinstance(part, Tensor) else None for part in parts]
        except Unsupported:
            if not tensors_in(reals):
                raise
            is_constant = not any(self.graph.sources[x.value] for x in operands)
            arrays = [self._constant(real) if is_constant and _is_dense(real) else None for real in reals]
        for real, array in zip(reals, arrays):
            if isinstance(real, Tensor):
                shape = (*real.shape, *[2] * real.is_complex())
                if not array or array.size != math.prod(shape):  # the helpers of a backward pass may differ
                    array = self._instead(op, real, operands, is_complex)
                self._store(op, real, array.reshape(shape))
        return result

    def _instead(self, op: Any, real: Tensor, operands: list[Array], is_complex: bool) -> Array:
        if not _is_dense(real):
            raise Unsupported(f"the operator {op.overloadpacket}, whose result is sparse,", "Use dense tensors")
        what = f"the operator {op.overloadpacket}{' of complex numbers' * is_complex}"
        remedy = _remedies.for_missing(_private.signature(op).name, is_complex)
        part = unsupported(self._like(real), what, *operands, remedy=remedy)
        return Pair(part, part).joined() if real.is_complex() else part

    def _decompose(self, op: Any, args: Any, kwargs: dict[str, Any]) -> Any:
        decomposition, result = _private.decomposition(op), NotImplemented
        if decomposition and op not in self._decomposing:
            self._decomposing.append(op)
            try:
                with self:
                    result = decomposition(*args, **kwargs)
            finally:
                self._decomposing.pop()
        if result is NotImplemented:
            is_complex = _has_complex(args, kwargs)
            raise _missing([*self._decomposing, op][0], " of complex numbers" * is_complex, is_complex)
        return result

    # The operators that `_record` finds by their names

    def _op_lift_fresh(self, op: Any, tensor: Tensor) -> Tensor:
        """A tensor from NumPy shares the memory of its array, which the step must not change."""
        self.has_halves |= tensor.dtype in HALVES
        copy = tensor.float() if tensor.dtype in HALVES else tensor.clone()
        self.define(copy, self._constant(copy))
        if not tensor.untyped_storage().resizable():
            self._node(copy).lender = lambda: "an unknown array"
        return copy

    def _op_local_scalar_dense(self, op: Any, tensor: Tensor) -> Any:
        self.read(tensor)
        return op(tensor)

    def _op_equal(self, op: Any, x: Tensor, y: Tensor) -> bool:
        with self:
            return x.shape == y.shape and bool(torch.eq(x, y).all())

    def _op_allclose(self, op: Any, *args: Any) -> bool:
        with self:
            return bool(torch.isclose(*args).all())

    def _op_masked_select(self, op: Any, x: Tensor, mask: Tensor) -> Tensor:
        with self:
            x, mask = torch.broadcast_tensors(x, mask)
            return torch.ops.aten.index(x.reshape(-1), [mask.reshape(-1)])

    def _op_repeat_interleave(self, op: Any, counts: Tensor, output_size: int | None = None) -> Any:
        if output_size is None or self.is_constant(counts):
            return self._computed_now(op, (counts,), {"output_size": output_size})
        return self._apply(op, _indices.repeat_interleave, (counts,), {"output_size": output_size})

    def _op_rrelu_with_noise(self, op: Any, x: Tensor, slopes: Tensor, *args: Any, **options: Any) -> Tensor:
        """PyTorch draws a slope for each negative element, and the nodes draw one for each."""
        lower, upper, is_training, generator = *args, *_private.signature(op).defaults[2 + len(args) :]
        options = {"generator": generator} | options

        def kernel(*_: Any, **__: Any) -> Tensor:
            torch.ops.aten.rrelu_with_noise(x, slopes, lower, upper, True, **options)
            return slopes

        if is_training:
            self._draw(torch.ops.aten.uniform_.default, NOISE["uniform"], (slopes, lower, upper), options, kernel)
        with self:
            y = x * slopes.masked_fill_(~(x <= 0), 1) if is_training else torch.where(x > 0, x, x * (lower + upper) / 2)
            return x.copy_(y) if _private.signature(op).is_in_place else y

    def _op_bincount(self, op: Any, ids: Tensor, weights: Tensor | None = None, minlength: int = 0) -> Any:
        """The shape is static if `minlength` is the number of all classes."""
        if self.is_constant(ids) or not minlength or ids.numel() and int(ids.max()) >= minlength:
            return self._computed_now(op, (ids, weights, minlength), {})
        return self._apply(op, _indices.bincount, (ids, weights), {"minlength": minlength})

    def _op_pack_padded_sequence(self, op: Any, *_: Any) -> None:
        remedy = "Give the layer the padded batch, and pick the last timestep of each text"
        raise Unsupported("a packed sequence", remedy)

    def _op_resize(self, op: Any, tensor: Tensor, shape: Sequence[int], **options: Any) -> Tensor:
        if tuple(tensor.shape) == tuple(shape):
            return tensor
        if tensor.numel():
            raise Unsupported("resizing a tensor", "Make a new one with the other shape")
        self.define(op(tensor, shape, **options), self._constant(torch.zeros_like(tensor)))
        return tensor

    def _op_as_strided(self, op: Any, tensor: Tensor, *args: Any) -> Tensor:
        """Find each element of the result in the tensor that is no view."""
        root = self._node(tensor)
        forms = {node: form for form, node in self._nodes_beside(tensor).items()}
        while root.parent and root.parent in forms and forms[root.parent][3] == forms[root][3]:
            root = root.parent
        offset, shape, strides, _ = forms[root]
        result = op(tensor, *args)
        memory = torch.full([tensor.untyped_storage().nbytes() // tensor.element_size()], -1)
        memory.as_strided(shape, strides, offset).copy_(torch.arange(math.prod(shape)).view(shape))
        places = memory.as_strided(result.shape, result.stride(), result.storage_offset())
        if (places < 0).any():
            raise Unsupported("a view of memory outside its tensor", "Take the view from the whole tensor")
        view = _views.of_elements(shape, places.numpy())
        self._define_view(result, root, _complex.of_pairs(view) if result.is_complex() else view)
        return result
