"""Fine-tunes a text encoder on movie reviews, with dlnode and with PyTorch, and prints the accuracies and the times.

    pip install torch transformers
    python reviews.py DLNODE REVIEWS.tar.gz [--seeds 1 2 3] [--threads 1 2] [--train 5000] [--test 2000]

REVIEWS.tar.gz is the archive of http://ai.stanford.edu/~amaas/data/sentiment/. Of the file names in order, random.Random(0) draws the
reviews for training and those for the test, half of them positive. Both programs read the same files and have the same recipe: the first
128 tokens, the mean of the encoder's outputs, a new last layer, no dropout, batches of 16, one epoch of AdamW. The times are those of the whole
process up to the last step, tokenizing included; CPU times are the sum over its threads.
"""
import argparse
import json
import math
import os
import pathlib
import random
import resource
import shutil
import subprocess
import sys
import tarfile
import tempfile
import time

MODEL = "sentence-transformers/all-MiniLM-L6-v2"
LENGTH, BATCH, RATE, DECAY, WARMUP = 128, 16, 5e-5, 0.01, 30
JOB = pathlib.Path(__file__).parents[2] / "examples" / "reviews-minilm.yaml"


def draw(archive, into, train, test):
    """Writes train/pos/ID.txt and so on."""
    with tarfile.open(archive) as tar:
        texts = {m.name: tar.extractfile(m).read() for m in tar if m.isfile() and m.name.endswith(".txt")}
    chosen = random.Random(0)
    for part, count in (("train", train), ("test", test)):
        for kind in ("neg", "pos"):
            folder = into / part / kind
            folder.mkdir(parents=True)
            for name in chosen.sample(sorted(n for n in texts if f"/{part}/{kind}/" in n), count // 2):
                (folder / name.rsplit("/", 1)[1]).write_bytes(texts[name])


def read(folder):
    """Returns texts, and 1 for each positive one."""
    files = sorted(folder.glob("*/*.txt"))
    return [f.read_text() for f in files], [float(f.parent.name == "pos") for f in files]


def rate(step, steps):
    """The learning rate of a step: that of dlnode's cosine with warm-up."""
    if step < WARMUP:
        return RATE * (step + 1) / (WARMUP + 1)
    return RATE * (1 + math.cos(math.pi * (step - WARMUP) / (steps - WARMUP))) / 2


def torch_part(folder, threads, seed):
    """Trains with PyTorch and prints a line of JSON."""
    import torch
    from transformers import AutoModel, AutoTokenizer

    torch.set_num_threads(threads)
    torch.manual_seed(seed)
    tokenizer = AutoTokenizer.from_pretrained(folder / "all-MiniLM-L6-v2")
    encoder = AutoModel.from_pretrained(folder / "all-MiniLM-L6-v2").eval()  # no dropout
    top = torch.nn.Linear(encoder.config.hidden_size, 1)
    optimizer = torch.optim.AdamW([*encoder.parameters(), *top.parameters()], RATE, weight_decay=DECAY)

    def logits(texts):
        x = tokenizer(texts, truncation=True, max_length=LENGTH, padding=True, return_tensors="pt")
        mask = x["attention_mask"].unsqueeze(-1)
        return top((encoder(**x).last_hidden_state * mask).sum(1) / mask.sum(1))[:, 0]

    texts, labels = read(folder / "reviews" / "train")
    order = torch.randperm(len(texts)).tolist()
    steps = math.ceil(len(order) / BATCH)
    for step in range(steps):
        some = order[step * BATCH : (step + 1) * BATCH]
        for group in optimizer.param_groups:
            group["lr"] = rate(step, steps)
        loss = torch.nn.functional.binary_cross_entropy_with_logits(logits([texts[i] for i in some]), torch.tensor([labels[i] for i in some]))
        optimizer.zero_grad()
        loss.backward()
        optimizer.step()
        if step % 50 == 0:
            print(f"step {step}: loss {loss.item():.4f}, {time.monotonic() - STARTED:.0f} s", file=sys.stderr, flush=True)
    trained = time.monotonic() - STARTED, time.process_time()
    texts, labels = read(folder / "reviews" / "test")
    with torch.no_grad():
        scores = torch.cat([logits(texts[i : i + 32]) for i in range(0, len(texts), 32)])
    right = ((scores > 0).float() == torch.tensor(labels)).float().mean().item()
    print(json.dumps({"accuracy": right, "seconds": trained[0], "cpu": trained[1]}))


def run_torch(folder, threads, seed):
    out = subprocess.run([sys.executable, __file__, "--torch", folder, str(threads), str(seed)], check=True, stdout=subprocess.PIPE, text=True)
    return json.loads(out.stdout.splitlines()[-1])


def run_dlnode(program, folder, threads, seed):
    shutil.rmtree(folder / "run", ignore_errors=True)
    (folder / "job.yaml").write_text(JOB.read_text() + f"seed: {seed}\n")
    environment = {**os.environ, "DLNODE_DATA": tempfile.mkdtemp(dir=folder)}  # so that no text is tokenized already
    started, before = time.monotonic(), resource.getrusage(resource.RUSAGE_CHILDREN)
    subprocess.run([program, "launch", "-n", "1", "--threads", str(threads), "--dir", "run", "job.yaml"], cwd=folder, check=True,
                   stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, env=environment)
    took, after = time.monotonic() - started, resource.getrusage(resource.RUSAGE_CHILDREN)
    out = subprocess.run([program, "eval", "--json", "run"], cwd=folder, check=True, stdout=subprocess.PIPE, text=True, env=environment)
    accuracy = next(v["value"] for v in json.loads(out.stdout)["values"] if v["name"] == "accuracy")
    return {"accuracy": accuracy, "seconds": took, "cpu": after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime}


def main():
    if sys.argv[1:2] == ["--torch"]:
        return torch_part(pathlib.Path(sys.argv[2]), int(sys.argv[3]), int(sys.argv[4]))
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dlnode", type=lambda p: os.path.abspath(shutil.which(p) or p))
    parser.add_argument("archive")
    parser.add_argument("--seeds", type=int, nargs="+", default=[1])
    parser.add_argument("--threads", type=int, nargs="+", default=[1, 2])
    parser.add_argument("--train", type=int, default=5000)
    parser.add_argument("--test", type=int, default=2000)
    args = parser.parse_args()
    from huggingface_hub import snapshot_download

    with tempfile.TemporaryDirectory() as work:
        work = pathlib.Path(work)
        draw(args.archive, work / "reviews", args.train, args.test)
        os.symlink(snapshot_download(MODEL, allow_patterns=["*.json", "*.txt", "model.safetensors"]), work / "all-MiniLM-L6-v2")
        for threads in args.threads:
            for seed in args.seeds:
                for name, result in (("dlnode", run_dlnode(args.dlnode, work, threads, seed)), ("PyTorch", run_torch(work, threads, seed))):
                    print(f"{name}, {threads} threads, seed {seed}: accuracy {result['accuracy']:.4f}, {result['seconds']:.0f} s, CPU {result['cpu']:.0f} s", flush=True)


STARTED = time.monotonic()
if __name__ == "__main__":
    main()
