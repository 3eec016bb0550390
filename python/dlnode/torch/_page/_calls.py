"""Records the calls of a cluster in a logbook, and serves its live page.

Each result of `train` is a step, and each such call an epoch. A call of `evaluate` adds to the epoch before it.
The runs of a cluster are deleted when they end, so the logbook has its own directory beside them.
"""

import collections
import contextlib
import weakref
from collections.abc import Callable, Generator, Sized
from pathlib import Path
from typing import Any

from dlnode._messages import say
from dlnode._run._logbook import Logbook, is_finished, key_of
from dlnode._run._options import Options
from dlnode._run._workspace import Workspace
from dlnode.torch._call import Call
from dlnode.torch._page import _model
from dlnode.torch._page._results import MOST_SCALARS, Scalar, scalars_of, unused_name
from dlnode.torch._runs._replay import Replay
from dlnode.torch._trace._steps import Trace

_PREFIX = "cluster"  # of the directories with logbooks

# Nothing says that the batches of an evaluation are held out, or that the script saves its model.
_TERMS = {"validation": "evaluation", "saved model": "last model"}


class _Tally:
    """The results of a call so far."""

    def __init__(self, step: Callable[[Any], Any], is_training: bool, is_whole_pass: bool) -> None:
        self.step, self.is_training, self.is_whole_pass = step, is_training, is_whole_pass
        self.scalars: weakref.WeakKeyDictionary[Trace, list[Scalar]] = weakref.WeakKeyDictionary()
        self.sums: dict[str, float] = collections.defaultdict(float)
        self.samples: dict[str, int] = collections.defaultdict(int)  # of each sum
        self.has_results = False
        self.optimizers: list[Any] = []  # of the last step that has called any
        self.rate: float | None = None  # of the last step

    def add(self, values: dict[str, float], samples: int) -> None:
        for name, value in values.items():
            self.sums[name] += value * max(1, samples)
            self.samples[name] += max(1, samples)

    @property
    def means(self) -> dict[str, float]:
        return {name: total / self.samples[name] for name, total in self.sums.items()}


