"""Changes Python and a framework while a step is traced."""

import contextlib
import functools
import gc
import threading
from collections.abc import Callable, Iterator
from typing import Any

_patching = threading.RLock()  # one thread at a time replaces attributes, so that each restores the original


@contextlib.contextmanager
def wrapped(owner: Any, name: str, wrap: Callable[[Any], Any]) -> Iterator[None]:
    """Replace an attribute by `wrap` of it. Other threads see that too, so it must not change what they compute."""
    with _patching:
        original = getattr(owner, name)
        setattr(owner, name, wrap(original))
        try:
            yield
        finally:
            setattr(owner, name, original)


def intercepted(owner: Any, name: str, replacement: Callable[..., Any]) -> contextlib.AbstractContextManager[None]:
    """Let this thread call `replacement(original, ...)` in place of a function, method or property."""
    thread = threading.get_ident()

    def wrap(original: Any) -> Any:
        if isinstance(original, property):
            return original.getter(wrap(original.fget))

        @functools.wraps(original)
        def dispatch(*args: Any, **kwargs: Any) -> Any:
            if threading.get_ident() != thread:
                return original(*args, **kwargs)
            return replacement(original, *args, **kwargs)

        return dispatch

    return wrapped(owner, name, wrap)


@contextlib.contextmanager
def without_collections() -> Iterator[None]:
    """Pause the garbage collector, which a trace would make search all objects of the frameworks many times."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()
