"""Computes how much sooner eight machines finish two hours of fine-tuning, from windows of the scale model. It needs root.

    python long_runs.py DLNODE BENCH DATA GSM8K WORK [--jobs two-nodes lora encoder]

BENCH is the program of this module, DATA has aclImdb_v1_labelled.tar.gz, and GSM8K is the data directory of openai/grade-school-math. Run it
in the directory bench. WORK keeps each measurement, so the script resumes after an interruption; use a new one for another build.

The jobs are those of dlnode init --machines 8. Their data are repeated until one machine needs about two hours; machines.py counts samples
on data without repetitions. The time of a run is the sum of:

    start        decoding the data, loading the model and copying both; on machines of one core, since this is partly serial
    training     extrapolated from a warm-up and a full round or step; one machine stops at the loss of eight. The slower
                 link adds to each round what it adds to a round on tiny samples
    validation   the time per sample in a window, times the samples
    checkpoints  one for the samples of 100 steps of the cluster, each as a pause as long as a real write; a cluster also spends one step
                 on the audit

two-nodes checks the method: two real nodes train the LoRA job of machines.py, first for a window and then to its end.
"""
import argparse
import csv
import json
import math
import pathlib
import random
import re
import subprocess
import tarfile
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import machines
from huggingface_hub import snapshot_download

FAST, SLOW = "1gbit", "100mbit"
CHECKPOINT_STEPS = 100
CONSTANT_RATE = "optimizer: {adamw: 0.00005}"  # the warm-up of an endless job would change no weights at first, and then overflow
EXTRA_ROUNDS = 20  # because the first rounds of a run are short or repeated


@dataclass
class Job:
    write: Callable[[pathlib.Path, argparse.Namespace], tuple[pathlib.Path, str, int]]  # returns the data, the model and the number of samples
    tiny: tuple[str, str, str]  # the extension, header and repeated lines of a file with tiny samples
    validation: int  # samples in a window
    batch: int  # the best of one machine, and
    share: float  # the share of the samples of eight that it needs, both from machines.py


def chats(work: pathlib.Path, args: argparse.Namespace) -> tuple[pathlib.Path, str, int]:
    lines = (args.gsm8k / "train.jsonl").read_text().splitlines(keepends=True) * 4
    (work / "chats.jsonl").write_text("".join(lines))
    return work / "chats.jsonl", "HuggingFaceTB/SmolLM2-135M-Instruct", len(lines)


def reviews(work: pathlib.Path, args: argparse.Namespace) -> tuple[pathlib.Path, str, int]:
    with tarfile.open(args.data / "aclImdb_v1_labelled.tar.gz") as tar:
        rows = [(file.read().decode(), m.name.split("/")[2]) for m in tar if re.search("/(pos|neg)/", m.name) and (file := tar.extractfile(m))] * 3
    random.Random(0).shuffle(rows)
    with open(work / "reviews.csv", "w", newline="") as out:
        csv.writer(out).writerows([("text", "label"), *rows])
    # Without its modules for sentence embeddings, MiniLM is a plain encoder, of which init trains all weights.
    files = ["config.json", "model.safetensors", "tokenizer.json", "tokenizer_config.json"]
    snapshot_download("sentence-transformers/all-MiniLM-L6-v2", allow_patterns=files, local_dir=work / "minilm")
    return work / "reviews.csv", str(work / "minilm"), len(rows)


JOBS = {
    "lora": Job(chats, (".jsonl", "", '{"question": "2 + 2?", "answer": "4"}\n'), 48, 4, 0.71),
    "encoder": Job(reviews, (".csv", "text,label\n", "a good film,pos\na bad film,neg\n"), 128, 8, 1.0),
}


def checkpoint_seconds(dlnode: pathlib.Path, job: pathlib.Path) -> float:
    """Returns the duration of a checkpoint after the first, on one thread."""
    run = job.with_name("checkpoint")
    if not run.exists():
        short = re.sub(r"(?m)^(batch|sync|  virtual_workers|  local_steps|epochs|validation|early_stopping):.*\n", "", job.read_text())
        run.with_suffix(".yaml").write_text(short + "batch: 1\nepochs: 1\nsteps_per_epoch: 10\n")
        subprocess.run([dlnode, "run", "--threads", "1", "--dir", run, run.with_suffix(".yaml")], check=True, capture_output=True)
    records = [json.loads(line) for line in (run / "journal.jsonl").read_text().splitlines()]
    return float([r["ms"] for r in records if r.get("kind") == "checkpoint"][-1]) / 1000


def compare(bench: pathlib.Path, job: pathlib.Path, label: str, *flags: str) -> Any:
    """Returns the result of bench cluster."""
    result = job.with_name(f"{label}.json")
    if not result.exists():
        subprocess.run([bench, "cluster", "-json", result, *flags, job], check=True)
    return json.loads(result.read_text())