class Page:
    def __init__(self, options: Options, workspace: Workspace) -> None:
        self.options, self.workspace = options, workspace
        self.logbook = Logbook(workspace)
        self._tally: _Tally | None = None  # of the running call
        self._epochs = 0
        self._evaluated: dict[str, float] = {}  # since the last epoch
        self._names: list[str] = []  # of all results
        self._optimizers: weakref.WeakValueDictionary[int, Any] = weakref.WeakValueDictionary()  # in their order
        self._has_layers = self._is_opened = self._is_broken = False
        workspace.before_discarding = self.logbook.keep_journals

    def begin_call(self, step: Callable[[Any], Any], batches: Any, is_training: bool) -> None:
        self._end_call()
        self._tally = _Tally(step, is_training, isinstance(batches, Sized))
        self.logbook.set_state("training" if is_training else "evaluating")

    def results_of(self, call: Call) -> Generator[Any]:
        """Yield the results of the call that has just begun, and record each."""
        tally = self._tally
        assert tally, "the call has begun"
        try:
            with contextlib.closing(call.results()) as results:
                rate = None
                for result in results:
                    if tally is self._tally and not self._is_broken:
                        self._try_to_add(tally, call, result, rate)
                    yield result
                    rate = _model.rate_of(tally.optimizers)  # before the next step, which may go on to change it
        finally:
            if tally is self._tally:
                self._end_call()

    def close(self, error: BaseException | None) -> None:
        self._end_call()
        self.logbook.close(error)

    def _try_to_add(self, tally: _Tally, call: Call, result: Any, rate: float | None) -> None:
        try:
            self._add(tally, call, result, rate)
        except Exception as error:  # a result may be any object of the user's, and the page must not end the training
            self._is_broken = True
            say(f"the live page will show no further results: {error!r}")

    def _add(self, tally: _Tally, call: Call, result: Any, rate: float | None) -> None:
        assert call.taken and call.jobs.nodes, "they have given the result"
        trace, run = call.taken.trace, call.jobs.nodes.run
        if trace not in tally.scalars:
            tally.scalars[trace] = scalars_of(trace.returned, tally.step, tally.is_training)
            self._describe(tally, trace)
        if not self._is_opened:
            self._open(call)
        values = {scalar.name: scalar.of(result, trace.samples) for scalar in tally.scalars[trace]}
        tally.add(values, trace.samples)
        tally.has_results, tally.optimizers = True, trace.optimizers or tally.optimizers
        tally.rate = _model.rate_of(tally.optimizers) if rate is None else rate
        if tally.is_training:
            self.logbook.add_step(run, trace.samples, values)
        else:
            self.logbook.add_run(run)

    def _end_call(self) -> None:
        tally, self._tally = self._tally, None
        if not tally:
            return
        if tally.is_training and tally.has_results:
            self._epochs, self._evaluated = self._epochs + 1, {}
            self.logbook.add_epoch(self._epochs, tally.means, tally.rate)
        elif tally.has_results:
            for name, value in tally.means.items():  # a second evaluation may be of another set
                self._evaluated[unused_name(name, self._evaluated)] = value
            self._add_names(list(self._evaluated))
            self.logbook.add_epoch(self._epochs, {f"val_{name}": value for name, value in self._evaluated.items()})
        self.logbook.set_state("waiting")

    # The legend

    def _describe(self, tally: _Tally, trace: Trace) -> None:
        """Tell the page all that is new in a trace."""
        if tally.is_training:
            self._add_names([scalar.name for scalar in tally.scalars[trace]])
        known = list(self._optimizers.values())
        added = [optimizer for optimizer in trace.optimizers if not any(optimizer is other for other in known)]
        if added or not self._has_layers:
            self._optimizers.update(enumerate(added, max(self._optimizers, default=0) + 1))
            self._has_layers = True
            self.logbook.describe(terms=self._terms(tally))
            try:
                self._describe_model([*known, *added], trace, tally.is_training)
            except Exception as error:  # a module of the user's may replace the methods that list its parts
                say(f"the live page will not show the model: {error!r}")

    def _describe_model(self, optimizers: list[Any], trace: Trace, is_training: bool) -> None:
        settings = _model.settings_of(optimizers, trace.after)
        if is_training:
            settings["batch.global"] = trace.samples
        if self.options.machines > 1:
            settings["machines"] = self.options.machines
        self.logbook.describe(layers=_model.layers_of(trace.after), settings=settings)

    @staticmethod
    def _terms(tally: _Tally) -> dict[str, str]:
        """A call on an iterator, such as a slice of a loader, need not be a pass over the data."""
        return _TERMS if tally.is_whole_pass else _TERMS | {"epoch": "call"}

    def _add_names(self, names: list[str]) -> None:
        extended = list(dict.fromkeys([*self._names, *names]))[:MOST_SCALARS]
        if extended != self._names:
            self._names = extended
            better = {name: "lower" if "loss" in name.lower() else "" for name in extended}
            metrics = [{"scalar": name, "name": name, "key": name, "better": better[name]} for name in extended]
            self.logbook.describe(metrics=metrics)

    # The directory

    def _open(self, call: Call) -> None:
        """A script that begins as an earlier one has, such as a restarted one, gets the same directory.

        A finished logbook is the only record of its experiment, so it goes only to a script that repeats its calls.
        """
        key = ""
        if call.jobs.nodes and not self.workspace.is_private:
            identity = call.jobs.nodes.journal.head.identity
            key = identity.key + ("" if self.options.same_data else identity.first_data)
        is_repeated = isinstance(call.jobs.nodes, Replay)

        def is_own(old: Path) -> bool:
            return key_of(old) == key and (is_repeated or not is_finished(old))

        self._is_opened = True
        try:
            directory = self.workspace.directory_for(_PREFIX, is_own)
        except OSError as error:
            say(f"there is no live page: {error}")
            return
        self.logbook.open(directory, key)
        if self.options.placement.wants_page:
            self.logbook.serve()
