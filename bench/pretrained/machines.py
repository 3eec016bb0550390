"""Counts the samples that one machine and eight need for the same validation loss, in short fine-tuning runs.

    python machines.py DLNODE DATA SOCRATIC.jsonl [--jobs lora encoder] [--seed 1] [--also NAME FIELDS]...

DATA has aclImdb_v1_labelled.tar.gz, and SOCRATIC.jsonl is test_socratic.jsonl of openai/grade-school-math. The counts are the same on any
cluster, so one process computes them. One machine gets the job of dlnode init with three batch sizes. Eight get the batch and the sync that
init --machines 8 writes for a run of two hours. --also adds a run with other fields, given as JSON.

The samples are short, so that a run of some minutes has hundreds of steps: single questions of GSM8K's solutions for LoRA on SmolLM2-135M,
and the last words of reviews for all weights of MiniLM.
"""
import argparse
import csv
import json
import pathlib
import random
import subprocess
import tarfile
import tempfile
from dataclasses import dataclass

VALIDATIONS = 8

Fields = dict[str, object]
Curve = list[float]  # the validation loss after each part of a run


@dataclass
class Job:
    init: list[str]  # arguments of dlnode init
    fields: Fields  # that replace those of init
    samples: int  # for training
    batches: tuple[int, ...]  # of one machine
    eight: Fields


def lora(work: pathlib.Path, args: argparse.Namespace) -> Job:
    samples, held = 4096, 128
    solutions = [json.loads(line)["answer"] for line in args.socratic.read_text().splitlines()]
    pairs = [line.split(" ** ", 1) for solution in solutions for line in solution.splitlines() if " ** " in line]
    (work / "chats").mkdir(exist_ok=True)
    for name, part in ("train", pairs[:samples]), ("valid", pairs[-held:]):
        lines = (json.dumps({"system": "Solve.", "prompt": question, "completion": answer}) + "\n" for question, answer in part)
        (work / "chats" / f"{name}.jsonl").write_text("".join(lines))
    eight: Fields = {"batch": {"global": 16, "microbatch": 2}, "sync": {"virtual_workers": 8, "local_steps": 11}}
    return Job([str(work / "chats"), "--from", "HuggingFaceTB/SmolLM2-135M-Instruct"], {}, samples, (4, 8, 16), eight)


def encoder(work: pathlib.Path, args: argparse.Namespace) -> Job:
    samples, held = 16384, 1024
    with tarfile.open(args.data / "aclImdb_v1_labelled.tar.gz") as tar:
        reviews = [(file.read().decode(), m.name.split("/")[2]) for m in tar if m.isfile() and "/train/" in m.name and (file := tar.extractfile(m))]
    random.Random(0).shuffle(reviews)
    with open(work / "reviews.csv", "w", newline="") as out:
        csv.writer(out).writerows([("text", "label"), *((" ".join(text.split()[-20:]), label) for text, label in reviews[:samples + held])])
    eight: Fields = {"batch": {"global": 64, "microbatch": 8}, "sync": {"virtual_workers": 8, "local_steps": 10}}
    fields: Fields = {"pretrained": "sentence-transformers/all-MiniLM-L6-v2", "validation": {"split": held / (samples + held)}}
    return Job([str(work / "reviews.csv"), "--from", "distilbert/distilbert-base-uncased"], fields, samples, (8, 16, 32), eight)


def write_job(dlnode: pathlib.Path, work: pathlib.Path, job: Job, fields: Fields) -> pathlib.Path:
    """Writes a job that trains on each sample once, with fields in place of those of dlnode init."""
    if not (work / "init.yaml").exists():
        subprocess.run([dlnode, "init", *job.init, "-o", work / "init.yaml"], check=True, capture_output=True)
    batch = fields["batch"]
    assert isinstance(batch, dict)
    fields = job.fields | fields | {"epochs": VALIDATIONS, "steps_per_epoch": job.samples // VALIDATIONS // batch["global"], "early_stopping": None}
    kept = [line for line in (work / "init.yaml").read_text().splitlines() if line.split(":")[0] not in fields]
    (work / "job.yaml").write_text("\n".join(kept + [f"{name}: {json.dumps(value)}" for name, value in fields.items() if value]) + "\n")
    return work / "job.yaml"


def curve(dlnode: pathlib.Path, work: pathlib.Path, job: Job, fields: Fields) -> Curve:
    with tempfile.TemporaryDirectory(dir=work) as run:
        done = subprocess.run([dlnode, "run", "--threads", "1", "--dir", run, write_job(dlnode, work, job, fields)], capture_output=True, text=True)
        if done.returncode:
            raise SystemExit(done.stderr)
        records = [json.loads(line) for line in (pathlib.Path(run) / "journal.jsonl").read_text().splitlines()]
    return [value["value"] for r in records if r["t"] == "epoch" for value in r["values"] if value["name"] == "val_loss"]


def share_until(losses: Curve, target: float) -> float | None:
    """Returns the share of a run after which its loss first reaches a target, interpolated between validations."""
    for i, loss in enumerate(losses):
        if loss <= target:
            return (i + 1 - ((target - loss) / (losses[i - 1] - loss) if i else 0)) / len(losses)
    return None


def main() -> None:
    jobs = {job.__name__: job for job in (lora, encoder)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in "dlnode", "data", "socratic":
        parser.add_argument(name, type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("--jobs", nargs="+", choices=jobs, default=list(jobs))
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--also", nargs=2, action="append", default=[], metavar=("NAME", "FIELDS"))
    parser.add_argument("--only-also", action="store_true", help="skip the usual runs")
    args = parser.parse_args()
    for name in args.jobs:
        with tempfile.TemporaryDirectory() as directory:
            work = pathlib.Path(directory)
            job = jobs[name](work, args)
            runs: dict[str, Fields] = {"eight machines": job.eight}
            runs |= {f"one machine, batch {n}": {"batch": {"global": n, "microbatch": min(n, 8)}} for n in job.batches}
            curves = {}
            for run, fields in (({} if args.only_also else runs) | {label: json.loads(text) for label, text in args.also}).items():
                curves[run] = curve(args.dlnode, work, job, fields | {"seed": args.seed})
                print(f"{name}, {run}: {' '.join(f'{loss:.4f}' for loss in curves[run])}", flush=True)
        target = max(min(min(c) for run, c in curves.items() if run.startswith("one") == alone) for alone in {run.startswith("one") for run in curves})
        for run, losses in curves.items():
            share = share_until(losses, target)
            print(f"{name}, {run}: loss {target:.4f} " + ("is not reached" if share is None else f"after {share * job.samples:.0f} samples"))


if __name__ == "__main__":
    main()
