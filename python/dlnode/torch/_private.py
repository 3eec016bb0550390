"""All uses of PyTorch's private names. A test keeps them out of the other modules."""

import contextlib
import importlib
import sys
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import torch
from torch._decomp import decomposition_table
from torch.utils._python_dispatch import TorchDispatchMode as DispatchMode

from dlnode._patching import intercepted, wrapped

__all__ = ["DispatchMode"]

WITHOUT_OVERRIDES = torch._C._disabled_torch_function_impl  # as the __torch_function__ of a subclass

MODULE_MEMBERS = "_parameters", "_buffers", "_modules"  # the dictionaries whose items a module shows as attributes
LAST_RATES = "_last_lr"  # the list that get_last_lr of a scheduler returns
SCHEDULER_COUNTERS = "last_epoch", "_step_count"
PERSISTENT_ITERATOR = "_iterator"  # an attribute of a DataLoader
TENSOR_HOOKS = "_backward_hooks", "_post_accumulate_grad_hooks"
HAS_STEPPED = "_opt_called"  # an attribute of an optimizer
PARSE_TO = "_parse_to"  # the function that reads the arguments of Module.to

# The Python code through which each operation passes on its way to a mode.
DISPATCHING_FILES = torch._ops.__file__, torch._library.simple_registry.__file__

IgnoringSubclasses = torch._C.DisableTorchFunctionSubclass  # faster than `ignoring_subclasses`, but no decorator


class RecordingMode(DispatchMode):
    @classmethod
    def _should_skip_dynamo(cls) -> bool:
        """`traceable_library` turns the compiler off for a whole step, which is faster than for each operation."""
        return False


@contextlib.contextmanager
def ignoring_subclasses() -> Iterator[None]:
    """Let no subclass of Tensor override functions."""
    with IgnoringSubclasses():
        yield


def without_dispatch_modes() -> Any:
    return torch._C._DisableTorchDispatch()


def without_function_modes() -> Any:
    return torch._C.DisableTorchFunction()


@contextlib.contextmanager
def without_modes() -> Iterator[None]:
    """Hide the block from all modes, of functions and of the dispatcher."""
    with torch._C.DisableTorchFunction(), torch._C._DisableTorchDispatch():
        yield


def identity_of(generator: torch.Generator) -> int:
    """In some releases, the dispatcher hands out another Python object for the same generator."""
    return int(generator._cdata)


def push_function_mode(mode: Any) -> None:
    torch._C._push_on_torch_function_stack(mode)


def remove_function_mode(mode: Any) -> None:
    """Take a mode from any place in this thread's stack, if it is there."""
    modes = [torch._C._pop_torch_function_stack() for _ in range(torch._C._len_torch_function_stack())]
    for other in reversed(modes):
        if other is not mode:
            push_function_mode(other)


def capturable_on_cpu() -> list[tuple[Any, dict[str, Any]]]:
    """Return the modules of the optimizers, each with the attributes by which it accepts capturable=True on the CPU."""
    name = "_get_capturable_supported_devices"
    modules = (module for path, module in list(sys.modules.items()) if path.startswith("torch.optim."))
    return [(module, {name: lambda supports_xla=True: ["cpu"]}) for module in modules if name in vars(module)]


def import_compiler() -> None:
    importlib.import_module("torch._dynamo")


class Signature(NamedTuple):
    """What the recorder needs to know of an overload of an operator."""

    name: str  # without the underscore of an operation in place
    overload: str
    is_in_place: bool
    outs: list[str]  # the names of the arguments that receive the results
    defaults: list[Any]  # of all positional arguments
    is_composite: bool  # whether PyTorch defines it by other operators
    is_mutable: bool
    is_view: bool  # also if it changes the shape of its operand in place
    draws: bool
    op: Any


_signatures: dict[int, Signature] = {}  # by the ids of their operators, which Python is slow to hash


def signature(op: Any) -> Signature:
    return _signatures.get(id(op)) or _signatures.setdefault(id(op), _signature(op))


def _signature(op: Any) -> Signature:
    schema, name = op._schema, op.overloadpacket.__name__
    is_in_place = name.endswith("_") and not name.endswith("__")
    outs = [argument.name for argument in schema.arguments if argument.is_out]
    defaults = [argument.default_value for argument in schema.arguments if not argument.kwarg_only]
    has_kernel = torch._C._dispatch_has_kernel(op.name())
    is_composite = has_kernel and torch._C._dispatch_has_kernel_for_dispatch_key(op.name(), "CompositeImplicitAutograd")
    name = name[:-1] if is_in_place else name
    is_view, draws = op.is_view or torch.Tag.inplace_view in op.tags, torch.Tag.nondeterministic_seeded in op.tags
    overload, is_mutable = schema.overload_name, schema.is_mutable
    return Signature(name, overload, is_in_place, outs, defaults, is_composite, is_mutable, is_view, draws, op)


def decomposition(op: Any) -> Callable[..., Any] | None:
    """Return PyTorch's definition of an operator by simpler ones."""
    found: Callable[..., Any] | None = op.impl_aten if op.namespace == "prims" else decomposition_table.get(op)
    return found


def is_foreach(name: str) -> bool:
    return name.startswith("_foreach_")


def single(name: str) -> str:
    """Return the name of the function that one for lists of tensors applies to each."""
    return name.removeprefix("_foreach_")


def sparse_parts(matrix: torch.Tensor) -> tuple[torch.Tensor, torch.Tensor]:
    """Return the positions and the values of a sparse tensor, in its own memory. A position may repeat."""
    return matrix._indices(), matrix._values()


