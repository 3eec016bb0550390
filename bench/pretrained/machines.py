"""Counts the samples that one machine and eight need for the same validation loss, in short fine-tuning runs.

    python machines.py DLNODE DATA GSM8K WORK JOB SETTING... [--seed 1] [--samples N]

DATA has aclImdb_v1_labelled.tar.gz and nl2bash/train.csv, and GSM8K is the data directory of openai/grade-school-math. WORK keeps each
run's losses; use a new one for another build. The counts are the same on any cluster, so one process computes them.

A setting is BATCH,FACTOR for one machine, or BATCH,FACTOR,LOCAL_STEPS[,VIRTUAL_WORKERS] for eight. The factor multiplies the job's learning rate. Each
setting of eight is compared with the best one of one machine.

The samples are short, so that a run of some minutes has hundreds of steps. The jobs on a BERT of two layers are cheap enough for sweeps.

Results. Each entry has the batch size, the factor of the learning rate (for LoRA, of 0.0004) and the final validation loss. In parentheses is
the share of the samples that the best single machine needs. * marks the rule of dlnode init for runs with rounds, which LoRA has only on
slow links.

    job, seed                one machine                                 eight machines
    lora (NL2Bash), 1        4,1: 1.620   8,2: 1.599   4,2: 1.564        *16,1: 1.631 (0.80)   16,1.4: 1.600 (0.84)   8,1: 1.590 (0.86)
    lora-math (GSM8K), 3     4,1: 1.509   4,2: 1.483                     *16,1: 1.545 (0.69)   16,1.4: 1.528 (0.75)
    lora-long (GSM8K), 4     4,1: 1.331   4,2: 1.307                     *16,1: 1.344 (0.72)   16,1.4: 1.335 (0.75)
    tiny-lora (IMDb), 2      8,1: 0.529                                  *16,1: 0.534 (0.86)   16,1.4: 0.545 (0.63)
    tiny-lora (IMDb), 3      8,1: 0.528                                  *16,1: 0.529 (0.98)   16,1.4: 0.576 (0.42)
    encoder (GSM8K), 2       8,1: 0.933   16,1: 0.939   16,2: 0.933      *64,1: 0.945 (0.77)   64,2: 0.947 (0.62)   32,1: 0.938 (0.82)
    tiny-encoder (IMDb), 2   16,2: 0.484                                 64,2,10: 0.492 (0.77)   64,2,25: 0.494 (0.70)   64,2,70: 0.495 (0.68)

A higher rate gains a little in short runs. The tiny jobs train for longer (--samples 47104), and there it is unstable, so runs with rounds
keep the rate of one machine. Smaller batches save eight machines few samples, and their microbatches are slower.

The shares are uncertain in both directions. In the other rows, eight machines ran at most 256 steps, and longer runs usually make better use
of a large batch. One machine might need fewer samples with a still smaller batch, or with a schedule that ends where it reaches the loss.

Virtual workers. With one virtual worker for each of eight machines, seven machines are no faster than four. With three for each, they would
lose only a quarter of the speed. But each virtual worker then has a third of the samples for its local steps, and the model learns less.
"tiny-encoder 16,2 72,1,10 72,1,10,24 --seed 2" ends with losses of 0.525 for one machine, 0.600 for 8 virtual workers and 0.643 for 24. In
this single short run, 8 virtual workers pass the final loss of 24 after 0.54 of their samples. dlnode init therefore keeps one for each machine.
"""
import argparse
import csv
import itertools
import json
import pathlib
import random
import re
import subprocess
import tarfile
import tempfile
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import NamedTuple

MACHINES = 8
VALIDATIONS = 8
SMOL, MINILM, TINY = "HuggingFaceTB/SmolLM2-135M-Instruct", "sentence-transformers/all-MiniLM-L6-v2", "google/bert_uncased_L-2_H-128_A-2"

Fields = dict[str, object]
Curve = list[float]  # the validation loss after each part of a run
Records = list[dict[str, str]]


class Setting(NamedTuple):
    batch: int
    factor: float
    local_steps: int = 0  # 0 for one machine
    workers: int = 0  # virtual workers; 0 for one on each machine

    def __str__(self) -> str:
        return ",".join(f"{number:g}" for number in self if number)


