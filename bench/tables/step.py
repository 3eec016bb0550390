"""Times a training step with a sparse embedding, and prints a Markdown table.

    python step.py DLNODE one           one thread, for tables of 65,000 to 16 million rows
    sudo python step.py DLNODE two      two nodes of one thread over TCP

A sample has the 26 IDs of clicks.py, in a table of width 16. Hidden layers of 256 and 128 units follow, and Adagrad
updates all weights. Each figure is the median over some rounds, in which the variants take turns, of the median step.
Needs numpy and pyarrow, and a quiet machine.
"""
import argparse
import contextlib
import json
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime

import clicks
import numpy as np

STEPS, WARM_UP, BATCHES = 50, 5, (512, 4096)
JOB = """
data: {{npz: {{path: ids.npz, x: x, y: y, classes: 2}}}}
model:
  - embedding: {{input_dim: {rows}, output_dim: 16, sparse: true}}
  - flatten
  - dense: {{units: 256, activation: relu}}
  - dense: {{units: 128, activation: relu}}
  - dense: {{units: 1, activation: sigmoid}}
loss: binary_crossentropy
optimizer: {{adagrad: {{learning_rate: 0.01}}}}
batch: {{global: {batch}, microbatch: 128}}
epochs: 1
steps_per_epoch: {steps}
validation: none
"""


@dataclass
class Case:
    """A table size and a batch size, with their data in a directory."""

    dlnode: str
    work: pathlib.Path
    rows: int
    batch: int

    def together(self, commands: Sequence[Sequence[str]]) -> None:
        """Runs some commands at the same time."""
        environment = os.environ | {"DLNODE_DATA": str(self.work / "cache")}
        with contextlib.ExitStack() as stack:
            logs = [stack.enter_context(tempfile.TemporaryFile("w+")) for _ in commands]
            processes = [
                subprocess.Popen(command, cwd=self.work, env=environment, stdout=subprocess.DEVNULL, stderr=log)
                for command, log in zip(commands, logs)]
            for process in processes:
                stack.callback(process.kill)
            for command, process, log in zip(commands, processes, logs):
                if process.wait() != 0:
                    log.seek(0)
                    sys.exit(f"{' '.join(command)}: {log.read()}")

    def median_step(self, fields: str = "", nodes: Sequence[Sequence[str]] = ()) -> float:
        """Returns the median step of the job with more fields. nodes has the prefix of each node's command."""
        (self.work / "job.yaml").write_text(JOB.format(rows=self.rows, batch=self.batch, steps=STEPS) + fields)
        shutil.rmtree(self.work / "runs", ignore_errors=True)
        commands = []
        for rank, prefix in enumerate(nodes or [[]]):
            command = [*prefix, self.dlnode, "run", "job.yaml", "--threads", "1", "--dir", f"runs/{rank}"]
            if nodes:
                command += ["--name", str(rank), "--bind", f"{address(rank)}:7946", "--join", f"{address(0)}:7946"]
                command += ["--insecure", "--no-standby", "--expect", "2", "--expect-for", "5m"]
            commands.append(command)
        self.together(commands)
        lines = map(json.loads, (self.work / "runs/0/journal.jsonl").read_text().splitlines())
        times = [datetime.fromisoformat(line["time"]).timestamp() for line in lines if line.get("kind") == "update"]
        return float(np.median(np.diff(times)[WARM_UP:]))


def address(rank: int) -> str:
    return f"10.91.0.{rank + 1}"


@contextlib.contextmanager
def two_machines() -> Iterator[list[list[str]]]:
    """Joins two network namespaces by a link. Yields, for each, the prefix that runs a command there on its own CPU."""
    names = [f"dlnode-step-{os.getpid()}-{rank}" for rank in range(2)]

    def ip(arguments: str) -> None:
        subprocess.run(["ip", *arguments.split()], check=True)

    with contextlib.ExitStack() as stack:
        for name in names:
            ip(f"netns add {name}")
            stack.callback(ip, f"netns delete {name}")
        ip(f"link add name link netns {names[0]} type veth peer name link netns {names[1]}")
        for rank, name in enumerate(names):
            ip(f"-n {name} address add {address(rank)}/24 dev link")
            ip(f"-n {name} link set dev link up")
            ip(f"-n {name} link set dev lo up")
        cpus = sorted(os.sched_getaffinity(0))
        yield [["ip", "netns", "exec", name, "taskset", "-c", str(cpu)] for name, cpu in zip(names, cpus)]


def tabulate(args: argparse.Namespace, sizes: Sequence[int], variants: dict[str, Callable[[Case], float]]) -> None:
    """Prints the milliseconds of each variant's step."""
    log = clicks.part(0, STEPS * max(BATCHES))
    ids = np.array([[int(name, 16) for name in log[f"C{i + 1}"].to_pylist()] for i in range(26)]).T
    print(f"| rows | batch | {' | '.join(variants)} |\n{'|--:' * (len(variants) + 2)}|")
    for rows in sizes:
        with tempfile.TemporaryDirectory() as name:
            work = pathlib.Path(name)
            np.savez(work / "ids.npz", x=np.ascontiguousarray(ids % rows, np.int32), y=log["clicked"].to_numpy())
            for batch in BATCHES:
                case = Case(os.path.abspath(args.dlnode), work, rows, batch)
                rounds = [[measure(case) for measure in variants.values()] for _ in range(args.rounds)]
                cells = [f"{statistics.median(times) * 1e3:.1f}" for times in zip(*rounds)]
                print(f"| {rows:,} | {batch:,} | {' | '.join(cells)} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dlnode")
    parser.add_argument("nodes", choices=["one", "two"])
    parser.add_argument("--rounds", type=int, default=3)
    args = parser.parse_args()
    if args.nodes == "two":
        with two_machines() as nodes:
            tabulate(args, [1 << 22], {
                "exact": lambda case: case.median_step(nodes=nodes),
                "quantized": lambda case: case.median_step("sync: {virtual_workers: 2}", nodes),
                "one node": lambda case: case.median_step(),
            })
        return
    tabulate(args, [1 << 16, 1 << 20, 1 << 22, 1 << 24], {
        "exact": lambda case: case.median_step(),
        "`int8`": lambda case: case.median_step("precision: int8"),
    })


if __name__ == "__main__":
    main()
