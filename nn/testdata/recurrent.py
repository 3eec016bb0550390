# /// script
# requires-python = ">=3.11"
# dependencies = ["keras==3.15.1", "jax"]
# ///
"""Records Keras' recurrent layers with various activations in recurrent.json, in the format of layers.py.

    JAX_ENABLE_X64=1 KERAS_BACKEND=jax uv run nn/testdata/recurrent.py
"""

import json
import pathlib
from typing import Any

import jax
import keras
import numpy as np
from keras.src.backend.common import dtypes

keras.config.set_floatx("float64")
dtypes.BIT64_TO_BIT32_DTYPE["float64"] = "float64"  # without this Keras multiplies float64 matrices in float32

CLASSES = {
    "dense": keras.layers.Dense,
    "embedding": keras.layers.Embedding,
    "gru": keras.layers.GRU,
    "lstm": keras.layers.LSTM,
    "simple_rnn": keras.layers.SimpleRNN,
}
TOKENS = np.array([[1, 2, 3, 4], [0, 0, 2, 1], [3, 0, 4, 0]])


def layer_of(spec: dict[str, Any]) -> Any:
    ((kind, fields),) = spec.items()
    if kind == "bidirectional":
        return keras.layers.Bidirectional(layer_of(fields["layer"]))
    return CLASSES[kind](**fields)


def numbers(*tensors: Any) -> list[float]:
    return [float(f"{x:.11g}") for tensor in tensors for x in np.ravel(tensor)]


def record(kind: str, first: str, second: str) -> dict[str, Any]:
    specs: list[dict[str, Any]] = [
        {"embedding": {"input_dim": 5, "output_dim": 2, "mask_zero": True}},
        {"bidirectional": {"layer": {kind: {"units": 2, "activation": first, "return_sequences": True}}}},
        {kind: {"units": 3, "activation": second, "use_bias": False}},
        {"dense": {"units": 2}},
    ]
    model = keras.Sequential([keras.Input((4,)), *map(layer_of, specs)])
    random = np.random.default_rng(1)
    params = [random.integers(-64, 65, w.shape) / 64 for w in model.trainable_variables]
    y = random.integers(-64, 65, (len(TOKENS), 2)) / 64

    def loss(params: Any) -> Any:
        out, _ = model.stateless_call(params, [v.value for v in model.non_trainable_variables], TOKENS)
        losses = keras.losses.mean_squared_error(y, out)
        return losses.sum(), (out, losses)

    grads, (out, losses) = jax.jit(jax.grad(loss, has_aux=True))(params)
    return {
        "name": f"{kind} with {first} and {second}", "input": [4], "layers": specs, "loss": "mean_squared_error",
        "x": numbers(TOKENS), "y": numbers(y), "params": numbers(*params),
        "out": numbers(out), "losses": numbers(losses), "grads": numbers(*grads),
    }


cases = [record("simple_rnn", "relu", "tanh"), record("lstm", "relu", "swish"), record("gru", "elu", "linear")]
text = ",\n".join(json.dumps(c, separators=(",", ":")) for c in cases)
pathlib.Path(__file__).with_suffix(".json").write_text('{"cases":[\n' + text + "\n]}\n")
