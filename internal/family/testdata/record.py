"""What the scripts that write the tiny models in this directory share.

    pip install torch==2.16.0 transformers==5.27.1 sentence-transformers==6.3.0

A model's directory also holds want.json: a list of inputs, each with the outputs "y" of the library. An input is a "text", optionally
with a "pair", or the path of an "image" relative to this directory. The outputs are the embedding, the scores, the class probabilities, or
the probabilities of the token after the text.
"""

import json
import pathlib
import shutil

import torch

here = pathlib.Path(__file__).parent


def scatter(model, seed=1):
    """Gives all tensors, including biases and statistics, values that differ from their initial ones."""
    torch.manual_seed(seed)
    for name, t in model.state_dict().items():
        if t.is_floating_point():
            t.uniform_(0.1, 0.9) if t.dim() == 1 else t.normal_(std=0.3)
    return model.eval()


def fresh(name):
    """Returns an empty directory for a model."""
    shutil.rmtree(here / name, ignore_errors=True)
    (here / name).mkdir()
    return here / name


def record(folder, inputs, compute):
    """Writes want.json, and removes the whitespace from the other files. compute returns the outputs for an input."""
    with torch.no_grad():
        cases = [x | {"y": [float(f"{v:.7g}") for v in compute(x).flatten().tolist()]} for x in inputs]
    (folder / "README.md").unlink(missing_ok=True)
    for path in folder.rglob("*.json"):
        path.write_text(json.dumps(json.loads(path.read_text()), ensure_ascii=False) + "\n")
    (folder / "want.json").write_text("[\n" + ",\n".join(json.dumps(c, ensure_ascii=False) for c in cases) + "\n]\n")
