"""Sees which code a step runs, and which built-in functions it calls.

It uses `sys.monitoring`, which stops reporting a place once it is asked to. So dlnode's own code, which takes most of
the time of a trace, runs at its full speed, and any other function is reported only once.
"""

import contextlib
import functools
import io
import sys
import threading
import time
import types
import warnings
from collections.abc import Callable, Collection, Iterator
from typing import Any

from dlnode._refusals import TranslationError
from dlnode.torch import _private
from dlnode.torch._trace._code import Place, frames, is_own_file, is_users

_WARNINGS = warnings.__name__, "_py_warnings"  # the modules that write those
_CLOCKS = {time.time, time.monotonic, time.perf_counter, time.time_ns, time.perf_counter_ns}
_EFFECTS = {"print", "write", *(clock.__name__ for clock in _CLOCKS)}
_TOOLS = 4, 3, 2, 1, 0, 5  # the identifiers of sys.monitoring; the first two have no customary user
_EVENTS = sys.monitoring.events


class _Pause(threading.local):
    """Hides a block from the observer. It is entered for each operation, so it must be fast."""

    depth = 0

    def __enter__(self) -> None:
        self.depth += 1

    def __exit__(self, *_: Any) -> None:
        self.depth -= 1


unobserved = _Pause()


def _is_looking_up_a_package() -> bool:
    """A library may ask for a version within a step. Python parses that metadata through a buffer."""
    return any(frame.f_globals.get("__name__") == "importlib.metadata" for frame in frames())


@functools.cache
def _is_plumbing(file: str) -> bool:
    """Report whether the code in a file only passes operations on, or records them."""
    return is_own_file(file) or file in _private.DISPATCHING_FILES


def _is_generated_for_dlnode(frame: types.FrameType) -> bool:
    """Report so for the constructor of one of its dataclasses, and for that of any named tuple, which reads nothing."""
    module = frame.f_globals.get("__name__", "")
    is_own = module.startswith("namedtuple_") or is_own_file(frame.f_globals.get("__file__") or "")
    return is_own and frame.f_code.co_filename == "<string>"


class Observer:
    """`see_built_in` gets the event, the object and the name of each call of a built-in one of some `methods`."""

    def __init__(self, see_built_in: Callable[[int, Any, str], None], methods: Collection[str]) -> None:
        self.see_built_in, self._names = see_built_in, _EFFECTS.union(methods)
        self.codes: set[types.CodeType] = set()  # that have run, apart from dlnode's
        self.obstacle = ""  # describes the first effect that the nodes would not repeat
        self._thread = threading.get_ident()
        self._allows_effects = False

    @contextlib.contextmanager
    def observing(self) -> Iterator[None]:
        monitoring = sys.monitoring
        tool = next((tool for tool in _TOOLS if monitoring.get_tool(tool) is None), None)
        if tool is None:
            raise TranslationError("dlnode cannot trace a step while other tools use all places of sys.monitoring")
        callbacks = dict.fromkeys((_EVENTS.PY_START, _EVENTS.PY_RESUME), self._see_code)
        calls = {event: self._callback_for(event) for event in (_EVENTS.CALL, _EVENTS.C_RETURN, _EVENTS.C_RAISE)}
        monitoring.use_tool_id(tool, "dlnode")
        try:
            for event, callback in (callbacks | calls).items():
                monitoring.register_callback(tool, event, callback)
            monitoring.set_events(tool, sum(callbacks) | _EVENTS.CALL)
            monitoring.restart_events()  # an earlier observer has stopped the reports for the code that it has seen
            yield
        finally:
            monitoring.set_events(tool, _EVENTS.NO_EVENTS)
            for event in callbacks | calls:
                monitoring.register_callback(tool, event, None)
            monitoring.free_tool_id(tool)

    @contextlib.contextmanager
    def allowing_effects(self) -> Iterator[None]:
        """Observe code that Python runs again for each batch."""
        before, self._allows_effects = self._allows_effects, True
        try:
            yield
        finally:
            self._allows_effects = before

    def _see_code(self, code: types.CodeType, _: int) -> Any:
        if is_own_file(code.co_filename) or _is_generated_for_dlnode(sys._getframe(1)):
            return sys.monitoring.DISABLE
        if unobserved.depth or threading.get_ident() != self._thread:
            return None
        self.codes.add(code)
        return sys.monitoring.DISABLE

    def _callback_for(self, event: int) -> Callable[..., Any]:
        def see(code: types.CodeType, _: int, called: Any, first: Any) -> Any:
            if _is_plumbing(code.co_filename):
                return sys.monitoring.DISABLE if event == _EVENTS.CALL else None
            kind = type(called)
            is_built_in = kind is types.MethodDescriptorType or issubclass(kind, types.BuiltinFunctionType)
            if not is_built_in or called.__name__ not in self._names:
                return None
            if not (unobserved.depth or self._allows_effects) and threading.get_ident() == self._thread:
                self._see_built_in(event, called, first if kind is types.MethodDescriptorType else called.__self__)
            return None

        return see

    def _see_built_in(self, event: int, called: Any, owner: Any) -> None:
        self.see_built_in(event, owner, called.__name__)
        if event != _EVENTS.CALL or self.obstacle:
            return
        if called is print or called.__name__ == "write" and isinstance(owner, io.IOBase):
            if (place := Place.here()).variables.get("__name__") not in _WARNINGS and not _is_looking_up_a_package():
                self.obstacle = f"{place}: the step prints or writes a file. Do that in the loop"
        elif called in _CLOCKS:
            self.obstacle = f"{Place.here()}: the step reads the clock. Measure and log in the loop"

    @property
    def names(self) -> set[str]:
        """Those of all attributes and variables that the step may have read."""
        words = ((*code.co_names, *code.co_freevars, *code.co_consts) for code in self.codes)
        return {word for each in words for word in each if isinstance(word, str)}

    @property
    def functions(self) -> list[tuple[str, int]]:
        """Identifies the code of the user and of the optimizers that has run."""
        codes = (code for code in self.codes if is_users(code.co_filename) or code.co_name == "zero_grad")
        return sorted((code.co_name, code.co_firstlineno) for code in codes)