def setting(text: str) -> Setting:
    batch, factor, *rounds = text.split(",")
    return Setting(int(batch), float(factor), *map(int, rounds))


def imdb(data: pathlib.Path) -> list[tuple[str, str]]:
    """Returns the reviews with their labels."""
    with tarfile.open(data / "aclImdb_v1_labelled.tar.gz") as tar:
        return [(file.read().decode(), m.name.split("/")[2]) for m in tar if re.search("/(pos|neg)/", m.name) and (file := tar.extractfile(m))]


def endings(args: argparse.Namespace) -> Records:
    """Returns the last words of reviews, with their sentiment."""
    return [{"text": " ".join(text.split()[-14:]), "label": label} for text, label in imdb(args.data)]


def operations(args: argparse.Namespace) -> Records:
    """Returns the words before each calculation in GSM8K's solutions, with its first operator."""
    solutions = (json.loads(line)["answer"] for line in (args.gsm8k / "train.jsonl").read_text().splitlines())
    steps = (step for solution in solutions for step in re.findall(r"(?m)^([A-Za-z ,']{12,}).*?<<[\d.]+([-+*/])", solution))
    names = {"+": "add", "-": "subtract", "*": "multiply", "/": "divide"}
    return [{"text": words, "label": names[operator]} for words, operator in steps]


def commands(args: argparse.Namespace) -> Records:
    """Returns the shorter requests of NL2Bash, with their commands."""
    with open(args.data / "nl2bash" / "train.csv", newline="") as file:
        rows = [row for row in csv.DictReader(file) if len(row["query"] + row["document"]) <= 100]
    return [{"system": "Bash", "prompt": row["query"], "completion": row["document"]} for row in rows]


def questions(args: argparse.Namespace) -> Records:
    """Returns the shorter single questions of GSM8K's Socratic solutions, with their answers."""
    solutions = (json.loads(line)["answer"] for line in (args.gsm8k / "test_socratic.jsonl").read_text().splitlines())
    lines = (re.sub("<<.*?>>", "", line) for solution in solutions for line in solution.splitlines())
    pairs = (line.split(" ** ", 1) for line in lines if " ** " in line and len(line) <= 100)
    return [{"system": "Solve", "prompt": question, "completion": answer} for question, answer in pairs]


def next_lines(args: argparse.Namespace) -> Records:
    """Returns the shorter pairs of consecutive lines in GSM8K's solutions."""
    solutions = (re.sub("<<.*?>>", "", json.loads(line)["answer"]) for line in (args.gsm8k / "train.jsonl").read_text().splitlines())
    pairs = (pair for solution in solutions for pair in itertools.pairwise(solution.splitlines()[:-1]))  # the last line is the result
    return [{"system": "Solve", "prompt": line, "completion": following} for line, following in pairs if len(line + following) <= 90]


@dataclass
class Job:
    records: Callable[[argparse.Namespace], Records]
    model: str  # for dlnode init
    rate: float
    samples: int  # for training
    held: int  # for validation
    fields: Fields = field(default_factory=dict)  # that replace those of init


ADAPTERS: Fields = {"lora": {"rank": 8, "alpha": 48, "layers": ["query", "key", "value", "attention_output", "feedforward_*"]}}
JOBS = {
    "lora": Job(commands, SMOL, 4e-4, 1024, 64),
    "lora-math": Job(questions, SMOL, 4e-4, 1024, 64),
    "lora-long": Job(next_lines, SMOL, 4e-4, 4096, 192),  # long enough for init to choose rounds
    "encoder": Job(operations, TINY, 5e-5, 8192, 1024, {"pretrained": MINILM}),  # for MiniLM, init would choose adapters
    "tiny-lora": Job(endings, TINY, 4e-4, 16384, 2048, ADAPTERS),
    "tiny-encoder": Job(endings, TINY, 5e-5, 16384, 2048),
}


