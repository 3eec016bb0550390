"""Trains with Transformers' Trainer on dlnode's nodes.

    trainer = dlnode.transformers.Trainer(model, args, train_dataset=data, cluster=Cluster(hosts=["a", "b", "c"]))

Transformers runs its own loops, with their logs, callbacks and checkpoints. Where these would compute a batch, they get
the result of a call of `dlnode.torch`, which has read the batches ahead.

    _trainer        the API
      _support        what is refused before training
      _training       an epoch
      _evaluation     a loop of evaluation or prediction
        _padding        gives batches of texts a few lengths
        _steps          what a traced step sees of the trainer, and what it reports to the loop

All of them may use _private, which has the private names of Transformers, TRL and accelerate.
"""

from dlnode.torch import Cluster, DifferenceWarning, ProgramError, TranslationError
from dlnode.transformers._trainer import Trainer

__all__ = ["Cluster", "DifferenceWarning", "ProgramError", "Trainer", "TranslationError"]
