"""Prints how busy a `dlnode.torch` loop keeps stand-in devices, each of which only waits 20 ms for a step.

    python torch_stand_in.py [--machines N] [--weights N] [--state-mb N] [--seconds N]

It builds the program with the tag `standin`, so it needs Go. A batch has 8 × 512 tokens. The time counts from the 200th
result on, and includes all checkpoints and audits.
"""

import argparse
import itertools
import os
import subprocess
import tempfile
import time
from pathlib import Path

import dlnode.torch
import torch
from torch import Tensor

STEP_SECONDS = 0.02  # as in internal/node/devices/stand_in.go
WARM = 200  # results
WIDTH = 64
ROOT = Path(__file__).parents[2]


def times_of_results(machines: int, weights: int, state_mb: int, batches: int) -> list[float]:
    """`rest` stands for the bulk of a large state. The step writes it, so that it is not frozen."""
    model, rest = torch.nn.Linear(WIDTH, weights // WIDTH, bias=False), torch.ones(max(1, state_mb * 250_000))
    model.register_buffer("rest", rest)
    optimizer, tokens = torch.optim.SGD(model.parameters(), 0), torch.randint(50000, (8, 512))

    def step(x: Tensor) -> Tensor:
        optimizer.zero_grad()
        loss: Tensor = model(x.unflatten(1, (-1, WIDTH)).float().mean(1) / 50000).square().mean()
        loss.backward()
        optimizer.step()
        if state_mb:
            rest.clamp_(min=0)
        return loss

    with dlnode.torch.Cluster(device="cuda", machines=machines, microbatch=8 if machines == 1 else None) as cluster:
        return [time.monotonic() for _ in cluster.train(step, itertools.repeat(tokens, batches))]


def main() -> None:
    parser = argparse.ArgumentParser()
    for name, default in ("machines", 1), ("weights", 2_000_000), ("state-mb", 0), ("seconds", 60):
        parser.add_argument(f"--{name}", type=int, default=default)
    given = parser.parse_args()
    batches = round(given.seconds / STEP_SECONDS) * given.machines
    torch.manual_seed(1)
    with tempfile.TemporaryDirectory() as directory:
        build = "go", "build", "-tags=standin,grpcnotrace", "-o", directory, "./cmd/dlnode", "./cmd/dlnode-card"
        subprocess.run(build, cwd=ROOT, check=True)
        os.environ["PATH"] = os.pathsep.join([directory, os.environ["PATH"]])
        os.environ["DLNODE_EMULATED_GPUS"] = ",".join(["ok"] * given.machines)
        times = times_of_results(given.machines, given.weights, given.state_mb, WARM + batches + WARM)
    times = times[WARM : WARM + batches + 1 : given.machines]
    gaps = sorted(after - before for before, after in itertools.pairwise(times))
    print(f"busy {STEP_SECONDS * len(gaps) / sum(gaps):.0%}; the longest pause took {gaps[-1]:.2f} s")


if __name__ == "__main__":
    main()
