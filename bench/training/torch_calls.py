"""Times what a call of dlnode.torch costs beyond its steps.

    torch_calls.py [--rounds 6] [--dir DIR] [NETWORK...]

Each network trains with Adam on one node with one thread. A round is a call of `train` and one of `evaluate`. The first
round has four batches in each, the later ones have two, and the second one is not counted. A last, longer round gives
the cost of a step, which is subtracted from all calls. The figures are the CPU time of Python and of its child
processes, and those of later calls are medians. It needs Linux.

The network `wide` has a state of 100 MB: its weights, and the two moments of each.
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

CLASSES, WIDTH = 10, 2040
FIRST, LATER, LONG = 4, 2, 14  # the batches of a call


class Cost(NamedTuple):
    python: float
    program: float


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
    times, ticks = os.times(), sum(ticks_of_descendants(os.getpid()))
    return times.children_user + times.children_system + ticks / os.sysconf("SC_CLK_TCK")


def cost_of(results: Iterable[Any]) -> Cost:
    program, python = seconds_of_children(), time.process_time()
    list(results)
    return Cost(time.process_time() - python, seconds_of_children() - program)


def described(costs: list[Cost]) -> Iterator[str]:
    """Describe the calls of all rounds. Nearly all work of a step is the program's."""
    first, _, *later, long = costs
    usual = Cost(*map(statistics.median, zip(*later)))
    step = (long.program - usual.program) / (LONG - LATER)
    for name, cost, batches in ("the first call", first, FIRST), ("a later call", usual, LATER):
        fixed = cost.python + cost.program - batches * step
        yield f"{name}: {fixed:.2f} s, with {cost.python:.2f} s in Python, beyond {batches} steps of {step:.3f} s"


def measure(name: str, rounds: int, directory: str | None) -> Iterator[str]:
    torch.manual_seed(1)
    model, x = NETWORKS[name]()
    optimizer, labels = torch.optim.Adam(model.parameters()), torch.randint(CLASSES, (len(x),))

    def step(batch: Any) -> Any:
        optimizer.zero_grad()
        loss: Any = nn.functional.cross_entropy(model(batch[0]), batch[1])
        loss.backward()
        optimizer.step()
        return loss.item()

    @torch.no_grad()
    def count_correct(batch: Any) -> Any:
        return (model(batch[0]).argmax(1) == batch[1]).sum()

    trained, evaluated = [], []
    with Cluster(dir=directory, flags=["--threads=1", "--http=off"]) as cluster:
        for count in FIRST, *[LATER] * (1 + rounds), LONG:
            model.train()
            trained.append(cost_of(cluster.train(step, [(x, labels)] * count)))
            model.eval()
            evaluated.append(cost_of(cluster.evaluate(count_correct, [(x, labels)] * count)))
    yield from (f"train, {line}" for line in described(trained))
    yield from (f"evaluate, {line}" for line in described(evaluated))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("networks", nargs="*", default=list(NETWORKS))
    parser.add_argument("--rounds", type=int, default=6, help="that count as later ones")
    parser.add_argument("--dir")
    given = parser.parse_args()
    torch.set_num_threads(1)
    for name in given.networks:
        for line in measure(name, given.rounds, given.dir):
            print(f"{name}, {line}", flush=True)


if __name__ == "__main__":
    main()
