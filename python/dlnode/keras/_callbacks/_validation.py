"""Validates with Keras itself, if callbacks have led to a model or to data that the nodes have not validated."""

from typing import Any

import keras

from dlnode.keras._arguments import Request


def validate(request: Request) -> dict[str, Any]:
    """Return the logs of a validation, without their prefix. Only the hooks for its batches are called."""
    assert request.validation, "the caller has checked that the epoch has a validation"
    given, reading = request.validation.given, request.validation.reading
    x, source = given.x, request.validation.source
    if source and source.fed and (backlog := source.fed.reader.backlog):  # the feed may have taken these batches
        x = (element for element in backlog.first(reading.steps))
    logs = keras.Model.evaluate(  # a model's own method would only pass a validation on, but may preprocess other data
        request.model,
        x,
        given.y,
        sample_weight=given.weight,
        batch_size=reading.batch_size,
        steps=reading.steps,
        callbacks=[_BatchHooks(request.callbacks.for_batches, request.model.stop_evaluating)],
        verbose=0,
        return_dict=True,
    )
    return dict(logs)


class _BatchHooks(keras.callbacks.Callback):
    def __init__(self, callbacks: list[Any], is_stopped: bool) -> None:
        super().__init__()
        self.callbacks, self.is_stopped = callbacks, is_stopped

    def on_test_begin(self, logs: Any = None) -> None:
        self.model.stop_evaluating = self.is_stopped  # as the callbacks have left it in this hook

    def on_test_batch_begin(self, batch: int, logs: Any = None) -> None:
        for callback in self.callbacks:
            callback.on_test_batch_begin(batch, logs)

    def on_test_batch_end(self, batch: int, logs: Any = None) -> None:
        for callback in self.callbacks:
            callback.on_test_batch_end(batch, logs)
