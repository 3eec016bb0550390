"""Trains jobs in float32 and with precision: int8, with three seeds each, and prints their losses on held-out data and their CPU times.

    pip install torch transformers
    python precision.py DLNODE DATA ALPACA.json [--jobs lora minilm shakespeare] [--length 1]

DATA has tinyshakespeare.txt and aclImdb_v1_labelled.tar.gz. ALPACA.json has records with instruction, input and output, such as
data/alpaca_en_demo.json of LLaMA-Factory. The LoRA job is that of dlnode init, and transformers evaluates its export. --length multiplies
the number of steps, and for the published models also the number of training samples.
"""
import argparse
import csv
import json
import pathlib
import random
import re
import resource
import statistics
import subprocess
import tarfile
import tempfile
from collections.abc import Callable
from dataclasses import dataclass

import torch
from transformers import AutoModelForCausalLM, AutoTokenizer

SEEDS, PRECISIONS = (1, 2, 3), ("float32", "int8")
EXAMPLES = pathlib.Path(__file__).resolve().parents[2] / "examples"


@dataclass
class Bench:
    dlnode: pathlib.Path
    data: pathlib.Path
    alpaca: pathlib.Path
    length: int
    work: pathlib.Path

    def run(self, *args: str) -> str:
        done = subprocess.run([self.dlnode, *args], cwd=self.work, capture_output=True, text=True)
        if done.returncode:
            raise SystemExit(done.stdout + done.stderr)
        return done.stdout


Job = tuple[str, Callable[[str], float]]  # its text, and what returns the loss of a run directory


def edited(job: str, **fields: str) -> str:
    """Replaces top-level fields of one line. An empty value removes the field."""
    kept = [line for line in job.splitlines() if line.split(":")[0] not in fields]
    return "\n".join(kept + [f"{name}: {value}" for name, value in fields.items() if value]) + "\n"


def evaluated(b: Bench, *flags: str) -> Callable[[str], float]:
    def loss(run: str) -> float:
        values = json.loads(b.run("eval", run, "--json", *flags))["values"]
        return float(next(v["value"] for v in values if v["name"] == "loss"))
    return loss


def lora(b: Bench) -> Job:
    records = [r for r in json.loads(b.alpaca.read_text()) if len(r["instruction"] + r["input"] + r["output"]) < 400]
    chats = [[{"role": "user", "content": f"{r['instruction']}\n{r['input']}".strip()}, {"role": "assistant", "content": r["output"]}] for r in records]
    test, train = chats[:64], chats[64:][:96 * b.length]
    (b.work / "chats.jsonl").write_text("".join(json.dumps({"messages": chat}) + "\n" for chat in train))
    b.run("init", "chats.jsonl", "--from", "HuggingFaceTB/SmolLM2-135M-Instruct", "--optimizer", "adamw")

    def loss(run: str) -> float:
        b.run("export", run, f"{run}/tuned/")
        tokenizer = AutoTokenizer.from_pretrained(b.work / run / "tuned")
        model = AutoModelForCausalLM.from_pretrained(b.work / run / "tuned", dtype=torch.float32)
        total, count = 0.0, 0
        for chat in test:
            prompt = len(tokenizer.apply_chat_template(chat[:1], add_generation_prompt=True, return_dict=True)["input_ids"])
            ids = tokenizer.apply_chat_template(chat, return_tensors="pt", return_dict=True)["input_ids"][:, :-1]  # without the last line break
            with torch.no_grad():
                logits = model(ids, logits_to_keep=ids.shape[1] - prompt + 1).logits[0, :-1]
            total, count = total + torch.nn.functional.cross_entropy(logits, ids[0, prompt:], reduction="sum").item(), count + len(logits)
        return total / count

    return edited((b.work / "job.yaml").read_text(), epochs="1", validation="", early_stopping=""), loss


def minilm(b: Bench) -> Job:
    with tarfile.open(b.data / "aclImdb_v1_labelled.tar.gz") as tar:
        reviews = [(file.read().decode(), m.name.split("/")[2]) for m in tar if m.isfile() and "/train/" in m.name and (file := tar.extractfile(m))]
    random.Random(0).shuffle(reviews)
    for name, rows in ("test", reviews[:400]), ("train", reviews[400:][:640 * b.length]):
        with open(b.work / f"{name}.csv", "w", newline="") as out:
            csv.writer(out).writerows([("text", "label"), *((" ".join(text.split()[-60:]), label) for text, label in rows)])
    job = """name: reviews
pretrained: sentence-transformers/all-MiniLM-L6-v2
data: {text_csv: {path: train.csv, text: text, label: label}}
loss: sparse_categorical_crossentropy
optimizer: {adamw: {learning_rate: {schedule: linear, initial: 0.0001, warmup_ratio: 0.1}}}
batch: {global: 16, microbatch: 8}
"""
    return job, evaluated(b, "--on", "test.csv")


def shakespeare(b: Bench) -> Job:
    job = re.sub(r"tiny_shakespeare: \{", f"corpus: {{path: {b.data / 'tinyshakespeare.txt'}, ", (EXAMPLES / "shakespeare.yaml").read_text())
    return edited(job, epochs="1", steps_per_epoch=str(400 * b.length), batch="{global: 12, microbatch: 12}"), evaluated(b)


def main() -> None:
    jobs = {job.__name__: job for job in (lora, minilm, shakespeare)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in "dlnode", "data", "alpaca":
        parser.add_argument(name, type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("--jobs", nargs="+", choices=jobs, default=list(jobs))
    parser.add_argument("--length", type=int, default=1)
    args = parser.parse_args()
    print("| job | precision | loss of each seed | mean | CPU time |\n|---|---|---|--:|--:|")
    for name in args.jobs:
        with tempfile.TemporaryDirectory() as work:
            b = Bench(args.dlnode, args.data, args.alpaca, args.length, pathlib.Path(work))
            job, loss = jobs[name](b)
            results: dict[str, list[tuple[float, float]]] = {precision: [] for precision in PRECISIONS}
            for seed in SEEDS:
                for precision in PRECISIONS:
                    (b.work / "job.yaml").write_text(edited(job, seed=str(seed), precision=precision))
                    with tempfile.TemporaryDirectory(dir=work) as run:
                        before = resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime
                        b.run("run", "--threads", "1", "--dir", run, "job.yaml")
                        took = resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime - before
                        results[precision].append((loss(run), took))
        for precision, runs in results.items():
            losses, times = zip(*runs, strict=True)
            each = ", ".join(f"{x:.4f}" for x in losses)
            print(f"| {name} | {precision} | {each} | {statistics.mean(losses):.4f} | {statistics.median(times):.0f} s |", flush=True)


if __name__ == "__main__":
    main()
