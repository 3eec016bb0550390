"""Lets Lightning's Trainer train on dlnode's nodes.

    trainer = lightning.Trainer(strategy=dlnode.lightning.Strategy(cluster=Cluster(hosts=["a", "b", "c"])))

Lightning runs its own loops, with their callbacks and loggers. Where it would compute a step, it gets the result of the
nodes. The same class serves the packages `lightning` and `pytorch_lightning`, and imports neither until it is used.

    _strategy       the API, and what it refuses
    _loops          reads the batches of Lightning's loops ahead, and ends a call wherever Lightning needs the model
    _steps          what is traced: the module's step and its hooks, and the trainer as they see it
    _outside        what a step only writes to: the logs, the loggers, the metrics and the lists of outputs
    _later          records what a step does with these, so that the loop can repeat it for each batch

All of them may use _private, which has the private names of Lightning.
"""

from dlnode.lightning._strategy import Strategy
from dlnode.torch import Cluster, DifferenceWarning, ProgramError, TranslationError

__all__ = ["Cluster", "DifferenceWarning", "ProgramError", "Strategy", "TranslationError"]
