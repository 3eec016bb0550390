"""Times the steps of a PyTorch loop with dlnode.torch and with PyTorch, on all cores.

    torch_steps.py [--sides dlnode,eager,compiled,bfloat16] [NETWORK...]

Each network trains with AdamW on a random batch of 32. PyTorch gets channels_last and the fused optimizer. A step is
the mean time between two results of a call, without the first and the last. The fixed cost is what a call takes beyond
its steps.
"""

import argparse
import importlib
import itertools
import time
from collections.abc import Callable, Iterable
from typing import Any

import torch
from torch import nn

BATCH, CLASSES, WORDS, WIDTH, LENGTH = 32, 10, 1000, 128, 128
WARMING, TIMED = 4, 20  # steps

Train = Callable[[Callable[[Any], Any], Iterable[Any]], Iterable[Any]]


def for_images(name: str, size: int = 96) -> tuple[Any, Any]:
    model = getattr(importlib.import_module("torchvision.models"), name)(num_classes=CLASSES)
    return model, torch.randn(BATCH, 3, size, size)


def for_texts(body: Any) -> tuple[Any, Any]:
    """Return a classifier of the mean of a body's outputs. A recurrent body also returns its state."""
    body.register_forward_hook(lambda _, __, out: (out[0] if isinstance(out, tuple) else out).mean(1))
    model = nn.Sequential(nn.Embedding(WORDS, WIDTH), body, nn.Linear(WIDTH, CLASSES))
    return model, torch.randint(WORDS, (BATCH, LENGTH))


def encoder() -> Any:
    return nn.TransformerEncoder(nn.TransformerEncoderLayer(WIDTH, 4, 4 * WIDTH, batch_first=True), 4)


NETWORKS: dict[str, Callable[[], tuple[Any, Any]]] = {
    "resnet18": lambda: for_images("resnet18"),
    "mobilenet_v2": lambda: for_images("mobilenet_v2"),
    "encoder": lambda: for_texts(encoder()),
    "lstm": lambda: for_texts(nn.LSTM(WIDTH, WIDTH, 2, batch_first=True)),
    "squeezenet": lambda: for_images("squeezenet1_1"),
    "gru": lambda: for_texts(nn.GRU(WIDTH, WIDTH // 2, 2, batch_first=True, bidirectional=True)),
}


def result_times(results: Iterable[Any]) -> list[float]:
    began = time.perf_counter()
    return [time.perf_counter() - began for _ in results]


def measure(name: str, side: str, train: Train) -> str:
    torch.manual_seed(1)
    (model, x), labels = NETWORKS[name](), torch.randint(CLASSES, (BATCH,))
    if side != "dlnode" and x.ndim == 4:
        model, x = model.to(memory_format=torch.channels_last), x.contiguous(memory_format=torch.channels_last)
    optimizer = torch.optim.AdamW(model.parameters(), fused=side != "dlnode")
    forward = torch.compile(model) if side == "compiled" else model

    def step(batch: Any) -> Any:
        optimizer.zero_grad()
        with torch.autocast("cpu", torch.bfloat16, enabled=side == "bfloat16"):
            loss: Any = nn.functional.cross_entropy(forward(batch[0]), batch[1])
        loss.backward()
        optimizer.step()
        return loss.item()

    first, later = (result_times(train(step, [(x, labels)] * steps)) for steps in (WARMING, TIMED))
    seconds = (later[-2] - later[1]) / (TIMED - 3)
    fixed = f"{first[-1] - WARMING * seconds:.1f} s in the first call, and {later[-1] - TIMED * seconds:.1f} s later"
    return f"{name}, {side}: {1000 * seconds:.1f} ms for a step; fixed cost {fixed}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("networks", nargs="*", default=list(NETWORKS))
    parser.add_argument("--sides", default="dlnode,eager,compiled,bfloat16")
    given = parser.parse_args()
    for name, side in itertools.product(given.networks, given.sides.split(",")):
        with importlib.import_module("dlnode.torch").Cluster() as cluster:
            print(measure(name, side, cluster.train if side == "dlnode" else map), flush=True)


if __name__ == "__main__":
    main()
