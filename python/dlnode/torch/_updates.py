"""Takes the batches of a call ahead of the nodes, and groups them into updates."""

import collections
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from dlnode._refusals import TranslationError, require
from dlnode.torch import _lost
from dlnode.torch._sharing import IN_PIECES, Sharing
from dlnode.torch._source import Source
from dlnode.torch._trace._batches import Batch
from dlnode.torch._trace._branches import Branches
from dlnode.torch._trace._code import line_of, users_line
from dlnode.torch._trace._generators import Seeds
from dlnode.torch._trace._rows import Rows
from dlnode.torch._trace._steps import Step, Trace, Variable
from dlnode.torch._trace._tracer import Position, Taken, Tracer


@dataclass
class Update:
    """The batches that the nodes take from one state: one, or several with `machines=`."""

    batches: list[Taken]
    first: int  # the number of its first batch within the call
    dropped: frozenset[Variable] = frozenset()  # that its steps write, and that the nodes need not keep
    lacking: frozenset[Variable] = frozenset()  # those, and earlier ones that no step has replaced since
    is_cut: bool = False  # whether it has ended early within its call, which it can only as the last of an epoch

    @property
    def steps(self) -> list[Step]:
        return [taken.trace.step(self.dropped) for taken in self.batches]

    @property
    def bytes(self) -> int:
        """Those of its batches and of their results."""
        fed = sum(tensor.nbytes for taken in self.batches for tensor in taken.batch.tensors)
        return fed + sum(taken.trace.result_bytes for taken in self.batches)

    @property
    def end(self) -> int:
        return self.first + len(self.batches)

    def idle(self) -> Update:
        """Return one that follows this one, and does nothing."""
        last = self.batches[-1]
        taken = Taken(last.batch, last.trace.idle(), [], last.end, last.end)
        return Update([taken], self.end, frozenset(), self.lacking)


