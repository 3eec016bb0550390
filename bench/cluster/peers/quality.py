"""Counts the steps that PyTorch's methods take to a validation score, with all workers in one process.

ddp       One model on the global batch, which is what DDP computes. The fp16 hook is assumed to have the same curve.
powersgd  The same with PyTorch's PowerSGD hook. The method is linear in the workers' gradients and errors,
          so one worker with the global batch computes what several do.
local     Local SGD: each worker has a model and an optimizer, and the weights are averaged periodically.
diloco    The same, but the mean change of the weights is the gradient of an outer optimizer, as in torchft.

Prints a line of JSON for each validation, and one for the result of each method.
"""
import argparse
import copy
import json
import time

import torch
from torch import distributed as dist

import methods
from examples import EXAMPLES, accuracy


class Synchronous:
    def __init__(self, example, args, wrap=lambda net: net):
        self.example, self.model = example, example.model()
        self.wrapped, self.optimizers = wrap(self.model), [example.optimizer(self.model, args.rate)]

    def step(self, x, y):
        return self.example.step(self.wrapped, self.optimizers[0], x, y)


class Rounds:
    """Workers that take local steps. model holds the shared weights of the last round."""

    def __init__(self, example, args, outer):
        self.example, self.model, self.local_steps, self.steps = example, example.model(), args.local_steps, 0
        self.outer = outer(self.model.parameters())
        self.workers = [copy.deepcopy(self.model) for _ in range(args.workers)]
        self.optimizers = [example.optimizer(worker, args.rate) for worker in self.workers]

    def step(self, x, y):
        n = len(self.workers)
        losses = [self.example.step(*share) for share in zip(self.workers, self.optimizers, x.chunk(n), y.chunk(n))]
        self.steps += 1
        if self.steps % self.local_steps == 0:
            self.synchronize()
        return sum(losses) / n

    @torch.no_grad()
    def synchronize(self):
        for shared, *local in zip(self.model.parameters(), *(worker.parameters() for worker in self.workers)):
            shared.grad = shared - sum(local) / len(local)
        self.outer.step()
        for worker in self.workers:
            worker.load_state_dict(self.model.state_dict())


METHODS = {
    "ddp": Synchronous,
    "powersgd": lambda example, args: Synchronous(example, args, lambda net: methods.powersgd(net, args.rank, args.uncompressed)),
    "local": lambda example, args: Rounds(example, args, lambda parameters: torch.optim.SGD(parameters, lr=1)),
    "diloco": lambda example, args: Rounds(example, args, methods.outer_optimizer),
}


def batches(x, y, size):
    while True:
        for index in torch.randperm(len(x))[: len(x) // size * size].split(size):
            yield x[index], y[index]


@torch.no_grad()
def validate(example, model, x, y):
    model.eval()
    total = sum(example.score(model(a), b).item() * len(a) for a, b in zip(x.split(32), y.split(32)))
    model.train()
    return total / len(x)


def train(method, example, args, training, validation):
    """Trains until the target is reached, and returns the number of steps, or None."""
    torch.manual_seed(args.seed)
    trainer = METHODS[method](example, args)
    for step, (x, y) in zip(range(1, (args.limit or args.steps) + 1), batches(*training, args.batch)):
        for optimizer in trainer.optimizers:
            for group in optimizer.param_groups:
                group["lr"] = args.rate * example.schedule(step - 1, args.steps)
        loss = trainer.step(x, y)
        if step % args.every == 0 and step >= args.first:
            score = validate(example, trainer.model, *validation)
            print(json.dumps(dict(method=method, step=step, loss=round(loss, 4), validation=round(score, 5))), flush=True)
            if score >= args.target if example.score is accuracy else score <= args.target:
                return step
    return None


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("example", choices=EXAMPLES)
    parser.add_argument("data", help="the directory of MNIST's files, the archive of the reviews or of the photos, or the text")
    parser.add_argument("--methods", nargs="+", choices=METHODS, default=list(METHODS))
    parser.add_argument("--batch", type=int, required=True, help="global batch")
    parser.add_argument("--rate", type=float, required=True, help="learning rate")
    parser.add_argument("--steps", type=int, required=True, help="length of the schedule")
    parser.add_argument("--limit", type=int, help="steps after which the run ends (default --steps)")
    parser.add_argument("--target", type=float, required=True, help="validation accuracy, or loss for shakespeare")
    parser.add_argument("--workers", type=int, default=8)
    parser.add_argument("--local-steps", type=int, default=25)
    parser.add_argument("--rank", type=int, default=4, help="of PowerSGD's approximation")
    parser.add_argument("--uncompressed", type=int, default=10, help="steps before PowerSGD begins")
    parser.add_argument("--every", type=int, default=25, help="steps between validations")
    parser.add_argument("--first", type=int, default=0, help="no validation before this step")
    parser.add_argument("--seed", type=int, default=1)
    args = parser.parse_args()
    if args.batch % args.workers or args.every % args.local_steps:
        parser.error("--batch must be divisible by --workers, and --every by --local-steps")

    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    dist.init_process_group("gloo", store=dist.HashStore(), rank=0, world_size=1)
    example = EXAMPLES[args.example]
    training, validation = example.read(args.data)
    print(json.dumps(vars(args) | dict(torch=torch.__version__)), flush=True)
    for method in args.methods:
        begun = time.process_time()
        steps = train(method, example, args, training, validation)
        print(json.dumps(dict(method=method, steps_to_target=steps, cpu_seconds=round(time.process_time() - begun))), flush=True)
    dist.destroy_process_group()


if __name__ == "__main__":
    main()
