"""Writes a tiny traced model as a job with stored arrays, which `dlnode train` runs without Python.

The tests of cards in internal/tests/e2e train these jobs. With bin on PATH and python on PYTHONPATH:

    KERAS_BACKEND=torch bin/.torch/bin/python python/tests/store_gpu_jobs.py cnn
    KERAS_BACKEND=jax bin/.keras/bin/python python/tests/store_gpu_jobs.py transformer

Each directory gets job.yaml, whose batch has four microbatches, and pooled.yaml, the job of machines=4 in 4 bits.
"""

import argparse
import shutil
import tempfile
from pathlib import Path
from typing import Any

import dlnode.keras
import keras
import numpy as np
from dlnode._run import _job_file
from keras import layers

TESTDATA = Path(__file__).parents[2] / "internal/tests/e2e/testdata/gpu"
SEED = 1
BATCH, SAMPLES, HELD_OUT = 8, 64, 12  # the last validation batch is short
LENGTH, VOCABULARY, WIDTH = 6, 12, 8
JOBS: dict[str, dict[str, Any]] = {"job": {"microbatch": 2}, "pooled": {"machines": 4, "link": "1Mbit"}}


def cnn() -> tuple[keras.Model, Any, Any]:
    """PyTorch's layers, recorded as dlnode.torch does it. The normalization takes exchanges.

    Keras drives them, because the jobs of dlnode.torch have feeds.
    """
    from torch import nn  # only one of the two environments has it

    network = nn.Sequential(
        nn.Conv2d(1, 4, 3, padding=1, bias=False), nn.BatchNorm2d(4), nn.ReLU(), nn.MaxPool2d(2),
        nn.Conv2d(4, 4, 2), nn.ReLU(), nn.Flatten(), nn.Dropout(0.25), nn.Linear(16, 2),
    )
    images = np.random.default_rng(SEED).normal(size=(SAMPLES + HELD_OUT, 1, 6, 6)).astype("float32")
    model = keras.Sequential([keras.Input((1, 6, 6)), layers.TorchModuleWrapper(network, output_shape=(None, 2))])
    return model, images, (images.mean((1, 2, 3)) > 0).astype("int32")


class Positions(layers.Layer):
    def build(self, shape: Any) -> None:
        self.table = self.add_weight(shape[1:], "uniform")

    def call(self, x: Any) -> Any:
        return x + self.table


def transformer() -> tuple[keras.Model, Any, Any]:
    inputs = keras.Input((LENGTH,), dtype="int32")
    x = Positions()(layers.Embedding(VOCABULARY, WIDTH)(inputs))
    x = layers.LayerNormalization()(x + layers.MultiHeadAttention(2, WIDTH // 2)(x, x))
    x = x + layers.Dropout(0.1)(layers.Dense(WIDTH, "gelu")(x))
    model = keras.Model(inputs, layers.Dense(2)(layers.GlobalAveragePooling1D()(x)))
    tokens = np.random.default_rng(SEED).integers(VOCABULARY, size=(SAMPLES + HELD_OUT, LENGTH), dtype="int32")
    return model, tokens, (tokens == 0).any(1).astype("int32")


def store(make: Any, name: str, target: Path) -> None:
    """Fit a model, and copy its job with the files that it needs."""
    keras.utils.set_random_seed(SEED)
    model, x, y = make()
    loss = keras.losses.SparseCategoricalCrossentropy(from_logits=True)
    model.compile(keras.optimizers.Adam(0.01), loss, metrics=["accuracy"])
    with tempfile.TemporaryDirectory() as directory:
        arguments = {"validation_data": (x[SAMPLES:], y[SAMPLES:]), "epochs": 3, "verbose": 0, "dir": directory}
        history = dlnode.keras.fit(model, x[:SAMPLES], y[:SAMPLES], BATCH, **arguments, **JOBS[name])
        run = Path(directory) / "fit-1"
        job = _job_file.read(run / "job.yaml")
        arrays = job["data"]["arrays"]
        for field, folder in ("path", "training"), ("validation", "validation"):
            shutil.copytree(run / arrays[field], target / folder, dirs_exist_ok=True)
            arrays[field] = folder
        job["weights"]["from"] = f"{name}.safetensors"
        shutil.copyfile(run / _job_file.WEIGHTS, target / job["weights"]["from"])
    _job_file.write_job(target / f"{name}.yaml", job, {})
    print(target / f"{name}.yaml", history.model_sha256)


if __name__ == "__main__":
    models = {"cnn": cnn, "transformer": transformer}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("model", choices=models)
    chosen = parser.parse_args().model
    for job_name in JOBS:
        store(models[chosen], job_name, TESTDATA / chosen)
