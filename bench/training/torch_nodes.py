"""Times a step of resnet18 on two local processes of one CPU each, with DDP over gloo and with dlnode. It needs Linux.

    torch_nodes.py [--size PIXELS] [--updates N] [--kill]

Each process takes a batch of 32 in an update. The time is the mean of the updates after the warm-up.
With --kill, one process is killed after the warm-up, and each side says how it has ended.
"""

import argparse
import importlib
import itertools
import os
import signal
import sys
import time
from collections.abc import Callable, Iterable
from typing import Any

import torch
from torch_program import BATCH, batches, network, step_of
from two_processes import kill_a_node, run_ranks

WARM_UP = 3  # updates


def timed(updates: Iterable[Any], after_warm_up: Callable[[], Any], is_quiet: bool = False) -> str:
    """Take all updates, and describe their time. The last does not count, since dlnode returns its state with it."""
    ends = []
    for _ in updates:
        ends.append(time.perf_counter())
        if len(ends) == WARM_UP:
            if not is_quiet:
                print("the window begins", file=sys.stderr, flush=True)
            after_warm_up()
    if not is_quiet:
        print("the window ends", file=sys.stderr, flush=True)
    counted = ends[WARM_UP - 1 : -1]
    seconds = [end - start for start, end in zip(counted, counted[1:])]
    return f"{1000 * sum(seconds) / len(seconds):.0f} ms for an update, at most {1000 * max(seconds):.0f} ms"


def ddp_worker(size: int, updates: int, rank: int, address: str, is_killed: bool) -> None:
    os.sched_setaffinity(0, {sorted(os.sched_getaffinity(0))[rank]})
    os.environ["GLOO_SOCKET_IFNAME"] = "lo"
    torch.set_num_threads(1)
    torch.distributed.init_process_group("gloo", f"tcp://{address}", world_size=2, rank=rank)
    model = network().to(memory_format=torch.channels_last)
    step = step_of(torch.nn.parallel.DistributedDataParallel(model, gradient_as_bucket_view=True))
    pool = [(x.contiguous(memory_format=torch.channels_last), y) for x, y in batches(BATCH, size)]
    own = itertools.islice(itertools.cycle(pool), rank, 2 * updates, 2)
    result = timed(map(step, own), lambda: signal.raise_signal(signal.SIGKILL) if is_killed else None, rank > 0)
    if rank == 0:
        print(f"DDP: {result}", flush=True)
    torch.distributed.destroy_process_group()


def run_dlnode(size: int, updates: int, after_warm_up: Callable[[], Any]) -> None:
    step, pool = step_of(network()), batches(BATCH, size)
    flags = ["--threads=1", "--no-standby"]
    cluster = importlib.import_module("dlnode.torch").Cluster(nodes=2, machines=2, link="10Gbit", flags=flags)
    with cluster:
        losses = cluster.train(step, itertools.islice(itertools.cycle(pool), 2 * updates))
        result = timed(itertools.islice(losses, 1, None, 2), after_warm_up)
        print(f"dlnode: {result}, SHA-256 {cluster.model_sha256}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--size", type=int, default=224)
    parser.add_argument("--updates", type=int, default=8, help="that are timed")
    parser.add_argument("--kill", action="store_true")
    parser.add_argument("--rank", type=int, help=argparse.SUPPRESS)
    parser.add_argument("--address", help=argparse.SUPPRESS)
    given = parser.parse_args()
    updates = WARM_UP + given.updates + 1
    if given.address:
        ddp_worker(given.size, updates, given.rank, given.address, given.kill and given.rank == 1)
    else:
        run_ranks("DDP")
        run_dlnode(given.size, updates, kill_a_node if given.kill else lambda: None)


if __name__ == "__main__":
    main()
