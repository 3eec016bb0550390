"""What a traced step sees of the trainer, and what it reports to the loop.

The loop changes the trainer's counters and logs while the nodes are ahead. So a step gets its counters with its batch,
and returns what it has logged.
"""

import inspect
from collections.abc import Callable
from typing import Any, NamedTuple, NoReturn

from dlnode._refusals import TranslationError
from dlnode.torch._frameworks._attributes import Unwatched, View, assigned
from dlnode.torch._trace._code import Place
from dlnode.transformers import _private

_OF_THE_LOOP = "state", "control", "callback_handler"
_OF_THE_DATA = "train_dataset", "eval_dataset", "data_collator"
_STEADY_FIELDS = (  # of TrainerState
    "max_steps num_train_epochs train_batch_size logging_steps eval_steps save_steps "
    "is_local_process_zero is_world_process_zero is_hyper_param_search"
).split()


class Counters(NamedTuple):
    """Those of TrainerState before a batch."""

    global_step: int
    epoch: float


def counters_of(state: Any) -> Counters:
    return Counters(state.global_step, float(state.epoch or 0))


class Report(NamedTuple):
    """The result of a step."""

    returned: Any
    logs: list[dict[str, Any]]  # that it has given to `Trainer.log`
    metrics: _private.Metrics

    def deliver(self, trainer: Any) -> Any:
        """Do what the step would have done to the trainer, and return its own result."""
        _private.add_metrics(trainer, self.metrics)
        for logs in self.logs:
            trainer.log(dict(logs))
        return self.returned


class _Closed:
    """Stands in a step for an object that the loop changes. It has only the fields that are known ahead of the loop."""

    def __init__(self, name: str, fields: dict[str, Any]) -> None:
        vars(self).update(fields, _name=name)

    def __getattr__(self, field: str) -> NoReturn:
        cause = f"the step reads {self._name}.{field}, which is known only once the nodes have passed its batch"
        raise TranslationError(f"{Place.here()}: {cause}. Use state.global_step or state.epoch, or a callback")

    def __setattr__(self, field: str, _: Any) -> NoReturn:
        _refuse_change(f"changes {self._name}.{field}")


class _ReadOnly(Unwatched):
    """Stands in a step for a dataset or a collator. What the step did to that would happen only when it is traced."""

    def __init__(self, name: str, thing: Any) -> None:
        super().__init__(thing)
        vars(self)["_name"] = name

    def __getattr__(self, field: str) -> Any:
        value = super().__getattr__(field)
        if inspect.isroutine(value):
            _refuse_change(f"calls {self._name}.{field}")
        return value

    def __setattr__(self, field: str, _: Any) -> NoReturn:
        _refuse_change(f"changes {self._name}.{field}")


def _refuse_change(what: str) -> NoReturn:
    raise TranslationError(f"{Place.here()}: the step {what}, which the nodes cannot repeat. Do that in a callback")


def view_of(trainer: Any) -> View:
    """Return the view of the tracer, which hides all that belongs to the loop."""
    hidden = {name: Unwatched(value) for name, value in _present(trainer, *_OF_THE_LOOP, *_OF_THE_DATA).items()}
    view = View().add(trainer, **hidden, **_private.empty_metrics(trainer), current_gradient_accumulation_steps=1)
    view.add(trainer.accelerator.gradient_state, sync_gradients=True)
    _private.hide_loaders(view, trainer.accelerator)
    return view


def step_of(
    trainer: Any, compute: Callable[..., Any], shown: Callable[[Any], dict[str, Any]]
) -> Callable[[tuple[Any, ...]], Report]:
    """Return a step whose batch has the counters, and then the arguments of a function.

    `shown` takes the result of that function, and names what the live page shows of it.
    """
    steady_fields = {name: getattr(trainer.state, name) for name in _STEADY_FIELDS}

    def step(batch: tuple[Any, ...]) -> Report:
        counters, *arguments = batch
        known, reported = {"state": steady_fields | counters._asdict()}, []
        closed = {name: _Closed(name, known.get(name, {})) for name in _OF_THE_LOOP}
        data = {name: _ReadOnly(name, value) for name, value in _present(trainer, *_OF_THE_DATA).items()}

        def log(logs: dict[str, Any], start_time: float | None = None) -> None:
            reported.append(dict(logs))

        with assigned(trainer, log=log, **closed, **data, **_private.empty_metrics(trainer)):
            returned = compute(*arguments)
            return Report(returned, reported, _private.collected_metrics(trainer))

    vars(step)["shown_results"] = lambda report: shown(report.returned)
    return step


def _present(trainer: Any, *names: str) -> dict[str, Any]:
    return {name: value for name in names if (value := getattr(trainer, name)) is not None}
