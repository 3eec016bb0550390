"""Writes models/: small models of PyTorch and Keras as files, and models.json with what they compute.

    pip install torch==2.9.1 keras==3.16.0 safetensors==0.8.0
    python models.py

Models of Keras are saved by the lines in docs/reference/weights.md.
"""

import json
import os
import pathlib
import re

os.environ["KERAS_BACKEND"] = "torch"

import keras
import torch
from keras import layers as K
from torch import nn

here = pathlib.Path(__file__).parent
page = (here / "../../../../../docs/reference/weights.md").resolve().read_text()
os.makedirs(here / "models", exist_ok=True)
os.chdir(here / "models")
keras.utils.set_random_seed(1)
torch.manual_seed(1)

cases = {}


def record(name, file, x, y):
    cases[name] = {"file": file, "x": x.flatten().tolist(), "y": y.flatten().tolist()}


def scatter(m):
    """Gives batch normalization statistics and weights that are not the initial ones."""
    for t in list(m.parameters()) + [b for b in m.buffers() if b.dtype.is_floating_point]:
        nn.init.uniform_(t, 0.1, 0.9) if t.dim() == 1 else None
    return m.eval()


class Recurrent(nn.Module):
    """The last output of each direction, and a dense layer."""

    def __init__(self, kind, embed=False, **options):
        super().__init__()
        if embed:
            self.words = nn.Embedding(7, 3)
        self.rnn = kind(3, 4, batch_first=True, **options)
        self.out = nn.Linear(8 if self.rnn.bidirectional else 4, 2)

    def forward(self, x):
        if hasattr(self, "words"):
            x = self.words(x)
        h = self.rnn(x)[1]
        h = h[0] if isinstance(h, tuple) else h
        return self.out(torch.cat([h[-2], h[-1]], 1) if self.rnn.bidirectional else h[-1])


def pytorch(name, m, x, channels_last=None):
    torch.save(scatter(m).state_dict(), name + ".pt")
    y = m(x)
    if y.dim() > 2:
        y = y.movedim(1, -1)
    record("torch " + name, name + ".pt", x if channels_last is None else channels_last, y)


image = torch.rand(2, 3, 6, 5)
pytorch("image", nn.Sequential(nn.Conv2d(3, 4, 3), nn.BatchNorm2d(4), nn.ReLU(), nn.MaxPool2d((2, 1)), nn.Flatten(), nn.Linear(24, 3)),
        image, image.permute(0, 2, 3, 1))
pytorch("convolutions", nn.Sequential(nn.Conv2d(3, 6, 3, groups=3), nn.PReLU(6), nn.Conv2d(6, 4, 1, groups=2), nn.ConvTranspose2d(4, 2, 2)),
        image, image.permute(0, 2, 3, 1))
row = torch.rand(2, 3, 9)
pytorch("row", nn.Conv1d(3, 4, 2), row, row.permute(0, 2, 1))
pytorch("square", nn.Sequential(nn.Linear(4, 4), nn.Tanh(), nn.LayerNorm(4), nn.Linear(4, 4)), torch.rand(2, 4))
pytorch("lstm", Recurrent(nn.LSTM), torch.rand(2, 5, 3))
pytorch("gru", Recurrent(nn.GRU, embed=True), torch.randint(0, 7, (2, 5)))
pytorch("both_ways", Recurrent(nn.GRU, bidirectional=True), torch.rand(2, 5, 3))
pytorch("two_layers", Recurrent(nn.LSTM, num_layers=2), torch.rand(2, 5, 3))


def from_keras(name, shape, *layers):
    model = keras.Sequential([keras.Input(shape), *layers])
    for w in model.weights:
        if len(w.shape) == 1:
            w.assign(keras.random.uniform(w.shape, 0.1, 0.9))
    model.save("model.keras")
    lines = next(code for code in re.findall("```python\n(.*?)```", page, re.S) if "load_model" in code and "save_file" in code)
    exec(lines, {})
    os.replace("model.safetensors", name + ".safetensors")
    os.remove("model.keras")
    x = torch.rand(2, *shape)
    record("keras " + name, name + ".safetensors", x, model(x))


from_keras("keras_image", (6, 5, 3), K.Conv2D(4, 3), K.BatchNormalization(), K.Flatten(), K.Dense(3))
from_keras("keras_both_ways", (5, 3), K.Bidirectional(K.LSTM(4, return_sequences=True)), K.GRU(3), K.Dense(2))


class Joined(nn.Module):
    """An image and what a convolution makes of it, as one vector."""

    def __init__(self):
        super().__init__()
        self.conv, self.out = nn.Conv2d(3, 2, 3), nn.Linear(24 + 90, 3)

    def forward(self, x):
        return self.out(torch.cat([self.conv(x).flatten(1), x.flatten(1)], 1))


pytorch("vector", nn.Sequential(nn.Conv2d(3, 4, 3), nn.Flatten(), nn.BatchNorm1d(48), nn.Linear(48, 3)), image, image.permute(0, 2, 3, 1))
pytorch("steps", nn.Sequential(nn.Conv1d(3, 4, 2), nn.MaxPool1d(2), nn.Flatten(), nn.Linear(16, 3)), row, row.permute(0, 2, 1))
pytorch("joined", Joined(), image, image.permute(0, 2, 3, 1))
pytorch("generator", nn.Sequential(nn.Linear(4, 24), nn.BatchNorm1d(24), nn.ReLU(), nn.Unflatten(1, (4, 3, 2)), nn.ConvTranspose2d(4, 3, 2)), torch.rand(2, 4))

with open("../models.json", "w") as f:
    json.dump(cases, f, indent=1)
    f.write("\n")
