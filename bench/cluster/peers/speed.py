"""Measures a step of PyTorch's methods, as one node of the scale model. The command in the directory above starts it.

All methods are set up and warmed up first. Then the first node creates the file "ready" in the directory, all wait for the file
"limited", which says that quotas and rates apply, and at the end the first node writes "result.json". Samples are random.

The job must be named mnist-cnn, imdb-lstm, cats-vs-dogs, shakespeare or resnet18.
The method "apart" is the computation alone.
torchft 0.2.0 requires opentelemetry-sdk==1.39.* and opentelemetry-exporter-otlp-proto-http==1.39.*.
"""
import argparse
import contextlib
import ctypes
import datetime
import json
import os
import pathlib
import time

import methods
import torch
from torch import distributed as dist
from torch import nn
from torch.distributed.algorithms.ddp_comm_hooks import default_hooks
from torch.distributed.algorithms.model_averaging.averagers import PeriodicModelAverager

from examples import EXAMPLES, RESNET18

TIMEOUT = datetime.timedelta(hours=1)
STORE_PORT, REPLICA_PORT, LIGHTHOUSE_PORT = 29500, 29501, 29502
M_MMAP_THRESHOLD = -3  # of glibc's mallopt
WARM_UP = 3  # steps; PowerSGD compresses from the third on


class Method:
    """A way to train. steps is how many steps are measured, warm_up how many precede them."""

    steps, warm_up = 2, WARM_UP

    def __init__(self, example, args):
        self.example, self.args = example, args
        self.model = example.model()
        self.optimizer = example.optimizer(self.model, 0.001)
        self.samples = example.random(args.batch // args.nodes)
        self.prepare()

    def prepare(self):
        pass

    def step(self):
        self.example.step(self.model, self.optimizer, *self.samples)


class Apart(Method):
    """Each node computes its share of the batch and sends nothing: the bound of all methods."""

    steps = 6


class DDP(Method):
    def prepare(self):
        self.model = nn.parallel.DistributedDataParallel(self.model, gradient_as_bucket_view=True)


class FP16(DDP):
    def prepare(self):
        super().prepare()
        self.model.register_comm_hook(None, default_hooks.fp16_compress_hook)


class PowerSGD(Method):
    steps = 6

    def prepare(self):
        self.model = methods.powersgd(self.model, self.args.rank, WARM_UP - 1)


class LocalSGD(Method):
    """One period is measured. The weights are averaged after the first step, which is in the warm-up."""

    def prepare(self):
        self.steps, self.averager = self.args.local_steps, PeriodicModelAverager(self.args.local_steps)

    def step(self):
        super().step()
        self.averager.average_parameters(self.model.parameters())


class DiLoCo(Method):
    """torchft's, with a replica group for each node and the lighthouse on the first. Its first round forms the quorum."""

    def prepare(self):
        import torchft.coordination  # only this method needs it
        import torchft.local_sgd

        args = self.args
        self.steps = self.warm_up = args.local_steps
        if args.node == 0:
            self.lighthouse = torchft.coordination.LighthouseServer(
                f"{args.address}:{LIGHTHOUSE_PORT}", args.nodes, heartbeat_timeout_ms=int(TIMEOUT.total_seconds() * 1000))
        dist.barrier()
        self.store = dist.TCPStore(args.address, REPLICA_PORT, is_master=True, wait_for_workers=False)
        manager = torchft.Manager(
            torchft.ProcessGroupGloo(TIMEOUT), self.model.load_state_dict, self.model.state_dict, args.nodes,
            use_async_quorum=False, init_sync=False, timeout=TIMEOUT, quorum_timeout=TIMEOUT, rank=0, world_size=1,
            store_addr=args.address, store_port=REPLICA_PORT, hostname=args.address, replica_id=f"node{args.node}",
            lighthouse_addr=f"http://{args.first_address}:{LIGHTHOUSE_PORT}", heartbeat_interval=datetime.timedelta(seconds=0.1 * args.stretch),
        )
        self.manager, self.hooks = manager, contextlib.ExitStack()
        self.hooks.enter_context(torchft.local_sgd.DiLoCo(
            manager, [self.model], self.optimizer, methods.outer_optimizer(self.model.parameters()), args.local_steps, use_bucketization=True))

    def step(self):
        super().step()
        if error := self.manager.errored():  # torchft would discard the round and continue
            raise error


METHODS = {"apart": Apart, "ddp": DDP, "fp16": FP16, "powersgd": PowerSGD, "local": LocalSGD, "diloco": DiLoCo}


def warm_up(methods, is_brief):
    """A brief warm-up has two samples in a step. Only its very last step has all, for PyTorch's kernels and memory."""
    for method in methods:
        samples = method.samples
        if is_brief:
            method.samples = [tensor[:2] for tensor in samples]
        for _ in range(method.warm_up):
            method.step()
        method.samples = samples
    if is_brief:
        methods[-1].step()


def measure(method):
    """Returns the seconds of a method's steps, as the mean of all nodes."""
    dist.barrier()
    begun = time.perf_counter()
    for _ in range(method.steps):
        method.step()
    seconds = torch.tensor(time.perf_counter() - begun)
    dist.all_reduce(seconds)
    return seconds.item() / dist.get_world_size()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("job", help="name of the job, which begins with that of an example")
    parser.add_argument("directory", type=pathlib.Path)
    for name in "--batch", "--node", "--nodes":
        parser.add_argument(name, type=int, required=True)
    parser.add_argument("--address", required=True)
    parser.add_argument("--first-address", required=True)
    parser.add_argument("--stretch", type=float, required=True)
    parser.add_argument("--methods", nargs="+", choices=METHODS, default=list(METHODS))
    parser.add_argument("--local-steps", type=int, default=25)
    parser.add_argument("--rank", type=int, default=4, help="of PowerSGD's approximation")
    parser.add_argument("--brief", type=int, metavar="STEPS", help="measure so many steps, after a cheap warm-up")
    parser.add_argument("--lean", action="store_true", help="unmap freed tensors, which costs page faults")
    args = parser.parse_args()
    examples = {**EXAMPLES, "resnet18": RESNET18}
    example = next((example for name, example in examples.items() if args.job.startswith(name)), None)
    if example is None or args.batch % args.nodes:
        parser.error(f"the job's name must begin with one of {', '.join(examples)}, and its batch be divisible by the machines")

    if args.lean:
        ctypes.CDLL(None).mallopt(M_MMAP_THRESHOLD, 16 << 20)
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    torch.manual_seed(0)
    dist.init_process_group("gloo", f"tcp://{args.first_address}:{STORE_PORT}", TIMEOUT, args.nodes, args.node)
    chosen = {name: METHODS[name](example, args) for name in args.methods}
    warm_up(list(chosen.values()), bool(args.brief))
    for method in chosen.values():
        if not isinstance(method, (LocalSGD, DiLoCo)):  # these need a whole period
            method.steps = args.brief or method.steps
    dist.barrier()
    if args.node == 0:
        (args.directory / "ready").touch()
    while not (args.directory / "limited").exists():
        time.sleep(0.1)

    rows = [dict(name=name, steps=method.steps, seconds=measure(method)) for name, method in chosen.items()]
    if args.node == 0:
        version = f"torch {torch.__version__}, PowerSGD of rank {args.rank}, {args.local_steps} local steps"
        (args.directory / "result.new").write_text(json.dumps(dict(version=version, methods=rows)))
        os.rename(args.directory / "result.new", args.directory / "result.json")
    time.sleep(TIMEOUT.total_seconds())  # until it is killed: the others would fail if a node left


if __name__ == "__main__":
    main()
