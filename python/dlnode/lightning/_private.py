"""The private names of Lightning and TorchMetrics that dlnode uses.

CI tests the oldest and the newest supported release of Lightning.
"""

import collections
import contextlib
import functools
import importlib
import importlib.util
import sys
import types
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from dlnode.torch._frameworks._attributes import assigned

OLDEST, NEWEST = "2.4", "2.6"
PACKAGES = "lightning.pytorch", "pytorch_lightning"  # they have the same code, but none of their classes in common

_TRANSFER_HOOKS = "on_before_batch_transfer", "transfer_batch_to_device", "on_after_batch_transfer"


def _unchanged(batch: Any, *_: Any, **__: Any) -> Any:
    return batch


# The attributes with which a module passes on a batch that `transfer` has returned.
WITHOUT_TRANSFER = {"_on_before_batch_transfer": _unchanged, "_apply_batch_transfer_handler": _unchanged}

# The attributes of a metric that its updates change beside its states.
_RECORDS_OF_METRIC = "_update_count", "_computed", "_forward_cache"

SHARING_STATES = "_compute_groups_create_state_ref"  # the method that a MetricCollection calls when it gives a member


# Packages


def imported_packages() -> list[Any]:
    """Return those that the script has imported, or else the first one that is installed."""
    if packages := [sys.modules[name] for name in PACKAGES if name in sys.modules]:
        return packages
    return [importlib.import_module(PACKAGES[not importlib.util.find_spec("lightning")])]


def package_of(module: Any) -> Any:
    return next(package for package in imported_packages() if isinstance(module, package.LightningModule))


def overrides(owner: Any, hook: str) -> bool:
    """Report whether a module or a callback has its own code for a hook."""
    function = getattr(owner, hook)
    bases = (base for package in imported_packages() for base in (package.LightningModule, package.Callback))
    return all(getattr(function, "__func__", function) is not getattr(base, hook, None) for base in bases)


# Hooks


def parts_for_hooks(trainer: Any) -> dict[str, Any]:
    """Return the attributes of a trainer that Lightning needs to call hooks and optimizers."""
    names = "_data_connector", "lightning_module", "model", "precision_plugin", "strategy"
    profiler = package_of(trainer.lightning_module).profilers.PassThroughProfiler()
    return {name: getattr(trainer, name) for name in names} | {"profiler": profiler}


def of_fit_loop(accumulates: bool) -> dict[str, Any]:
    """Return the attributes of a fit loop that the optimization needs."""
    return {"_should_accumulate": lambda: accumulates}


def call_module(trainer: Any, hook: str, *args: Any) -> Any:
    return package_of(trainer.lightning_module).trainer.call._call_lightning_module_hook(trainer, hook, *args)


def call_callbacks(trainer: Any, hook: str, *args: Any) -> None:
    package_of(trainer.lightning_module).trainer.call._call_callback_hooks(trainer, hook, *args)


def running_hook(module: Any) -> str | None:
    name: str | None = module._current_fx_name
    return name


def log_in_hook(module: Any, hook: str | None, method: str, /, *args: Any, **kwargs: Any) -> None:
    """Call `log` or `log_dict` as from a hook, on which their defaults depend."""
    with assigned(module, _current_fx_name=hook):
        getattr(module, method)(*args, **kwargs)


# Metrics


def states_of(metric: Any) -> tuple[str, ...]:
    """Return the attributes that TorchMetrics changes in a metric. A collection has none."""
    return (*metric._defaults, *_RECORDS_OF_METRIC) if hasattr(metric, "_defaults") else ()


# Batches


def makers_of_batches(fetcher: Any) -> list[Any]:
    """Return the parts of the loaders."""
    names = "dataset", "collate_fn", "batch_sampler"
    return [getattr(loader, name, None) for loader in fetcher.combined_loader.flattened for name in names]


def hooks_of_transfer(trainer: Any) -> list[Any]:
    """Return those that the user has written."""
    owners = trainer.lightning_module, trainer.datamodule
    hooks = (getattr(owner, name) for owner in owners if owner is not None for name in _TRANSFER_HOOKS)
    return [hook for hook in hooks if not getattr(hook, "__module__", "").startswith(PACKAGES)]


def transfer(trainer: Any, batch: Any, loader: int) -> Any:
    """Do with a batch what Lightning does before any hook of that batch."""
    module, batch = trainer.lightning_module, trainer.precision_plugin.convert_input(batch)
    batch = type(module)._on_before_batch_transfer(module, batch, loader)
    return type(module)._apply_batch_transfer_handler(module, batch, trainer.strategy.root_device, loader)


# Training


@contextlib.contextmanager
def replacing_training(trainer: Any, advance: Callable[..., None], output: Callable[..., Any]) -> Iterator[None]:
    """`advance` gets Lightning's function for one batch, and its fetcher. `output` replaces the optimization."""
    loop = trainer.fit_loop.epoch_loop
    with assigned(loop, advance=functools.partial(advance, loop.advance)):
        with assigned(loop.automatic_optimization, run=output), assigned(loop.manual_optimization, run=output):
            yield


