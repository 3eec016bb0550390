"""One call of `train` or `evaluate`: feeds its batches to the nodes, and yields their results in order.

    source ─► tracer ─► updates ─► feed ─► nodes ─► results ─► the body of the loop

All of the user's code runs on the caller's thread. The lead of the source over the body depends only on the batches,
and never on timing. So their draws of random numbers interleave in the same way on any nodes.
"""

import collections
import contextlib
import math
from collections.abc import Callable, Collection, Generator, Iterable, Iterator
from typing import Any, NamedTuple

from dlnode._data._blocks import Writer
from dlnode._data._pace import Pace, Remedies
from dlnode._json import Json
from dlnode._messages import say
from dlnode._refusals import TranslationError
from dlnode._run._child import ProgramError
from dlnode.torch._cuda._cards import Cards
from dlnode.torch._jobs import Demand, Jobs
from dlnode.torch._lost import Lost
from dlnode.torch._nodes import Nodes
from dlnode.torch._objects import Objects, Shown, Values
from dlnode.torch._runs._hashes import ModelHash
from dlnode.torch._source import Source
from dlnode.torch._trace import _audit, _results
from dlnode.torch._trace._code import users_line
from dlnode.torch._trace._conditions import FAILED_GUARD
from dlnode.torch._trace._experience import Experience
from dlnode.torch._trace._steps import Variable
from dlnode.torch._trace._tracer import Position, Taken, Tracer
from dlnode.torch._turns import undisturbed, uninterrupted
from dlnode.torch._updates import Update, Updates

_PLANNED = 16  # the batches whose steps are traced before the nodes get any
_MOST_AHEAD = 128  # batches that the nodes have got, and whose results the loop has not
_AHEAD_BYTES = 512 << 20
_LEAST_AHEAD = 3  # updates

_REMEDIES = Remedies(
    "Read in parallel (num_workers= of a DataLoader), or cache what is not random",
    "scale them in the step",
    "speed up the body of the loop",
)


class _Point(NamedTuple):
    """A place between two updates, to which a call can return."""

    batches: int  # before it
    position: Position
    lacking: frozenset[Variable]

    @staticmethod
    def after(update: Update) -> _Point:
        return _Point(update.end, update.batches[-1].end, update.lacking)

    @property
    def shown(self) -> Shown:
        return Shown(self.position.moment, self.lacking, self.position.counters)


