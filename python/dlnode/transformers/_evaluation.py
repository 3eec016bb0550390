"""Trainer's own loop of evaluation or prediction, whose steps the nodes compute."""

import contextlib
import functools
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

from dlnode._refusals import TranslationError
from dlnode.torch._frameworks._ahead import Ahead, Item
from dlnode.torch._frameworks._attributes import Unwatched, View, assigned
from dlnode.transformers import _private, _steps
from dlnode.transformers._padding import Padding


class _Note(NamedTuple):
    inputs: Any
    progress: View  # of the loader, when it had read them


class Evaluation:
    """A step includes `preprocess_logits_for_metrics`, so that only what that returns has to travel.

    Evaluation changes no weight. So if the nodes cannot compute a step, Transformers does.
    """

    def __init__(self, trainer: Any, loader: Any, is_loss_only: bool, tell: Callable[[str], None]) -> None:
        self._trainer, self._tell = trainer, tell
        self._predict, self._preprocess = trainer.prediction_step, trainer.preprocess_logits_for_metrics
        self._compute: Callable[[Any], Any] | None = None  # with the options that the loop gives `prediction_step`
        self._awaited: Item[_Note] | None = None  # that the loop has got, until it asks for the result
        self._is_local = False
        self._padding = padding = Padding(trainer, self._predict)
        self._pads = is_loss_only or padding.is_reversible and not (self._preprocess and padding.has_token_labels)
        self._pad = padding.for_loss if is_loss_only else padding
        self._ahead = Ahead(self._call, self._items(loader), _steps.view_of(trainer))
        self._given, self._loader = loader, _Loader(loader, self._inputs())

    @contextlib.contextmanager
    def running(self) -> Iterator[Any]:
        """Surround the loop, and yield its loader."""
        stand_ins = {"prediction_step": Unwatched(self._next_outputs), "preprocess_logits_for_metrics": None}
        if getattr(self._trainer.args, "predict_with_generate", False):
            self._become_local("predict_with_generate generates text, whose length depends on the data")
        try:
            with assigned(self._trainer, **stand_ins), contextlib.closing(self._loader):
                yield self._loader
        finally:
            self._trainer.callback_handler.eval_dataloader = self._given
            self._ahead.end_call()

    def _items(self, loader: Iterable[Any]) -> Iterator[Item[_Note]]:
        counters = _steps.counters_of(self._trainer.state)
        for inputs in loader:
            batch = counters, self._pad(inputs) if self._pads else inputs
            yield Item(batch, _Note(inputs, _private.view_of_progress(self._trainer.accelerator)))

    def _call(self, batches: Iterable[Any]) -> Any:
        assert self._compute, "the loop has asked for a result"
        step = _steps.step_of(self._trainer, self._compute, lambda outputs: {"loss": outputs[0]})
        return self._trainer.cluster.evaluate(step, batches)

    def _become_local(self, obstacle: str) -> None:
        self._is_local = True
        self._tell(f"Transformers evaluates on this machine, since the nodes cannot: {obstacle}")

    # What the loop calls

    def _inputs(self) -> Iterator[Any]:
        while item := self._ahead.peek():
            self._awaited = item
            with item.note.progress.switched():
                yield item.note.inputs
            if self._awaited:
                self._ahead.end_call()
                self._ahead.skip()

    def _next_outputs(self, model: Any, inputs: Any, *arguments: Any, **options: Any) -> Any:
        compute = _outputs_of(functools.partial(self._predict, model), self._preprocess, arguments, options)
        if self._is_local or not self._awaited or inputs is not self._awaited.note.inputs:
            return compute(inputs)
        self._compute = compute
        try:
            with self._awaited.note.progress.switched():  # back, since the loader reads further batches
                report = self._ahead.result()
        except TranslationError as error:
            self._become_local(error.parts[0])
            return compute(inputs)
        self._awaited = None
        outputs = report.deliver(self._trainer)
        return self._padding.cut(outputs, inputs) if self._pads else outputs


def _outputs_of(predict: Any, preprocess: Any, arguments: Any, options: Any) -> Callable[[Any], Any]:
    def compute(inputs: Any) -> tuple[Any, Any, Any]:
        loss, logits, labels = predict(inputs, *arguments, **options)
        return loss, preprocess(logits, labels) if preprocess and logits is not None else logits, labels

    return compute


class _Loader(Unwatched):
    """Stands for a loader in the loop. Any further iteration, as by a callback, reads the loader itself."""

    def __init__(self, loader: Any, batches: Any) -> None:
        super().__init__(loader)
        vars(self).update(unread=[batches], close=batches.close)

    def __iter__(self) -> Iterator[Any]:
        batches: Iterable[Any] = self.unread.pop() if self.unread else self.__wrapped__
        return iter(batches)
