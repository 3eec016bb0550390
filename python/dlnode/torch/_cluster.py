"""The class `Cluster`, which keeps the nodes up between its calls."""

import contextlib
import functools
import os
import weakref
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import torch

from dlnode._refusals import TranslationError, warn
from dlnode._run._options import Options
from dlnode._run._workspace import Workspace
from dlnode.torch._call import Call
from dlnode.torch._cuda._stand_ins import standing_in
from dlnode.torch._jobs import Jobs, OtherRulesError
from dlnode.torch._page._calls import Page
from dlnode.torch._runs._finished import uncaught_error
from dlnode.torch._runs._hashes import ModelHash
from dlnode.torch._trace._code import users_line
from dlnode.torch._trace._experience import Experience
from dlnode.torch._trace._schedulers import noting_new_schedulers
from dlnode.torch._turns import undisturbed

OLDEST, NEWEST = "2.11", "2.16"  # the supported releases of PyTorch; CI tests both


class Cluster(Options):
    """Runs the steps of a PyTorch loop on dlnode's nodes, which stay up until the end of the `with` block.

        with Cluster(hosts=["a", "b", "c"]) as cluster:
            for loss in cluster.train(step, loader):
                print(loss.item())

    With `device=`, the script may put its tensors on a card. If this machine has none, the CPU stands in for it from
    the creation of the cluster until it is closed, and `torch.cuda.is_available()` stays False.
    """

    __doc__ = f"{__doc__}\n    {Options.__doc__}"

    def __post_init__(self) -> None:
        super().__post_init__()
        require_supported_release()
        self._session: _Session | None = None
        self._model_hash: ModelHash | None = None
        self._end_stand_ins: Callable[[], Any] | None = None
        self._open()

    @property
    def model_sha256(self) -> str:
        """A hash of the parameters and buffers that the last call of `train` has used, as it has left them.

        It is the same wherever the model was trained. It is empty unless that call has reached its end.
        """
        return self._model_hash.hexdigest() if self._model_hash else ""

    def _open(self) -> None:
        if self.device and not self._end_stand_ins:
            stand_ins = contextlib.ExitStack()
            stand_ins.enter_context(standing_in())
            self._end_stand_ins = weakref.finalize(self, stand_ins.close)

    def __enter__(self) -> Cluster:
        self._open()
        return self

    def __exit__(self, kind: Any, error: BaseException | None, traceback: Any) -> None:
        session, self._session = self._session, None
        end_stand_ins, self._end_stand_ins = self._end_stand_ins, None
        try:
            if session:
                self._finalizer.detach()
                session.close(error)
            if self._model_hash:
                self._model_hash.parts()  # which frees its copy of the weights
        finally:
            if end_stand_ins:
                end_stand_ins()

    def close(self) -> None:
        """End the nodes of a cluster that is used without `with`. A later call starts new ones."""
        self.__exit__(None, None, None)

    def train(self, step: Callable[[Any], Any], batches: Iterable[Any], batch_axis: int = 0) -> Iterator[Any]:
        """Return `map(step, batches)`, computed by the nodes. The results are the same, apart from random numbers.

        With the last result, or when the loop is left, the models and optimizers that `step` reaches have their state.
        A large one may stay on the nodes until its first use.

        Args:
            step: Takes a batch, and returns any nest of tensors and numbers. Python runs it only to trace it.
            batches: Each is any nest of tensors and numbers. They are read ahead of the results.
            batch_axis: The axis that has the samples, in each tensor that has so many axes.

        Raises:
            TranslationError: If the nodes cannot do what the step or the loop's body does. It names the line.
            ProgramError: If training fails.
        """
        return self._call(step, batches, batch_axis, is_training=True)

    def evaluate(self, step: Callable[[Any], Any], batches: Iterable[Any], batch_axis: int = 0) -> Iterator[Any]:
        """Like `train`, for a step that changes nothing. It is faster, since no gradient and no state travels."""
        return self._call(step, batches, batch_axis, is_training=False)

    def _call(self, step: Any, batches: Any, axis: int, is_training: bool) -> Iterator[Any]:
        if not callable(step):
            raise TypeError(f"the first argument must be the function of a step, not a {type(step).__name__}")
        if not isinstance(batches, Iterable) and not hasattr(batches, "__getitem__"):
            raise TypeError(f"the second argument must be an iterable of batches, not a {type(batches).__name__}")
        if not isinstance(axis, int) or axis < 0:
            raise ValueError(f"batch_axis={axis!r} is not allowed (want an integer of at least 0)")
        self._open()
        if not self._session or not self._session.is_own:
            self._session = _Session(self.updated())
            self._finalizer = weakref.finalize(self, self._session.close_unclosed)
        begin = functools.partial(self._session.begin, step, batches, axis, is_training)
        self._session.unstarted += 1
        return self._results(self._session, begin)

    def _results(self, session: _Session, begin: Callable[[], Call]) -> Iterator[Any]:
        generator = torch.get_rng_state()
        with contextlib.suppress(OtherRulesError):  # which comes before the first result
            yield from self._results_of_call(session, begin)
            return
        torch.set_rng_state(generator)
        session.unstarted += 1
        yield from self._results_of_call(session, begin)

    def _results_of_call(self, session: _Session, begin: Callable[[], Call]) -> Iterator[Any]:
        call = begin()
        if call.is_training:
            self._model_hash = None
        with session.leaving(call), contextlib.closing(session.page.results_of(call)) as results:
            for result in results:
                self._note_hash(call)
                was_done = call.is_done
                session.settle(call)
                yield result
                if call.is_done and not was_done:
                    remedy = "Train on itertools.islice(batches, n) at a time, and make the other call in between"
                    cause = "another call of the cluster, or its end, has ended this one"
                    raise TranslationError(f"{users_line().quoted}: {cause}. {remedy}")
            self._note_hash(call)

    def _note_hash(self, call: Call) -> None:
        if call.is_done and call.model_hash:
            self._model_hash = call.model_hash


