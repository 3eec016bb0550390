"""Gives the user's code the right state whenever it uses the model during a run.

The nodes have the state, so the model's variables are usually outdated. The fit *lends* the model while a hook or a
source runs, and while it waits. The first use of a variable then loads a state. At all other times the fit itself works
on the model, so other threads that use it wait, and signal handlers are put off.
"""

import contextlib
import functools
import os
import signal
import threading
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any, NamedTuple

from dlnode.keras import _private
from dlnode.keras._callbacks import _changes
from dlnode.keras._callbacks._access import Tripwire
from dlnode.keras._converted import Converted

type _Handler = Callable[[int, FrameType | None], Any]

_FORKED = (
    "a worker process uses the model, but has only an outdated copy of it. "
    "Read the data in this process (use_multiprocessing=False, or num_workers=0)"
)
_CHANGED = "{} has changed {} while the nodes train, which cannot take effect. Do that in on_epoch_end of a callback"


class Loan(NamedTuple):
    """Says which state the borrowers get."""

    step: int | None  # None if the model has the right state as it is
    has_counter: bool = False  # whether the optimizer's step is right already
    source_step: Callable[[bool], int] | None = None  # replaces `step` on the fit's thread; False is for a handler


class Lender:
    """`load` gives the model the state after a step, and `loaded` returns the step of its present state."""

    def __init__(self, t: Converted, load: Callable[[int], None], loaded: Callable[[], int | None]) -> None:
        self.t, self.load, self.loaded = t, load, loaded
        self._tripwire = Tripwire(self._serve, self._ignores)
        self._watch = _changes.Watch(t.request, is_forced=True)
        self._lock = threading.Lock()  # held by whoever works on the model
        self._holder: int | None = None  # the thread that has the lock
        self._thread: int | None = None  # of the fit, while it follows a run
        self._is_busy = False  # whether that thread has the lock, or waits for it
        self._process = os.getpid()
        self._loan = Loan(None)
        self._borrower = ""  # who has used the model on the fit's thread since the last check, unless it is a hook
        self._is_in_handler = False
        self._pending: dict[int, Callable[[], Any]] = {}  # the calls of handlers, by their signals

    @contextlib.contextmanager
    def following(self) -> Iterator[None]:
        """Allow loans within a block."""
        self._thread = threading.get_ident()
        try:
            with self._handling_signals(), self._holding(), self._tripwire.watching():
                try:
                    yield
                finally:
                    self._loan = Loan(None)
        finally:
            self._thread = None
            self._call_pending()

    @contextlib.contextmanager
    def lending(self, loan: Loan) -> Iterator[None]:
        """Let the user's code use the model within a block."""
        if self._holder != threading.get_ident():
            yield
            return
        self._loan = loan
        self._arm()
        try:
            self._release()
            self._call_pending()
            yield
        finally:
            self._acquire()
        self._require_unchanged()

    @contextlib.contextmanager
    def working(self) -> Iterator[None]:
        """Take the model back within a loan."""
        loan = self._loan
        with self._holding():
            self._require_unchanged()
            yield
            self._loan = loan
            self._arm()
        self._call_pending()

    # The lock

    @contextlib.contextmanager
    def _holding(self) -> Iterator[None]:
        self._acquire()
        try:
            yield
        finally:
            self._release()

    def _acquire(self) -> None:
        """Ctrl-C may interrupt this or `_release`, so both can be repeated."""
        thread = threading.get_ident()
        if self._holder != thread:
            if thread == self._thread:
                self._is_busy = True
            self._lock.acquire()
            self._holder = thread

    def _release(self) -> None:
        thread = threading.get_ident()
        if self._holder == thread:
            self._holder = None
            self._lock.release()
        if thread == self._thread:
            self._is_busy = False

    # The variables

    def _arm(self) -> None:
        loan = self._loan
        if loan.step is None or loan.step == self.loaded() and not loan.source_step:
            self._tripwire.disarm()
        elif not self._tripwire.is_armed:
            metrics = self.t.model.metrics_variables if self.t.hides_layers else []  # only a traced step has them
            self._tripwire.arm([*self._watch.variables(), *metrics, self._counter])

    @property
    def _counter(self) -> Any:
        return _private.step_counter(self.t.model.optimizer)

    def _ignores(self, owner: Any) -> bool:
        if self._holder == threading.get_ident():
            return True
        return self._loan.has_counter and owner is _private.storage(self._counter)[0]

    def _serve(self) -> None:
        """Load the state for whoever has just used a variable."""
        if os.getpid() != self._process:
            raise RuntimeError(_FORKED)
        is_own_thread = threading.get_ident() == self._thread
        with self._holding():
            if self._tripwire.is_armed:  # otherwise another thread was faster
                self._load_for(is_own_thread)
                self._tripwire.disarm()
        if is_own_thread:
            self._call_pending()

    def _load_for(self, is_own_thread: bool) -> None:
        loan = self._loan
        step = loan.source_step(not self._is_in_handler) if loan.source_step and is_own_thread else loan.step
        if step is not None and step != self.loaded():
            self.load(step)
        if is_own_thread and (self._is_in_handler or loan.source_step):
            self._borrower = "a signal handler" if self._is_in_handler else "the data"
            self._watch.remember_model()

    def _require_unchanged(self) -> None:
        borrower, self._borrower = self._borrower, ""
        if borrower and (changes := self._watch.model_changes() - {_changes.ATTRIBUTES}):
            raise RuntimeError(_CHANGED.format(borrower, " and ".join(sorted(changes))))

    # Signals

    @contextlib.contextmanager
    def _handling_signals(self) -> Iterator[None]:
        """Wrap the user's handlers. They run on the main thread, so for a fit on another one they are like threads."""
        is_main = threading.current_thread() is threading.main_thread()
        handlers = {number: signal.getsignal(number) for number in signal.valid_signals() if is_main}
        with contextlib.ExitStack() as stack:
            for number, handler in handlers.items():
                if callable(handler) and handler is not signal.default_int_handler:
                    wrapper = functools.partial(self._on_signal, handler)
                    stack.callback(_restore, number, wrapper, handler)
                    signal.signal(number, wrapper)
            yield

    def _on_signal(self, handler: _Handler, number: int, frame: FrameType | None) -> None:
        """A second request to end is not put off, since the fit may be waiting for disk space."""
        is_urgent = number in self._pending and number in (signal.SIGINT, signal.SIGTERM)
        self._pending[number] = functools.partial(handler, number, frame)
        if is_urgent or not self._is_busy:
            self._call_pending()

    def _call_pending(self) -> None:
        while self._pending:
            call = self._pending.pop(next(iter(self._pending)))
            was_in_handler, self._is_in_handler = self._is_in_handler, True
            try:
                call()
            finally:
                self._is_in_handler = was_in_handler


def _restore(number: int, wrapper: _Handler, handler: _Handler) -> None:
    if signal.getsignal(number) is wrapper:  # otherwise the user has set another one
        signal.signal(number, handler)
