import re

import dlnode.keras
import keras
import numpy as np
from keras import layers


def fit(model, *args, **kwargs):
    return dlnode.keras.fit(model, *args, **{"verbose": 0, **kwargs})


def hash_of(history):
    """Return the SHA-256 of a fit. Two fits without one must not count as equal."""
    assert re.fullmatch("[0-9a-f]{64}", history.model_sha256 or "")
    return history.model_sha256


def floats(*shape):
    return np.random.standard_normal(shape).astype("float32")


def tokens(samples, length, vocabulary=9):
    """Return sequences of unequal lengths, padded at the end."""
    used = np.arange(length) < np.random.randint(1, length + 1, (samples, 1))
    return np.random.randint(1, vocabulary, (samples, length)) * used


def stack(shape, *parts, optimizer="adam", loss="mse", **arguments):
    model = keras.Sequential([keras.Input(shape), *parts])
    model.compile(optimizer, loss, **arguments)
    return model


def regression(optimizer="adam", seed=1):
    """Return the same small model and data in each call."""
    keras.utils.set_random_seed(0)
    x, y = floats(40, 3), floats(40, 1)
    keras.utils.set_random_seed(seed)
    return stack((3,), layers.Dense(4, "tanh"), layers.Dense(1), optimizer=optimizer), x, y


def flat(variables):
    return np.concatenate([np.ravel(keras.ops.convert_to_numpy(v)).astype("float64") for v in variables])


def assert_same_training(program, seed=1, second=None, **options):
    """Train the result of `program`, a model and the arguments of fit, in both ways. `second` then trains again."""
    results = []
    for is_keras in False, True:
        keras.backend.clear_session(free_memory=False)  # metrics get the same names
        keras.utils.set_random_seed(seed)
        model, arguments = program()
        start, histories = flat(model.weights), []
        for function in [fit, second] if second else [fit]:
            function = keras.Model.fit if is_keras else function
            more = options if function is fit else {}
            histories.append(function(model, **{"verbose": 0, "shuffle": False, "epochs": 2, **arguments, **more}))
        results.append((model, histories))
    (model, histories), (peer, wanted) = results
    for got, want in zip(histories, wanted):
        assert got.epoch == want.epoch
        assert got.history.keys() == want.history.keys()
        for key, values in want.history.items():
            np.testing.assert_allclose(got.history[key], values, rtol=1e-3, atol=1e-5, err_msg=key)
    moved = np.linalg.norm(flat(peer.weights) - start)
    assert np.linalg.norm(flat(model.weights) - flat(peer.weights)) < 2e-3 * moved
    assert flat([model.optimizer.iterations]) == flat([peer.optimizer.iterations])
    if state := peer.optimizer.variables[1:]:
        assert np.linalg.norm(flat(model.optimizer.variables[1:]) - flat(state)) <= 2e-3 * np.linalg.norm(flat(state))
