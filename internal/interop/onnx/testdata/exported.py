"""Exports small ordinary models with each framework's defaults, and records what ONNX Runtime computes for them.

    python exported.py torch DIRECTORY [MODEL ...]
    KERAS_BACKEND=tensorflow python exported.py keras DIRECTORY
    KERAS_BACKEND=torch python exported.py keras DIRECTORY

Each file holds its input and output in the metadata entry "recorded". Images and sequences are recorded with the channels last.
"""
import json
import math
import os
import sys

import numpy
import onnx
import onnxruntime
from onnx.reference import ReferenceEvaluator
from onnx.reference.op_run import OpRun

random = numpy.random.default_rng(1)


class Erfc(OpRun):
    """Keras writes this operator for GELU, although ONNX and ONNX Runtime don't have it."""

    def _run(self, x):
        return (numpy.vectorize(math.erfc)(x).astype(x.dtype),)


def record(path, x, channels_first):
    """Adds the recorded values to a file, and removes the stack traces and other comments."""
    model = onnx.load(path)
    g = model.graph
    if any(n.op_type == "Erfc" for n in g.node):
        session = ReferenceEvaluator(model, new_ops=[Erfc])
    else:
        session = onnxruntime.InferenceSession(path)
    y = session.run(None, {g.input[0].name: x})[0]
    for part in [g, *g.node, *g.input, *g.output, *g.initializer]:
        part.ClearField("metadata_props")
        part.ClearField("doc_string")
    g.ClearField("value_info")
    x = numpy.moveaxis(x, 1, -1) if channels_first else x
    onnx.helper.set_model_props(model, {"recorded": json.dumps({"x": x.astype(int).ravel().tolist(), "y": y.ravel().tolist()})})
    onnx.save(model, path)
    if os.path.exists(path + ".data"):
        os.remove(path + ".data")


def sample(shape, tokens):
    return random.integers(0, 7, (1, *shape)) if tokens else random.integers(-3, 4, (1, *shape)).astype("float32")


def torch_models(directory):
    import torch
    from torch import nn
    from torchvision.models.convnext import CNBlockConfig, ConvNeXt

    class Apply(nn.Module):
        def __init__(self, f, *modules):
            super().__init__()
            self.f, self.parts = f, nn.ModuleList(modules)

        def forward(self, x):
            return self.f(x, *self.parts)

    torch.manual_seed(1)
    models = {
        "mlp": ((5,), nn.Linear(5, 4), nn.BatchNorm1d(4), nn.GELU("tanh"), nn.Dropout(), nn.LayerNorm(4), nn.SiLU(), nn.Linear(4, 3)),
        "view": ((2, 6, 6), nn.Conv2d(2, 3, 3, padding=1), nn.BatchNorm2d(3), nn.ReLU(), nn.MaxPool2d(2),
                 Apply(lambda x: x.view(x.size(0), -1)), nn.Linear(27, 2)),
        "pool1d": ((2, 12), nn.Conv1d(2, 4, 3), nn.MaxPool1d(2), nn.AvgPool1d(2), nn.AdaptiveAvgPool1d(1), nn.Flatten(), nn.Linear(4, 3)),
        "maxpool": ((2, 6, 6), nn.Conv2d(2, 3, 1), nn.AdaptiveAvgPool2d(3), nn.AdaptiveMaxPool2d(1), nn.Flatten(), nn.Linear(3, 2)),
        "maxpool1d": ((2, 6), nn.Conv1d(2, 3, 1), nn.AdaptiveMaxPool1d(1), nn.Flatten(), nn.Linear(3, 2)),
        "upsample": ((2, 3, 3), nn.Upsample(scale_factor=2), nn.Conv2d(2, 2, 3, 2), nn.Upsample(scale_factor=2, mode="bilinear"),
                     nn.ConvTranspose2d(2, 1, 2), nn.Flatten(), nn.Linear(25, 2)),
        "squeeze": ((5,), nn.Linear(5, 1), Apply(lambda x: x.squeeze(-1))),
        "unflatten": ((32,), nn.Unflatten(1, (2, 4, 4)), nn.Conv2d(2, 2, 3), nn.Flatten(), nn.Linear(8, 3)),
        "unsqueeze": ((8,), Apply(lambda x: x.unsqueeze(1)), nn.Conv1d(1, 2, 3), nn.Flatten(), nn.Linear(12, 3)),
        "convnext": ((3, 8, 8), ConvNeXt([CNBlockConfig(3, None, 2)], num_classes=2)),
        "norms": ((2, 4, 4), nn.Conv2d(2, 4, 1), nn.GroupNorm(2, 4), nn.Hardswish(), Apply(lambda x: x.mean((2, 3))), nn.RMSNorm(4), nn.Linear(4, 2)),
        "embedding": ((5,), nn.Embedding(7, 4), Apply(lambda x: x.mean(1)), nn.Linear(4, 2)),
        "embedding_conv": ((5,), nn.Embedding(7, 3), Apply(lambda x: x.transpose(1, 2)), nn.Conv1d(3, 4, 2), Apply(lambda x: x.amax(2)), nn.Linear(4, 2)),
        "lstm": ((4, 2), Apply(lambda x, rnn: rnn(x)[0][:, -1], nn.LSTM(2, 3, batch_first=True)), nn.Linear(3, 2)),
        "rms": ((5,), nn.Linear(5, 4), nn.RMSNorm(4), nn.Linear(4, 2)),
        "generator": ((3,), nn.Linear(3, 8), nn.Unflatten(1, (2, 2, 2)), nn.BatchNorm2d(2), nn.ConvTranspose2d(2, 2, 2),
                      Apply(lambda x: x.flatten(2).transpose(1, 2)), nn.Linear(2, 2), Apply(lambda x: x[:, 0])),
        "bilstm": ((4, 2), Apply(lambda x, rnn: torch.cat([(h := rnn(x)[1][0])[-2], h[-1]], 1), nn.LSTM(2, 2, 2, batch_first=True, bidirectional=True)),
                   nn.Linear(4, 2)),
        "bigru": ((4, 2), Apply(lambda x, rnn: rnn(x)[0][:, -1], nn.GRU(2, 3, batch_first=True, bidirectional=True)), nn.Linear(6, 2)),
        "dynamic_batch": ((2, 4, 4), nn.Conv2d(2, 3, 3), Apply(lambda x: x.view(x.size(0), 3, -1).mean(2)), nn.Linear(3, 1), Apply(lambda x: x.view(-1)),
                          nn.Sigmoid()),
        "gru": ((4, 2), Apply(lambda x, rnn: rnn(x)[1][-1], nn.GRU(2, 3, 2, batch_first=True)), nn.Linear(3, 2)),
    }
    for name, (shape, *layers) in models.items():
        if sys.argv[3:] and name not in sys.argv[3:]:
            continue
        model, path = nn.Sequential(*layers).eval(), f"{directory}/torch_{name}.onnx"
        for key, t in model.state_dict().items():
            if t.is_floating_point():
                t.uniform_(0.5 if key.endswith("running_var") else -1, 1)
        x = sample(shape, name.startswith("embedding"))
        dynamic = ({0: "batch"},) if name == "dynamic_batch" else None
        torch.onnx.export(model, (torch.tensor(x.repeat(2, 0) if dynamic else x),), path, verbose=False, dynamic_shapes=dynamic)
        record(path, x, not name.endswith(("lstm", "gru")))


