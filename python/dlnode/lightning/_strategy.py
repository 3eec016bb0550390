"""The class `Strategy`, which connects Lightning's Trainer to a cluster."""

import contextlib
import functools
import inspect
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from dlnode._messages import say
from dlnode._refusals import TranslationError, warn
from dlnode.lightning import _private
from dlnode.lightning._later import require_values
from dlnode.lightning._loops import Evaluation, Training, plateau_periods
from dlnode.lightning._outside import note_empty_lists
from dlnode.torch import Cluster

_WITHIN_UPDATE = "on_before_zero_grad", "on_before_backward", "on_after_backward", "on_before_optimizer_step"

if TYPE_CHECKING:
    from lightning.pytorch.strategies import SingleDeviceStrategy as _Base
else:
    _Base = object  # each instance gets the base class of the package that its script uses


class Strategy(_Base):
    """Lets Lightning's Trainer compute its steps on the nodes of a cluster.

        trainer = lightning.Trainer(strategy=Strategy(cluster=Cluster(hosts=["a", "b", "c"])))

    The nodes compute training, validation and tests. Callbacks, loggers and metrics run in Python, as do the sanity
    check and `predict`.

    Args:
        cluster: Where the steps are computed. By default, one process computes them on all cores of this machine.
        traced: Callbacks whose `on_train_batch_start` and `on_train_batch_end` become a part of the step. Name those
            that use the weights or set a learning rate in each batch, such as a moving average. `WeightAveraging` and
            callbacks with a hook within the update, such as `on_after_backward`, are always traced.

    Attributes:
        cluster: Its `model_sha256` is the hash of the model after `fit`.
    """

    strategy_name = "dlnode"

    def __new__(cls, *_: Any, **__: Any) -> Any:
        packages = _private.imported_packages()
        return object.__new__(_with_base(cls, *packages))

    def __init__(self, cluster: Cluster | None = None, traced: Iterable[Any] = ()) -> None:
        if cluster is not None and not isinstance(cluster, Cluster):
            raise TypeError(f"cluster must be a dlnode.lightning.Cluster, not a {type(cluster).__name__}")
        super().__init__("cpu")
        self.cluster, self._owns_cluster, self._traced = cluster or Cluster(), cluster is None, list(traced)
        self._run = contextlib.ExitStack()  # what ends with the running call of fit, validate or test
        self._evaluating = contextlib.ExitStack()
        self._evaluation: Evaluation | None = None
        self._refused: set[str] = set()  # the steps of evaluations that the nodes cannot compute
        self._error: BaseException | None = None

    def connect(self, model: Any) -> None:
        """Only the module shows which package a script uses that has imported both."""
        self.__class__ = _with_base(type(self), _private.package_of(model))
        super().connect(model)

    def setup_environment(self) -> None:
        """Python traces on the CPU. The cluster's `device` decides what the nodes compute on."""
        self.accelerator = _private.package_of(self.lightning_module).accelerators.CPUAccelerator()
        super().setup_environment()

    def setup(self, trainer: Any) -> None:
        super().setup(trainer)
        self._refused, self._error = set(), None
        note_empty_lists(self.lightning_module)
        self._run.callback(self._end_cluster)
        self._run.callback(self._end_evaluation)
        if trainer.state.fn == "fit":
            if obstacles := list(self._obstacles(trainer)):
                raise TranslationError(*obstacles)
            if (devices := _private.requested_devices(trainer)) > 1 and self.cluster.machines == 1:
                remedy = f"For a batch on each of them, as with DDP, use Cluster(machines={devices})"
                warn(f"dlnode ignores the trainer's {devices} devices, and takes one batch in each step. {remedy}")
            training = Training(trainer, self.cluster, self._is_traced)
            self._run.enter_context(_private.replacing_training(trainer, training.advance, training.output))
            self._run.callback(training.close)

    def _is_traced(self, callback: Any) -> bool:
        averaging = getattr(_private.package_of(self.lightning_module).callbacks, "WeightAveraging", ())
        is_named = any(callback is each for each in self._traced) or isinstance(callback, averaging)
        return is_named or any(_private.overrides(callback, hook) for hook in _WITHIN_UPDATE)

    def _obstacles(self, trainer: Any) -> Iterator[str]:
        if _takes_iterator(self.lightning_module.training_step):
            yield "training_step takes dataloader_iter, but a step of the nodes has one batch. Let it take that"
        if _private.saves_by_clock(trainer):
            yield "ModelCheckpoint has train_time_interval, but the nodes are ahead of the clock. Use every_n_train_steps"
        if _private.validates_by_clock(trainer):
            yield "val_check_interval is a time, but the nodes are ahead of the clock. Give it as a number of batches"
        if 1 in plateau_periods(trainer):
            yield "a scheduler follows a metric after each step. Give it the interval 'epoch', or a larger frequency"
        if _private.detects_anomalies(trainer):
            yield "the nodes lack detect_anomaly. Remove it: they stop at any gradient that is not finite"
        if getattr(self.precision_plugin, "scaler", None):
            yield f"precision={trainer.precision!r} scales the loss on this machine's card. Use 'bf16-mixed' or 32"
        if self.cluster.machines > 1 and trainer.accumulate_grad_batches > 1:
            yield "accumulate_grad_batches cannot be combined with machines=, which pools batches itself. Remove one"
        for callback in self._traced:
            if not any(callback is each for each in trainer.callbacks):
                yield f"traced= has a {type(callback).__name__} that is none of the trainer's callbacks. Add it to them"

    # Within a traced step

    def training_step(self, *args: Any, **kwargs: Any) -> Any:
        output = super().training_step(*args, **kwargs)
        require_values(output.get("loss") if isinstance(output, Mapping) else output)
        return output

    def optimizer_step(self, optimizer: Any, closure: Callable[[], Any], model: Any = None, **kwargs: Any) -> Any:
        """Run the closure first where that is the same, since an update alone is traced faster.

        `machines=` needs that too: all within an optimizer's step happens only once for the batches of an update.
        """
        if self.cluster.machines == 1 and not _private.begins_with_closure(optimizer):
            return super().optimizer_step(optimizer, closure, model, **kwargs)
        loss = _private.run_closure(self, optimizer, closure)
        optimizer.step(**kwargs)
        return loss

    # Evaluations

    def on_validation_start(self) -> None:
        self._begin_evaluation("validation_step")

    def on_test_start(self) -> None:
        self._begin_evaluation("test_step")

    def validation_step(self, *args: Any, **kwargs: Any) -> Any:
        return self._evaluation.output(args) if self._evaluation else super().validation_step(*args, **kwargs)

    def test_step(self, *args: Any, **kwargs: Any) -> Any:
        return self._evaluation.output(args) if self._evaluation else super().test_step(*args, **kwargs)

    def on_validation_end(self) -> None:
        self._end_evaluation()

    def on_test_end(self) -> None:
        self._end_evaluation()

    def _begin_evaluation(self, hook: str) -> None:
        """The few batches of a sanity check take less time than their traces would."""
        module = self.lightning_module
        if module.trainer.sanity_checking or hook in self._refused:
            return
        if _takes_iterator(getattr(module, hook)):
            self._refuse(hook, TranslationError(f"{hook} takes dataloader_iter. Let it take the batch"))
            return
        self._evaluation = Evaluation(module.trainer, self.cluster, hook, functools.partial(self._refuse, hook))
        self._evaluating.enter_context(_private.replacing_evaluation_fetcher(module.trainer, self._evaluation))
        self._evaluating.callback(self._evaluation.close)

    def _refuse(self, hook: str, error: TranslationError) -> None:
        self._refused.add(hook)
        say("\n  ".join([f"Lightning computes {hook} on this machine, since the nodes cannot:", *error.parts]))

    def _end_evaluation(self) -> None:
        self._evaluation = None
        self._evaluating.close()

    # The end

    def on_exception(self, exception: BaseException) -> None:
        self._error = exception

    def teardown(self) -> None:
        self._run.close()
        super().teardown()

    def _end_cluster(self) -> None:
        """Lightning turns an interrupt into an exit. The cluster must learn of it, to keep what a restart needs."""
        error, self._error = self._error, None
        if error or self._owns_cluster:
            self.cluster.__exit__(type(error), error, None)


def _takes_iterator(step: Callable[..., Any]) -> bool:
    return "dataloader_iter" in inspect.signature(step).parameters


def _with_base(kind: type, package: Any, *others: Any) -> Any:
    """Return a class of strategies for a package of Lightning. The trainers of the others accept it too."""
    release, oldest = (list(map(int, text.split(".")[:2])) for text in (package.__version__, _private.OLDEST))
    if release < oldest:
        raise ImportError(f"dlnode.lightning needs Lightning {_private.OLDEST} or later, not {package.__version__}")
    own = vars(kind).get("_without_base", kind)
    attributes = {"_without_base": own, "__module__": own.__module__, "__doc__": own.__doc__}
    combined = type(own.__name__, (own, package.strategies.SingleDeviceStrategy), attributes)
    for other in others:
        other.strategies.Strategy.register(combined)
    return combined
