"""An epoch of Trainer's own loop, whose steps the nodes compute.

A step is one microbatch, so that its trace depends on one length only. The last one of an update also clips the
gradients and steps the optimizer and the scheduler, which the loop then skips.
"""

import contextlib
import functools
import re
import types
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from transformers import IntervalStrategy

from dlnode.torch import Cluster
from dlnode.torch._frameworks._ahead import Ahead, Item, Parts, state_of
from dlnode.torch._frameworks._attributes import Unwatched, assigned
from dlnode.torch._names import names_of
from dlnode.transformers import _private, _steps, _support
from dlnode.transformers._padding import Padding

_IDLE = types.SimpleNamespace(step=lambda: None)  # stands for an optimizer or a scheduler that the nodes have stepped
_TRAINED = re.compile("model|optimizer|scheduler|trainer|dataset|dataloader|collator", re.IGNORECASE)


class _Microbatch(NamedTuple):
    update: tuple[list[Any], Any]  # to which it belongs, as `get_batch_samples` returns that
    is_last: bool


class Epoch:
    def __init__(
        self, trainer: Any, model: Any, loader: Any, schedule: _private.Schedule, tell: Callable[[str], None]
    ) -> None:
        cluster: Cluster = trainer.cluster
        self._trainer, self._model, self._schedule = trainer, model, schedule
        self._read_update, self._padding = trainer.get_batch_samples, Padding(trainer, trainer.training_step)
        self._batches: Iterator[Any] = iter(())  # the loop's iterator, once it has asked for an update
        self._updating = contextlib.ExitStack()  # has the stand-ins of an update until `on_step_end`
        self._pauses = _pauses(trainer, cluster, tell)
        call = functools.partial(cluster.train, _steps.step_of(trainer, _microbatch_of(trainer, model), _shown))
        data = functools.partial(_state_of_data, loader, trainer.state)
        self._ahead = Ahead(call, self._items(), _steps.view_of(trainer), data)

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Surround the loop."""
        stand_ins = {"get_batch_samples": Unwatched(self._next_update), "training_step": Unwatched(self._next_loss)}
        with assigned(self._trainer, **stand_ins), contextlib.ExitStack() as stack:
            stack.callback(self.end_call)
            with self._updating:
                yield

    def end_call(self) -> None:
        """Give the model the state that the loop has reached."""
        self._ahead.end_call()

    def _items(self) -> Iterator[Item[_Microbatch]]:
        args, state, (epoch, first, end) = self._trainer.args, self._trainer.state, self._schedule
        counters, accumulation = _steps.counters_of(state), args.gradient_accumulation_steps
        for start in range(first, end, accumulation):
            with assigned(state, **counters._asdict()):  # a dataset may choose its samples by them
                batches, count = update = self._read_update(self._batches, min(accumulation, end - start), args.device)
            if not batches:
                return
            done = counters.global_step + 1
            pauses = done >= state.max_steps or any(done % interval == 0 for interval in self._pauses)
            for number, inputs in enumerate(batches, 1):
                is_last = number == len(batches)
                batch = counters, self._padding.for_loss(inputs), count, len(batches), is_last
                yield Item(batch, _Microbatch(update, is_last), ends_call=is_last and pauses)
            counters = _steps.Counters(done, epoch + (start + len(batches)) / end)

    # What the loop calls

    def _next_update(self, batches: Iterator[Any], *_: Any) -> tuple[list[Any], Any]:
        self._batches = batches
        item = self._ahead.peek()
        return item.note.update if item else ([], None)

    def _next_loss(self, *_: Any, **__: Any) -> Any:
        trainer, item = self._trainer, self._ahead.peek()
        assert item, "the loop has got its update"
        if not self._model.training:  # otherwise the first step after an evaluation would need a trace of its own
            self._model.train()
        rate = _private.learning_rate(trainer)
        loss, norm, _ = self._ahead.result().deliver(trainer)
        if item.note.is_last:
            self._updating.enter_context(_private.knowing(trainer, norm, rate))
            self._updating.enter_context(assigned(trainer, optimizer=_IDLE, lr_scheduler=_IDLE))
            self._updating.enter_context(assigned(trainer.callback_handler, on_step_end=self._end_update))
        return loss

    def _end_update(self, *arguments: Any, **options: Any) -> Any:
        self._updating.close()
        control = self._trainer.callback_handler.on_step_end(*arguments, **options)
        if control.should_evaluate or control.should_save or control.should_epoch_stop or control.should_training_stop:
            self.end_call()
        return control


def _state_of_data(loader: Any, state: Any) -> Parts:
    """Leave out the counters, since each read gets those of its own update."""
    counters = {(id(vars(state)), name) for name in _steps.Counters._fields}
    parts = state_of(getattr(loader, "dataset", None), getattr(loader, "collate_fn", None))
    return {key: part for key, part in parts.items() if key not in counters}


def _microbatch_of(trainer: Any, model: Any) -> Callable[..., Any]:
    training_step = trainer.training_step

    def compute(inputs: Any, count: Any, microbatches: int, is_last: bool) -> tuple[Any, Any, int]:
        with assigned(trainer, current_gradient_accumulation_steps=microbatches):
            with assigned(trainer.accelerator.gradient_state, sync_gradients=is_last):
                loss = training_step(model, inputs, count)
        if not is_last:
            return loss, None, microbatches
        norm = _private.clip_gradients(trainer, model)
        trainer.optimizer.step()
        is_due = not trainer.accelerator.optimizer_step_was_skipped
        if is_due and not _private.is_scheduled_by_metric(trainer.lr_scheduler):
            trainer.lr_scheduler.step()
        model.zero_grad()
        return loss, norm, microbatches

    return compute


def _shown(returned: tuple[Any, Any, int]) -> dict[str, Any]:
    """The losses of an update's microbatches add up to the one that Trainer logs."""
    loss, norm, microbatches = returned
    return {"loss": loss * microbatches, "grad_norm": norm}


def _pauses(trainer: Any, cluster: Cluster, tell: Callable[[str], None]) -> list[int]:
    """Return the intervals, in updates, at which the loop needs the model. A call ends at each of them.

    The loop may use the model at any other time too, but this machine then repeats the steps of the nodes.
    """
    args, state = trainer.args, trainer.state
    intervals = []
    if args.eval_strategy == IntervalStrategy.STEPS:
        intervals.append(state.eval_steps)
    if args.save_strategy == IntervalStrategy.STEPS:
        intervals.append(state.save_steps)
    if cluster.machines == 1:  # or a further end of a call would change the model
        events = {"on_step_begin": 1, "on_step_end": 1}
        if args.logging_strategy == IntervalStrategy.STEPS:
            events["on_log"] = state.logging_steps
        for event, interval in events.items():
            for name, method in _support.handlers(trainer, event):
                if word := _trained_name_in(method):
                    intervals.append(interval)
                    tell(f"{name} names {word}, so the nodes wait for Python before each call of it")
    return [interval for interval in intervals if interval > 0]


def _trained_name_in(method: Any) -> str | None:
    """Return a name in a method of the user's that suggests the model, the optimizer or the data."""
    code = getattr(method, "__code__", None)
    if not code or method.__module__.startswith("transformers."):
        return None
    names = names_of(code)
    keys = (text for text in code.co_consts if isinstance(text, str) and text.isidentifier())
    return min(filter(_TRAINED.search, (*names.variables, *names.attributes, *keys)), default=None)
