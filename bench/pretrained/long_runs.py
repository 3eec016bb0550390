"""Computes how much sooner eight machines finish two hours of fine-tuning in rounds, from windows of the scale model. It needs root.

    python long_runs.py DLNODE BENCH DATA GSM8K WORK [--jobs two-nodes encoder]

BENCH is the program of this module, and DATA and GSM8K are as for machines.py. Run it in the directory bench. WORK keeps each measurement,
so the script resumes after an interruption; use a new one for another build.

The jobs are those of dlnode init --machines 8 for each --link. Their data are repeated until one machine needs about two hours; machines.py
counts samples on data without repetitions. The time of a run is the sum of:

    start        decoding the data, loading the model and copying both; on machines of one core, since this is partly serial
    training     extrapolated from a warm-up and a full round on the fast link; one machine stops at the loss of eight. A link adds to
                 each round what it adds to a round on tiny samples
    validation   the time per sample in a window, times the samples
    checkpoints  the 2 % that the default allows at most for a cluster, and nothing for one machine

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
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import machines
from huggingface_hub import snapshot_download

FAST, SLOW = "1gbit", "100mbit"
CHECKPOINT_SHARE = 0.02
CONSTANT_RATE = "optimizer: {adamw: 0.00005}"  # the warm-up of an endless job would change no weights at first, and then overflow
SHORTEST_ROUND, RAMP_STEPS = 4, 16  # see "Round length" in docs/guides/sync.md


@dataclass
class Job:
    write: Callable[[pathlib.Path, argparse.Namespace], tuple[pathlib.Path, str, int]]  # returns the data, the model and the number of samples
    tiny: tuple[str, str, str]  # the extension, header and repeated lines of a file with tiny samples
    validation: int  # samples in a window
    batch: int  # the best of one machine, and
    shares: dict[str, float]  # by link, the share of the samples of eight that it needs, both from machines.py


def reviews(work: pathlib.Path, args: argparse.Namespace) -> tuple[pathlib.Path, str, int]:
    rows = machines.imdb(args.data) * 3
    random.Random(0).shuffle(rows)
    with open(work / "reviews.csv", "w", newline="") as out:
        csv.writer(out).writerows([("text", "label"), *rows])
    # Without its modules for sentence embeddings, MiniLM is a plain encoder, of which init trains all weights.
    files = ["config.json", "model.safetensors", "tokenizer.json", "tokenizer_config.json"]
    snapshot_download(machines.MINILM, allow_patterns=files, local_dir=work / "minilm")
    return work / "reviews.csv", str(work / "minilm"), len(rows)


# The shares come from these arguments of machines.py:
#
#     encoder 8,1 16,1 16,2 64,1,10 64,2,10 32,1,20 --seed 2
#     tiny-encoder 64,2,10 64,2,70 --samples 47104 --seed 2
LONG_ROUNDS = 0.81  # the share of its samples after which the tiny encoder with short rounds has the final loss of long ones
JOBS = {
    "encoder": Job(reviews, (".csv", "text,label\n", "a good film,pos\na bad film,neg\n"), 256, 8, {FAST: 0.77, SLOW: 0.77 * LONG_ROUNDS}),
}


def number(file: pathlib.Path, field: str) -> float:
    """Returns the number after the beginning of a line of a job."""
    return float(re.findall(rf"(?m)^{field} ([0-9.]+)", file.read_text())[0])


def rounds(steps: float, local_steps: float) -> int:
    """Returns the number of rounds in a run, of which the first are short."""
    count, done = 0, 0.0
    while done < steps:
        count, done = count + 1, done + min(local_steps, max(SHORTEST_ROUND, done // RAMP_STEPS))
    return count


def compare(bench: pathlib.Path, job: pathlib.Path, label: str, *flags: str) -> Any:
    """Returns the result of bench cluster."""
    result = job.with_name(f"{label}.json")
    if not result.exists():
        subprocess.run([bench, "cluster", "-json", result, *flags, job], check=True, stdout=sys.stderr)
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
    file, seconds = machines.write_job(args, work, machines.JOBS["lora"], machines.Setting(16, 1.4, 4), seed=1), []
    for mode in "window", "whole":
        flags = "-machines", "2", "-unscaled", "-link", "100mbit", "-brief", "-updates", "2", "-set-alone", "{batch: 2, validation: {split: 0.001}}"
        result = compare(args.bench, file, mode, "-mode", mode, *flags)
        run = result["Runs"][0]
        training = run["Training"]["Cluster"] if mode == "whole" else result["Step"]["Cluster"] * run["Steps"]
        seconds.append((training + run["Evaluating"]["Cluster"]) / 1e9)
    return f"Two real nodes on 100 Mbit/s: {seconds[0]:.0f} s computed from a window, {seconds[1]:.0f} s measured."


def row(name: str, label: str, parts: list[float], speedup: str = "") -> str:
    return f"| {' | '.join([name, label, *(f'{seconds:.0f} s' for seconds in parts), f'{sum(parts) / 60:.1f} min', speedup])} |"


def rows_of(name: str, args: argparse.Namespace) -> Iterator[str]:
    job, work = JOBS[name], args.work / name
    work.mkdir(parents=True, exist_ok=True)
    data, model, samples = job.write(work, args)
    files = {link: work / f"{link}.yaml" for link in (FAST, SLOW)}
    for link, file in files.items():
        if not file.exists():
            subprocess.run([args.dlnode, "init", data, "--from", model, "--machines", "8", "--link", link, "-o", file], check=True, stdout=sys.stderr)
    file = files[FAST]  # the jobs differ only in their local steps
    batch, epochs, split = (number(file, field) for field in ("batch: {global:", "epochs:", "validation: {split:"))
    local_steps = {link: number(files[link], "  local_steps:") for link in files}
    steps = samples * (1 - split) * epochs / batch

    few = f"{{validation: {{split: {(job.validation - 0.5) / samples}}}, {CONSTANT_RATE}}}"  # a split is rounded up
    alone = f"batch: {{global: {job.batch}, microbatch: {job.batch}}}"
    window = compare(args.bench, file, f"window-{FAST}", "-link", FAST, "-brief", "-updates", "1", "-set", few, "-set-alone", alone)
    run = window["Runs"][0]
    step = {side: time / 1e9 for side, time in window["Step"].items()}
    warm_up = max(0, run["Training"]["Cluster"] / 1e9 - step["Cluster"] * run["Steps"])
    validation = {side: time / 1e9 * samples * split / job.validation for side, time in window["Evaluation"].items()}
    slower = max(0, round_seconds(args.bench, file, job, SLOW) - round_seconds(args.bench, file, job, FAST))
    exchange = {FAST: slower / 9, SLOW: slower * 10 / 9}  # the fast link needs a tenth of the slow one's time
    computing = step["Cluster"] - exchange[FAST] / local_steps[FAST]
    step["One"] = min(step["One"], 8 * computing)  # more is noise: one machine could compute the microbatches of eight

    def one_machine(start: float, share: float) -> list[float]:
        return [start, steps * share * step["One"], math.ceil(epochs * share) * validation["One"], 0]

    for link, share in job.shares.items():
        start = compare(args.bench, file, f"start-{link}", "-link", link, "-mode", "start", "-cores", "1")["Start"]
        one, all_samples = one_machine(start["One"] / 1e9, share), one_machine(start["One"] / 1e9, 1)
        training = warm_up + steps * computing + rounds(steps, local_steps[link]) * exchange[link]
        eight = [start["Cluster"] / 1e9, training, epochs * validation["Cluster"]]
        eight.append(CHECKPOINT_SHARE * sum(eight))
        yield row(name, f"one, {share:.2f} of the samples", one)
        yield row(name, f"eight, {link}, {local_steps[link]:.0f} local steps", eight, f"{sum(one) / sum(eight):.1f} ({sum(all_samples) / sum(eight):.1f})")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in "dlnode", "bench", "data", "gsm8k", "work":
        parser.add_argument(name, type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("--jobs", nargs="+", choices=["two-nodes", *JOBS], default=["two-nodes", *JOBS])
    args = parser.parse_args()
    if "two-nodes" in args.jobs:
        print(two_nodes(args), end="\n\n", flush=True)
    print("| job | machines | start | training | validation | checkpoints | total | speedup (for equal samples) |\n|---|---|--:|--:|--:|--:|--:|--:|")
    for line in (line for name in args.jobs if name in JOBS for line in rows_of(name, args)):
        print(line, flush=True)


if __name__ == "__main__":
    main()
