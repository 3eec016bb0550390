"""Replaces torch.cuda on a machine without a card, while a cluster with `device=` is open.

`is_available` and `device_count` stay truthful. PyTorch and other libraries decide by them whether to call the driver,
and a script that asks them has its own way for the CPU, which also works after the cluster is closed.
"""

import collections
import contextlib
import threading
import time
import types
from collections.abc import Callable, Iterator
from typing import Any, Self

import torch

from dlnode.torch import _private
from dlnode.torch._cuda._redirection import Redirection, names_card, on_cpu

_NAME = "CPU (dlnode's stand-in for a card)"
_CAPABILITY = 8, 0  # the first with bfloat16
_TENSOR_TYPES = "BFloat16", "Bool", "Byte", "Char", "Double", "Float", "Half", "Int", "Long", "Short"

_lock = threading.RLock()  # the garbage collector may close a cluster while another opens
_users: list[Redirection] = []  # one for each open cluster
_restoring = contextlib.ExitStack()


@contextlib.contextmanager
def standing_in() -> Iterator[None]:
    """Apply the stand-ins, unless the machine has a card. Several such blocks may end in any order.

    The functions of tensors are redirected only in this thread. If another one ends the block, the mode stays idle.
    """
    if torch.cuda.is_available():
        yield
        return
    mode = Redirection()
    with _lock:
        if not _users:
            _replace_all()
        _users.append(mode)
    _private.push_function_mode(mode)
    try:
        yield
    finally:
        mode.is_active = False
        _private.remove_function_mode(mode)
        with _lock:
            _users.remove(mode)
            if not _users:
                _restoring.close()


def _replace_all() -> None:
    _private.import_compiler()  # its tables would keep the stand-ins, and the first optimizer imports it
    for owner, replacements in _replacements():
        for name, replacement in replacements.items():
            _restoring.callback(setattr, owner, name, getattr(owner, name))
            setattr(owner, name, replacement)


def _replacements() -> list[tuple[Any, dict[str, Any]]]:
    """The functions that are missing here, such as manual_seed_all and empty_cache, work without a card."""
    stream = Stream()
    properties = {"name": _NAME, "major": _CAPABILITY[0], "minor": _CAPABILITY[1], "total_memory": 0}
    of_cuda = {
        "Event": Event,
        "Stream": Stream,
        "device": _Block,
        "stream": _Block,
        **dict.fromkeys(("current_stream", "default_stream"), _returning(stream)),
        **dict.fromkeys(("init", "ipc_collect", "set_device", "set_stream", "synchronize"), _nothing),
        "current_device": _returning(0),
        "get_device_capability": _returning(_CAPABILITY),
        "get_device_name": _returning(_NAME),
        "get_device_properties": _returning(types.SimpleNamespace(**properties, multi_processor_count=1)),
        "is_bf16_supported": _returning(True),
        "get_rng_state": lambda device="cuda": torch.zeros(16, dtype=torch.uint8),
        "mem_get_info": _returning((0, 0)),
        "memory_stats": lambda device=None: collections.defaultdict(int),
        "memory_summary": _returning(""),
        **dict.fromkeys(("reset_accumulated_memory_stats", "reset_peak_memory_stats"), _nothing),
        **dict.fromkeys(("reset_max_memory_allocated", "set_per_process_memory_fraction"), _nothing),
        **{f"{kind}Tensor": getattr(torch, f"{kind}Tensor") for kind in _TENSOR_TYPES},
    }
    set_default, restore = torch.set_default_device, torch.serialization.default_restore_location

    def restore_on_cpu(storage: Any, location: str) -> Any:
        return restore(storage, "cpu" if names_card(location) else location)

    return [
        (torch.cuda, of_cuda),
        (torch.cuda.amp.common, {"amp_definitely_not_available": _returning(False)}),  # for autocast and GradScaler
        (torch.serialization, {"default_restore_location": restore_on_cpu}),
        (torch, {"Generator": _generator_class(), "set_default_device": lambda device: set_default(on_cpu(device))}),
        *_private.capturable_on_cpu(),
    ]


def _nothing(*_: Any, **__: Any) -> None:
    pass


def _returning(value: Any) -> Callable[..., Any]:
    return lambda *_, **__: value


def _generator_class() -> type:
    """Return a class that makes PyTorch's own generators, and that counts all of these as its instances."""
    real: Any = torch.Generator

    def is_instance(_: Any, thing: Any) -> bool:
        return isinstance(thing, real)

    def new(_: Any, device: Any = "cpu") -> Any:
        return real(on_cpu(device))

    metaclass = type("GeneratorType", (type(real),), {"__instancecheck__": is_instance})
    generator: type = metaclass("Generator", (real,), {"__new__": new})
    return generator


class _Block:
    """Selects a card or a stream for a `with` block."""

    def __init__(self, *_: Any, **__: Any) -> None:
        pass

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        pass


class Stream(_Block, torch.Stream):
    """The CPU has finished each operation when its call returns, so there is nothing to wait for."""

    synchronize = wait_event = wait_stream = _nothing

    def __new__(cls, *_: Any, **__: Any) -> Self:
        stream: Self = torch.Stream.__new__(cls, device="cpu")
        return stream

    def query(self) -> bool:
        return True

    def record_event(self, event: Event | None = None) -> Event:
        event = event or Event()
        event.record()
        return event


class Event:
    synchronize = wait = _nothing

    def __init__(self, enable_timing: bool = False, *_: Any, **__: Any) -> None:
        self._is_timed = enable_timing
        self._seconds: float | None = None

    def query(self) -> bool:
        return True

    def record(self, stream: Stream | None = None) -> None:
        if self._is_timed:
            self._seconds = time.perf_counter()

    def elapsed_time(self, end_event: Event) -> float:
        """Return the milliseconds up to a later event."""
        if self._seconds is None or end_event._seconds is None:
            raise ValueError("both events must have enable_timing=True, and must have been recorded")
        return 1000 * (end_event._seconds - self._seconds)
