"""Compares the first jobs that dlnode writes for each optimizer, by their models' loss on held-out chats.

    python large_steps.py DLNODE DATA WORK TASK SETTING... [--samples 420] [--epochs N] [--steps N] [--seed 1]
                          [--model NAME] [--held 160] [--answers]

DATA has nl2bash, stsb, routing, ncbi-disease and gsm8k, and as intents the folder Datasets of
github.com/jianguoz/Few-Shot-Intent-Detection. A setting is a value of --optimizer, or "default" for none. A factor for
the job's learning rate may follow, as in whitened_muon,0.5, and then a batch size, as in adamw,1,32. With --answers,
the models also answer the held-out chats, and the share of exact matches is printed.

The jobs have a validation set of a few chats, so they keep their last weights, and only these are evaluated. WORK keeps
each result, so a repeated command trains only what is missing; use a new WORK for another build. README.md has the
losses.
"""
import argparse
import csv
import json
import pathlib
import random
import re
import resource
import subprocess
import tempfile
from typing import Any, NamedTuple

import machines

VALIDATED = 2  # held-out chats that are also evaluated during the run
SHORT_REQUESTS = 600  # the number of chats that the task "intents" has


class Setting(NamedTuple):
    optimizer: str
    factor: float
    batch: int  # 0 for the job's own

    def __str__(self) -> str:
        return f"{self.optimizer},{self.factor:g}" + (f",{self.batch}" if self.batch else "")


def setting(text: str) -> Setting:
    optimizer, _, numbers = text.partition(",")
    factor, _, batch = numbers.partition(",")
    return Setting(optimizer, float(factor or 1), int(batch or 0))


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


def diseases(args: argparse.Namespace) -> machines.Records:
    """Returns the shorter sentences of the NCBI disease corpus, each with the diseases that it names."""
    records = []
    for sentence in (args.data / "ncbi-disease" / "train.tsv").read_text().strip().split("\n\n"):
        tagged = [line.split("\t") for line in sentence.splitlines()]
        text = " ".join(word for word, _ in tagged)
        names = "".join(("; " if tag.startswith("B") else " ") + word for word, tag in tagged if tag != "O")
        if names and len(text) <= 110:
            records.append({"system": "Diseases", "prompt": text, "completion": names.lstrip("; ")})
    return records


def problems(args: argparse.Namespace) -> machines.Records:
    """Returns the problems of GSM8K with their solutions, which are long chats."""
    with open(args.data / "gsm8k" / "chats.jsonl") as file:
        return [json.loads(line) for line in file]


def verses(args: argparse.Namespace) -> machines.Records:
    """Returns the ends of Shakespeare's lines, each with the beginning of the next. These suffice for a long run."""
    records = []
    for speech in (args.data / "tinyshakespeare.txt").read_text().split("\n\n"):
        _, *lines = speech.splitlines()  # the first line names the speaker
        for line, following in zip(lines[::2], lines[1::2]):  # no line is in two chats
            prompt, completion = " ".join(line.split()[-5:]), " ".join(following.split()[:4])
            records.append({"system": "Verse", "prompt": prompt, "completion": completion})
    return records


def requests(folder: pathlib.Path) -> machines.Records:
    """Returns the requests to a voice assistant of a public set, each with the name of its intent."""
    texts, labels = ((folder / "train" / name).read_text().splitlines() for name in ("seq.in", "label"))
    return [{"system": "Intent", "prompt": text, "completion": label} for text, label in zip(texts, labels)]


TASKS = {
    "bash": machines.commands,
    "paraphrases": paraphrases,
    "intents": intents,
    "diseases": diseases,
    "problems": problems,
    "verses": verses,
    "clinc150": lambda args: requests(args.data / "intents" / "CLINC150"),  # Larson et al. 2019
    "hwu64": lambda args: requests(args.data / "intents" / "HWU64"),  # Liu et al. 2019
}


