"""Records a batch in the cheapest manner that gives its true trace.

A *full* recording computes the step on the whole batch, so it can be compared with the program and with a plain call.
That verifies its structure: the same operations at the same lines. Two shortcuts count only if they give a verified
structure, and a full recording decides in any other case, also after any error:

  * a dry recording, for a costly step. If even one full recording would take long, one on a few samples or tokens
    precedes it;
  * stand-ins for the texts of the batch that keep changing.
"""

import contextlib
import inspect
import itertools
from collections.abc import Collection
from dataclasses import replace

from dlnode._graph._check import FEW_SAMPLES
from dlnode.torch._trace import _memory, _plain
from dlnode.torch._trace._batches import Batch
from dlnode.torch._trace._check import Check
from dlnode.torch._trace._conditions import Outcomes
from dlnode.torch._trace._dry import GivenUp
from dlnode.torch._trace._experience import Experience
from dlnode.torch._trace._reach import Snapshot
from dlnode.torch._trace._recording import FULL, Manner, Origin, Recording, Subject
from dlnode.torch._trace._steps import Trace, Variable

_PLAIN_CALLS = 2  # with which the traces of one program are compared, apart from audits
_COSTLY_BYTES = 16 << 20  # of the variables and activations of a step, from which a dry recording is worth a try
_MOST_BYTES = 64 << 20  # of all activations in a full recording that could take fewer samples
_ALARMING_BYTES = 4 << 30  # from which the user learns that it has to take all; few of them are alive at once
_DRY_ATTEMPTS = 3  # that may fail in a row
_LEAST_SAMPLES = 2  # PyTorch treats an axis of length 1 in other ways
_FEW_TOKENS = 13  # which equals hardly any size of a model

_TRACING = "tracing the step in Python, once for each branch and each new shape of a batch"
_CHECKING = "comparing the traced step with PyTorch's own, which computes it on this machine"

Made = tuple[Recording, Trace]


