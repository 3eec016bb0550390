"""loop_speed.py NET...: the time of a step that a user's loop sees with dlnode.torch on a GPU."""

import itertools
import sys
import time
from typing import Any

import dlnode.torch
import torch
from networks import NETS
from torch import Tensor
from torch.nn import functional

WARM, TIMED = 20, 60


def measure(name: str) -> None:
    torch.manual_seed(1)
    model, x, y = NETS[name]()
    optimizer = torch.optim.AdamW(model.parameters())

    def step(batch: Any) -> Tensor:
        optimizer.zero_grad()
        loss = functional.cross_entropy(model(batch[0]), batch[1])
        loss.backward()
        optimizer.step()
        return loss

    began = time.perf_counter()
    with dlnode.torch.Cluster(device="cuda") as cluster:
        times = [time.perf_counter() for _ in cluster.train(step, itertools.repeat((x, y), WARM + TIMED + WARM))]
    first = times[2] - began  # Python itself computes the step that creates AdamW's moments
    each = (times[WARM + TIMED] - times[WARM]) / TIMED
    print(f"{name} in the loop after {first:.1f} s: {each * 1000:.2f} ms a step", flush=True)


if __name__ == "__main__":
    for net in sys.argv[1:] or NETS:
        measure(net)
