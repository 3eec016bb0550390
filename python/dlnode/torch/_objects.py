"""Keeps the user's objects truthful during a call, in which the nodes and the tracer are ahead of the loop.

The tensors that the step changes are out of date, so a tripwire guards them. If the loop's body uses one, all get the
values of its batch first. If the source of the batches uses one, that is refused. So is any change that the body makes
to what the step reads.
"""

import contextlib
import threading
from collections.abc import Callable, Container, Iterator, Mapping

import torch

from dlnode._refusals import TranslationError, require
from dlnode.torch._trace._code import users_line
from dlnode.torch._trace._reach import Snapshot
from dlnode.torch._trace._steps import Trace, Variable
from dlnode.torch._trace._tracer import Experience, Tracer
from dlnode.torch._trace._watch import Moment, Watch
from dlnode.torch._tripwire import Tripwire

Values = Mapping[Variable, torch.Tensor]

_ELSEWHERE = (
    "Move that into the step, or let the batch bring it, as enumerate(batches) does. "
    "To do it only every n steps, train on itertools.islice(batches, n) at a time"
)


class Objects:
    """`fetch` returns the values after the batch whose result the loop has."""

    tracer: Tracer

    def __init__(self, experience: Experience, is_training: bool, fetch: Callable[[], Values]) -> None:
        self.experience, self.is_training, self.fetch = experience, is_training, fetch
        self.tripwire = Tripwire(self._on_use)
        self.is_loaded = False  # whether the tensors have the values that the body may see
        self._shown: tuple[Moment, frozenset[Variable]] | None = None  # to the body, with the variables that it lacks
        self._loaded: Values = {}
        self._touched: dict[Variable, None] = {}  # by the running code of the user
        self._guarded: Trace | None = None  # the latest trace whose tensors the tripwire has
        self._knows_aliases = False
        self._failure: BaseException | None = None  # that the next use of a tensor raises
        self._thread = threading.get_ident()
        self._is_reading = False

    def _arm(self) -> None:
        tracer = self.tracer
        if tracer.traces and tracer.traces[-1] is not self._guarded:
            self._guarded, variables = tracer.traces[-1], tracer.variables.all.values()
            self.tripwire.disarm()
            snapshots = self._guarded.before, self._guarded.after
            self.tripwire.add((x, v) for v in variables for each in snapshots if (x := v.tensor_in(each)) is not None)
        if self._guarded and not self._knows_aliases:
            self.tripwire.disarm()
            self.tripwire.find_aliases()
            self._knows_aliases = True
        self.tripwire.arm()

    def fail_on_use(self, failure: BaseException) -> None:
        """Keep the script from going on with a model that lacks some steps, after an error that had no caller."""
        self._failure = failure
        self.tripwire.arm()

    def _on_use(self, variable: Variable) -> None:
        if self._failure:
            self.tripwire.disarm()
            raise self._failure
        is_stale = self.is_training and variable in self.tracer.variables.written
        if is_stale and (self._is_reading or threading.get_ident() != self._thread):
            who = "the source of the batches" if self._is_reading else "another thread"
            cause = f"{who} uses {variable.path}, which the nodes are changing"
            raise TranslationError(f"{users_line().quoted}: {cause}. Use it in the step, or between two calls of train")
        if self._shown and is_stale:
            if variable.is_gradient and variable in self._shown[1]:
                parameter = variable.path.removesuffix(".grad")
                cause = f"the loop uses the gradient of {parameter}, which the nodes do not keep"
                raise TranslationError(f"{users_line().quoted}: {cause}. Use it in the step, which may return its norm")
            self.load_shown()
        self._touched[variable] = None

    # The user's code

    @contextlib.contextmanager
    def reading(self) -> Iterator[None]:
        """Surround the code of the source."""
        self._arm()
        self._is_reading = True
        try:
            yield
        finally:
            self._is_reading = False
        if changed := self._changed_tensors(self.tracer.snapshot):
            raise TranslationError(f"the source of the batches changes {changed[0]}. Let the batch bring that value")

    def show(self, moment: Moment, dropped: frozenset[Variable], present: Moment) -> None:
        """Prepare for the body of the loop."""
        moment.restore(present.watch)
        self._shown, self.is_loaded = (moment, dropped), False
        self._arm()

    def load_shown(self) -> None:
        """Give the tensors their values after the batch that the body has, unless they have these.

        The gradients that the nodes do not keep stay guarded, since the eager loop would show them.
        """
        if self._shown and not self.is_loaded:
            (moment, dropped), self._loaded = self._shown, self.fetch()
            gradients = {variable for variable in dropped if variable.is_gradient}
            self.load(self._loaded, moment.watch.snapshot, dropped, spared=gradients)
            self.tripwire.arm(gradients)
            self.is_loaded, self._knows_aliases = True, False

    def leave_loaded(self) -> None:
        """Let the tensors stay as a body has left them, which has used them and then left the loop."""
        assert self._shown, "a body has run"
        moment, dropped = self._shown
        for variable in dropped:
            if variable.is_gradient and variable.tensor_in(moment.watch.snapshot) is not None:
                self._remove(variable, moment.watch.snapshot)

    def require_unchanged(self) -> None:
        """Refuse changes that no tripwire notices, since they go through NumPy."""
        tracer, first = self.tracer, self.tracer.traces[0].before
        self.tripwire.disarm()
        constants = (variable for variable in tracer.read if variable not in tracer.variables.written)
        changed = [v.path for v in constants if _differs(v.tensor_in(tracer.snapshot), v.value)]
        changed += Watch(first, tracer.names, tracer.subject.lifted).changed_arrays() if first.progress else ()
        if changed:
            cause = f"{changed[0]} has changed during the call, but the nodes have computed with its first values"
            raise TranslationError(f"{users_line().quoted}: {cause}. Let the batch bring it")

    def end_body(self, present: Moment) -> None:
        """Return to the tracer's state. Raise TranslationError if the body has changed what the step reads."""
        assert self._shown, "a body has run"
        (moment, dropped), watch = self._shown, self._shown[0].watch
        numbers, changed = moment.changed_numbers(), self._changed_tensors(watch.snapshot)
        is_current = watch.is_current()
        if not is_current:
            _, described, replaced = self.tracer.changes(watch)
            removed = {variable.path for variable in dropped} if self.is_loaded else ()
            changed += (path for path in [*described, *replaced] if path not in removed)
        if numbers or changed:
            remedy = "Do that in the step, or where the batches are made" if numbers else _ELSEWHERE
            cause = f"the body of the loop changes {[*numbers, *changed][0]}, but the nodes have passed its batch"
            raise TranslationError(f"{users_line().quoted}: {cause}. {remedy}")
        self._shown, self._loaded = None, {}
        present.restore(watch if is_current else None)

    def _changed_tensors(self, snapshot: Snapshot) -> list[str]:
        """Return the paths of the variables that the user's code has written."""
        touched, self._touched = self._touched, {}
        is_loaded, dropped = self.is_loaded and self._shown, self._shown[1] if self._shown else ()
        variables = [v for v in (self.tracer.variables.all.values() if is_loaded else touched) if v not in dropped]
        if variables:
            self.tripwire.disarm()
        if not is_loaded:
            variables = [variable for variable in variables if variable not in self.tracer.variables.written]
        return [v.path for v in variables if _differs(v.tensor_in(snapshot), self._loaded.get(v, v.value))]

    # Loading

    def load(
        self, values: Values, snapshot: Snapshot, dropped: frozenset[Variable], spared: Container[Variable] = ()
    ) -> None:
        """Give each tensor that a trace has written its value, which by default is that before the running epoch."""
        self.tripwire.disarm()
        for variable in self.tracer.variables.written:
            tensor, value = variable.tensor_in(snapshot), values.get(variable, variable.value)
            if tensor is None or variable in spared:
                continue
            if variable not in dropped and value is not None:
                _assign(tensor, value)
            elif variable in dropped and (variable.is_gradient or variable in self.tracer.of_batches):
                self._remove(variable, snapshot)

    def _remove(self, variable: Variable, snapshot: Snapshot) -> None:
        place = snapshot.places[variable.path]
        require(place.is_assignable, f"the step leaves activations in {variable.path}. Remove that")
        place.set(None)
        if not variable.is_gradient:
            self.experience.warn_once(f"the nodes do not keep the activations in {variable.path}, which is None now")


def _differs(tensor: torch.Tensor | None, value: torch.Tensor | None) -> bool:
    if tensor is None or value is None:
        return False
    tensor = tensor.detach().cpu()
    if torch.equal(tensor, value):
        return False
    return not torch.allclose(tensor, value.to(tensor.dtype), 0, 0, equal_nan=True)


def _assign(tensor: torch.Tensor, value: torch.Tensor) -> None:
    """Write in place, so that all aliases get the value."""
    if 0 in tensor.stride() or tensor.is_inference():
        tensor.data = value.to(tensor.device, tensor.dtype, copy=True)
    else:
        tensor.detach().copy_(value)
