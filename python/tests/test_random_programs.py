"""Random models, losses, optimizers and batches. The name of each test has its seed."""

import random

import keras
import numpy as np
import pytest
from common import assert_same_training, fit, floats, tokens
from dlnode.keras._versions import keras_release
from keras import layers, losses, metrics, optimizers

SAMPLES, VALIDATION = 21, 11  # neither is a multiple of a batch


def pick(*options):
    return random.choice(options)


def activation():
    return pick("relu", "tanh", "elu", "gelu", "swish", "selu")


def table(n):
    x = h = keras.Input((5,))
    for _ in range(pick(1, 2)):
        h = layers.Dense(5, activation(), kernel_regularizer=pick(None, "l1", "l2"), trainable=pick(True, False))(h)
        h = pick(lambda h: h + x, lambda h: 1 - h / 2, layers.LayerNormalization(), layers.PReLU())(h)
    return x, h, floats(n, 5)


def images(n):
    x = keras.Input((7, 6, 2))
    kind = pick(layers.Conv2D, layers.SeparableConv2D, layers.Conv2DTranspose)
    h = kind(3, pick(2, 3), pick(1, 2), pick("same", "valid"), activation="tanh")(x)
    h = pick(layers.MaxPooling2D(), layers.AveragePooling2D(2, padding="same"), layers.BatchNormalization())(h)
    return x, pick(layers.Flatten(), layers.GlobalAveragePooling2D(), layers.Identity())(h), floats(n, 7, 6, 2)


def texts(n, tags=False):
    x = keras.Input((6,), dtype="int32")
    h = layers.Embedding(9, 4, mask_zero=tags or pick(True, False))(x)
    kind = pick(layers.LSTM, layers.GRU, layers.SimpleRNN)
    recurrent = kind(3, pick("tanh", "elu"), return_sequences=tags or pick(True, False))
    h = (layers.Bidirectional(recurrent, pick("concat", "sum")) if pick(True, False) else recurrent)(h)
    if len(h.shape) == 3 and not tags:
        h = pick(layers.GlobalAveragePooling1D(), layers.Flatten(), layers.GRU(2))(h)
    return x, h, tokens(n, 6)[:, :: pick(1, -1)].copy()


def head(h, n):
    """Return an output, its targets, its loss and its metrics."""
    shape, logits, task = (n, *h.shape[1:-1]), pick(True, False), pick("numbers", "binary", "sparse", "one-hot")
    if task == "numbers":
        scores = ["mae", metrics.RootMeanSquaredError()]
        return layers.Dense(2)(h), floats(*shape, 2), pick("mse", "huber"), scores
    if task == "binary":
        loss = losses.BinaryCrossentropy(logits, label_smoothing=pick(0, 0.1))
        output = layers.Dense(1, None if logits else "sigmoid", bias_initializer="random_normal")(h)
        return output, np.random.randint(2, size=(*shape, 1)), loss, ["accuracy", metrics.Recall()]
    labels = np.random.randint(3, size=shape)
    output = layers.Dense(3, None if logits else "softmax", bias_initializer="random_normal")(h)
    if task == "sparse":
        return output, labels, losses.SparseCategoricalCrossentropy(logits), ["accuracy"]
    return output, np.eye(3)[labels], losses.CategoricalCrossentropy(logits, pick(0, 0.1)), ["accuracy"]


def optimizer():
    schedules = optimizers.schedules
    warm = schedules.CosineDecay(0.0, 8, alpha=0.1, warmup_target=0.02, warmup_steps=2)
    rate = pick(0.01, warm, schedules.InverseTimeDecay(0.02, 2, 0.5, staircase=True))
    common = pick({}, {"clipnorm": 0.1}, {"global_clipnorm": 0.2}, {"weight_decay": 0.3})
    kind, own = pick(
        (optimizers.SGD, {"momentum": pick(0.0, 0.9), "nesterov": pick(True, False)}),
        (optimizers.RMSprop, {"momentum": pick(0.0, 0.5)}),
        *[(kind, {}) for kind in (optimizers.Adam, optimizers.AdamW, optimizers.Adagrad, optimizers.Lamb)],
    )
    chosen = kind(rate, **own, **common)
    if pick(True, False):
        chosen.exclude_from_weight_decay(var_names=["bias"])
    return chosen


def program(body):
    n = SAMPLES + VALIDATION
    inputs, h, x = body(n)
    outputs, y, loss, scores = map(list, zip(*(head(h, n) for _ in range(pick(1, 1, 2)))))
    if len(h.shape) == 3 and keras_release() < (3, 12):  # its metrics ignore masks, and fit warns of that
        scores = [[] for _ in outputs]
    if len(outputs) == 1:
        model, y = keras.Model(inputs, outputs[0]), y[0]
        model.compile(optimizer(), loss[0], metrics=scores[0])
    else:
        model = keras.Model(inputs, outputs)
        model.compile(optimizer(), loss, loss_weights=[0.5, 2.0], metrics=scores)
    arguments = {"x": x, "y": y, "batch_size": 8, "validation_split": VALIDATION / n, "epochs": 3}
    if len(h.shape) == 2 and pick(True, False):
        arguments["sample_weight"] = np.random.randint(4, size=n).astype("float32")
    return model, arguments | {"steps_per_epoch": pick(None, None, 1, 2, 4)}


@pytest.mark.filterwarnings("ignore:Your input ran out", "ignore:Layer .* mask")
def test_a_random_program_trains_as_in_keras(seed):
    body = [table, images, texts, lambda n: texts(n, tags=True)][seed % 4]
    microbatch = None if body is images else 3  # batch normalization needs whole batches
    second = keras.Model.fit if seed % 5 == 0 else fit
    assert_same_training(lambda: program(body), seed, second, microbatch=microbatch)