def round_seconds(bench: pathlib.Path, file: pathlib.Path, job: Job, link: str) -> float:
    """Returns the time of a round of two steps on tiny samples, which is mostly its exchange."""
    data = file.with_name("tiny" + job.tiny[0])
    data.write_text(job.tiny[1] + job.tiny[2] * 400)
    fields = "batch: {global: 8, microbatch: 1}, sync: {virtual_workers: 8, local_steps: 2}, validation: null, early_stopping: null"
    tiny = file.with_name("tiny.yaml")
    tiny.write_text(re.sub(r"(?m)^(    path:).*", rf"\1 {data}", file.read_text()))
    flags = "-link", link, "-mode", "together", "-cores", "2", "-brief", "-updates", "2", "-set", f"{{{fields}, {CONSTANT_RATE}}}"
    return 2 * float(compare(bench, tiny, f"round-{link}", *flags)["Step"]["Cluster"]) / 1e9


def two_nodes(args: argparse.Namespace) -> str:
    work = args.work / "two-nodes"
    work.mkdir(parents=True, exist_ok=True)
    job = machines.lora(work, argparse.Namespace(socratic=args.gsm8k / "test_socratic.jsonl"))
    file, seconds = machines.write_job(args.dlnode, work, job, job.eight | {"seed": 1}), []
    for mode in "window", "whole":
        flags = "-machines", "2", "-unscaled", "-link", "100mbit", "-brief", "-updates", "2", "-set-alone", "{batch: 2, validation: {split: 0.001}}"
        result = compare(args.bench, file, mode, "-mode", mode, *flags)
        run = result["Runs"][0]
        training = run["Training"]["Cluster"] if mode == "whole" else result["Step"]["Cluster"] * run["Steps"]
        seconds.append((training + run["Evaluating"]["Cluster"]) / 1e9)
    return f"Two real nodes on 100 Mbit/s: {seconds[0]:.0f} s computed from a window, {seconds[1]:.0f} s measured."


def rows_of(name: str, args: argparse.Namespace) -> list[str]:
    job, work = JOBS[name], args.work / name
    work.mkdir(parents=True, exist_ok=True)
    data, model, samples = job.write(work, args)
    file = work / "job.yaml"
    if not file.exists():
        subprocess.run([args.dlnode, "init", data, "--from", model, "--machines", "8", "-o", file], check=True, capture_output=True)
    fields = "batch: {global:", "epochs:", "validation: {split:", "  local_steps:"
    batch, epochs, split, local_steps = (float(re.findall(rf"(?m)^{field} ([0-9.]+)", file.read_text())[0]) for field in fields)
    checkpoint = checkpoint_seconds(args.dlnode, file)
    few = f"{{validation: {{split: {(job.validation - 0.5) / samples}}}, {CONSTANT_RATE}}}"  # a split is rounded up
    alone = f"batch: {{global: {job.batch}, microbatch: {job.batch}}}"
    window = compare(args.bench, file, f"window-{FAST}", "-link", FAST, "-brief", "-updates", "1", "-set", few, "-set-alone", alone)
    run, rows, totals = window["Runs"][0], [], []
    slower = round_seconds(args.bench, file, job, SLOW) - round_seconds(args.bench, file, job, FAST)
    computing = window["Step"]["Cluster"] - 1e9 * slower / 9 / local_steps  # the fast link needs a tenth of the slow one's time
    excess = max(0, window["Step"]["One"] - 8 * computing)  # noise: one machine could compute the microbatches of eight
    run["Training"]["One"] -= excess * run["Steps"]
    for label, side, link in ("one", "One", FAST), (f"eight, {FAST}", "Cluster", FAST), (f"eight, {SLOW}", "Cluster", SLOW):
        share, audit = (job.share, 0) if side == "One" else (1, window["Step"][side] / 1e9)
        trained = samples * (1 - split) * epochs * share
        delay = slower if link == SLOW else 0
        parts = [
            compare(args.bench, file, f"start-{link}", "-link", link, "-mode", "start", "-cores", "1")["Start"][side] / 1e9,
            trained / batch * (run["Training"][side] / 1e9 / run["Steps"] + delay / local_steps) + EXTRA_ROUNDS * delay,
            math.ceil(epochs * share) * samples * split / job.validation * window["Evaluation"][side] / 1e9,
            math.ceil(trained / batch / CHECKPOINT_STEPS) * (checkpoint + audit),
        ]
        totals.append(sum(parts))
        cells = [name, label, *(f"{seconds:.0f} s" for seconds in parts), f"{totals[-1] / 60:.1f} min", f"{totals[0] / totals[-1]:.1f}"]
        rows.append(f"| {' | '.join(cells)} |")
    return rows


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in "dlnode", "bench", "data", "gsm8k", "work":
        parser.add_argument(name, type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("--jobs", nargs="+", choices=["two-nodes", *JOBS], default=["two-nodes", *JOBS])
    args = parser.parse_args()
    if "two-nodes" in args.jobs:
        print(two_nodes(args), end="\n\n", flush=True)
    rows = [row for name in args.jobs if name in JOBS for row in rows_of(name, args)]
    print("| job | machines | start | training | validation | checkpoints | total | speedup |\n|---|---|--:|--:|--:|--:|--:|--:|", *rows, sep="\n")


if __name__ == "__main__":
    main()