class Call:
    def __init__(
        self,
        jobs: Jobs,
        experience: Experience,
        step: Callable[[Any], Any],
        batches: Iterable[Any],
        axis: int,
        is_training: bool,
    ) -> None:
        self.jobs, self.experience, self.is_training = jobs, experience, is_training
        self.objects = Objects(is_training, self._recompute, self._set_free)
        cards = Cards() if jobs.options.device else None
        self.tracer = self.objects.tracer = Tracer(step, jobs.pooling, experience, self.objects.unguarded, cards)
        self.tracer.variables.on_read, self.tracer.variables.load = jobs.deferral.note_read, jobs.deferral.give_up
        self.on_release: Callable[[], None] = lambda: None  # guards the tensors that lag, before any other code runs
        self.source = Source(batches, axis, self.tracer, self.objects.reading)
        self._lost = [path for path, tensor in self.tracer.snapshot.tensors.items() if isinstance(tensor, Lost)]
        self.updates = Updates(self.tracer, self.source, is_training, self._lost)
        self.model_hash: ModelHash | None = None  # once a training call has ended
        self.taken: Taken | None = None  # the batch of the last result
        self.is_done = False  # whether the user's objects are their own again

        self._nodes: Nodes | None = None  # of the running epoch
        self._written: list[Variable] = []  # by that epoch
        self._first = 0  # the number of its first batch within the call
        self._pending: collections.deque[Update] = collections.deque()  # that the nodes have, and the loop has not
        self._base = _Point(0, Position(self.tracer.first_moment, {}), frozenset())  # whose values the variables have
        self._last = self._base  # after the last result
        self._audited = self._base  # up to which the step is known to have read nothing that has changed unseen
        self._passed: collections.deque[_Point] = collections.deque()  # from the checkpoint on that the nodes keep
        self._unaudited: list[Taken] = []

    def results(self) -> Generator[Any]:
        self.objects.turns.watch_signals()
        self.objects.turns.take()
        try:
            self.source.open()
            while planned := self.updates.peek(-(-_PLANNED // self.jobs.options.machines)):
                if isinstance(self.updates.error, TranslationError) and not self._last.batches:
                    break  # so that nothing is trained
                yield from self._epoch(Demand(planned, self.is_training))
            self._finish()
            self.source.pass_end()
            if self.updates.error:
                raise self.updates.error
        except GeneratorExit:  # the cluster abandons the call, where it can report an error
            raise
        except BaseException:
            self.abandon(has_failed=True)
            raise

    # An epoch

    def _epoch(self, demand: Demand) -> Generator[Any]:
        """Yield the results of the next updates, as far as one run can compute them."""
        self.model_hash = None  # it keeps the weights of the previous epoch
        self._require_no_changes(demand.first)
        self.tracer.attempts.collect(self.tracer.snapshot)
        nodes = self._nodes = self.jobs.nodes_for(demand, self.updates.seed)
        nodes.on_progress = _Reading(self, nodes).advise
        self._written = [variable for variable in demand.variables if variable in demand.written]
        nodes.may_keep_state = self.is_training and self.jobs.deferral.considers(nodes, self._written)
        self._first, self._audited = demand.first.first, self._last
        self._passed.clear()
        has_sent_all = False
        while True:
            has_sent_all = has_sent_all or self._feed(nodes, demand)
            if not self._pending:  # only an error leaves an epoch open, so that a restarted script can continue it
                self._audit_epoch()
                self._cut()
                return
            try:
                results = self._results_of(nodes, self._pending[0])
            except ProgramError as error:
                self._take_other_branch(error)
                return
            update = self._pending[0]
            is_last = has_sent_all and len(self._pending) == 1
            if is_last:
                self._audit_epoch()
            self._pass(nodes, self._pending.popleft())
            if is_last:
                self._end_epoch(nodes, demand)
            for number, result in enumerate(results, 1):
                self.taken = update.batches[number - 1]
                yield from self._show(result, is_final=is_last and number == len(results))
            if is_last or self.source.is_in_step and self._end_in_step(nodes, demand, update):
                return
            self._audit_if_due(nodes)

    def _feed(self, nodes: Nodes, demand: Demand) -> bool:
        """Give the nodes the updates that are due. Report whether one of these has ended their epoch."""
        updates, pending, is_in_step = self.updates, self._pending, self.source.is_in_step
        if not pending and not updates.peek(1):
            return False
        lead = 1 if is_in_step else self._lead(pending[0] if pending else updates.peek(1)[0], nodes.shown)
        while not pending and nodes.is_full:
            with self._waiting():
                nodes.wait()
        is_last = False
        while not is_last and len(pending) < lead and not (pending and nodes.is_full) and updates.peek(1):
            update = updates.pop()
            if update.is_cut:
                is_last = True
            elif not is_in_step:
                following = updates.peek(1)
                is_last = not demand.covers(following[0]) if following else not updates.error
            self._require_no_changes(update)
            nodes.send(update, is_last, updates.seed)
            pending.append(update)
        if not is_in_step:
            updates.peek(max(0, lead - len(pending)) + 1)  # also those that a full disk has held back
        return is_last

    def _lead(self, update: Update, shown: int) -> int:
        """Return how many updates the nodes get before the loop has the results of the next one."""
        by_batches = min(_PLANNED + shown, _MOST_AHEAD) / self.jobs.options.machines
        return max(_LEAST_AHEAD, math.ceil(min(by_batches, _AHEAD_BYTES / max(1, update.bytes))))

    def _waiting(self) -> Any:
        self.objects.arm()
        return self.objects.turns.waiting()

    def _require_no_changes(self, update: Update) -> None:
        for taken in () if self.is_training else update.batches:
            if changed := taken.trace.lasting_writes:
                remedy = "Use train" if taken.trace.optimizers else "Return what it counts, and call model.eval() first"
                cause = f"evaluate takes a step that changes nothing, but this one changes {changed[0].path}"
                raise TranslationError(f"{users_line().quoted}: {cause}. {remedy}")

    def _results_of(self, nodes: Nodes, update: Update) -> list[Any]:
        with self._waiting():
            reported = nodes.values(update.end - self._first)
        logged = _results.unpack([taken.trace.logged for taken in update.batches], reported, nodes.form.pooled)
        return [taken.trace.result(taken.batch, vectors) for taken, vectors in zip(update.batches, logged)]

    def _pass(self, nodes: Nodes, update: Update) -> None:
        """Note that the loop gets the results of an update."""
        self._last, nodes.shown = _Point.after(update), update.end - self._first
        self.source.confirm(len(update.batches))
        for taken in update.batches:
            taken.trace.copy_numbers()
        self.experience.results += len(update.batches)
        if update.first or update.batches[0].trace.structure in self.experience.trusted:  # or it serves no other batch
            self._unaudited = _audit.oldest_of_each_kind(self.tracer, [*self._unaudited, *update.batches])
        self._passed.append(self._last)
        while self._passed and not nodes.has_state_after(self._passed[0].batches - self._first):
            self._passed.popleft()

    def _end_in_step(self, nodes: Nodes, demand: Demand, update: Update) -> bool:
        """Read the next batch. If the running epoch cannot take one, end that by an idle step, and report so."""
        following = self.updates.peek(1)
        if demand.covers(following[0]) if following else self.updates.error:
            return False
        self._audit_epoch()
        nodes.send(idle := update.idle(), True, self.updates.seed)
        with self._waiting():
            nodes.values(idle.end - self._first)
        self._end_epoch(nodes, demand)
        return True

    def _end_epoch(self, nodes: Nodes, demand: Demand) -> None:
        self.objects.arm()
        self.tracer.attempts.collect(self.tracer.snapshot)
        deferral, counters = self.jobs.deferral, self._last.position.counters
        is_final = nodes.may_keep_state and not self.updates.peek(1) and not self.updates.error
        known = counters if self.tracer.counts_exactly else {}
        if is_final and deferral.allows(nodes, self._written, known, self.tracer.snapshot):
            with uninterrupted():
                ended = deferral.leave(nodes, self._written, known)
        else:
            ended = nodes.last_state(self._written)
        self.jobs.lineage.note(ended, nodes.names_of(self._written))
        digests = demand.digests | ended
        for variable, index in nodes.layout.places.items():
            nodes.digests[index] = digests.get(variable)
        self.model_hash, nodes.model_hash = nodes.model_hash, None
        self._nodes, self._base = None, self._last

    def _cut(self) -> None:
        """End the running epoch at the last result, and stop its nodes."""
        nodes, self.model_hash = self._nodes, None
        assert nodes, "an epoch is running"
        self._pending.clear()
        if self._last is not self._base:
            nodes.states.keep_checkpoint(nodes.journal.first_step + self._last.batches - self._first)
        nodes.stop()
        self._rebase(nodes, self._last)
        self._nodes = None

    def _rebase(self, nodes: Nodes, point: _Point) -> None:
        """Give the variables their values at a point of the running epoch."""
        if point is not self._base:
            self.tracer.attempts.collect(self.tracer.snapshot)
            for variable, value in self._state_at(nodes, point).items():
                variable.value = value
            self._base = point

    def _take_other_branch(self, error: ProgramError) -> None:
        """Return to the state before the update at which the nodes have failed, and trace it with the true values."""
        update = self._pending[0]
        if not any(FAILED_GUARD in message for taken in update.batches for message in taken.trace.violations):
            raise error
        self.updates.branches.note_failure(update.first, update.batches, error)
        self._cut()
        self.tracer.show(self._last.position.moment)
        self.objects.load({}, self._last.shown)
        position = self._last.position if self._last.batches else update.batches[0].start
        self.updates.rewind(position, self._last.batches, self._last.lacking)

    # Changes that no watch has seen

    def _audit_if_due(self, nodes: Nodes) -> None:
        experience = self.experience
        if experience.results >= experience.next_audit:
            experience.next_audit = 2 * experience.results
            self._audit(calls_plainly=True)
            if self._passed:  # the nodes may drop the audited state before the next audit, so this one stands in
                checkpoint = self._passed[0]
                if not nodes.has_state_after(checkpoint.batches - self._first - 1):
                    nodes.states.end_process()  # it may have passed that state
                    self._rebase(nodes, checkpoint)

    def _audit_epoch(self) -> None:
        """The last chance to undo steps of the running epoch."""
        try:
            self.objects.require_unchanged()
        except TranslationError:
            self._last = self._base  # so that none of the epoch's steps counts
            raise
        if self.source.sharing and self.source.sharing.has_users_code and self._last.batches:
            self._audit()
        self.tracer.keep_traces()

    def _audit(self, calls_plainly: bool = False) -> None:
        upcoming = self._pending[0].batches if self._pending else []
        try:
            _audit.audit(self.tracer, _audit.oldest_of_each_kind(self.tracer, [*self._unaudited, *upcoming]), calls_plainly)
        except TranslationError as error:
            is_kept = self._nodes and self._nodes.has_state_after(self._audited.batches - self._first)
            self._last = self._audited if is_kept and self._audited.batches > self._base.batches else self._base
            undone = f"The model has the state before batch {self._last.batches} of the call"
            raise TranslationError(*error.parts, *[undone] * self.is_training) from None
        self._audited, self._unaudited = self._last, []

    def _set_free(self, paths: Collection[str]) -> bool:
        ahead = (taken for update in (*self._pending, *self.updates.ready) for taken in update.batches)
        return _audit.set_free(self.tracer, paths, [*self._unaudited, *ahead, *self.tracer.latest_taken])

    # The body of the loop

    def _show(self, result: Any, is_final: bool) -> Iterator[Any]:
        if is_final and not self.updates.peek(1):  # the call ends here, even if the loop asks for no further result
            self._finish()
            yield result
            return
        present = self.tracer.moment()
        self.objects.begin_body(self._last.shown, present)
        with self.source.in_body(), self.updates.seeds.in_body(), self.objects.turns.given():
            yield result
        self.objects.turns.watch_signals()
        self.objects.end_body(present)

    def _recompute(self) -> Values:
        """Return the values after the last result."""
        nodes = self._nodes
        if not nodes or self._last is self._base or not self._written:
            return {}
        self.jobs.deferral.give_up()
        nodes.journal.end()  # a restart would have to compute all steps again too
        if nodes.has_state_after(self._last.batches - self._first):
            remedy = "It is faster to train on itertools.islice(batches, n) at a time, and to use the model in between"
            remedy = getattr(self.tracer.subject.step, "advice", remedy)  # the step of a framework has its own
            cause = "the loop uses the model, so this machine repeats the steps of the nodes"
            self.experience.warn_once(f"{cause}. {remedy}")
        return self._state_at(nodes, self._last)

    def _state_at(self, nodes: Nodes, point: _Point) -> Values:
        if not self._written:
            return {}
        if not nodes.has_state_after(point.batches - self._first):
            remedy = "Run the script again, which then restarts this call"
            raise TranslationError(f"the loop needs the model of a batch that the resumed call has passed. {remedy}")
        return nodes.state_after(point.batches - self._first, self._written)

    # The end

    def _finish(self) -> None:
        """Give the user's objects the state that the variables have, and let go of them."""
        if self.is_done:
            return
        objects, shown = self.objects, self._base.shown
        is_as_shown = objects.is_in_body and objects.last.moment is shown.moment  # a body keeps its own changes
        if not is_as_shown:
            self.tracer.show(shown.moment)
        try:
            with undisturbed() if self.jobs.deferral else contextlib.nullcontext():
                if not (is_as_shown and objects.is_loaded):
                    objects.load({}, shown)
                objects.release(shown, () if self._base.batches else self._lost)
                self.is_done = True
                if self.jobs.deferral:
                    self.on_release()
        finally:
            if self.is_done:
                self.source.close()
                objects.turns.end()

    def abandon(self, has_failed: bool = False) -> None:
        """Give the user's objects the state after the last result that the loop has got, and stop the nodes.

        If a resumed call has passed that state, they get an earlier one. That is an error, unless the call has failed
        with another one.
        """
        if self.is_done:
            return
        nodes, objects = self._nodes, self.objects
        objects.turns.take()
        try:
            if objects.is_in_body and objects.is_loaded and objects.last.moment is self._last.position.moment:
                self._base = self._last
            elif nodes and (not has_failed or nodes.has_state_after(self._last.batches - self._first)):
                self._cut()
        except BaseException:
            say(f"the model has the state before batch {self._base.batches} of the call")
            raise
        finally:
            try:
                self._finish()
            finally:
                if nodes:
                    nodes.stop()


class _Reading:
    """How fast Python supplies the batches, as `Pace` needs it."""

    has_been_full = False
    last_step: int | None = None

    def __init__(self, call: Call, nodes: Nodes) -> None:
        self.call, self.nodes = call, nodes
        self.samples, self.seconds, self.tracing_seconds = 0, 0.0, 0.0
        self.pace = Pace(self, call.jobs.options.placement.is_remote, _REMEDIES)

    @property
    def programs(self) -> set[Any]:
        return self.call.tracer.forms

    @property
    def writer(self) -> Writer:
        return self.nodes.writer

    @property
    def has_lacked_space(self) -> bool:
        return self.nodes.writer.disk.has_been_full

    def advise(self, report: Json) -> None:
        updates = self.call.updates
        self.samples, self.seconds, self.tracing_seconds = updates.samples, updates.seconds, self.call.tracer.seconds
        if not self.call.experience.has_advised and (text := self.pace.advice(report, self.nodes.journal.first_step)):
            self.call.experience.has_advised = True
            say(text)