def write_data(args: argparse.Namespace, work: pathlib.Path) -> None:
    records = list({record["prompt"]: record for record in TASKS[args.task](args)}.values())
    if len(records) < args.samples + args.held:
        raise SystemExit(f"the data has only {len(records) - args.held} chats for training")
    random.Random(0).shuffle(records)
    (work / "data").mkdir()
    parts = {"data/train": records[:args.samples], "data/valid": records[-VALIDATED:], "held": records[-args.held:]}
    for name, part in parts.items():
        (work / f"{name}.jsonl").write_text("".join(json.dumps(record) + "\n" for record in part))


def dlnode(args: argparse.Namespace, work: pathlib.Path, *words: str) -> str:
    done = subprocess.run([args.dlnode, *words], cwd=work, capture_output=True, text=True, check=False)
    if done.returncode:
        raise SystemExit(done.stderr)
    return done.stdout


def job_text(args: argparse.Namespace, work: pathlib.Path, s: Setting) -> str:
    flags = [] if s.optimizer == "default" else ["--optimizer", s.optimizer]
    if args.epochs:
        flags += ["--epochs", str(args.epochs)]
    if s.batch:
        flags += ["--batch-size", str(s.batch)]
    text = dlnode(args, work, "init", "data", "--from", args.model, "--output", "-", *flags)
    text = re.sub(r"(?<=initial: )[\d.e-]+", lambda rate: f"{float(rate[0]) * s.factor:.6f}", text)
    fields: machines.Fields = {"seed": args.seed}
    if args.steps:
        fields |= {"epochs": 1, "steps_per_epoch": args.steps}
    return machines.with_fields(text, fields)


def cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure(args: argparse.Namespace, s: Setting) -> dict[str, object]:
    with tempfile.TemporaryDirectory(dir=args.work) as name:
        work = pathlib.Path(name)
        write_data(args, work)
        job = job_text(args, work, s)
        (work / "job.yaml").write_text(job)
        before = cpu_seconds()
        dlnode(args, work, "run", "job.yaml", "--dir", "run", "--threads", "1")
        seconds = cpu_seconds() - before
        flags = ["--on", "held.jsonl", "--records", "all" if args.answers else "0", "--threads", "1", "--json"]
        scores = json.loads(dlnode(args, work, "eval", "run", *flags))
        return {"job": job, "cpu_seconds": seconds, "scores": scores}


def summary(report: dict[str, Any]) -> str:
    """Returns the loss in a report of dlnode eval, and the exact match if it has one."""
    loss = next(value["value"] for value in report["values"] if value["name"] == "loss")
    exact = report.get("scores", {}).get("exact_match")
    return f"loss {loss:.4f}" + ("" if exact is None else f", exact match {exact:.3f}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in "dlnode", "data", "work":
        parser.add_argument(name, type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("task", choices=TASKS)
    parser.add_argument("settings", nargs="+", type=setting)
    parser.add_argument("--samples", type=int, default=420, help="training chats")
    parser.add_argument("--held", type=int, default=160, help="chats on which a model is evaluated")
    parser.add_argument("--answers", action="store_true", help="also generates and scores the answers")
    parser.add_argument("--epochs", type=int, default=0, help="instead of those that dlnode chooses")
    parser.add_argument("--steps", type=int, default=0, help="shortens the job and its schedule to so many steps")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--model", default=machines.SMOL)
    args = parser.parse_args()
    args.work.mkdir(parents=True, exist_ok=True)
    for s in args.settings:
        name = f"{args.task}-{args.model.split('/')[-1]}-{args.samples}-{args.epochs}-{s}-seed{args.seed}"
        if args.steps:
            name += f"-{args.steps}steps"
        if args.answers:
            name += f"-{args.held}answers"
        file = args.work / f"{name}.json"
        if not file.exists():
            file.write_text(json.dumps(measure(args, s)))
        result = json.loads(file.read_text())
        print(f"{name}: {summary(result['scores'])}, {result['cpu_seconds']:.0f} CPU-s", flush=True)


if __name__ == "__main__":
    main()
