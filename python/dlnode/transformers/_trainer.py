"""The class `Trainer`."""

import contextlib
from collections.abc import Iterator
from typing import Any

from dlnode._messages import say
from dlnode.torch import Cluster
from dlnode.torch._frameworks._attributes import Unwatched, assigned
from dlnode.transformers import _private, _support
from dlnode.transformers._evaluation import Evaluation
from dlnode.transformers._training import Epoch

_support.require_supported_release()


class Trainer(_private.Trainer):
    """Transformers' Trainer, whose steps of training and evaluation are computed by dlnode's nodes.

    It takes the same arguments, and `cluster`. For a subclass of Trainer, such as those of TRL, name it first:

        class SFTTrainer(dlnode.transformers.Trainer, trl.SFTTrainer):
            pass

    Args:
        cluster: Where to train. Its nodes stay up until you close it, or Python exits. By default, this machine
            trains, on its card if Transformers has chosen that, and only while a method of the trainer runs.

    Attributes:
        cluster: Its `model_sha256` is a hash of the model after the last step, before any best one is loaded.
    """

    def __init__(self, *arguments: Any, cluster: Cluster | None = None, **options: Any) -> None:
        if cluster is not None and not isinstance(cluster, Cluster):
            raise TypeError(f"cluster must be a dlnode.transformers.Cluster, not a {type(cluster).__name__}")
        super().__init__(*arguments, **options)
        self.cluster = cluster or Cluster(device="cuda" if self.args.device.type == "cuda" else None)
        self._closes_cluster = cluster is None
        self._running_epoch: Any = None
        self._told = set[str]()

    def train(self, *arguments: Any, **options: Any) -> Any:
        """As `transformers.Trainer.train`.

        Raises:
            TranslationError: If the nodes cannot do what the trainer, its model or a callback does.
            ProgramError: If training fails.
        """
        _support.require_support(self, self.cluster)
        with self._using_cluster():
            return super().train(*arguments, **options)

    def evaluation_loop(
        self, dataloader: Any, description: str, prediction_loss_only: bool | None = None, *more: Any, **options: Any
    ) -> Any:
        """As `transformers.Trainer.evaluation_loop`, which both `evaluate` and `predict` use."""
        if self._running_epoch:
            self._running_epoch.end_call()
        is_loss_only = self.args.prediction_loss_only if prediction_loss_only is None else prediction_loss_only
        evaluation = Evaluation(self, dataloader, is_loss_only, self._tell)
        with self._using_cluster(), evaluation.running() as loader:
            return super().evaluation_loop(loader, description, prediction_loss_only, *more, **options)

    @contextlib.contextmanager
    def _around_epoch(self, model: Any, loader: Any, schedule: _private.Schedule) -> Iterator[None]:
        epoch = Epoch(self, model, loader, schedule, self._tell)
        with assigned(self, _running_epoch=Unwatched(epoch)), epoch.running():
            yield

    @contextlib.contextmanager
    def _using_cluster(self) -> Iterator[None]:
        """The outermost block closes the default cluster."""
        with self.cluster if self._closes_cluster else contextlib.nullcontext(), assigned(self, _closes_cluster=False):
            yield

    def _tell(self, text: str) -> None:
        if text not in self._told:
            self._told.add(text)
            say(text)