def smaller_than(batch: Batch) -> list[Batch]:
    """Return the batches on which a large step may be checked, the smallest first."""
    samples = batch.samples(list(range(len(batch.leaves))))
    few = max(_LEAST_SAMPLES, min(FEW_SAMPLES, samples // FEW_SAMPLES))
    first = batch.first(few, samples) if few < samples else None
    return [smaller for smaller in ((first or batch).shortened(_FEW_TOKENS), first) if smaller]


def retrace(batch: Batch, origin: Origin, manner: Manner = FULL, calls_plainly: bool = False) -> Trace:
    """Trace a batch again as its trace was made."""
    with Recording(origin.subject, batch, origin.outcomes, manner).trying() as recording:
        trace = recording.trace(origin.unknown)
        recording.optimizers.gradients.clear()
        if calls_plainly and recording.is_repeatable:
            _plain.compare(recording)
    return trace


def try_retrace(batch: Batch, origin: Origin, manner: Manner = FULL, calls_plainly: bool = False) -> Trace | None:
    try:
        return retrace(batch, origin, manner, calls_plainly)
    except (GivenUp, Exception):  # a full recording of the whole batch raises any true error
        return None


class Attempts:
    """Those of one call. After each method, the user's objects are as its recording has left them."""

    def __init__(self, subject: Subject, experience: Experience) -> None:
        self.subject, self.experience = subject, experience
        self.has_garbage = False  # whether a recording has computed large tensors since `collect`
        self._arguments: tuple[Outcomes, frozenset[Variable]] = {}, frozenset()  # of the running `record`
        self._numbers = itertools.count()
        self._is_large = False  # whether a full recording has been too large
        self._first_texts: dict[tuple[int, int], str] = {}  # by the number of a batch's texts, and the index
        self._changing_texts, self._read_texts = set[tuple[int, int]](), set[tuple[int, int]]()  # likewise

    def collect(self, snapshot: Snapshot) -> None:
        """Free what earlier recordings have left in cycles of references."""
        if self.has_garbage:
            _memory.collect(snapshot)
        self.has_garbage = False

    def record(
        self, batch: Batch, outcomes: Outcomes, unknown: frozenset[Variable], now: Snapshot, shown: Collection[int]
    ) -> tuple[Recording, Trace, Origin]:
        """`now` is the state of Python. The step gets the texts with the indices `shown` in any case."""
        self._arguments = outcomes, unknown
        hidden, situation = self._hidden_texts(batch) - set(shown), self._situation(now)
        attempts = self.experience.dry_attempts
        with self.experience.saying_if_long(_TRACING):
            made = None
            if attempts.get(situation):
                made = self._shortcut(batch, Manner(is_dry=True, hidden=hidden), outcomes)
                attempts[situation] = _DRY_ATTEMPTS if made else attempts[situation] - 1
            recording, trace = made or self._computed(batch, hidden)
        is_costly = recording.manner.is_dry or recording.bytes > _COSTLY_BYTES
        if is_costly:
            attempts.setdefault(situation, _DRY_ATTEMPTS)
        texts = {index: text for index, text in enumerate(batch.texts) if index not in recording.manner.hidden}
        subject = replace(self.subject, free=set(self.subject.free))
        origin = Origin(next(self._numbers), subject, unknown, recording.conditions.outcomes, texts, is_costly, self._is_large)
        return recording, trace, origin

    def _situation(self, now: Snapshot) -> int:
        """Return a hash that tells steps apart, and the first batch of an optimizer from the later ones."""
        step = inspect.unwrap(self.subject.step)
        paths = (path for path in now.tensors if not path.endswith(".grad"))
        return hash((getattr(step, "__code__", type(step)), *paths))

    def _hidden_texts(self, batch: Batch) -> frozenset[int]:
        keys = {(len(batch.texts), index): text for index, text in enumerate(batch.texts)}
        self._changing_texts.update(key for key, text in keys.items() if self._first_texts.setdefault(key, text) != text)
        return frozenset(index for _, index in (keys.keys() & self._changing_texts) - self._read_texts)

    def _computed(self, batch: Batch, hidden: frozenset[int]) -> Made:
        outcomes, _ = self._arguments
        smaller = smaller_than(batch)
        if not (smaller and self._is_large):
            manner = Manner(most_bytes=_MOST_BYTES if smaller else None)
            if hidden and (made := self._shortcut(batch, manner._replace(hidden=hidden), outcomes)):
                return made
            with contextlib.suppress(GivenUp):
                return self._make(batch, manner, outcomes)
            self._is_large = True
        for found in (found for found in map(self._verify, smaller) if found is not None):
            if made := self._shortcut(batch, Manner(is_dry=True, hidden=hidden), {**found, **outcomes}):
                return made
        with contextlib.suppress(GivenUp):
            return self._make(batch, Manner(most_bytes=_ALARMING_BYTES), outcomes)
        self.experience.say_once("this step cannot be traced without its data, so Python computes a whole batch")
        return self._make(batch, Manner(), outcomes)

    def _verify(self, few: Batch, is_first: bool = True) -> Outcomes | None:
        """Check the step on few samples, and undo it. Return the outcomes of its conditions if all is well.

        A first call may print a warning or import a module. No plain call can repeat that, so it verifies nothing.
        """
        try:
            recording, trace = self._make(few, Manner(), self._arguments[0])
            try:
                self.check(recording, trace)
            finally:
                recording.undo()
                recording.close()
        except Exception:  # the step may need its whole batch, whose recording then raises any true error
            return None
        return self._verify(few, is_first=False) if is_first and not recording.is_repeatable else trace.outcomes

    def _shortcut(self, batch: Batch, manner: Manner, outcomes: Outcomes) -> Made | None:
        """Return None, and leave Python as it was, unless the trace has a verified structure."""
        count = len(batch.texts)
        unread = frozenset(index for index in manner.hidden if (count, index) not in self._read_texts)
        try:
            recording, trace = self._make(batch, manner._replace(hidden=unread), outcomes)
        except (GivenUp, Exception):  # a full recording raises any true error
            has_read = any((count, index) in self._read_texts for index in unread)
            return self._shortcut(batch, manner, outcomes) if has_read else None
        if trace.structure in self.experience.verified:
            return recording, trace
        recording.undo()
        recording.close()
        return None

    def _make(self, batch: Batch, manner: Manner, outcomes: Outcomes) -> Made:
        """After an error, Python is as it was."""
        self.has_garbage |= not manner.is_dry
        while True:
            recording = Recording(self.subject, batch, outcomes, manner)
            try:
                recording.run()
                if not recording.find_stand_ins():
                    return recording, recording.trace(self._arguments[1])
            except BaseException:
                self._read_texts.update((len(batch.texts), index) for index in recording.texts.read)
                recording.undo()
                recording.close()
                raise
            recording.undo()
            recording.close()

    def check(self, recording: Recording, trace: Trace) -> None:
        """Compare the program with a recording that has its data, and that with a plain call."""
        experience, origins = self.experience, trace.step(frozenset()).origins
        needs_plain_call = experience.plain[trace.digest] < _PLAIN_CALLS and recording.is_repeatable
        with experience.saying_if_long(_CHECKING):
            plain = _plain.PlainCall(recording) if needs_plain_call and not self.subject.pooling else None
            if not origins <= experience.checked and not recording.conditions.is_overridden:
                Check(recording, trace).run_check(experience.directory())
                experience.checked |= origins
            recording.optimizers.gradients.clear()  # the plain call needs their memory
            if needs_plain_call:
                _memory.collect(recording.after, has_ended=False)
                _plain.compare(recording, plain)
                experience.plain[trace.digest] += 1
                experience.verified.add(trace.structure)
