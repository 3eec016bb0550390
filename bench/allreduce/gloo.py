"""Runs one rank of gloo, which all-reduces float32 vectors, and prints the mean time for each size as JSON.

Arguments: sizes in bytes, separated by commas; seconds for each; the rank; the number of ranks; an empty directory that all ranks share.
"""
import json
import sys
import time

import torch
import torch.distributed as dist

LEAST, MOST = 5, 5000

sizes, seconds = [int(s) for s in sys.argv[1].split(",")], float(sys.argv[2])
torch.set_num_threads(1)
dist.init_process_group("gloo", init_method=f"file://{sys.argv[5]}/store", rank=int(sys.argv[3]), world_size=int(sys.argv[4]))


def largest(x):
    """Returns the greatest of all ranks' x."""
    t = torch.tensor([x], dtype=torch.float64)
    dist.all_reduce(t, op=dist.ReduceOp.MAX)
    return t.item()


timings = []
for size in sizes:
    vector = torch.zeros(size // 4)  # 0 stays 0, however often it is added up

    def op():
        started = time.perf_counter()
        dist.all_reduce(vector)
        return time.perf_counter() - started

    op(), op()
    took = largest(sorted(op() for _ in range(3))[1])
    ops = min(max(LEAST, int(seconds / took)), MOST)
    dist.barrier()
    timings.append(dict(mean_us=1e6 * sum(op() for _ in range(ops)) / ops))
    del vector
dist.barrier()
dist.destroy_process_group()
print(json.dumps(timings))
