# /// script
# requires-python = ">=3.11"
# dependencies = ["keras==3.15.1", "jax"]
# ///
"""Records steps of Keras' optimizers in keras_steps.json, for keras_test.go.

    KERAS_BACKEND=jax uv run optim/testdata/keras_steps.py
"""

import json
import pathlib
from typing import Any

import jax
import keras
import numpy as np

RATES = [0.1, 0.3, 0.0, 0.02, 0.2]
PENALTY = keras.regularizers.L1L2(0.02, 0.05)  # of the second tensor
CLASSES = {name.lower(): value for name, value in vars(keras.optimizers).items()}
OPTIMIZERS: list[tuple[str, dict[str, Any]]] = [
    ("sgd", {}),
    ("sgd", {"momentum": 0.9}),
    ("sgd", {"momentum": 0.9, "nesterov": True}),
    ("rmsprop", {}),
    ("rmsprop", {"momentum": 0.8}),
    ("adagrad", {}),
    ("adam", {}),
    ("adamw", {}),
    ("lamb", {}),
]
OPTIONS = [{}, {"clipnorm": 0.9, "weight_decay": 0.3}, {"global_clipnorm": 1.5, "weight_decay": 0.3}]
SLOTS = {
    "sgd": {"velocity": "momentums"},
    "rmsprop": {"v": "_velocities", "velocity": "_momentums"},
    "adagrad": {"accumulator": "_accumulators"},
}
ADAM_SLOTS = {"m": "_momentums", "v": "_velocities"}


def numbers(tensors: Any) -> list[float]:
    return [float(f"{x:.9g}") for tensor in tensors for x in np.array(tensor)]


def record(kind: str, fields: dict[str, Any], start: Any, steps: Any) -> dict[str, Any]:
    optimizer = CLASSES[kind](**fields)
    weights = [keras.Variable(x) for x in start]
    optimizer.exclude_from_weight_decay(var_list=[weights[0]])
    for step, rate in enumerate(RATES):
        gradients = steps[step].copy()
        gradients[1] += np.array(jax.grad(PENALTY)(weights[1].value))
        optimizer.learning_rate = rate
        optimizer.apply([keras.ops.array(g) for g in gradients], weights)
    slots = {ours: numbers(getattr(optimizer, theirs)) for ours, theirs in SLOTS.get(kind, ADAM_SLOTS).items()}
    return {"kind": kind, "fields": fields, "params": numbers(weights), "slots": slots}


def main() -> None:
    random = np.random.default_rng(1)
    start = random.normal(size=(3, 2)).astype("float32")
    start[1, 0] = 0  # where the L1 penalty has no derivative
    steps = random.normal(size=(len(RATES), 3, 2)).astype("float32")
    steps[:, 2, 1] *= 1e-6  # so that epsilon matters
    cases = [record(kind, fields | more, start, steps) for kind, fields in OPTIMIZERS for more in OPTIONS]
    given = {"rates": RATES, **PENALTY.get_config(), "start": numbers(start), "grads": [numbers(g) for g in steps]}
    text = json.dumps({**given, "cases": cases}).replace(' {"kind"', '\n{"kind"')
    pathlib.Path(__file__).with_suffix(".json").write_text(text + "\n")


main()
