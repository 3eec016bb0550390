"""Records what the embeddings and layers of DINOv2 compute, for the tests of package nn.

    python3 -m venv venv && venv/bin/pip install torch transformers
    venv/bin/python nn/testdata/vision.py

writes vision.json, in the form of layers.json: inputs, labels and parameters are float32 numbers, PyTorch computes in float64 from
them, and gradients are those of the sum of the losses.
"""

import json
import pathlib
import sys

del sys.path[0]  # this directory has its own transformers.py

import torch
import transformers
from transformers.models.dinov2 import modeling_dinov2 as dinov2


def numbers(t, digits=11):
    return [float(f"{v:.{digits}g}") for v in t.detach().flatten().tolist()]


def case(grid, height, width):
    """Position embeddings for grid × grid patches, and an image of height × width patches of one pixel."""
    config = transformers.Dinov2Config(hidden_size=2, num_attention_heads=1, num_channels=1, patch_size=1, image_size=grid)
    embed, scale = dinov2.Dinov2Embeddings(config).double(), dinov2.Dinov2LayerScale(config).double()
    conv = embed.patch_embeddings.projection
    weights = [conv.weight, conv.bias, embed.cls_token, embed.position_embeddings, scale.lambda1]
    for w in weights:
        w.data = torch.randn(w.shape).double() / 2
    x = torch.randn(2, 1, height, width).double()
    out = scale(embed(x)).flatten(1)
    y = torch.randn(out.shape).double()
    losses = ((out - y) ** 2).mean(1)
    losses.sum().backward()
    return {
        "name": f"{height}x{width} patches with positions for {grid}x{grid}", "from": f"transformers {transformers.__version__}",
        "input": [height, width, 1], "loss": "mean_squared_error",
        "layers": [{"conv2d": {"filters": 2, "kernel_size": 1}}, {"patch_position_embedding": {"grid_size": grid}}, {"layer_scale": {}}, {"flatten": {}}],
        "x": numbers(x, 9), "y": numbers(y, 9), "params": numbers(torch.cat([w.flatten() for w in weights]), 9),
        "out": numbers(out), "losses": numbers(losses), "grads": numbers(torch.cat([w.grad.flatten() for w in weights])),
    }


torch.manual_seed(1)
lines = [json.dumps(case(*sizes), separators=(",", ":")) for sizes in [(2, 2, 2), (5, 2, 3), (2, 4, 3)]]
pathlib.Path(__file__).with_suffix(".json").write_text('{"cases":[\n' + ",\n".join(lines) + "\n]}\n")
