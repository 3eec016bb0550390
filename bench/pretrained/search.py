"""Compares the search that dlnode tune writes with the job that dlnode train writes, and with the best setting in defaults.py.

    python search.py DLNODE DATA WORK TASK... [--model NAME]

DATA is as for defaults.py, and WORK is a new directory. Both commands train for one pass over the same chats as the settings with 0.65 of the
samples there, and validate on the same chats. Further chats are their test set. A line is added to WORK/results.txt after each command.

These are the losses of SmolLM2-135M-Instruct, which are the same on every machine.

    batch, rate   8, 0.0012 (train)   8, 0.0006   8, 0.002   4, 0.0012   4, 0.002   best in defaults.py
    bash          1.666               1.731       1.639      1.616       1.606      1.623
    paraphrase    1.895               1.894       1.919      1.895       1.978      1.895

The searches took 871 and 1,188 CPU seconds, or 4.9 and 4.0 times those of train. Each is one measurement with AVX2, on two vCPUs under a
varying load.
"""
import argparse
import json
import os
import pathlib
import random
import subprocess

import defaults
import machines

BEST = {"bash": (808, 1.623), "paraphrase": (1680, 1.895)}  # samples in whole batches, and the lowest loss in defaults.py
TESTED = 50


def write_data(args: argparse.Namespace, task: str, folder: pathlib.Path) -> None:
    records, samples = defaults.TASKS[task](args), BEST[task][0]
    random.Random(0).shuffle(records)  # as in machines.first_job
    folder.mkdir(parents=True)
    for name, part in ("train", records[:samples]), ("test", records[samples:samples + TESTED]), ("valid", records[-defaults.HELD:]):
        (folder / f"{name}.jsonl").write_text("".join(json.dumps(record) + "\n" for record in part))


def cpu_seconds(args: argparse.Namespace, command: str, task: str, *flags: str) -> float:
    """Runs a command of dlnode on one thread, and returns the CPU time of all its processes."""
    flags = ("--optimizer", "adamw", *flags)  # as in defaults.py
    before = os.times()
    with open(args.work / f"{task}-{command}.log", "w") as log:
        subprocess.run([args.dlnode, command, task, "--from", args.model, "--epochs", "1", "--threads", "1", *flags],
                       cwd=args.work, env=os.environ | {"GOMAXPROCS": "1"}, stdout=log, stderr=log, check=True)
    after = os.times()
    return after.children_user + after.children_system - before.children_user - before.children_system


def report(args: argparse.Namespace, line: str) -> None:
    print(line, flush=True)
    with open(args.work / "results.txt", "a") as file:
        print(line, file=file)


def compare(args: argparse.Namespace, task: str) -> None:
    write_data(args, task, args.work / task)
    run = cpu_seconds(args, "train", task)
    report(args, f"{task}: train takes {run:.0f} CPU seconds")
    search = cpu_seconds(args, "tune", task, "--workers", "1")
    report(args, f"{task}: tune takes {search:.0f} CPU seconds, or {search / run:.2f} runs; the best loss in defaults.py is {BEST[task][1]}")
    shown = subprocess.check_output([args.dlnode, "tune", "show", f"runs/{task}-tune"], cwd=args.work, text=True)
    report(args, shown)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in "dlnode", "data", "work":
        parser.add_argument(name, type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("tasks", nargs="+", choices=BEST)
    parser.add_argument("--model", default=machines.SMOL)
    args = parser.parse_args()
    for task in args.tasks:
        compare(args, task)


if __name__ == "__main__":
    main()
