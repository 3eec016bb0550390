"""store_steps.py NET...: traces a training step of each network with dlnode.torch, and stores it in testdata.

It writes the program, and the range of each of its inputs. gpubench draws the inputs from these ranges, so no weights
have to be stored.
"""

import gzip
import json
import sys
from pathlib import Path
from typing import Any
from unittest import mock

import numpy as np
import torch
from dlnode.torch._trace._batches import Batch
from dlnode.torch._trace._check import Check
from dlnode.torch._trace._tracer import Experience, Tracer
from networks import NETS
from torch import Tensor
from torch.nn import functional


def described(array: Any) -> dict[str, Any]:
    """Return the elements of a small array, or a range with about the mean and the spread of a large one."""
    flat = np.asarray(array).reshape(-1)
    if flat.size <= 4:
        return {"values": flat.astype("float64").tolist()}
    low, high = float(flat.min()), float(flat.max())
    if flat.dtype.kind == "f":
        mean, reach = float(flat.mean()), 3**0.5 * float(flat.std())
        low, high = max(low, mean - reach), min(high, mean + reach)
    return {"low": low, "high": high}


def trace(directory: Path, name: str) -> None:
    model, x, y = NETS[name]()
    optimizer = torch.optim.AdamW(model.parameters())

    def step(batch: Any) -> Tensor:
        optimizer.zero_grad()
        loss = functional.cross_entropy(model(batch[0]), batch[1])
        loss.backward()
        optimizer.step()
        return loss

    step((x[:2], y[:2]))  # creates the moments, so that one trace is enough
    optimizer.zero_grad()
    taken = Tracer(step, None, Experience(lambda: directory), lambda: None).take(Batch((x, y), 0))
    traced = taken.trace.step(frozenset(taken.trace.disposable))
    state = [variable.stored(variable.value) for variable in traced.variables] + [np.zeros(1)]
    inputs = state + traced.arrays(taken.batch, taken.numbers, 0, [1, 2, 3])
    (directory / f"{name}.json.gz").write_bytes(gzip.compress(traced.alone(), mtime=0))
    ranges = json.dumps(list(map(described, inputs))).encode()
    (directory / f"{name}.inputs.json.gz").write_bytes(gzip.compress(ranges, mtime=0))


if __name__ == "__main__":
    with mock.patch.object(Check, "run"):  # the benchmark compares with the CPU, which has been compared with PyTorch
        for net in sys.argv[1:] or NETS:
            torch.manual_seed(1)
            trace(Path(__file__).parent / "testdata", net)