def first_job(args: argparse.Namespace, work: pathlib.Path, job: Job) -> str:
    """Writes the data, and returns the job of dlnode init."""
    if not (work / "init.yaml").exists():
        records = job.records(args)
        if len(records) < job.samples + job.held:
            raise SystemExit(f"the data has only {len(records) - job.held} samples for training")
        random.Random(0).shuffle(records)
        (work / "data").mkdir(parents=True, exist_ok=True)
        for name, part in ("train", records[:job.samples]), ("valid", records[-job.held:]):
            (work / "data" / f"{name}.jsonl").write_text("".join(json.dumps(record) + "\n" for record in part))
        flags = ["--from", job.model, "--optimizer", "adamw", "--output", str(work / "init.yaml")]
        subprocess.run([args.dlnode, "init", work / "data", *flags], check=True, stdout=subprocess.DEVNULL)
    return (work / "init.yaml").read_text()


def with_fields(text: str, fields: Fields) -> str:
    """Replaces fields of a job. None removes a field."""
    kept = re.sub(rf"(?m)^({'|'.join(fields)}):.*\n( .*\n)*", "", text)
    return kept + "".join(f"{name}: {json.dumps(value)}\n" for name, value in fields.items() if value is not None)


def write_job(args: argparse.Namespace, work: pathlib.Path, job: Job, s: Setting, seed: int) -> pathlib.Path:
    """Writes a job that trains on each sample once."""
    workers = s.workers or MACHINES
    fields: Fields = {
        "seed": seed,
        "batch": {"global": s.batch, "microbatch": s.batch // workers if s.local_steps else s.batch},
        "sync": {"virtual_workers": workers, "local_steps": s.local_steps} if s.local_steps else None,
        "optimizer": {"adamw": {"learning_rate": {"schedule": "linear", "initial": job.rate * s.factor, "warmup_ratio": 0.1}}},
        "epochs": VALIDATIONS,
        "steps_per_epoch": job.samples // VALIDATIONS // s.batch,
        "early_stopping": None,
        "checkpoint": {"every_steps": job.samples},
    }
    text = with_fields(first_job(args, work, job), job.fields | fields)
    (work / "job.yaml").write_text(text)
    return work / "job.yaml"


def curve(args: argparse.Namespace, job: Job, s: Setting) -> Curve:
    work = args.work / f"{args.job}-{job.samples}"
    journal = work / f"{s}-seed{args.seed}.jsonl"
    if not journal.exists():
        file = write_job(args, work, job, s, args.seed)
        with tempfile.TemporaryDirectory(dir=work) as run:
            done = subprocess.run([args.dlnode, "run", "--threads", "1", "--dir", run, file], capture_output=True, text=True)
            if done.returncode:
                raise SystemExit(done.stderr)
            (pathlib.Path(run) / "journal.jsonl").rename(journal)
    records = [json.loads(line) for line in journal.read_text().splitlines()]
    return [value["value"] for r in records if r["t"] == "epoch" for value in r["values"] if value["name"] == "val_loss"]


def share_until(losses: Curve, target: float) -> float:
    """Returns the share of a run after which its loss first reaches a target, interpolated between validations."""
    i = next(i for i, loss in enumerate(losses) if loss <= target)
    return (i + 1 - ((target - losses[i]) / (losses[i - 1] - losses[i]) if i else 0)) / len(losses)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in "dlnode", "data", "gsm8k", "work":
        parser.add_argument(name, type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("job", choices=JOBS)
    parser.add_argument("settings", nargs="+", type=setting)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--samples", type=int, help="for training")
    args = parser.parse_args()
    job, curves = JOBS[args.job], {}
    job.samples = args.samples or job.samples
    for s in args.settings:
        curves[s] = curve(args, job, s)
        print(f"{args.job} {s}: {' '.join(f'{loss:.4f}' for loss in curves[s])}", flush=True)
    best = min((s for s in curves if not s.local_steps), key=lambda s: curves[s][-1], default=None)
    for s, losses in curves.items():
        if best and s.local_steps:
            target = max(losses[-1], curves[best][-1])  # the worse run counts in full
            share = share_until(curves[best], target) if target == losses[-1] else 1 / share_until(losses, target)
            print(f"for a loss of {target:.4f}, {best} needs {share:.2f} of the samples of {s}")


if __name__ == "__main__":
    main()