class _Session:
    """What a cluster has between its first call and its end."""

    def __init__(self, options: Options) -> None:
        self._owner = os.getpid()
        self.workspace = Workspace(options.dir)
        self.jobs, self.experience = Jobs(options, self.workspace), Experience(lambda: self.workspace.scratch)
        self.page = Page(options, self.workspace)
        self.unstarted = 0  # the calls whose results nobody has asked for
        self._is_closed = False
        self._call: Call | None = None
        self._failure: BaseException | None = None  # of a call that the loop has left, which has no caller
        self._patches = contextlib.ExitStack()
        self._patches.enter_context(noting_new_schedulers())

    @property
    def is_own(self) -> bool:
        """Whether this process has started it. A fork leaves the nodes and all files to that process."""
        return os.getpid() == self._owner

    def begin(self, step: Callable[[Any], Any], batches: Any, axis: int, is_training: bool) -> Call:
        if self._is_closed:
            raise ValueError("the cluster was closed before the results of its call were read. Read them within `with`")
        self.unstarted -= 1
        self._end_call()
        lag, deferral = self.jobs.lag, self.jobs.deferral
        deferral.begin_call()
        with lag.lock, undisturbed() if deferral else contextlib.nullcontext():
            self.jobs.begin_call(step, is_training)
            self.page.begin_call(step, batches, is_training)
            lag.wire.disarm()
            try:
                call = self._call = Call(self.jobs, self.experience, step, batches, axis, is_training)
            finally:
                lag.wire.arm()
            call.objects.tripwire.outer, lag.wire.turn = lag.wire, call.objects.tripwire.turn
            call.on_release = lambda: self.settle(call)
            lag.begin_call(lambda: call.tracer.traces)
        return call

    def settle(self, call: Call) -> None:
        """Once a call has given the user's objects back, watch what the script does with them."""
        tripwire = call.objects.tripwire
        if call.is_done and tripwire.outer:
            tripwire.outer = None
            self.jobs.lag.end_call(call.tracer.subject.snapshot, (tensor for tensor, _ in tripwire.tensors))
            self.jobs.deferral.end_call()
        if call.is_done:
            call.tracer.variables.forget_values()
        self.jobs.lag.rearm()

    @contextlib.contextmanager
    def leaving(self, call: Call) -> Iterator[None]:
        """Python ignores an error of an iterator that a loop has left, so the next use of the model raises that."""
        try:
            yield
        except GeneratorExit:
            try:
                if self.is_own:
                    call.abandon()
            except BaseException as error:
                self._failure = error
                self.jobs.deferral.give_up()  # since that use disarms all tensors
                call.objects.fail_on_use(error)
            raise
        finally:
            self.settle(call)

    def _end_call(self, has_failed: bool = False) -> None:
        call, failure, self._call, self._failure = self._call, self._failure, None, None
        if call:
            if not call.is_done or failure:  # otherwise only the tensors that lag are armed
                call.objects.tripwire.disarm()
            try:
                call.abandon(has_failed)
            finally:
                self.settle(call)
        if failure and not has_failed:
            raise failure

    def close_unclosed(self) -> None:
        self.close(uncaught_error())

    def close(self, error: BaseException | None) -> None:
        """After an error, keep all by which a restarted script can continue."""
        self._is_closed = True
        self._patches.close()
        if not self.is_own:
            return
        with contextlib.ExitStack() as stack:
            stack.callback(self.workspace.__exit__, type(error), error, None)
            stack.push(lambda _, failure, __: self.page.close(error or failure))
            stack.push(lambda _, failure, __: self.jobs.close(error or failure))
            self._end_call(has_failed=bool(error))
        if self.unstarted and not error:
            cause = "train and evaluate compute nothing until their results are read, as map does"
            warn(f"{cause}, and those of a call never were. Loop over them, or call list", RuntimeWarning)


def require_supported_release() -> None:
    def numbers(version: str) -> list[int]:
        return list(map(int, version.split(".")[:2]))

    if numbers(torch.__version__) < numbers(OLDEST):
        raise ImportError(f"dlnode.torch needs PyTorch {OLDEST} or later, and this is {torch.__version__}")
