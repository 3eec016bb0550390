"""Records what the Gated DeltaNet of Qwen3.5 computes, for the tests of package nn.

    python3 -m venv venv && venv/bin/pip install torch transformers
    venv/bin/python nn/testdata/delta.py

writes delta.json, in the form of layers.json. transformers computes the delta rule in float32 whatever the type of its inputs is.
"""

import json
import pathlib
import sys

del sys.path[0]  # this directory has its own transformers.py

import torch  # noqa: E402
import transformers  # noqa: E402
from transformers.models.qwen3_5 import modeling_qwen3_5 as qwen  # noqa: E402

STEPS, WIDTH, KEY_HEADS, KEY_DIM, HEADS, VALUE_DIM, TAPS = 37, 2, 2, 3, 4, 2, 3
FEATURES = 2 * KEY_HEADS * KEY_DIM + HEADS * VALUE_DIM


def numbers(t: torch.Tensor, digits: int = 9) -> list[float]:
    return [float(f"{v:.{digits}g}") for v in t.detach().flatten().tolist()]


def case() -> dict[str, object]:
    """A sequence of more than one chunk. Only the second feature of each head reaches the loss."""
    shapes = [(WIDTH, FEATURES), (TAPS, FEATURES), (WIDTH, HEADS), (HEADS,), (WIDTH, HEADS)]
    weights = [(torch.randn(shape) / 2 - 2 * (len(shape) == 1)).double().requires_grad_() for shape in shapes]
    mix, taps, step, log_rate, gate = weights
    x = torch.randn(1, STEPS, WIDTH).double()
    mixed = torch.conv1d((x @ mix).mT, taps.T[:, None], padding=TAPS - 1, groups=FEATURES)[..., :STEPS].mT
    q, k, v = mixed.split([KEY_HEADS * KEY_DIM, KEY_HEADS * KEY_DIM, HEADS * VALUE_DIM], -1)
    q, k, v = q.unflatten(-1, (KEY_HEADS, -1)), k.unflatten(-1, (KEY_HEADS, -1)), v.unflatten(-1, (HEADS, -1))
    decay = log_rate.exp() * torch.nn.functional.softplus(x @ step)
    out = qwen.torch_recurrent_gated_delta_rule(q, k, v, g=-decay, beta=(x @ gate).sigmoid(), use_qk_l2norm_in_kernel=True)[0][..., 1].flatten(1)
    y = torch.randn(out.shape).double()
    losses = ((out - y) ** 2).mean(1)
    grads = torch.autograd.grad(losses.sum(), weights)
    return {
        "name": "gated delta rule", "from": f"transformers {transformers.__version__}", "input": [STEPS, WIDTH], "loss": "mean_squared_error",
        "layers": [
            {"dense": {"units": FEATURES, "use_bias": False}}, {"causal_conv1d": {"kernel_size": TAPS, "name": "qkv"}},
            {"dense": {"units": HEADS, "use_bias": False, "activation": "softplus", "inputs": "input"}},
            {"layer_scale": {"logarithmic": True, "name": "decay"}},
            {"dense": {"units": HEADS, "use_bias": False, "activation": "sigmoid", "inputs": "input", "name": "beta"}},
            {"gated_delta_rule": {"num_key_heads": KEY_HEADS, "key_dim": KEY_DIM, "inputs": "qkv, decay, beta"}},
            {"slice": {"start": 1, "size": 1}}, {"flatten": {}},
        ],
        "x": numbers(x), "y": numbers(y), "params": numbers(torch.cat([w.flatten() for w in weights])),
        "out": numbers(out), "losses": numbers(losses), "grads": numbers(torch.cat([g.flatten() for g in grads])),
    }


torch.manual_seed(1)
pathlib.Path(__file__).with_suffix(".json").write_text('{"cases":[\n' + json.dumps(case(), separators=(",", ":")) + "\n]}\n")
