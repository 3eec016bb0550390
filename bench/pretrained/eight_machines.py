"""Compares the first job for one machine with the first job for eight, by their scores and by the time of a step.

    python eight_machines.py DLNODE DATA WORK (score | time) TASK...

DATA has nl2bash, stsb, routing, ncbi-disease, gsm8k, aclImdb_v1_labelled.tar.gz and dogs-vs-cats-2000.tar.

"score" trains both jobs in one process, which gives the same models as any cluster, and evaluates them. "time" measures
a few steps of each in the scale model of ../cluster, without validation. It needs root, Go and an idle computer.

WORK keeps the data, the jobs and each result, so a repeated command measures only what is missing. Use a new WORK for
another build. docs/results.md has the results.
"""
import argparse
import json
import pathlib
import random
import re
import shutil
import subprocess
import sys
import tarfile
from collections.abc import Callable
from dataclasses import dataclass, field

import large_steps
import machines

BENCH = pathlib.Path(__file__).resolve().parent.parent
DISTILBERT = "distilbert/distilbert-base-uncased"
NO_VALIDATION: machines.Fields = {"validation": None, "early_stopping": None}

Writer = Callable[[argparse.Namespace, pathlib.Path], None]  # writes the data of a task into a new folder


def split(read: Callable[[argparse.Namespace], machines.Records], train: int, test: int) -> Writer:
    """Returns a writer of random records."""
    def write(args: argparse.Namespace, folder: pathlib.Path) -> None:
        records = read(args)
        if len(records) < train + test:
            raise SystemExit(f"the data has only {len(records)} records")
        random.Random(0).shuffle(records)
        folder.mkdir()
        for name, part in ("train", records[:train]), ("test", records[-test:]):
            (folder / f"{name}.jsonl").write_text("".join(json.dumps(record) + "\n" for record in part))
    return write


def copied(name: str) -> Writer:
    """Returns a writer of a folder of DATA."""
    def write(args: argparse.Namespace, folder: pathlib.Path) -> None:
        shutil.copytree(args.data / name, folder)
    return write


def photos(args: argparse.Namespace, folder: pathlib.Path) -> None:
    with tarfile.open(args.data / "dogs-vs-cats-2000.tar") as tar:
        tar.extractall(folder.parent, filter="data")
    (folder.parent / "dogs-vs-cats").rename(folder)


@dataclass
class Task:
    write: Writer
    model: str  # "" trains from scratch
    needs_flag: bool  # the job for eight machines is written with --machines 8
    alone: machines.Fields = field(default_factory=dict)  # that make its job faster on one machine


def fastest(batch: int, microbatch: int) -> machines.Fields:
    """Returns the fields for the baseline of chats. A small batch shortens the window, and AdamW's update is cheap."""
    return {"batch": {"global": batch, "microbatch": microbatch}, "optimizer": "adamw"}


TASKS = {
    "short-chats": Task(split(large_steps.paraphrases, 1900, 160), machines.SMOL, False, fastest(8, 8)),
    "long-chats": Task(split(large_steps.problems, 466, 160), machines.SMOL, False, fastest(2, 2)),
    "shared-prompt": Task(copied("routing"), machines.SMOL, True, fastest(8, 8)),
    "classifier": Task(split(machines.endings, 2000, 2000), DISTILBERT, True),
    "retrieval": Task(copied("nl2bash"), machines.MINILM, True),
    "entities": Task(copied("ncbi-disease"), machines.MINILM, True),
    "images": Task(photos, "", True),
}


def write_jobs(args: argparse.Namespace, task: Task, work: pathlib.Path) -> list[str]:
    """Writes the data and the jobs of a task. Returns the names of the jobs for one machine and for eight."""
    work.mkdir(parents=True, exist_ok=True)
    if not (work / "data").exists():
        task.write(args, work / "data")
    flags = {"one": [], "eight": ["--machines", "8"]} if task.needs_flag else {"one": []}
    model = ["--from", task.model] if task.model else []
    for name, more in flags.items():
        file = work / f"{name}.yaml"
        if not file.exists():
            text = large_steps.dlnode(args, work, "init", str(work / "data"), *model, *more, "--output", "-")
            file.write_text(machines.with_fields(text, {"seed": 1}))
    return ["one", "eight" if task.needs_flag else "one"]


def score(args: argparse.Namespace, work: pathlib.Path, name: str) -> str:
    """Returns the loss and the scores of a job's model on the test set."""
    file = work / f"score-{name}.json"
    if not file.exists():
        large_steps.dlnode(args, work, "run", f"{name}.yaml", "--dir", name, "--threads", "1")
        file.write_text(large_steps.dlnode(args, work, "eval", name, "--threads", "1", "--json"))
    result = json.loads(file.read_text())
    values = {value["name"]: value["value"] for value in result["values"]} | result.get("scores", {})
    return ", ".join(f"{metric} {value:.4f}" for metric, value in values.items())


def sample_seconds(work: pathlib.Path, name: str, mode: str, fields: machines.Fields) -> float:
    """Returns the time for a sample of a job with other fields, in the scale model's mode "alone" or "together"."""
    file = work / f"time-{name}-{mode}.json"
    if not file.exists():
        text = (work / f"{name}.yaml").read_text()
        (work / "window.yaml").write_text(machines.with_fields(text, fields | NO_VALIDATION))
        flags = ["-mode", mode, "-brief", "-updates", "3" if mode == "alone" else "5", "-json", str(file)]
        command = ["go", "run", ".", "cluster", *flags, str(work / "window.yaml")]
        subprocess.run(command, cwd=BENCH, check=True, stdout=sys.stderr)
    result = json.loads(file.read_text())
    batch = re.findall(r"global batch (\d+)", " ".join(result["Notes"]))[0]
    nanoseconds = float(result["Step"]["One" if mode == "alone" else "Cluster"])
    return nanoseconds / 1e9 / int(batch)


def speedups(task: Task, work: pathlib.Path, one: str, eight: str) -> str:
    """Returns the speedups of eight machines over one that trains either job."""
    cluster = sample_seconds(work, eight, "together", {})
    baselines = [one] if task.alone else [one, eight]
    alone = {name: sample_seconds(work, name, "alone", task.alone) for name in baselines}
    over = (f"{seconds / cluster:.2f} times one machine with {name}.yaml" for name, seconds in alone.items())
    return f"{1 / cluster:.1f} samples a second, " + ", ".join(over)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in "dlnode", "data", "work":
        parser.add_argument(name, type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("what", choices=["score", "time"])
    parser.add_argument("tasks", nargs="+", choices=TASKS)
    args = parser.parse_args()
    for name in args.tasks:
        task, work = TASKS[name], args.work / name
        one, eight = write_jobs(args, task, work)
        if args.what == "time":
            print(f"{name}: {speedups(task, work, one, eight)}", flush=True)
            continue
        for job in dict.fromkeys([one, eight]):
            print(f"{name}, {job}.yaml: {score(args, work, job)}", flush=True)


if __name__ == "__main__":
    main()
