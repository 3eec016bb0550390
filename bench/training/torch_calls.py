"""Times what a call of dlnode.torch costs beyond its steps.

    torch_calls.py [--rounds 8] [--reads] [--dir DIR] [NETWORK...]

Each network trains with Adam on one node with one thread. A round is a call of `train` with two batches, and one of
`evaluate` with two. With --reads, the script reads all weights between them, as it would to save them. The figures are
the CPU time of Python and of its child processes, and the elapsed time. Those of later calls are medians. The first
round after the first is left out, since its optimizer has a state for the first time.

The network `wide` has a state of 100 MB: its weights, and the two moments of each. It needs Linux.
"""

import argparse
import functools
import importlib
import os
import statistics
import time
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

import torch
from dlnode.torch import Cluster
from torch import nn

BATCHES, CLASSES, WIDTH = 2, 10, 2040


class Cost(NamedTuple):
    python: float
    program: float
    elapsed: float


def wide() -> tuple[Any, Any]:
    layers = nn.Linear(WIDTH, WIDTH), nn.ReLU(), nn.Linear(WIDTH, WIDTH), nn.ReLU(), nn.Linear(WIDTH, CLASSES)
    return nn.Sequential(*layers), torch.randn(4, WIDTH)


def for_images(name: str) -> tuple[Any, Any]:
    model = getattr(importlib.import_module("torchvision.models"), name)(num_classes=CLASSES)
    return model, torch.randn(32, 3, 96, 96)


NETWORKS: dict[str, Callable[[], tuple[Any, Any]]] = {
    "wide": wide,
    "resnet18": functools.partial(for_images, "resnet18"),
    "mobilenet_v2": functools.partial(for_images, "mobilenet_v2"),
}


def ticks_of_descendants(parent: int) -> Iterator[int]:
    """Yield the CPU time of each live one, with that of its children which have ended."""
    for path in Path("/proc").glob("[0-9]*/stat"):
        try:
            fields = path.read_text().rpartition(")")[2].split()
        except (FileNotFoundError, ProcessLookupError):  # it has just ended
            continue
        if int(fields[1]) == parent:
            yield sum(map(int, fields[11:15]))
            yield from ticks_of_descendants(int(path.parent.name))


def seconds_of_children() -> float:
    ended = os.times()
    return ended.children_user + ended.children_system + sum(ticks_of_descendants(os.getpid())) / os.sysconf("SC_CLK_TCK")


def cost_of(results: Iterable[Any], then: Callable[[], Any] = list) -> Cost:
    program, python, began = seconds_of_children(), time.process_time(), time.perf_counter()
    list(results)
    then()
    python, elapsed = time.process_time() - python, time.perf_counter() - began
    return Cost(python, seconds_of_children() - program, elapsed)


def described(costs: list[Cost]) -> str:
    python, program, elapsed = map(statistics.median, zip(*costs))
    total = statistics.median(cost.python + cost.program for cost in costs)
    return f"{total:.2f} s of CPU ({python:.2f} s in Python, {program:.2f} s in the program), {elapsed:.2f} s elapsed"


def measure(name: str, rounds: int, reads: bool, directory: str | None) -> Iterator[str]:
    torch.manual_seed(1)
    model, x = NETWORKS[name]()
    optimizer, batches = torch.optim.Adam(model.parameters()), [(x, torch.randint(CLASSES, (len(x),)))] * BATCHES

    def step(batch: Any) -> Any:
        optimizer.zero_grad()
        loss: Any = nn.functional.cross_entropy(model(batch[0]), batch[1])
        loss.backward()
        optimizer.step()
        return loss.item()

    @torch.no_grad()
    def count_correct(batch: Any) -> Any:
        return (model(batch[0]).argmax(1) == batch[1]).sum()

    def read() -> Any:
        return [weight.sum().item() for weight in model.parameters() if reads]

    trained, evaluated = [], []
    with Cluster(dir=directory, flags=["--threads=1", "--http=off"]) as cluster:
        for _ in range(rounds):
            model.train()
            trained.append(cost_of(cluster.train(step, batches), read))
            model.eval()
            evaluated.append(cost_of(cluster.evaluate(count_correct, batches)))
    yield f"the first train: {described(trained[:1])}"
    if rounds > 2:
        yield f"a later train: {described(trained[2:])}"
        yield f"a later evaluate: {described(evaluated[2:])}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("networks", nargs="*", default=list(NETWORKS))
    parser.add_argument("--rounds", type=int, default=8)
    parser.add_argument("--reads", action="store_true")
    parser.add_argument("--dir")
    given = parser.parse_args()
    torch.set_num_threads(1)
    for name in given.networks:
        for line in measure(name, given.rounds, given.reads, given.dir):
            print(f"{name}, {line}", flush=True)


if __name__ == "__main__":
    main()
