"""Compares settings of LoRA by the validation loss after one pass over some short chats.

    python defaults.py DLNODE DATA GSM8K WORK TASK SETTING... [--model NAME] [--seed 1]

DATA has nl2bash/train.csv and stsb/train.csv, and GSM8K is the data directory of openai/grade-school-math. WORK keeps each run's journal; use
a new one for another build.

A setting is a list such as samples=2048,batch=16,rate=0.0016, of the fields of Setting. Each run has a schedule that ends with its samples,
and all runs of a task have the same validation chats.

Results. These are final validation losses of SmolLM2-135M-Instruct with one seed, which are the same on every machine. The reference has a
batch of 8 and a rate of 0.0004. All other settings have 0.65 of its samples, and are given as batch and rate. The rule of dlnode init has 8
and 0.0012, or 0.00093 for the 360M model.

    task                                samples   reference   the rule   other settings
    math (lines of GSM8K's solutions)   4,096     1.346       1.347      8, 0.0016: 1.344   16, 0.0016: 1.355
    bash (NL2Bash)                      1,248     1.691       1.664      8, 0.002: 1.630    4, 0.0012: 1.623
    paraphrase (STS benchmark)          2,592     1.869       1.895      8, 0.002: 1.910
    bash with SmolLM2-360M-Instruct     1,248     1.171       1.184

A higher rate helps one task and harms another, so the rule has the lower rate. On math, beta_2=0.95,clip=1 gains nothing, quantized steps
cost 0.003, and a batch of 16 reaches 1.349 at a rate of 0.0028 with beta_1=0.7. In 30 steps of SmolLM2-1.7B-Instruct on bash, at its rate of
0.00064, the training loss stayed between 0.5 and 1.9: it neither diverged nor fell. The rule has not been measured on longer runs, and
lowers the rate for them.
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
