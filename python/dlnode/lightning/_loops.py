"""Reads the batches of Lightning's loops ahead, and gives these loops the results of the nodes."""

import contextlib
import functools
import itertools
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

import torch

from dlnode._refusals import TranslationError
from dlnode.lightning import _private
from dlnode.lightning._later import replay
from dlnode.lightning._steps import EvaluationStep, Position, Step, TrainingStep
from dlnode.torch import Cluster
from dlnode.torch._frameworks._ahead import Ahead, Item, Parts, state_of
from dlnode.torch._frameworks._attributes import View, assigned
from dlnode.torch._nests import map_leaves
from dlnode.torch._private import version_of
from dlnode.torch._trace._reach import not_watching

# The words of the refusals after which earlier results, or the state that hooks have left, may be wrong.
_OF_CHANGED_STATE = "has changed", "the body of the loop"


class _Fetched(NamedTuple):
    value: tuple[Any, int, int]  # the batch, its index and that of its loader
    is_last: bool


def _contents_of(batch: Any) -> list[tuple[Any, int]]:
    """Return the leaves of a batch, each with a number that shows a write to a tensor."""
    leaves: list[Any] = []
    map_leaves(leaves.append, batch)
    return [(leaf, version_of(leaf) if isinstance(leaf, torch.Tensor) else 0) for leaf in leaves]


class _Fetcher:
    """Takes the place of Lightning's fetcher during one call of the cluster."""

    done = False  # whether the latest batch is the last one of the loop

    def __init__(self, step: Step, call: Callable[..., Any], fetcher: Any) -> None:
        self.step, self.fetcher = step, fetcher
        self.skipped = contextlib.ExitStack()  # the hooks that Lightning must not repeat for the present batch
        self.ahead = Ahead(functools.partial(call, step), self._items(), View(), self._state_of_data)
        self._batch: Any = None  # the latest one that Lightning has got
        self._contents: list[tuple[Any, int]] = []  # of that batch, at that time

    def _items(self) -> Iterator[Item[_Fetched]]:
        raise NotImplementedError

    def _state_of_data(self) -> Parts:
        """The hooks of a transfer see the trainer only as its settings, with the counters of their own batch."""
        trainer, parts = self.step.trainer, state_of(*_private.makers_of_batches(self.fetcher))
        if hooks := _private.hooks_of_transfer(trainer):
            settings = trainer.datamodule, *self.step.settings.values()
            with self.step.trainer_at(Position(0, 0, 0, 0), 0):
                parts |= state_of(*hooks, *settings)
        return parts

    def _transferred(self, batch: Any, loader: int, position: Position, global_step: int) -> Any:
        trainer = self.step.trainer
        with self.step.trainer_at(position, global_step, datamodule=trainer.datamodule):
            return _private.transfer(trainer, batch, loader)

    def __next__(self) -> tuple[Any, int, int]:
        self.skipped.close()
        if not (item := self.ahead.peek()):
            self.close()
            raise StopIteration
        self.skipped.enter_context(assigned(self.step.module, **_private.WITHOUT_TRANSFER))
        self.done, self._batch = item.note.is_last, item.note.value[0]
        self._contents = _contents_of(self._batch)
        return item.note.value

    def _result(self) -> Any:
        self.skipped.close()
        now, before = ([(id(x), n) for x, n in each] for each in (_contents_of(self._batch), self._contents))
        if now != before:
            remedy = "Do that in on_after_batch_transfer, or name its callback in Strategy(traced=[...])"
            raise TranslationError(f"a hook changes its batch, but the batches are read ahead. {remedy}")
        if changed := self.step.changed_settings():
            remedy = "Change it between two epochs"
            raise TranslationError(f"a hook changes trainer.{changed[0]}, but the nodes are ahead of it. {remedy}")
        if replaced := self.step.outside.replaced_lists():
            raise TranslationError(f"a hook replaces {replaced[0]} between two batches. Call its method clear")
        with not_watching(self.step.unwatched):
            return self.ahead.result()

    def close(self) -> None:
        """Give the model the state after the last result."""
        self.skipped.close()
        with not_watching(self.step.unwatched):
            self.ahead.end_call()


class _EvaluationCall(_Fetcher):
    def __init__(
        self, trainer: Any, cluster: Cluster, fetcher: Any, hook: str, on_refusal: Callable[[Any], None]
    ) -> None:
        super().__init__(EvaluationStep(trainer, hook), cluster.evaluate, fetcher)
        self.hook, self.on_refusal = hook, on_refusal
        self.is_refused = self._has_result = False

    def _items(self) -> Iterator[Item[_Fetched]]:
        trainer, fetcher = self.step.trainer, self.fetcher
        for batch, index, loader in iter(functools.partial(next, fetcher), None):
            position = Position(index, trainer.current_epoch, trainer.global_step, int(fetcher.done))
            batch = self._transferred(batch, loader, position, position.global_step)
            arguments = _private.evaluation_arguments(trainer, self.hook, batch, index, loader)
            yield Item((arguments, position), _Fetched((batch, index, loader), fetcher.done))

    def output(self, arguments: Sequence[Any]) -> Any:
        """Return what the module's step returns for the latest batch."""
        if not self.is_refused:
            try:
                result = self._result()
            except TranslationError as error:
                if self._has_result and any(words in str(error) for words in _OF_CHANGED_STATE):
                    raise
                self.close()
                self.is_refused = True
                self.on_refusal(error)
            else:
                self._has_result = True
                return replay(result, self.step.outside.targets)
        self.ahead.skip()
        return _private.evaluate(self.step.trainer, self.hook, arguments)