def global_hooks() -> dict[str, Any]:
    """Return the dictionaries with the hooks for all modules and for all optimizers."""
    modules = sys.modules["torch.nn.modules.module"], sys.modules["torch.optim.optimizer"]
    members = (pair for module in modules for pair in vars(module).items())
    return {name: member for name, member in members if name.startswith("_global_") and name.endswith("_hooks")}


def step_without_hooks(optimizer: Any) -> None:
    """Call the step of an optimizer of PyTorch's. Its class has wrapped that once, to call the hooks."""
    type(optimizer).step.__wrapped__(optimizer)


def only_compares_types(name: str) -> bool:
    """Report whether a function is the one by which a module decides how to move a tensor."""
    return name == "_has_compatible_shallow_copy_type"


def tensors_on(storage: torch.UntypedStorage) -> int:
    """Return how many tensors use a storage, also within PyTorch. Python's object for the storage is a further user."""
    return int(torch._C._storage_Use_Count(storage._cdata)) - 1


def seal(storage: torch.UntypedStorage, message: str | None) -> None:
    """Let each access to the memory of a storage raise a RuntimeError with a message. None ends that."""
    if message is None:
        torch._C._clear_storage_data_ptr_access_error_msg(storage._cdata)
    else:
        torch._C._set_storage_data_ptr_access_error_msg(storage._cdata, message)


def version_of(tensor: torch.Tensor) -> int:
    """Return a number that grows with each write in place."""
    return 0 if tensor.is_inference() else int(tensor._version)


def batches_read(iterator: Any) -> int | None:
    """Return the position of the iterator of a DataLoader, which may restart it. Any other iterator has None."""
    is_of_loader = isinstance(iterator, torch.utils.data.dataloader._BaseDataLoaderIter)
    return int(iterator._num_yielded) if is_of_loader else None


def is_convolution(module: Any) -> bool:
    return isinstance(module, torch.nn.modules.conv._ConvNd)


@contextlib.contextmanager
def traceable_library(minimum: Any, maximum: Any, to_float: Any) -> Iterator[None]:
    """Make PyTorch's own Python code choose the ways that a trace can follow.

    The arguments replace Python's built-in functions where PyTorch applies them to the values of tensors.
    """
    adafactor = importlib.import_module("torch.optim._adafactor")
    transformer = importlib.import_module("torch.nn.modules.transformer")
    with contextlib.ExitStack() as stack:
        stack.enter_context(_shadowing(adafactor, min=minimum, max=maximum))
        stack.enter_context(_shadowing(torch.nn.modules.batchnorm, float=to_float))
        stack.enter_context(intercepted(transformer, "_detect_is_causal_mask", _stated_causality))
        stack.enter_context(torch.autograd._force_original_view_tracking(True))  # or its gradients use as_strided
        stack.enter_context(torch.compiler.set_stance("force_eager"))
        yield


@contextlib.contextmanager
def _shadowing(module: Any, **functions: Any) -> Iterator[None]:
    vars(module).update(functions)
    try:
        yield
    finally:
        for name in functions:
            del vars(module)[name]


def _stated_causality(_: Any, mask: Any, is_causal: bool | None = None, size: int | None = None) -> bool:
    """PyTorch looks at the values of a mask only to find a faster kernel."""
    return is_causal is True


def mark_as_stepped(optimizer: Any) -> None:
    """A scheduler warns if it steps before its optimizer has."""
    setattr(optimizer, HAS_STEPPED, True)


def disabled(thing: Any) -> contextlib.AbstractContextManager[None]:
    """Turn off an instance of autocast."""
    return wrapped(thing, "_enabled", lambda _: False)


@contextlib.contextmanager
def scaling_with(unscale: Callable[..., None], update: Callable[..., None]) -> Iterator[None]:
    """Replace the two kernels of GradScaler."""
    with intercepted(torch, "_amp_foreach_non_finite_check_and_unscale_", unscale):
        with intercepted(torch, "_amp_update_scale_", update):
            yield


@contextlib.contextmanager
def without_fused_scaling(optimizers: list[Any]) -> Iterator[None]:
    """Let GradScaler itself unscale the gradients of fused optimizers, and skip their steps."""
    name = "_step_supports_amp_scaling"
    with contextlib.ExitStack() as stack:
        for optimizer in optimizers:
            if vars(optimizer).get(name):
                stack.enter_context(wrapped(optimizer, name, lambda _: False))
        yield


@contextlib.contextmanager
def without_autocast() -> Iterator[None]:
    """Ignore autocast, as a trace does."""

    def enter(original: Callable[..., Any], autocast: Any) -> Any:
        with disabled(autocast):
            return original(autocast)

    with torch.autocast("cpu", enabled=False), intercepted(torch.autocast, "__enter__", enter):
        yield


def is_enabled(autocast: Any) -> bool:
    return bool(autocast._enabled)


def as_if_compiling() -> contextlib.AbstractContextManager[None]:
    """Let Transformers skip its shortcuts that depend on values. Any other code gets the truth."""

    def is_compiling(original: Callable[[], bool]) -> bool:
        caller = sys._getframe(2).f_globals.get("__name__", "")
        return caller.partition(".")[0] == "transformers" or original()

    return intercepted(torch.compiler, "is_compiling", is_compiling)


def within_backward(mode: Any) -> contextlib.AbstractContextManager[None]:
    """Let a function mode see the hooks and custom gradients of a backward pass, for which PyTorch suspends it."""

    def run(original: Callable[..., Any], *args: Any, **options: Any) -> Any:
        with mode:
            return original(*args, **options)

    return intercepted(torch.autograd, "_engine_run_backward", run)


def assert_later(condition: Any, message: str) -> None:
    """Raise an error unless a scalar tensor is true, without giving its value to Python."""
    torch._assert_async(condition, message)