def keras_models(directory):
    import keras
    from keras import layers as L

    models = {
        "mlp": ((5,), L.Dense(4, "relu"), L.BatchNormalization(), L.Dropout(0.5), L.Dense(4, "gelu"), L.Dense(3, "softmax")),
        "cnn": ((6, 6, 2), L.Rescaling(0.5, -1), L.Conv2D(3, 3, padding="same", activation="relu"), L.BatchNormalization(), L.MaxPooling2D(),
                L.Flatten(), L.Dense(2)),
        "conv1d": ((12, 2), L.Conv1D(3, 3, activation="relu"), L.MaxPooling1D(), L.Conv1D(3, 2, padding="causal"), L.GlobalAveragePooling1D(), L.Dense(2)),
        "upsample": ((3, 3, 2), L.UpSampling2D(), L.DepthwiseConv2D(3, 2, "same"), L.AveragePooling2D(2, 1), L.GlobalMaxPooling2D(), L.Dense(2)),
        "layernorm": ((5,), L.Dense(4), L.LayerNormalization(), L.Dense(1, "sigmoid")),
        "embedding": ((5,), L.Embedding(7, 4), L.GlobalAveragePooling1D(), L.Dense(2)),
        "lstm": ((4, 2), L.LSTM(3), L.Dense(2)),
    }
    for name, (shape, *layers) in models.items():
        tokens = name == "embedding"
        model, path = keras.Sequential([keras.Input(shape, dtype="int64" if tokens else "float32"), *layers]), f"{directory}/keras_{keras.backend.backend()}_{name}.onnx"
        model.set_weights([random.uniform(0.5 if "variance" in w.name else -1, 1, w.shape) for w in model.weights])
        x = sample(shape, tokens)
        model(x)
        try:
            model.export(path, format="onnx", verbose=False)
            record(path, x, False)
        except Exception as e:  # not every backend exports every layer
            print(f"{name} is skipped: {str(e)[:200]}")


if __name__ == "__main__":
    {"torch": torch_models, "keras": keras_models}[sys.argv[1]](sys.argv[2])
