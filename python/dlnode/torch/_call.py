"""One call of `train` or `evaluate`: feeds its batches to the nodes, and yields their results in order.

    source ─► tracer ─► updates ─► feed ─► nodes ─► results ─► the body of the loop

All of the user's code runs on the caller's thread. The lead of the source over the body depends only on the batches,
and never on timing. So their draws of random numbers interleave in the same way on any nodes.
"""

import collections
import hashlib
import math
from collections.abc import Callable, Generator, Iterable, Iterator
from typing import Any

import numpy as np

from dlnode._data._pace import Pace, Remedies
from dlnode._graph._state import WEIGHT_ROLES
from dlnode._json import Json
from dlnode._messages import say
from dlnode._refusals import TranslationError
from dlnode._run._child import ProgramError
from dlnode.torch._cuda._cards import Cards
from dlnode.torch._jobs import Demand, Jobs, digests_of
from dlnode.torch._nodes import Nodes
from dlnode.torch._objects import Objects, Values
from dlnode.torch._trace._code import users_line
from dlnode.torch._trace._recording import FAILED_GUARD
from dlnode.torch._trace._steps import Variable
from dlnode.torch._trace._tracer import Experience, Tracer
from dlnode.torch._trace._watch import Moment
from dlnode.torch._updates import Update, Updates

_PLANNED = 16  # the batches whose steps are traced before the nodes get any
_MOST_AHEAD = 128  # batches that the nodes have got, and whose results the loop has not
_AHEAD_BYTES = 512 << 20
_LEAST_AHEAD = 3  # updates

_NOT_FINITE = "is not finite"  # in the program's error for a gradient

_REMEDIES = Remedies(
    "Read in parallel (num_workers= of a DataLoader), or cache what is not random",
    "scale them in the step",
    "speed up the body of the loop",
)


