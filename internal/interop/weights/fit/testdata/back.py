"""Checks the lines in docs/reference/weights.md by which weights go back to PyTorch and Keras.

    pip install torch==2.9.1 keras==3.16.0 safetensors==0.8.0
    python back.py PATH/TO/dlnode

dlnode trains small models. Both programs then have to predict what it does.
"""

import glob
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

os.environ["KERAS_BACKEND"] = "torch"

import keras
import numpy as np
import torch
from keras import layers as K
from torch import nn

page = (pathlib.Path(__file__).parent / "../../../../../docs/reference/weights.md").resolve().read_text()
blocks = re.findall("```python\n(.*?)```", page, re.S)
dlnode = os.path.abspath(sys.argv[1])

JOB = """data: {npz: {path: data.npz, x: x, y: y, scale: 1, classes: 3}}
model: [%s, {dense: {name: out, units: 3, activation: softmax}}]
loss: sparse_categorical_crossentropy
epochs: 3
batch: 10
"""


def check(name, lines, layers, model, predict):
    pathlib.Path("job.yaml").write_text(JOB % layers)
    subprocess.run([dlnode, "launch", "-n", "1", "--dir", name, "job.yaml"], check=True, capture_output=True)
    shutil.copy(max(glob.glob(name + "/checkpoints/*/[0-9]*")) + "/model.safetensors", ".")
    exec(next(b for b in blocks if lines in b), {"model": model})
    out = subprocess.run([dlnode, "predict", "--as", "npy", "--json", name, "data.npz"], check=True, capture_output=True, text=True)
    want = np.array([json.loads(line)["output"] for line in out.stdout.splitlines()])
    worst = np.abs(predict(model) - want).max()
    print(f"{name}: greatest difference {worst:.1e}")
    assert want.shape == (60, 3) and worst < 1e-6


class Flat(nn.Module):
    def __init__(self):
        super().__init__()
        self.conv, self.norm, self.out = nn.Conv2d(3, 4, 3), nn.BatchNorm2d(4, eps=1e-3), nn.Linear(144, 3)

    def forward(self, x):
        x = self.norm(self.conv(x))
        return self.out(x.permute(0, 2, 3, 1).flatten(1)).softmax(1)


def by_torch(model):
    with torch.no_grad():
        return model.eval()(torch.from_numpy(images).permute(0, 3, 1, 2)).numpy()


os.chdir(tempfile.mkdtemp())
random = np.random.default_rng(1)
images = random.random((60, 8, 8, 3), dtype=np.float32)
np.savez("data.npz", x=images, y=random.integers(0, 3, 60))

check("PyTorch", "load_state_dict", "{conv2d: {name: conv, filters: 4, kernel_size: 3}}, {batch_normalization: {name: norm}}, flatten", Flat(), by_torch)
check("Keras", "w.assign",
      "{conv2d: {filters: 4, kernel_size: 3}}, batch_normalization, {reshape: {target_shape: [36, 4]}}, "
      "{bidirectional: {layer: {lstm: {units: 3, return_sequences: true}}}}, {gru: {units: 4}}",
      keras.Sequential([keras.Input((8, 8, 3)), K.Conv2D(4, 3), K.BatchNormalization(), K.Reshape((36, 4)),
                        K.Bidirectional(K.LSTM(3, return_sequences=True)), K.GRU(4), K.Dense(3, activation="softmax", name="out")]),
      lambda model: keras.ops.convert_to_numpy(model(images)))
