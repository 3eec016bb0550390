"""Prints the CPU milliseconds that a batch of `dlnode.torch` costs with a trivial model, on this machine.

The first lines have the time of Python's main thread, and that of all processes. Both are differences between a long
and a short call, so they omit the fixed costs. The last has the main thread's time with 160 tensors and AdamW.
"""

import itertools
import os
import time
from collections.abc import Callable

import dlnode.torch
import torch
from torch import Tensor

SHORT = 24  # batches


def step_of(model: torch.nn.Module, optimizer: torch.optim.Optimizer) -> Callable[[Tensor], Tensor]:
    def step(x: Tensor) -> Tensor:
        optimizer.zero_grad()
        loss: Tensor = model(x.flatten(1)[:, :8].float()).mean()
        loss.backward()
        optimizer.step()
        return loss

    return step


def seconds_of_call(samples: list[Tensor], batches: int) -> tuple[float, float]:
    model = torch.nn.Linear(8, 1)
    step = step_of(model, torch.optim.SGD(model.parameters(), 1e-9))
    thread, everything = time.thread_time(), sum(os.times()[:4])
    with dlnode.torch.Cluster() as cluster:
        for _ in cluster.train(step, (samples[i % len(samples)] for i in range(batches))):
            pass
    return time.thread_time() - thread, sum(os.times()[:4]) - everything


def seconds_with_many_tensors(samples: list[Tensor]) -> float:
    """Its traces take long, so this times the middle of a call, where each result reads one batch."""
    first, last, end = 270, 500, 640  # audits follow 256 and 512 results
    model = torch.nn.Sequential(*(torch.nn.Linear(8, 8) for _ in range(80)))
    step = step_of(model, torch.optim.AdamW(model.parameters(), 1e-9))
    with dlnode.torch.Cluster() as cluster:
        times = [time.thread_time() for _ in cluster.train(step, itertools.islice(itertools.cycle(samples), end))]
    return (times[last] - times[first]) / (last - first)


def main() -> None:
    torch.manual_seed(1)
    tokens = [torch.randint(50000, (8, 512)) for _ in range(4)]
    pixels = [torch.randint(256, (32, 3, 224, 224), dtype=torch.uint8) for _ in range(4)]
    floats = [(x / 255 - 0.45) / 0.22 for x in pixels]
    seconds_of_call(tokens, SHORT)
    for name, samples, more in ("tokens", tokens, 2000), ("bytes", pixels, 120), ("floats", floats, 60):
        short, long = seconds_of_call(samples, SHORT), seconds_of_call(samples, SHORT + more)
        print(name, *(f"{(b - a) / more * 1000:.2f}" for a, b in zip(short, long, strict=True)), flush=True)
    print("tensors", f"{seconds_with_many_tensors(tokens) * 1000:.2f}")


if __name__ == "__main__":
    main()
