"""Compares optimizers for LoRA by the validation loss after two passes over some short chats.

    python large_steps.py DLNODE DATA WORK TASK SETTING... [--samples 416] [--seed 1] [--model NAME]

DATA has nl2bash, stsb and routing. WORK keeps the journal of each run, so a repeated command trains only what is
missing; use a new WORK for another build. A setting is OPTIMIZER,BATCH,RATE, such as whitened_muon,32,0.0015. All other
fields are those of dlnode init, but the model is validated only at the end. docs/results.md has the losses.
"""
import argparse
import csv
import json
import pathlib
import subprocess
import tempfile
from typing import NamedTuple

import machines

HELD = 128  # validation chats
PASSES = 2
SHORT_REQUESTS = 560  # the number of chats that the task "intents" has


class Setting(NamedTuple):
    optimizer: str
    batch: int
    rate: float

    def __str__(self) -> str:
        return f"{self.optimizer},{self.batch},{self.rate:g}"


def setting(text: str) -> Setting:
    optimizer, batch, rate = text.split(",")
    return Setting(optimizer, int(batch), float(rate))


def paraphrases(args: argparse.Namespace) -> machines.Records:
    """Returns the shorter pairs of similar sentences in the STS benchmark."""
    with open(args.data / "stsb" / "train.csv", newline="") as file:
        pairs = [(row["sentence1"], row["sentence2"]) for row in csv.DictReader(file) if float(row["score"]) >= 2]
    short = [(first, second) for first, second in pairs if len(first + second) <= 110]
    return [{"system": "Rephrase", "prompt": first, "completion": second} for first, second in short]


def intents(args: argparse.Namespace) -> machines.Records:
    """Returns the shortest requests of MetaTool, each with the name of its tool."""
    records = []
    for split in "train", "test":
        with open(args.data / "routing" / f"{split}.jsonl") as file:
            for line in file:
                _, request, answer = json.loads(line)["messages"]
                tool = json.loads(answer["content"])["tool"]
                records.append({"system": "Route", "prompt": request["content"], "completion": tool})
    records.sort(key=lambda record: len(record["prompt"]))
    return records[:SHORT_REQUESTS]


TASKS = {"bash": machines.commands, "paraphrases": paraphrases, "intents": intents}


def job_text(args: argparse.Namespace, work: pathlib.Path, s: Setting) -> str:
    rate = {"schedule": "linear", "initial": s.rate, "warmup_ratio": 0.1}
    fields: machines.Fields = {
        "seed": args.seed,
        "optimizer": {s.optimizer: {"learning_rate": rate}},
        "batch": {"global": s.batch, "microbatch": min(s.batch, 8)},
        "sync": None,
        "epochs": 1,
        "steps_per_epoch": PASSES * args.samples // s.batch,
        "early_stopping": None,
    }
    job = machines.Job(TASKS[args.task], args.model, s.rate, args.samples, HELD)
    return machines.with_fields(machines.first_job(args, work, job), fields)


def final_loss(args: argparse.Namespace, s: Setting) -> float:
    work = args.work / f"{args.task}-{args.model.split('/')[-1]}-{args.samples}"
    journal = work / f"{s}-seed{args.seed}.jsonl"
    if not journal.exists():
        text = job_text(args, work, s)
        file = journal.with_suffix(".yaml")
        file.write_text(text)
        with tempfile.TemporaryDirectory(dir=work) as run:
            command = [args.dlnode, "run", "--threads", "1", "--dir", run, file]
            done = subprocess.run(command, capture_output=True, text=True, check=False)
            if done.returncode:
                raise SystemExit(done.stderr)
            (pathlib.Path(run) / "journal.jsonl").rename(journal)
    epochs = [record for record in map(json.loads, journal.read_text().splitlines()) if record["t"] == "epoch"]
    return next(float(value["value"]) for value in epochs[-1]["values"] if value["name"] == "val_loss")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in "dlnode", "data", "work":
        parser.add_argument(name, type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("task", choices=TASKS)
    parser.add_argument("settings", nargs="+", type=setting)
    parser.add_argument("--samples", type=int, default=416, help="training chats")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--model", default=machines.SMOL)
    args = parser.parse_args()
    for s in args.settings:
        print(f"{args.task} {s}: {final_loss(args, s):.4f}", flush=True)


if __name__ == "__main__":
    main()