class Updates:
    """An error of the source or of a trace ends the updates, and waits in `error` until those before it are done.

    `lost` has the paths of the tensors that earlier calls have dropped.
    """

    def __init__(self, tracer: Tracer, source: Source, is_training: bool, lost: Iterable[str]) -> None:
        self.tracer, self.source, self.is_training = tracer, source, is_training
        self.branches, self.seeds = Branches(tracer), Seeds()
        self._taker = self._new_taker()
        self.error: Exception | None = None
        self.count = 0  # of the batches that were taken
        self.samples, self.seconds = 0, 0.0  # in these, and the time for them without that of the traces
        self._lacking: frozenset[Variable] = frozenset()
        self._lost = set(lost)
        self._ready: collections.deque[Update] = collections.deque()
        self._complete = self._with_dropped(self._grouped())

    @property
    def seed(self) -> int | None:
        """That of the call, once a step has drawn from the global generator."""
        return self.seeds.of_call

    @property
    def ready(self) -> list[Update]:
        return list(self._ready)

    def peek(self, count: int) -> list[Update]:
        """Return the next updates. There are fewer only at the end, and if the source is read in step with the loop."""
        while len(self._ready) < count and not (self._ready and self.source.is_in_step):
            if not (update := next(self._complete, None)):
                break
            self._ready.append(update)
        return list(self._ready)[:count]

    def pop(self) -> Update:
        return self._ready.popleft()

    def rewind(self, position: Position, count: int, lacking: frozenset[Variable]) -> None:
        """Take all batches again from the first one whose result the loop has not got."""
        self.tracer.rewind(position)
        self._taker = self._new_taker()
        self.source.rewind()
        self.error, self.count, self._lacking = None, count, lacking
        self._ready.clear()
        self._complete = self._with_dropped(self._grouped())

    def _new_taker(self) -> Tracer | Rows:
        pooling = self.tracer.subject.pooling
        return Rows(self.tracer, pooling.batches) if pooling else self.tracer

    def _with_dropped(self, updates: Iterator[Update]) -> Iterator[Update]:
        """Only the next update shows which of the gradients and activations that one leaves will be read."""
        update, known = next(updates, None), None
        dropped = lacking = frozenset[Variable]()
        while update:
            following = None if self.source.is_in_step else next(updates, None)
            traces, after = {taken.trace for taken in update.batches}, following.batches[0].trace if following else None
            facts = traces, after, self.tracer.traces[-1], self._lacking, len(self._lost)
            if facts != known:  # most updates are like the one before
                try:
                    (dropped, lacking), known = self._dropped(traces, after), facts
                except TranslationError as error:
                    self.error = error
                    return
            update.dropped, update.lacking, self._lacking = dropped, lacking, lacking
            yield update
            update = next(updates, None) if self.source.is_in_step else following

    def _dropped(self, traces: set[Trace], following: Trace | None) -> tuple[frozenset[Variable], frozenset[Variable]]:
        """Return those of an update with some traces, and all variables that lack their values after it."""
        unknown = frozenset(variable for trace in traces for variable in trace.reads if self._lacks(variable))
        replaced = {variable for trace in traces for variable in (*trace.writes, *trace.overwritten)} - unknown
        if missing := [v.path for trace in traces if unknown for v in trace.step(unknown).reads if v in unknown]:
            cause = f"the step uses {_lost.describe(missing[0])} of an earlier batch, which the nodes do not keep"
            line = line_of("", [], self.tracer.subject.step)
            raise TranslationError(f"{line}: {cause}. Reset that first, as zero_grad does")
        self._lost.difference_update(variable.path for variable in replaced)
        if not self.is_training:
            dropped = set().union(*(trace.writes for trace in traces))
        else:
            consumed = set().union(*(trace.consumed for trace in traces))
            unread = (self._without_unused_gradients(self.tracer.overwritten) | consumed) - self.tracer.read
            dropped = set().union(*(trace.disposable for trace in traces))
            dropped &= following.overwritten | unread if following else unread
        own = unknown.union(dropped)  # a step may add to what is lost, if it uses the sum for nothing
        return own, own | self._lacking - replaced

    def _lacks(self, variable: Variable) -> bool:
        return self.is_training and variable in self._lacking or variable.path in self._lost

    def _without_unused_gradients(self, variables: set[Variable]) -> set[Variable]:
        """If no step changes a parameter, then the code after the call may need its gradient for that."""
        used = {f"{variable.path}.grad" for variable in self.tracer.variables.written}
        return {variable for variable in variables if not variable.is_gradient or variable.path in used}

    def _grouped(self) -> Iterator[Update]:
        pooling = self.tracer.subject.pooling
        batches: list[Taken] = []
        try:
            for taken in self._taken():
                if batches and not taken.row:
                    yield Update(batches, self.count - len(batches), is_cut=True)
                    batches = []
                batches.append(taken)
                self.count += 1
                if not pooling or len(batches) == pooling.batches:
                    yield Update(batches, self.count - len(batches))
                    batches = []
        except Exception as error:
            self.error = error
            return  # an error leaves no short update
        if batches:
            yield Update(batches, self.count - len(batches))

    def _taken(self) -> Iterator[Taken]:
        tracer, source = self.tracer, self.source
        while True:
            began, traced = time.monotonic(), tracer.seconds
            batch, error, *_ = source.next()
            if error:
                raise error
            if not batch:
                return
            taken = self._take(batch)
            if not source.sharing:
                self._choose_lead(source.find_sharing())
            self.samples += taken.trace.samples
            self.seconds += time.monotonic() - began - (tracer.seconds - traced)
            yield taken

    def _take(self, batch: Batch) -> Taken:
        tracer = self.tracer
        taken = self._taker.take(batch, self.branches.outcomes_for(self.count, self.source.upcoming))
        if taken.trace.changed_tensors:
            self._require_new(batch, taken.trace.changed_tensors)
        if self._lost and not self.count:
            self._shrink_replaced(taken.trace)
        taken.batch.keys = self.seeds.take(taken.trace.generators, self.count, tracer.snapshot.places)
        return taken

    def _shrink_replaced(self, trace: Trace) -> None:
        for variable in trace.overwritten:
            tensor = variable.tensor_in(trace.before)
            if isinstance(tensor, _lost.Lost) and tensor is not variable.tensor_in(trace.after):
                _lost.shrink(tensor)

    def _require_new(self, batch: Batch, changed: list[int]) -> None:
        """The nodes write to a copy, so a source that gives the same tensor again would lack that write."""
        seen = self.tracer.experience.written_batches
        if isinstance(self.source.given, (list, tuple)) or any(batch.has_come_before(i, seen) for i in changed):
            cause = "the step changes a tensor of its batch in place, which the source keeps"
            line = line_of("", [], self.tracer.subject.step)
            raise TranslationError(f"{line}: {cause}. Write x = x - mean in place of x -= mean, or call clone first")

    def _choose_lead(self, sharing: Sharing) -> None:
        """An update of `machines=` needs several batches before any of them has a result."""
        remedy = f"{IN_PIECES}, and use that only between the calls"
        if self.tracer.subject.pooling:
            cause = f"with machines=, the loop cannot change {sharing.changed_by_body}, which its source uses"
            require(not sharing.changed_by_body, f"{users_line().quoted}: {cause}. {remedy}")
        elif sharing.shared:
            self.source.is_in_step = True
            cause = f"the loop shares {sharing.shared} with the source of its batches, so the nodes wait for each batch"
            self.tracer.experience.say_once(f"{cause}. {remedy}, to be faster")
