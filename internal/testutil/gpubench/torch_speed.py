"""torch_speed.py SETTING NET...: the time of a training step of PyTorch on a GPU, with AdamW and samples on the card.

SETTING is a precision, then optionally +graph, +compile or +exact:

    float32    no tensor cores                      +graph     the whole step replayed as a CUDA graph
    default    PyTorch's: TF32 in cuDNN only        +compile   torch.compile with CUDA graphs (reduce-overhead)
    bfloat16   autocast                             +exact     torch.use_deterministic_algorithms
"""

import os
import sys
import time
from collections.abc import Callable

import torch
from networks import NETS
from torch import Tensor
from torch.nn import functional


def prepare(setting: str, name: str) -> Callable[[], object]:
    """Return a step that is warmed up."""
    precision, *options = setting.split("+")
    torch.backends.cudnn.allow_tf32 = precision != "float32"
    torch.backends.cudnn.benchmark = "exact" not in options
    torch.use_deterministic_algorithms("exact" in options)
    torch.manual_seed(1)
    model, x, y = (part.cuda() for part in NETS[name]())
    if x.dim() == 4 and precision != "float32":  # without tensor cores, cuDNN prefers the usual layout
        model, x = model.to(memory_format=torch.channels_last), x.contiguous(memory_format=torch.channels_last)
    optimizer = torch.optim.AdamW(model.parameters(), fused=True, capturable="graph" in options)

    def loss_of(x: Tensor, y: Tensor) -> Tensor:
        caches = "graph" not in options
        with torch.autocast("cuda", torch.bfloat16, enabled=precision == "bfloat16", cache_enabled=caches):
            return functional.cross_entropy(model(x), y)

    forward = torch.compile(loss_of, mode="reduce-overhead") if "compile" in options else loss_of

    def step() -> None:
        optimizer.zero_grad()
        forward(x, y).backward()
        optimizer.step()

    stream = torch.cuda.Stream() if "graph" in options else torch.cuda.current_stream()
    stream.wait_stream(torch.cuda.current_stream())
    with torch.cuda.stream(stream):
        for _ in range(4):
            step()
    torch.cuda.synchronize()
    if "graph" not in options:
        return step
    graph = torch.cuda.CUDAGraph()
    optimizer.zero_grad()
    with torch.cuda.graph(graph):
        step()
    return lambda: (graph.replay(), step)  # step keeps the graph's tensors alive


def milliseconds(step: Callable[[], object], steps: int = 5) -> float:
    times = []
    for _ in range(3):
        torch.cuda.synchronize()
        start = time.perf_counter()
        for _ in range(steps):
            step()
        torch.cuda.synchronize()
        times.append((time.perf_counter() - start) / steps * 1000)
    return sorted(times)[1]


if __name__ == "__main__":
    os.environ.setdefault("CUBLAS_WORKSPACE_CONFIG", ":4096:8")  # which +exact needs before the first product
    for net in sys.argv[2:] or NETS:
        began = time.perf_counter()
        warm = prepare(sys.argv[1], net)
        waited = time.perf_counter() - began
        print(f"{net} {sys.argv[1]} after {waited:.1f} s: {milliseconds(warm):.2f} ms a step", flush=True)
