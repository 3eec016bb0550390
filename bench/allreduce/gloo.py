"""Sums float32 vectors with gloo in two processes, and prints the median time for each size like dlnode bench allreduce --json.

Arguments: the sizes in bytes, separated by commas, and the seconds for each.
"""
import json
import multiprocessing
import statistics
import sys
import tempfile
import time

import torch
from torch import distributed as dist

MIN_OPERATIONS = 5


def timed(vector: torch.Tensor) -> float:
    """Returns the seconds of one all-reduce."""
    started = time.perf_counter()
    dist.all_reduce(vector)
    return time.perf_counter() - started


def median_seconds(size: int, seconds: float) -> float:
    vector = torch.zeros(size // 4)  # repeated sums of zeros don't overflow
    warm_up = statistics.mean(timed(vector) for _ in range(MIN_OPERATIONS))
    operations = torch.tensor(max(MIN_OPERATIONS, int(seconds / warm_up)))
    dist.broadcast(operations, src=0)
    return statistics.median(timed(vector) for _ in range(int(operations)))


def run_rank(rank: int, directory: str) -> None:
    sizes, seconds = sys.argv[1].split(","), float(sys.argv[2])
    dist.init_process_group("gloo", init_method=f"file://{directory}/store", rank=rank, world_size=2)
    rows = [{"median_us": 1e6 * median_seconds(int(size), seconds)} for size in sizes]
    dist.barrier()
    dist.destroy_process_group()
    if rank == 0:
        print(json.dumps({"rows": rows}))


with tempfile.TemporaryDirectory() as shared:
    other = multiprocessing.get_context("fork").Process(target=run_rank, args=(1, shared), daemon=True)
    other.start()
    run_rank(0, shared)
    other.join()
    sys.exit(other.exitcode)
