"""Compares the embeddings of 200 texts by dlnode with those by sentence-transformers, and the times.

    pip install sentence-transformers
    python embeddings.py DLNODE REVIEWS.tar.gz [--model sentence-transformers/all-MiniLM-L6-v2] [--texts 200]

The texts are movie reviews, every other one cut to its first sentence.
"""
import argparse
import json
import os
import subprocess
import tarfile
import tempfile
import time

import numpy as np
from huggingface_hub import snapshot_download
from sentence_transformers import SentenceTransformer


def texts(archive, count):
    found = []
    with tarfile.open(archive) as tar:
        for m in tar:
            if m.isfile() and "/test/" in m.name:
                text = " ".join(tar.extractfile(m).read().decode().split())
                found.append(text if len(found) % 2 else text.split(". ")[0])
            if len(found) == count:
                return found


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dlnode")
    parser.add_argument("archive")
    parser.add_argument("--model", default="sentence-transformers/all-MiniLM-L6-v2")
    parser.add_argument("--texts", type=int, default=200)
    args = parser.parse_args()
    folder = snapshot_download(args.model, allow_patterns=["*.json", "*.txt", "model.safetensors"])
    lines = texts(args.archive, args.texts)
    with tempfile.NamedTemporaryFile("w", suffix=".txt") as f:
        f.write("\n".join(lines))
        f.flush()
        started, before = time.monotonic(), os.times()
        out = subprocess.run([args.dlnode, "embed", folder, f.name], check=True, stdout=subprocess.PIPE).stdout
        ours, after = np.array([json.loads(line) for line in out.splitlines()]), os.times()
        print(f"dlnode: {time.monotonic() - started:.1f} s, CPU {sum(after[2:4]) - sum(before[2:4]):.1f} s, with its start")
    encoder = SentenceTransformer(folder, device="cpu")
    started, before = time.monotonic(), time.process_time()
    theirs = encoder.encode(lines)
    print(f"sentence-transformers: {time.monotonic() - started:.1f} s, CPU {time.process_time() - before:.1f} s, without its start")
    print(f"{ours.shape} embeddings, greatest difference {np.abs(ours - theirs).max():.2g}, smallest cosine {(ours * theirs).sum(1).min():.7f}")


if __name__ == "__main__":
    main()
