"""Lets a model from the scope of a tf.distribute strategy train as an ordinary one. The nodes replace the replicas."""

import contextlib
from collections.abc import Iterator
from typing import Any

import keras

from dlnode._refusals import Refusals, require
from dlnode.keras import _private
from dlnode.keras._arguments import Request
from dlnode.keras._data._calls import symbolic
from dlnode.keras._objects import describe, own_methods


@contextlib.contextmanager
def on_one_device(request: Request, refusals: Refusals) -> Iterator[None]:
    """Afterwards all replicas have the trained state, so that `model.fit` can continue."""
    model, source = request.model, request.training.source
    strategy = _private.strategy_of(model)
    if not strategy or not source:
        yield
        return
    with refusals.about(type(strategy).__name__):
        parts = _for_each_replica(model) if strategy.num_replicas_in_sync > 1 else []
        cause = f"Keras computes {' and '.join(parts)} for each replica, but dlnode for the whole batch"
        require(not parts, f"{cause}. Create the model outside of the strategy's scope")
    with strategy.scope():  # as in `model.fit`, so that the variables of the optimizer are distributed too
        _private.build(model, source.first.map(lambda array: symbolic(array, source.first_size)))
    variables = [*model.variables, *model.metrics_variables, *model.optimizer.variables]
    with _private.without_strategy(model, variables):
        yield


def _for_each_replica(model: Any) -> list[str]:
    """Return the parts whose results may depend on how a batch is divided."""
    own = own_methods(model, is_trained=True)
    parts = [f"its own {name}" for name in ("compute_loss", "train_step") if name in own]
    normalizations = (part for part in _private.all_layers(model) if isinstance(part, keras.layers.BatchNormalization))
    return parts + [describe(layer) for layer in normalizations if layer.trainable and not layer.synchronized][:1]
