"""Lets signal handlers and other threads use the model only at times when a call can give it a true state."""

import _signal
import contextlib
import signal
import sys
import threading
import types
from collections.abc import Callable, Iterator
from typing import Any

from dlnode._run import _states
from dlnode.torch._trace._code import is_users

_SIGNALS = [number for number in signal.Signals if number.name != "SIGCHLD"]  # a DataLoader watches its workers by that

_LONGEST_PAUSE = 60  # seconds; a step may wait for a thread of the user's


@contextlib.contextmanager
def pausing_threads() -> Iterator[None]:
    """Stop other threads at their next call in the user's code, while no tripwire guards the tensors."""
    is_over, own, of_new_threads = threading.Event(), sys.getprofile(), threading.getprofile()
    if own or of_new_threads:  # a profiler is running, or a pause
        yield
        return
    caller = threading.get_ident()

    def pause(frame: types.FrameType, *_: Any) -> None:
        if threading.get_ident() != caller and is_users(frame.f_code.co_filename):
            is_over.wait(_LONGEST_PAUSE)
            sys.setprofile(None)

    threading.setprofile_all_threads(pause)
    threading.setprofile(None)  # a thread that the step starts belongs to it
    sys.setprofile(None)
    try:
        yield
    finally:
        is_over.set()
        threading.setprofile_all_threads(None)


class _Handler:
    """Stands in for a handler of the user's during a call."""

    def __init__(self, turns: Turns, own: Callable[..., Any]) -> None:
        self.turns, self.own = turns, own

    def __call__(self, number: int, frame: types.FrameType | None) -> None:
        self.turns.handle(lambda: self.own(number, frame), frame)


class Turns:
    """A call has the turn unless the user's code runs. `visiting` surrounds a handler outside of the loop's body."""

    def __init__(self, visiting: Callable[[], contextlib.AbstractContextManager[None]]) -> None:
        self.visiting = visiting
        self._lock = threading.RLock()
        self._condition = threading.Condition(self._lock)
        self._owner: int | None = None  # the thread of the call, while it has the turn
        self._uses = 0  # that are running or waiting
        self._accepts_signals = self._has_ended = False
        self._deferred: list[Callable[[], Any]] = []
        self._watched: list[Any] = []  # all handlers, as `watch_signals` has left them

    def take(self) -> None:
        """Wait for the uses that have begun. Later ones wait for the call."""
        if self._has_ended:
            return
        self._accepts_signals = False
        with self._lock:
            while self._uses:
                self._condition.wait()
            self._owner = threading.get_ident()

    def give(self) -> None:
        with self._lock:
            self._owner = None
            if self._uses:
                self._condition.notify_all()
        self._accept_signals()

    @contextlib.contextmanager
    def given(self) -> Iterator[None]:
        """Surround code of the user's."""
        try:
            self.give()
            yield
        finally:
            self.take()

    @contextlib.contextmanager
    def waiting(self) -> Iterator[None]:
        """Surround a wait for the nodes, which may be longer than a preempted machine has."""
        try:
            self._accept_signals()
            yield
        finally:
            self._accepts_signals = False

    @contextlib.contextmanager
    def using(self) -> Iterator[None]:
        """Surround the loading of a state for any code of the user's."""
        is_main = threading.current_thread() is threading.main_thread()
        accepted = self._accepts_signals
        if is_main:
            self._accepts_signals = False
        with self._condition:
            self._uses += 1
            try:
                self._condition.wait_for(lambda: self._owner in (None, threading.get_ident()))
                yield
            finally:
                self._uses -= 1
                self._condition.notify_all()
                if is_main:
                    self._accepts_signals = accepted

    # Signals

    def watch_signals(self) -> None:
        """Stand before each handler that the user has installed so far."""
        if _installed() == self._watched or threading.current_thread() is not threading.main_thread():
            return
        for number, handler in _handlers():
            if not isinstance(handler, _Handler):
                signal.signal(number, _Handler(self, handler))
        self._watched = _installed()

    def end(self) -> None:
        """Give the turn away for good."""
        for number, handler in _handlers():
            if isinstance(handler, _Handler) and handler.turns is self:
                signal.signal(number, handler.own)
        self.visiting, self._has_ended = contextlib.nullcontext, True
        self.give()

    def handle(self, handler: Callable[[], Any], frame: types.FrameType | None) -> None:
        self._deferred.append(handler)
        if self._accepts_signals and not _is_changing_states(frame):
            self._accept_signals()

    def _accept_signals(self) -> None:
        self._accepts_signals = False
        while self._deferred:
            with self.visiting():
                self._deferred.pop(0)()
        self._accepts_signals = True


@contextlib.contextmanager
def _holding_ctrl_c() -> Iterator[None]:
    """A second one is not held."""
    is_main = threading.current_thread() is threading.main_thread()
    if not is_main or signal.getsignal(signal.SIGINT) is not signal.default_int_handler:
        yield
        return
    is_pending = False

    def hold(*_: Any) -> None:
        nonlocal is_pending
        is_pending = True
        signal.signal(signal.SIGINT, signal.default_int_handler)

    signal.signal(signal.SIGINT, hold)
    try:
        yield
    finally:
        if signal.getsignal(signal.SIGINT) is hold:
            signal.signal(signal.SIGINT, signal.default_int_handler)
        if is_pending:
            raise KeyboardInterrupt


@contextlib.contextmanager
def uninterrupted() -> Iterator[None]:
    """Let signal handlers and Ctrl-C wait for a block that must not stay half done."""
    turns = Turns(contextlib.nullcontext)
    turns.watch_signals()
    try:
        with _holding_ctrl_c():
            yield
    finally:
        turns.end()


@contextlib.contextmanager
def undisturbed() -> Iterator[None]:
    """Let threads wait too, for a block in which no tripwire guards the tensors."""
    with uninterrupted(), pausing_threads():
        yield


def _installed() -> list[Any]:
    """This runs for each batch, and signal.getsignal spends most of its time making an enum of its result."""
    return list(map(_signal.getsignal, _SIGNALS))


def _handlers() -> list[tuple[int, Any]]:
    if threading.current_thread() is not threading.main_thread():
        return []
    pairs = ((number, signal.getsignal(number)) for number in _SIGNALS)
    return [(number, each) for number, each in pairs if callable(each) and each is not signal.default_int_handler]


def _is_changing_states(frame: types.FrameType | None) -> bool:
    """A wait for the nodes also keeps their checkpoints, from which a handler would get its state."""
    while frame and frame.f_globals is not vars(_states):
        frame = frame.f_back
    return frame is not None
