"""The private names of Transformers, TRL and accelerate. Check each of them when the range of releases changes."""

import collections
import contextlib
import types
from collections.abc import Callable
from typing import Any, NamedTuple

import transformers

from dlnode.torch._frameworks._attributes import View, assigned

OLDEST, NEWEST = "5.5", "5.27"  # the supported releases of Transformers
FINISHES_STREAMS = "5.27"  # from this one on, the last microbatch of a stream is known to end its update

LOOPS = "train", "_inner_training_loop", "_run_epoch"  # the methods of Trainer that lead to a step, each by the next

_METRICS = "_metrics", "_stored_metrics"  # TRL's lists of values since the last log, by the mode and the name
_TOKENS = "_total_train_tokens"  # TRL's count, which it also keeps as the only value of the metric num_tokens

Metrics = dict[str, Any]  # what a step has added to those attributes


class Schedule(NamedTuple):
    """That of one epoch. It counts microbatches."""

    epoch: int
    first: int  # those before it were trained before the checkpoint from which the training has resumed
    end: int


class Trainer(transformers.Trainer):
    """Lets a subclass surround each epoch."""

    def _around_epoch(self, model: Any, loader: Any, schedule: Schedule) -> contextlib.AbstractContextManager[None]:
        raise NotImplementedError

    def _run_epoch(self, **given: Any) -> None:
        is_first = given["epoch"] == given["epochs_trained"]
        first = given["steps_trained_in_current_epoch"] if is_first else 0
        schedule = Schedule(given["epoch"], first, given["steps_in_epoch"])
        with self._around_epoch(given["model"], given["train_dataloader"], schedule):
            super()._run_epoch(**given)


def preparation_of(trainer: Any) -> Any:
    """Return the method that each batch passes before the model gets it."""
    return trainer._prepare_inputs


def clip_gradients(trainer: Any, model: Any) -> Any:
    """Clip them if the arguments ask for that, and return their earlier norm."""
    norm = trainer._clip_grad_norm(model) if trainer.args.max_grad_norm > 0 else None
    return trainer._get_grad_norm(model, grad_norm=norm)


def learning_rate(trainer: Any) -> float:
    rate: float = trainer._get_learning_rate()
    return rate


def knowing(trainer: Any, norm: Any, rate: float) -> contextlib.AbstractContextManager[None]:
    """Let the loop find the norm of the gradients and the learning rate of an update that the nodes have made."""

    def giving(value: Any) -> Callable[..., Any]:
        return lambda *_, **__: value

    return assigned(trainer, _clip_grad_norm=giving(norm), _get_grad_norm=giving(norm), _get_learning_rate=giving(rate))


def is_scheduled_by_metric(scheduler: Any) -> bool:
    """Report whether Trainer steps a scheduler after each evaluation, in place of each update."""
    return any(kind.__name__ in ("ReduceLROnPlateau", "GreedyLR") for kind in type(scheduler).__mro__)


# The loaders of accelerate


def view_of_progress(accelerator: Any) -> View:
    """Return a view in which accelerate's loader stays at the batch that it has just read.

    By that, `gather_for_metrics` recognizes the last batch and its size.
    """
    state = accelerator.gradient_state
    loader = types.SimpleNamespace(end_of_dataloader=state.end_of_dataloader, remainder=state.remainder)
    return View().add(state, _dataloader_references_ref=[None, lambda: loader])


def hide_loaders(view: View, accelerator: Any) -> None:
    view.add(accelerator.gradient_state, _dataloader_references_ref=[None])
    view.add(accelerator, _dataloaders=[])


# The metrics of TRL


def empty_metrics(trainer: Any) -> Metrics:
    """Return values for the attributes in which a trainer of TRL collects its metrics. Other trainers have none."""
    if not any(kind.__module__.startswith("trl.") for kind in type(trainer).__mro__):
        return {}
    empty: Metrics = {name: {mode: collections.defaultdict(list) for mode in ("train", "eval")} for name in _METRICS}
    return {name: value for name, value in (empty | {_TOKENS: 0}).items() if name in vars(trainer)}


def collected_metrics(trainer: Any) -> Metrics:
    """Return what a step has added to the empty ones."""
    return {name: getattr(trainer, name) for name in empty_metrics(trainer)}


def add_metrics(trainer: Any, metrics: Metrics) -> None:
    if _TOKENS in metrics:
        trainer._total_train_tokens += metrics[_TOKENS]
    for name in metrics.keys() & _METRICS:
        for mode, lists in metrics[name].items():
            for key, values in lists.items():
                if key == "num_tokens":
                    getattr(trainer, name)[mode][key] = [trainer._total_train_tokens]
                else:
                    getattr(trainer, name)[mode][key].extend(values)
