"""Prints the median time of PyTorch's step with a sparse embedding, in seconds. step.py runs it.

    python step_torch.py DATA.npz ROWS BATCH STEPS [--fbgemm] [--rank RANK --master ADDRESS]

The model and the optimizer are those of step.py's job, on one thread. With --fbgemm, the table is FBGEMM's, which
fuses Adagrad into its backward pass. With --rank, two processes share each batch under DistributedDataParallel.
"""
import argparse
import ctypes
import time

import numpy as np
import torch
from torch import nn

WIDTH, WARM_UP = 16, 5


class FusedEmbedding(nn.Module):
    """An embedding on FBGEMM's kernels for CPUs. Each lookup is a bag of one index."""

    def __init__(self, rows: int) -> None:
        super().__init__()
        from fbgemm_gpu import split_table_batched_embeddings_ops_training as ops

        table = (rows, WIDTH, ops.EmbeddingLocation.HOST, ops.ComputeDevice.CPU)
        self.bags = ops.SplitTableBatchedEmbeddingBagsCodegen(
            [table], optimizer=ops.OptimType.EXACT_ADAGRAD, learning_rate=0.01)

    def forward(self, ids: torch.Tensor) -> torch.Tensor:
        return self.bags(ids.flatten(), torch.arange(ids.numel() + 1)).view(len(ids), -1)


def build(args: argparse.Namespace, lookups: int) -> tuple[nn.Module, torch.optim.Optimizer]:
    dense = nn.Sequential(nn.Linear(lookups * WIDTH, 256), nn.ReLU(), nn.Linear(256, 128), nn.ReLU(), nn.Linear(128, 1))
    table = FusedEmbedding(args.rows) if args.fbgemm else nn.Embedding(args.rows, WIDTH, sparse=True)
    model = nn.Sequential(table, nn.Flatten(), dense)
    trained = dense if args.fbgemm else model
    optimizer = torch.optim.Adagrad(trained.parameters(), 0.01, initial_accumulator_value=0.1)
    if args.master:
        torch.distributed.init_process_group("gloo", f"tcp://{args.master}", rank=args.rank, world_size=2)
        return nn.parallel.DistributedDataParallel(model), optimizer
    return model, optimizer


def median_step(args: argparse.Namespace) -> float:
    data = np.load(args.data)
    ids, labels = torch.tensor(data["x"]).long(), torch.tensor(data["y"]).float()
    model, optimizer = build(args, ids.shape[1])
    share = args.batch // 2 if args.master else args.batch
    times = []
    for step in range(args.steps):
        first = step * args.batch + args.rank * share
        times.append(time.perf_counter())
        optimizer.zero_grad()
        logits = model(ids[first:first + share])[:, 0]
        nn.functional.binary_cross_entropy_with_logits(logits, labels[first:first + share]).backward()
        optimizer.step()
    return float(np.median(np.diff(times)[WARM_UP:]))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("data")
    for name in ("rows", "batch", "steps"):
        parser.add_argument(name, type=int)
    parser.add_argument("--fbgemm", action="store_true")
    parser.add_argument("--rank", type=int, default=0)
    parser.add_argument("--master")
    for threshold in (-1, -3):  # of glibc, for trimming and mapping: PyTorch keeps its memory from step to step
        ctypes.CDLL(None).mallopt(threshold, 2**31 - 1)
    torch.set_num_threads(1)
    torch.sparse.check_sparse_tensor_invariants.disable()
    print(median_step(parser.parse_args()))


if __name__ == "__main__":
    main()
