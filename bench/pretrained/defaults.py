"""Compares settings of LoRA by the validation loss after one pass over some short chats.

    python defaults.py DLNODE DATA GSM8K WORK TASK SETTING... [--model NAME] [--seed 1]

DATA has nl2bash/train.csv and stsb/train.csv, and GSM8K is the data directory of openai/grade-school-math. WORK keeps each run's journal; use
a new one for another build.

A setting is a list such as samples=2048,batch=16,rate=0.0016, of the fields of Setting. Each run has a schedule that ends with its samples,
and all runs of a task have the same validation chats.
"""
import argparse
import csv
import dataclasses
import json
import pathlib
import subprocess
import tempfile

import machines

HELD = 192  # validation chats


@dataclasses.dataclass
class Setting:
    samples: int = 4096
    batch: int = 8
    rate: float = 4e-4
    warmup: float = 0.1
    beta_1: float = 0.9
    beta_2: float = 0.999
    clip: float = 0
    rank: int = 8
    alpha: float = 48
    quantized: int = 0  # 1 quantizes the gradient of each chat

    def __str__(self) -> str:
        return ",".join(f"{name}={value:g}" for name, value in dataclasses.asdict(self).items() if value != getattr(Setting, name)) or "samples=4096"


def setting(text: str) -> Setting:
    return Setting(**{name: json.loads(value) for name, value in (pair.split("=") for pair in text.split(","))})


def paraphrases(args: argparse.Namespace) -> machines.Records:
    """Returns the shorter pairs of similar sentences in the STS benchmark."""
    with open(args.data / "stsb" / "train.csv", newline="") as file:
        pairs = [(row["sentence1"], row["sentence2"]) for row in csv.DictReader(file) if float(row["score"]) >= 2]
    return [{"system": "Rephrase", "prompt": first, "completion": second} for first, second in pairs if len(first + second) <= 130]


TASKS = {"math": machines.next_lines, "bash": machines.commands, "paraphrase": paraphrases}


def write_job(args: argparse.Namespace, work: pathlib.Path, s: Setting, file: pathlib.Path) -> None:
    rate = {"schedule": "linear", "initial": s.rate, "warmup_ratio": s.warmup}
    fields: machines.Fields = {
        "seed": args.seed,
        "lora": {"rank": s.rank, "alpha": s.alpha, "layers": ["query", "key", "value", "attention_output", "feedforward_*"]},
        "batch": {"global": s.batch, "microbatch": 1 if s.quantized else s.batch},  # without quantization, it only changes the rounding
        "sync": {"virtual_workers": s.batch} if s.quantized else None,
        "optimizer": {"adamw": {"learning_rate": rate, "beta_1": s.beta_1, "beta_2": s.beta_2}},
        "clip_norm": s.clip,
        "epochs": 1,
        "early_stopping": None,
    }
    first = machines.first_job(args, work, machines.Job(TASKS[args.task], args.model, s.rate, s.samples, HELD))
    file.write_text(machines.with_fields(first, fields))


def final_loss(args: argparse.Namespace, s: Setting) -> float:
    work = args.work / f"{args.task}-{args.model.split('/')[-1]}-{s.samples}"
    journal = work / f"{s}-seed{args.seed}.jsonl"
    if not journal.exists():
        file = journal.with_suffix(".yaml")
        write_job(args, work, s, file)
        with tempfile.TemporaryDirectory(dir=work) as run:
            done = subprocess.run([args.dlnode, "run", "--threads", "1", "--dir", run, file], capture_output=True, text=True)
            if done.returncode:
                raise SystemExit(done.stderr)
            (pathlib.Path(run) / "journal.jsonl").rename(journal)
    epoch = [record for record in map(json.loads, journal.read_text().splitlines()) if record["t"] == "epoch"][-1]
    return next(float(value["value"]) for value in epoch["values"] if value["name"] == "val_loss")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in "dlnode", "data", "gsm8k", "work":
        parser.add_argument(name, type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("task", choices=TASKS)
    parser.add_argument("settings", nargs="+", type=setting)
    parser.add_argument("--model", default=machines.SMOL)
    parser.add_argument("--seed", type=int, default=1)
    args = parser.parse_args()
    for s in args.settings:
        print(f"{args.task} {s}: {final_loss(args, s):.4f}", flush=True)


if __name__ == "__main__":
    main()
