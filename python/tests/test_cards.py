"""A traced transformer has the bits of the CPU on emulated cards."""

import keras
import numpy as np
import pytest
from common import fit, hash_of
from dlnode.keras import ProgramError
from keras import layers

pytestmark = pytest.mark.traced

SEED = 1
ON_CARD = "cuda:0"  # in the message of a node that takes a card


@pytest.fixture(autouse=True)
def one_card(monkeypatch):
    monkeypatch.setenv("DLNODE_EMULATED_GPUS", "ok")


class Interruption(keras.callbacks.Callback):
    def __init__(self, epoch):
        super().__init__()
        self.epoch = epoch

    def on_epoch_end(self, epoch, logs=None):
        self.model.get_weights()  # so the nodes wait for this callback
        if epoch == self.epoch:
            raise KeyboardInterrupt


def train(interrupted_in=None, **options):
    """The last batches of the training and of the validation data are short."""
    print("seed", SEED)
    keras.backend.clear_session(free_memory=False)
    keras.utils.set_random_seed(SEED)
    inputs = keras.Input((4,), dtype="int32")
    x = layers.Embedding(6, 4)(inputs)
    x = layers.LayerNormalization()(x + layers.MultiHeadAttention(2, 2, dropout=0.1)(x, x))
    model = keras.Model(inputs, layers.Dense(1, "gelu")(layers.Flatten()(x)))
    model.compile("adam", "mse")
    tokens = np.random.default_rng(SEED).integers(6, size=(22, 4), dtype="int32")
    targets, callbacks = tokens.mean(1, dtype="float32"), [Interruption(interrupted_in)]
    history = fit(model, tokens, targets, 4, 4, validation_split=0.2, callbacks=callbacks, verbose=2, **options)
    return hash_of(history), history.history


def said(capsys):
    return "".join(capsys.readouterr())


def test_one_card_and_resuming_in_both_directions(tmp_path, capsys):
    wanted = train(device="cpu", microbatch=1)
    assert ON_CARD not in said(capsys)
    assert train(device="cuda", microbatch=1) == wanted
    assert ON_CARD in said(capsys)

    for epoch, device in enumerate(["cpu", "cuda"]):
        with pytest.raises(KeyboardInterrupt):
            train(epoch, device=device, microbatch=1, dir=tmp_path)
    assert train(device="cpu", microbatch=1, dir=tmp_path) == wanted
    assert [run.name for run in tmp_path.glob("fit-*")] == ["fit-1"]
    assert said(capsys).count("resuming") >= 2


def test_four_machines_in_4_bits(capsys):
    assert train(device="cuda", machines=4, link="1Mbit") == train(device="cpu", machines=4, link="1Mbit")
    text = said(capsys)
    assert ON_CARD in text
    assert "rounded to 4 bits" in text


def test_a_machine_without_a_card(monkeypatch, capsys):
    monkeypatch.delenv("DLNODE_EMULATED_GPUS")
    monkeypatch.setenv("CUDA_VISIBLE_DEVICES", "-1")
    model = keras.Sequential([keras.Input((1,)), layers.Dense(1)])
    model.compile("sgd", "mse")
    with pytest.raises(ProgramError, match="has no usable GPU"):
        fit(model, np.ones((4, 1)), np.ones(4), device="cuda")
    said(capsys)
    fit(model, np.ones((4, 1)), np.ones(4), device="auto", verbose=2)
    assert "has no usable GPU" in said(capsys)