class Evaluation:
    """The fetcher of one validation or test. `on_refusal` learns why Lightning must compute it itself."""

    def __init__(self, trainer: Any, cluster: Cluster, hook: str, on_refusal: Callable[[Any], None]) -> None:
        fetcher = _private.evaluation_fetcher(trainer)
        self._begin = functools.partial(_EvaluationCall, trainer, cluster, fetcher, hook, on_refusal)
        self._call: _EvaluationCall | None = None  # it begins only after the hooks of the epoch's start
        self.done = False

    def __next__(self) -> tuple[Any, int, int]:
        call = self._call = self._call or self._begin()
        value = next(call)
        self.done = call.done
        return value

    def output(self, arguments: Sequence[Any]) -> Any:
        assert self._call, "Lightning has fetched a batch"
        return self._call.output(arguments)

    def close(self) -> None:
        if self._call:
            self._call.close()


class _TrainingCall(_Fetcher):
    """The batches up to the next one after which Lightning needs the model."""

    step: TrainingStep
    _has_begun = False

    @property
    def is_running(self) -> bool:
        """Whether Lightning has got a batch of this call, and will get another one."""
        return self._has_begun and self.ahead.peek() is not None

    def _items(self) -> Iterator[Item[_Fetched]]:
        step, trainer, fetcher = self.step, self.step.trainer, self.fetcher
        first, earlier = _private.next_batch(trainer)
        for index, (batch, _, _) in zip(itertools.count(first), iter(functools.partial(next, fetcher), None)):
            is_last = fetcher.done or index + 1 == trainer.num_training_batches
            accumulates = bool((index + 1) % trainer.accumulate_grad_batches) and not is_last
            position, first_step = Position(index, trainer.current_epoch, 0, int(is_last), accumulates), step.global_step
            batch = self._transferred(batch, 0, position, first_step)
            if batch is None:
                raise TranslationError("the loader has given None as a batch. Let it skip that batch")
            arguments = _private.training_arguments(trainer, batch, index)
            yield Item((arguments, position), _Fetched((batch, index, 0), fetcher.done))
            # The tracer has now done in Python what the step of that batch does, so the global step is the one after it.
            is_over = is_last or 0 <= trainer.max_steps <= step.global_step
            if is_over or step.is_saved_after(first_step) or self._is_judged_after(position, earlier):
                return

    def _is_judged_after(self, position: Position, earlier: int) -> bool:
        """Report whether Lightning validates after a batch, or steps a scheduler that follows a metric."""
        trainer, count = self.step.trainer, position.batch_idx + 1
        periods = [] if position.accumulates else plateau_periods(trainer)
        return _private.validates_after(trainer, count, earlier + count) or any(count % n == 0 for n in periods)

    def __next__(self) -> tuple[Any, int, int]:
        value, self._has_begun = super().__next__(), True
        self._skip([self.step.module, *self.step.callbacks], "on_train_batch_start")
        return value

    def output(self) -> Any:
        """Return what Lightning's optimization returns for the latest batch."""
        step, result = self.step, self._result()
        self._skip([step.module], "lr_scheduler_step")
        self._skip([step.module] * result["has_ended"] + step.callbacks, "on_train_batch_end")
        return replay(result, step.outside.targets)

    def _skip(self, owners: Sequence[Any], hook: str) -> None:
        for owner in owners:
            self.skipped.enter_context(assigned(owner, **{hook: None}))  # Lightning calls only what is callable


class Training:
    """Divides the epochs of a fit into calls. `is_traced` reports whether the step runs the hooks of a callback."""

    def __init__(self, trainer: Any, cluster: Cluster, is_traced: Callable[[Any], bool]) -> None:
        self.trainer, self.cluster, self.is_traced = trainer, cluster, is_traced
        self._call: _TrainingCall | None = None

    def advance(self, original: Callable[[Any], None], fetcher: Any) -> None:
        """Let Lightning train on one batch."""
        if not self._call:
            step = TrainingStep(self.trainer, list(filter(self.is_traced, self.trainer.callbacks)))
            self._call = _TrainingCall(step, self.cluster.train, fetcher)
        call = self._call
        try:
            original(call)
        except StopIteration:
            self.close()
            raise
        finally:
            call.skipped.close()
        if not call.is_running or _private.is_stopping(self.trainer):
            self.close()

    def output(self, *_: Any) -> Any:
        assert self._call, "Lightning has fetched a batch"
        try:
            return self._call.output()
        except TranslationError as error:
            if "the body of the loop" not in str(error):
                raise
            raise TranslationError(*error.parts, f"That body has Lightning's callbacks. {Step.advice}") from None

    def close(self) -> None:
        call, self._call = self._call, None
        if call:
            call.close()


def plateau_periods(trainer: Any) -> list[int]:
    """Return the numbers of batches after which Lightning steps a scheduler that follows a metric."""
    configs = trainer.lr_scheduler_configs if trainer.lightning_module.automatic_optimization else ()
    return [config.frequency for config in configs if config.reduce_on_plateau and config.interval == "step"]
