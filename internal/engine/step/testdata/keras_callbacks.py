# /// script
# requires-python = ">=3.11"
# dependencies = ["keras==3.15.1", "jax"]
# ///
"""Records the decisions of Keras' callbacks on random histories in keras_callbacks.json.

    KERAS_BACKEND=jax uv run internal/engine/step/testdata/keras_callbacks.py
"""

import json
import pathlib
from typing import Any

import keras
import numpy as np

random = np.random.default_rng(1)


class Model:
    """The part of a model that the callbacks use. Its only weight is the number of the epoch."""

    def __init__(self) -> None:
        self.optimizer = keras.optimizers.SGD(1.0)
        self.stop_training = False
        self.epoch = 0

    def get_weights(self) -> int:
        return self.epoch

    def set_weights(self, epoch: int) -> None:
        self.epoch = epoch

    def jax_state_sync(self) -> None:
        pass


def pick(*options: Any) -> Any:
    return options[random.integers(len(options))]


def record() -> dict[str, Any]:
    values = [pick("NaN", *[i / 10 for i in range(10)]) for _ in range(10)]
    both = {"monitor": "loss", "mode": pick("min", "max"), "min_delta": pick(0, 0.1, 0.2)}
    stopping = {**both, "patience": pick(0, 1, 2, 4, 9), "start_from_epoch": pick(0, 0, 2, 10)}
    stopping |= pick({}, {}, {"baseline": 0}, {"baseline": 0.5})
    plateau = {**both, "factor": 0.5, "patience": pick(1, 2), "cooldown": pick(0, 1, 2), "min_lr": pick(0, 0.1875, 2)}
    callbacks = [
        keras.callbacks.EarlyStopping(restore_best_weights=True, **stopping),
        keras.callbacks.ReduceLROnPlateau(**plateau),
    ]
    model, rates = Model(), []
    for callback in callbacks:
        callback.set_model(model)
        callback.on_train_begin()
    for epoch, value in enumerate(values):
        model.epoch = epoch + 1
        rates.append(float(model.optimizer.learning_rate))
        for callback in callbacks:
            callback.on_epoch_end(epoch, {"loss": float(np.float32(value))})
        if model.stop_training:
            break
    callbacks[0].on_train_end()
    return {"stopping": stopping, "plateau": plateau, "values": values, "rates": rates, "saved": model.epoch}


cases = [json.dumps(record(), separators=(",", ":")) for _ in range(80)]
pathlib.Path(__file__).with_suffix(".json").write_text("[\n" + ",\n".join(cases) + "\n]\n")