def next_batch(trainer: Any) -> tuple[int, int]:
    """Return the index of the next batch in its epoch, and the number of batches before that epoch."""
    loop = trainer.fit_loop.epoch_loop
    return loop.batch_idx + 1, loop.total_batch_idx - loop.batch_idx


def training_arguments(trainer: Any, batch: Any, index: int) -> dict[str, Any]:
    return dict(trainer.fit_loop.epoch_loop._build_kwargs(collections.OrderedDict(), batch, index))


def optimizer_progress(trainer: Any) -> Any:
    loop = trainer.fit_loop.epoch_loop
    if trainer.lightning_module.automatic_optimization:
        return loop.automatic_optimization.optim_progress.optimizer
    return types.SimpleNamespace(step=loop.manual_optimization.optim_step_progress)


def skips_backward(trainer: Any) -> bool:
    """StochasticWeightAveraging does so in its last epoch."""
    return bool(trainer.fit_loop._skip_backward)


def optimize(
    trainer: Any, arguments: dict[str, Any], index: int, progress: Any, count: Callable[[], None], skips_backward: bool
) -> Any:
    """Run Lightning's optimization for a batch. `progress` is as `optimizer_progress`; `count` gets each global step."""

    def complete() -> None:
        progress.step.increment_completed()
        count()

    steps = types.SimpleNamespace(increment_ready=progress.step.increment_ready, increment_completed=complete)
    loops = package_of(trainer.lightning_module).loops.optimization
    if not trainer.lightning_module.automatic_optimization:
        loop = loops._ManualOptimization(trainer)
        loop.optim_step_progress = steps
        return loop.run(arguments)
    loop = loops._AutomaticOptimization(trainer)
    loop.optim_progress.optimizer = types.SimpleNamespace(step=steps, zero_grad=progress.zero_grad)
    loop._skip_backward = skips_backward
    return loop.run(trainer.optimizers[0], index, arguments)


def begins_with_closure(optimizer: Any) -> bool:
    """Report whether an optimizer is known to call its closure once, before it does anything else."""
    kind = type(optimizer)
    is_usual = kind.__module__.startswith("torch.optim.") and kind.__name__ != "LBFGS"
    return is_usual and not optimizer._optimizer_step_pre_hooks


def run_closure(strategy: Any, optimizer: Any, closure: Callable[[], Any]) -> Any:
    """Do all that comes before the update of an optimizer: the closure, its hooks and the clipping."""
    return strategy.precision_plugin._wrap_closure(strategy.lightning_module, optimizer, closure)


def validates_after(trainer: Any, in_epoch: int, in_fit: int) -> bool:
    """Report whether Lightning validates after some number of batches. It may also do so at the end of the epoch."""
    count = in_fit if trainer.check_val_every_n_epoch is None else in_epoch
    return bool(trainer.fit_loop.epoch_loop._should_check_val_epoch() and count % trainer.val_check_batch == 0)


def saving_periods(trainer: Any) -> tuple[int, ...]:
    periods = (getattr(callback, "_every_n_train_steps", 0) for callback in trainer.checkpoint_callbacks)
    return tuple(period for period in periods if period)


def is_stopping(trainer: Any) -> bool:
    return bool(trainer.received_sigterm or trainer.should_stop and trainer.fit_loop._can_stop_early)


def saves_by_clock(trainer: Any) -> bool:
    return any(getattr(callback, "_train_time_interval", None) for callback in trainer.checkpoint_callbacks)


def validates_by_clock(trainer: Any) -> bool:
    return getattr(trainer, "_val_check_time_interval", None) is not None


def detects_anomalies(trainer: Any) -> bool:
    return bool(trainer._detect_anomaly)


def requested_devices(trainer: Any) -> int:
    connector = trainer._accelerator_connector
    return int(len(connector._parallel_devices) * connector._num_nodes_flag)


# Evaluation


def evaluation_fetcher(trainer: Any) -> Any:
    return trainer._evaluation_loop._data_fetcher


def replacing_evaluation_fetcher(trainer: Any, fetcher: Any) -> contextlib.AbstractContextManager[None]:
    return assigned(trainer._evaluation_loop, _data_fetcher=fetcher)


def evaluation_arguments(trainer: Any, hook: str, batch: Any, index: int, loader: int) -> tuple[Any, ...]:
    loop = trainer._evaluation_loop
    named = loop._build_kwargs(batch, index, loader if loop._is_sequential and loop.num_dataloaders > 1 else None)
    return tuple(loop._build_step_args_from_hook_kwargs(named, hook))


def evaluate(trainer: Any, hook: str, arguments: Sequence[Any]) -> Any:
    """Call `validation_step` or `test_step` as Lightning's own strategy does."""
    module = trainer.lightning_module
    with assigned(module, _current_fx_name=hook):
        return getattr(package_of(module).strategies.SingleDeviceStrategy, hook)(trainer.strategy, *arguments)
