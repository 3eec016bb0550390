"""Trains PyTorch programs with dlnode. docs/guides/coming-from-pytorch.md is the manual.

    with dlnode.torch.Cluster(hosts=["a", "b", "c"]) as cluster:
        for epoch in range(14):
            for loss in cluster.train(step, train_loader):  # as map(step, train_loader)
                ...
            correct = sum(cluster.evaluate(count_correct, test_loader))

Python traces the step, and Go computes it:

    _cluster                  the API
    _page/                    what the live page shows of all calls
    _cuda/                    what lets a script for CUDA run with and without a card
    _call                     one call: feeds its batches, and yields their results
      _source                   reads the batches ahead, and keeps those that a loop leaves; _nests takes them apart
      _sharing, _names          what the source shares with the loop, so that it must not be ahead
      _updates                  groups the batches, and decides which gradients the nodes keep
      _trace/                   a step as a program, and what it does in Python
      _rules/                   PyTorch's operators in the format of programs
      _objects, _tripwire       what the loop's body and the source may do to the model meanwhile
      _turns                    when a signal handler or a thread may use it
      _lost                     what stands for a gradient that the nodes have not kept
      _jobs, _nodes             the run that computes a call; its feed, results and states
      _runs/                    what a repeated script gets back from dir=; the states that stay on the nodes

All of them may use _private, which has the private names of PyTorch.
"""

from dlnode._refusals import DifferenceWarning, TranslationError
from dlnode._run._child import ProgramError
from dlnode.torch._cluster import Cluster

__all__ = ["Cluster", "DifferenceWarning", "ProgramError", "TranslationError"]