class Call:
    def __init__(
        self,
        jobs: Jobs,
        experience: Experience,
        step: Callable[[Any], Any],
        source: Iterable[Any],
        axis: int,
        is_training: bool,
    ) -> None:
        self.jobs, self.experience, self.source, self.is_training = jobs, experience, source, is_training
        self.objects = Objects(experience, is_training, self._recompute)
        cards = Cards() if jobs.options.device else None
        self.tracer = self.objects.tracer = Tracer(step, jobs.pooling, experience, self.objects.tripwire.disarm, cards)
        self.updates = Updates(self.tracer, source, axis, is_training, self.objects.reading)
        self.model_sha256 = ""  # once a training call has ended
        self.is_done = False  # whether the user's objects are their own again

        self._nodes: Nodes | None = None  # of the running epoch
        self._written: list[Variable] = []  # by that epoch
        self._first = 0  # the number of its first batch within the call
        self._shown: Update | None = None  # the latest of that epoch whose results the loop has got
        self._start: tuple[Moment, frozenset[Variable]] | None = None  # before it, if another has preceded it
        self._yielded = 0
        self._is_in_body = False

    def results(self) -> Generator[Any]:
        self.updates.reminder.start()
        try:
            while planned := self.updates.peek(-(-_PLANNED // self.jobs.options.machines)):
                if isinstance(self.updates.error, TranslationError) and not self._start:
                    break  # so that nothing is trained
                yield from self._epoch(Demand(planned, self.is_training))
            if self.updates.error:
                raise self.updates.error
        except ProgramError as error:
            self.abandon(has_failed=True)
            if line := next((line for line in str(error).splitlines() if FAILED_GUARD in line), None):
                raise TranslationError(f"{line}. The model has the state before that batch") from None
            if _NOT_FINITE in str(error) and (conditions := self._conditions()):
                text = f"{error}. The nodes skip no batch, even if the step would because of {' or '.join(conditions)}"
                raise ProgramError(text, error.returncode) from None
            raise
        except GeneratorExit:  # the cluster abandons the call, where it can report an error
            raise
        except BaseException:
            self.abandon(has_failed=True)
            raise
        self._release()

    def _conditions(self) -> list[str]:
        """Return the lines in which the step tests the values of tensors. A NaN ends the run before they are tested."""
        messages = (message for trace in self.tracer.traces for message in trace.violations if FAILED_GUARD in message)
        return list(dict.fromkeys(message.removesuffix(f": {FAILED_GUARD}") for message in messages))

    # An epoch

    def _epoch(self, demand: Demand) -> Generator[Any]:
        """Yield the results of the next updates, as far as one run can compute them."""
        if not self.is_training:
            self._require_no_changes(demand.first)
        nodes = self._nodes = self.jobs.nodes_for(demand, self.updates.seed)
        nodes.on_progress = _Reading(self, nodes).advise
        self._written = [variable for variable in demand.variables if variable in demand.written]
        self._first, self._shown = demand.first.first, None
        pending: collections.deque[Update] = collections.deque()
        has_sent_all = False
        while True:
            lead = self._lead(pending[0] if pending else self.updates.peek(1)[0], nodes.shown)
            while not pending and nodes.is_full:
                nodes.wait()
            while not has_sent_all and len(pending) < lead and not (pending and nodes.is_full):
                update = self.updates.pop()
                following = self.updates.peek(1)
                has_sent_all = not following or not demand.covers(following[0])
                if not self.is_training:
                    self._require_no_changes(update)
                nodes.send(update, has_sent_all, self.updates.seed)
                pending.append(update)
            self.updates.peek(max(0, lead - len(pending)) + 1)  # also those that a full disk has held back
            update = pending.popleft()
            results = self._results_of(nodes, update)
            self._shown, nodes.shown = update, self._end_of(update)
            is_last = has_sent_all and not pending
            if is_last:
                self._end_epoch(nodes, demand, update)
            for number, result in enumerate(results, 1):
                yield from self._show(result, update, is_final=is_last and number == len(results))
            if is_last:
                return

    def _lead(self, update: Update, shown: int) -> int:
        """Return how many updates the nodes get before the loop has the results of the next one."""
        by_batches = min(_PLANNED + shown, _MOST_AHEAD) / self.jobs.options.machines
        return max(_LEAST_AHEAD, math.ceil(min(by_batches, _AHEAD_BYTES / max(1, update.bytes))))

    def _end_of(self, update: Update) -> int:
        return update.first + len(update.batches) - self._first

    def _require_no_changes(self, update: Update) -> None:
        for taken in update.batches:
            if changed := taken.trace.lasting_writes:
                remedy = "Use train" if taken.trace.optimizers else "Return what it counts, and call model.eval() first"
                cause = f"evaluate takes a step that changes nothing, but this one changes {changed[0].path}"
                raise TranslationError(f"{users_line().quoted}: {cause}. {remedy}")

    def _results_of(self, nodes: Nodes, update: Update) -> list[Any]:
        values, form = nodes.values(self._end_of(update)), nodes.form
        rows = np.array(values).reshape(-1, form.room)
        own = rows[: form.pooled] * len(update.batches)  # the nodes have divided them
        return [taken.trace.result(taken.batch, own[row], rows[-1]) for row, taken in enumerate(update.batches)]

    def _end_epoch(self, nodes: Nodes, demand: Demand, update: Update) -> None:
        try:
            self.objects.require_unchanged()
        except TranslationError:
            self._shown = None  # so that none of the epoch's steps counts
            raise
        for variable, value in nodes.last_state(self._written).items():
            variable.value = value
        digests = demand.digests | digests_of(self._written)
        for variable, index in nodes.layout.places.items():
            nodes.digests[index] = digests.get(variable)
        if self.is_training:
            weights = sorted((v.path, digest) for v, digest in digests.items() if v.role in WEIGHT_ROLES)
            self.model_sha256 = hashlib.sha256("".join(digest for _, digest in weights).encode()).hexdigest()
        self._nodes, self._shown, self._start = None, None, (update.batches[-1].moment, update.dropped)

    # The body of the loop

    def _show(self, result: Any, update: Update, is_final: bool) -> Iterator[Any]:
        moment, present = update.batches[-1].moment, self.tracer.moment()
        if is_final and not self.updates.peek(1):  # the call ends here, even if the loop asks for no further result
            if self.updates.error:
                moment.restore()
            self.objects.load({}, moment.watch.snapshot, update.dropped)
            self._release()
            yield result
            return
        self.objects.show(moment, update.dropped, present)
        self._is_in_body, self._yielded = True, self._yielded + 1
        with self.updates.seeds.in_body():
            yield result
        self.objects.end_body(present)
        self._is_in_body = False

    def _recompute(self) -> Values:
        """Return the values after the update whose results the loop has."""
        nodes, update = self._nodes, self._shown
        if not nodes or not update or not self._written:
            return {}
        end = self._end_of(update)
        if not nodes.has_state_after(end):
            if not self.is_done:  # otherwise the loop may have been left by an error, after which the call can resume
                nodes.journal.end()
            remedy = "Run the script again, which then restarts this call"
            raise TranslationError(f"the loop needs the model of a batch that the resumed call has passed. {remedy}")
        if not self.is_done:
            nodes.journal.end()  # a restart would have to compute all steps again too
            remedy = "It is faster to train on itertools.islice(batches, n) at a time, and to use the model in between"
            cause = "the loop uses the model, so this machine repeats the steps of the nodes"
            self.experience.warn_once(f"{cause}. {remedy}")
        return nodes.state_after(end, self._written)

    # The end

    def _release(self) -> None:
        self.is_done = True
        self.objects.tripwire.disarm()
        self.updates.reminder.close()

    def abandon(self, has_failed: bool = False) -> None:
        """Give the user's objects the state after the last result that the loop has got, and stop the nodes.

        If a resumed call has passed that state, they get the one before the call. That is an error, unless the call
        has failed with another one.
        """
        if self.is_done:
            return
        self._release()
        nodes, update = self._nodes, self._shown
        if has_failed and nodes and update and not nodes.has_state_after(self._end_of(update)):
            update = None
        try:
            if self._is_in_body and self.objects.is_loaded:
                self.objects.leave_loaded()
            else:
                self._return_to(update)
        except BaseException:
            self._return_to(None)
            say(f"the model has the state before batch {self._first} of the call")
            raise
        finally:
            if nodes:
                nodes.stop()
        if self._is_in_body and isinstance(self.source, Iterator) and self.updates.count > self._yielded:
            self.experience.warn_once("the loop was left early, so its iterator lacks the batches that were read ahead")

    def _return_to(self, update: Update | None) -> None:
        """Return to the state after an update of the running epoch, or else to that before the epoch."""
        if update:
            if self._nodes:
                self._nodes.states.keep_checkpoint(self._nodes.journal.first_step + self._end_of(update))
                self._nodes.stop()
            values, moment, dropped = self._recompute(), update.batches[-1].moment, update.dropped
        else:
            values, (moment, dropped) = {}, self._start or (self.tracer.first_moment, frozenset())
        if not self._is_in_body or not update and self._shown:  # a body keeps its own changes
            moment.restore()
        self.objects.load(values, moment.watch.snapshot, dropped)


class _Reading:
    """How fast Python supplies the batches, as `Pace` needs it."""

    has_been_full = False
    last_step: int | None = None

    def __init__(self, call: Call, nodes: Nodes) -> None:
        self.call, self.nodes = call, nodes
        self.samples, self.seconds, self.tracing_seconds = 0, 0.0, 0.0
        self.pace = Pace(self, call.jobs.options.placement.is_remote, _REMEDIES)

    @property
    def programs(self) -> list[Any]:
        return self.call.tracer.traces

    @property
    def has_lacked_space(self) -> bool:
        return self.nodes.writer.disk.has_been_full

    def advise(self, report: Json) -> None:
        updates = self.call.updates
        self.samples, self.seconds, self.tracing_seconds = updates.samples, updates.seconds, self.call.tracer.seconds
        if not self.call.experience.has_advised and (text := self.pace.advice(report, self.nodes.journal.first_step)):
            self.call.experience.has_advised = True
            say(text)
