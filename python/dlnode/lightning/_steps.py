"""The steps that dlnode traces. They run Lightning's own code for a batch, with a trainer that has only settings."""

import contextlib
import copy
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple, NoReturn

from dlnode._refusals import TranslationError, require
from dlnode.lightning import _private
from dlnode.lightning._later import Tape
from dlnode.lightning._outside import Outside, logged, names_in_methods
from dlnode.torch._trace._code import users_line

# The attributes of the trainer that stay the same during a call.
_SETTINGS = """
    accumulate_grad_batches check_val_every_n_epoch default_root_dir evaluating fast_dev_run global_rank
    gradient_clip_algorithm gradient_clip_val is_global_zero limit_train_batches limit_val_batches local_rank
    log_every_n_steps max_epochs max_steps min_epochs min_steps node_rank num_devices num_nodes precision predicting
    sanity_checking testing training val_check_interval validating world_size
""".split()
# Those that take time to compute or to watch. A step gets them only if the code of its module names them.
_COSTLY_SETTINGS = """
    datamodule estimated_stepping_batches log_dir num_test_batches num_training_batches num_val_batches
    optimizers test_dataloaders train_dataloader val_dataloaders
""".split()


class Position(NamedTuple):
    """Where a batch is in its loop. The numbers are inputs of a trace, while the boolean selects one."""

    batch_idx: int
    epoch: int
    global_step: int  # in an evaluation; a step of training counts that itself
    is_last: int
    accumulates: bool = False


class Settings:
    """An object of Lightning's loop as a step sees it. All that it lacks would have the value of another batch."""

    def __init__(self, **attributes: Any) -> None:
        vars(self).update(attributes)

    def __getattr__(self, name: str) -> NoReturn:
        if name.startswith("__"):
            raise AttributeError(name)
        cause = f"the step uses {name} of the trainer, but the nodes are ahead of that"
        raise TranslationError(f"{users_line().quoted}: {cause}. Use it in a callback, or in a hook of the epoch")

    def __setattr__(self, name: str, value: Any) -> NoReturn:
        self.__getattr__(name)


class Step:
    """What the steps of training and of an evaluation share. The tracer watches all but `outside` and `trainer`."""

    shown_results = staticmethod(logged)  # on the live page
    advice = "If a callback does that in its hooks of a batch, name it in Strategy(traced=[...])"

    def __init__(self, trainer: Any, callbacks: Sequence[Any] = ()) -> None:
        self.module, self.callbacks = trainer.lightning_module, list(callbacks)
        self.trainer, self.outside = trainer, Outside(trainer, callbacks)
        named = names_in_methods([self.module, *callbacks]).attributes.intersection(_COSTLY_SETTINGS)
        if trainer.state.fn != "fit":
            named -= {"estimated_stepping_batches"}  # it would load the data for training
        self.settings = {name: getattr(trainer, name) for name in (*_SETTINGS, *sorted(named))}
        self.settings["state"] = copy.copy(trainer.state)
        self.settings["outside"] = tuple(f"{name} {type(x).__name__}" for name, x in self.outside.targets.items())

    @property
    def unwatched(self) -> list[Any]:
        return [self.trainer, self.trainer.strategy, self.outside, *self.outside.targets.values()]

    def changed_settings(self) -> list[str]:
        """Return those that the loop has assigned since this step was made."""
        own = vars(self.trainer)
        return [name for name in _SETTINGS if name in own and own[name] != self.settings[name]]

    @contextlib.contextmanager
    def trainer_at(self, position: Position, global_step: int, **further: Any) -> Iterator[None]:
        """Turn the trainer itself into its settings, since a script may reach it in many ways."""
        trainer = self.trainer
        kind, own = type(trainer), vars(trainer)
        attributes = {
            **self.settings,
            **_private.parts_for_hooks(trainer),
            "callbacks": self.callbacks,
            "current_epoch": position.epoch,
            "global_step": global_step,
            "is_last_batch": position.is_last == 1,
            **further,
        }
        trainer.__dict__, trainer.__class__ = attributes, Settings
        try:
            yield
        finally:
            object.__setattr__(trainer, "__class__", kind)
            trainer.__dict__ = own

    @contextlib.contextmanager
    def _recording(self, position: Position, global_step: int, **further: Any) -> Iterator[Tape]:
        tape = Tape(self.outside.targets)
        loggers = self.outside.loggers(tape)
        with self.trainer_at(position, global_step, loggers=loggers, logger=next(iter(loggers), None), **further):
            with self.outside.recording(tape):
                yield tape


class EvaluationStep(Step):
    def __init__(self, trainer: Any, hook: str) -> None:
        super().__init__(trainer)
        self.hook = hook

    def __call__(self, item: tuple[Any, Position]) -> Any:
        arguments, position = item
        with self._recording(position, position.global_step) as tape:
            return tape.close(_private.evaluate(self.trainer, self.hook, arguments))


class TrainingStep(Step):
    """All that Lightning does for a batch, apart from the hooks of the callbacks that stay in its loop."""

    def __init__(self, trainer: Any, callbacks: Sequence[Any]) -> None:
        super().__init__(trainer, callbacks)
        configs, is_automatic = trainer.lr_scheduler_configs, self.module.automatic_optimization
        self.settings.update(optimizers=trainer.optimizers, lr_scheduler_configs=configs)
        self.global_step = trainer.global_step
        self.schedules = [config for config in configs if is_automatic and not config.reduce_on_plateau]
        self.saving_periods = _private.saving_periods(trainer)
        self.skips_backward = _private.skips_backward(trainer)

    def is_saved_after(self, first_step: int) -> bool:
        """Report whether Lightning saves a checkpoint after the latest batch, which has begun at some global step."""
        return any(self.global_step % n == 0 for n in self.saving_periods) and bool(self.global_step != first_step)

    def __call__(self, item: tuple[Any, Position]) -> Any:
        arguments, position = item
        trainer, batch, index, first_step = self.trainer, arguments["batch"], position.batch_idx, self.global_step
        fit_loop = Settings(**_private.of_fit_loop(position.accumulates))
        with self._recording(position, first_step, fit_loop=fit_loop) as tape:
            _private.call_callbacks(trainer, "on_train_batch_start", batch, index)
            response = _private.call_module(trainer, "on_train_batch_start", batch, index)
            remedy = "Use limit_train_batches, or set trainer.should_stop in a callback"
            require(response != -1, f"on_train_batch_start ends the epoch, but the nodes are ahead of it. {remedy}")
            progress = tape.later("the progress")
            output = _private.optimize(trainer, arguments, index, progress, self._count, self.skips_backward)
            self._step_schedulers(position)
            _private.call_callbacks(trainer, "on_train_batch_end", output, batch, index)
            # A checkpoint has the state before the module's hook, so the loop runs that hook after it has saved one.
            has_ended = _private.overrides(self.module, "on_train_batch_end") and not self.is_saved_after(first_step)
            if has_ended:
                _private.call_module(trainer, "on_train_batch_end", output, batch, index)
            return tape.close(output) | {"has_ended": has_ended}

    def _count(self) -> None:
        self.global_step += 1
        vars(self.trainer)["global_step"] = self.global_step

    def _step_schedulers(self, position: Position) -> None:
        for config in self.schedules:
            if config.interval == "step":
                is_due, count = not position.accumulates, position.batch_idx + 1
            else:
                is_due, count = position.is_last == 1, position.epoch + 1
            if is_due and (config.frequency == 1 or count % config.frequency == 0):
                _private.call_module(self.trainer, "lr_scheduler_step", config.scheduler, None)
