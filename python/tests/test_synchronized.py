"""Nodes share a batch with batch normalization, and train Keras' model."""

import random
import re

import keras
import numpy as np
from common import assert_same_training, fit, floats, stack
from dlnode.keras._table._job import Translation
from dlnode.keras._versions import Rules
from keras import layers

SAMPLES = 21  # the last batch of 8 has five, and so less work than a full one


def normalization(**arguments):
    learned = {name: random.random() < 0.8 for name in ("center", "scale")}
    return layers.BatchNormalization(momentum=0.5, **learned, **arguments)


def convolution():
    return layers.Conv2D(3, random.choice([1, 3]), padding="same", activation="tanh")


def random_network():
    image = keras.Input((5, 4, 3))
    shared = normalization(trainable=False, moving_mean_initializer="random_normal")
    blocks = [
        lambda x: normalization()(convolution()(x)),
        lambda x: convolution()(normalization(axis=random.choice([1, 2, 3]))(x)),
        lambda x: x + convolution()(layers.Activation("gelu")(normalization()(x))),
        lambda x: shared(convolution()(shared(x))),
    ]
    x = image
    for block in blocks[0], *random.choices(blocks, k=2):
        x = block(x)
    x = normalization()(layers.Dense(4, "tanh")(layers.Flatten()(x)))
    model = keras.Model(image, layers.Dense(1)(x))
    model.compile(keras.optimizers.SGD(0.02, momentum=0.5), "mse")
    shades = np.arange(SAMPLES, dtype="float32").reshape(-1, 1, 1, 1) % 7  # a few samples are far from all
    return model, {"x": floats(SAMPLES, 5, 4, 3) + shades / 3, "y": floats(SAMPLES, 1), "batch_size": 8}


def test_a_random_network_trains_as_in_keras(costly_seed, monkeypatch, tmp_path):
    monkeypatch.setattr(Rules, "microbatch", lambda *_: [1, 4, 3, 2][costly_seed % 4])  # as if the network were heavy
    model_job, saving = Translation.model_job, {"gradient_checkpointing": costly_seed % 3 == 0}
    monkeypatch.setattr(Translation, "model_job", lambda t, **paths: model_job(t, **paths) | saving)
    on_nodes = {"nodes": 3, "flags": ["--no-standby"]} if costly_seed % 2 else {}
    assert_same_training(random_network, costly_seed, dir=tmp_path, **on_nodes)
    assert '"synchronized": true' in (tmp_path / "fit-1/job.yaml").read_text()


def heavy(*more):
    keras.utils.set_random_seed(1)
    body = layers.UpSampling2D(16), layers.Conv2D(16, 19, padding="same"), *more
    model = stack((4, 4, 1), *body, layers.GlobalAveragePooling2D(), layers.Dense(1), optimizer="sgd")
    return model, {"x": floats(38, 4, 4, 1), "y": floats(38, 1), "batch_size": 32}


def job_of(directory, model, arguments, **options):
    """Return the microbatch of a fit, and the number of its synchronized layers."""
    fit(model, **arguments, dir=directory, **options)
    text = (directory / "fit-1/job.yaml").read_text()
    return int(re.findall(r'"microbatch": (\d+)', text)[0]), text.count('"synchronized": true')


def test_a_heavy_network_has_work_for_eight_nodes(tmp_path):
    assert job_of(tmp_path / "plain", *heavy()) == (4, 0)
    norms = layers.BatchNormalization(), layers.BatchNormalization(trainable=False)
    assert job_of(tmp_path / "normalized", *heavy(*norms)) == (4, 1)


def test_an_explicit_microbatch_is_normalized_alone(tmp_path):
    assert job_of(tmp_path, *heavy(layers.BatchNormalization()), microbatch=16) == (16, 0)


def test_a_batch_that_stays_whole_needs_no_exchanges(tmp_path):
    model = stack((3,), layers.BatchNormalization(), layers.Dense(1))
    assert job_of(tmp_path, model, {"x": floats(32, 3), "y": floats(32, 1)}) == (32, 0)
