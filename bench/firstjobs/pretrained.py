"""Compares `dlnode train --from` with logistic regression on the same model's embeddings, and prints the accuracies in Markdown.

    python pretrained.py DLNODE DIRECTORY OUT [--sets REGEXP] [--sizes few,many]

DIRECTORY has a folder for each dataset; the URLs of missing files are printed. OUT keeps the samples, jobs, logs and scores. A second
call reuses the scores.

Each dataset has a fixed test set. Each seed draws a training set from the other samples. dlnode gets only that training set, and decides
what to hold out. scikit-learn trains on all of it.

The datasets were chosen before any model was trained. The defaults of dlnode and C were chosen on others: HWU64, ATIS, SST-2, TweetEval's
irony, ants and bees, and flowers that are not in the test set.
"""
import argparse
import dataclasses
import functools
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from typing import Any

import numpy as np
import pandas as pd
import sets
import timm
import torch
from PIL import Image
from sentence_transformers import SentenceTransformer
from sklearn.linear_model import LogisticRegression
from sklearn.preprocessing import normalize

SEEDS, FEW = range(3), 8


@dataclasses.dataclass(frozen=True)
class Kind:
    model: str
    column: str
    many: int  # training samples
    tested: int
    c: float  # of the logistic regression, for embeddings of unit length


TEXTS = Kind("sentence-transformers/all-MiniLM-L6-v2", "text", 2000, 1000, 10)
PHOTOS = Kind("timm/resnet18.a1_in1k", "file", 200, 250, 100)


@dataclasses.dataclass(frozen=True)
class Set:
    name: str
    credit: str
    kind: Kind
    urls: list[str]  # the files or folders are read from DIRECTORY/name/
    read: Callable[..., Any]  # from their paths to a table, or to the published training and test tables


def intents(texts: pathlib.Path, labels: pathlib.Path) -> pd.DataFrame:
    return pd.DataFrame({"text": texts.read_text("utf-8").splitlines(), "label": labels.read_text("utf-8").splitlines()})


def photos(*folders: pathlib.Path) -> pd.DataFrame | list[pd.DataFrame]:
    tables = [pd.DataFrame([(str(f), f.parent.name) for f in sorted(folder.glob("*/*.jpg"))], columns=["file", "label"]) for folder in folders]
    return tables if len(tables) > 1 else tables[0]


def known(name: str) -> Set:
    s = next(s for s in sets.TEXTS if s.name == name)
    return Set(name, s.credit, TEXTS, s.urls, s.read)


SETS = [
    known("banking77"),
    known("clinc150"),
    known("trec"),
    Set("snips", "Coucke et al. 2018", TEXTS,
        [f"https://raw.githubusercontent.com/jianguoz/Few-Shot-Intent-Detection/HEAD/Datasets/SNIPS/train/{file}" for file in ("seq.in", "label")], intents),
    Set("mpqa", "Wiebe, Wilson and Cardie 2005", TEXTS, sets.sentences("data/mpqa.all"), sets.labeled_lines),
    known("emotion"),
    Set("cats-and-dogs", "Elson et al. 2007, Kaggle", PHOTOS, ["https://www.kaggle.com/c/dogs-vs-cats"], photos),  # 1,000 of each, in a folder each
    Set("flowers", "TensorFlow 2019", PHOTOS, [f"https://github.com/Oldpel/flower_photos/tree/HEAD/dataset/{part}" for part in ("train", "val")], photos),
]


def split(s: Set, directory: pathlib.Path) -> tuple[pd.DataFrame, pd.DataFrame]:
    """Returns the samples that training sets are drawn from, and the test set."""
    paths = [directory / s.name / url.rsplit("/", 1)[1] for url in s.urls]
    if missing := [f"save {url} as {path}" for url, path in zip(s.urls, paths) if not path.exists()]:
        sys.exit("\n".join(missing))
    tables = s.read(*paths)
    parts = [t[t[s.kind.column].str.strip() != ""].sample(frac=1, random_state=0) for t in (tables if isinstance(tables, list) else [tables])]
    return parts[0] if len(parts) > 1 else parts[0][s.kind.tested:], parts[-1][:s.kind.tested]


@functools.cache
def encoder(kind: Kind) -> Callable[[list[str]], Any]:
    """Returns the function that computes embeddings with the model's own library."""
    if kind is TEXTS:
        sentences = SentenceTransformer(kind.model, device="cpu")
        return lambda texts: sentences.encode(texts)
    model = timm.create_model(f"hf_hub:{kind.model}", pretrained=True, num_classes=0).eval()
    transform = timm.data.create_transform(**timm.data.resolve_model_data_config(model))
    return lambda files: [model(transform(Image.open(file).convert("RGB"))[None])[0].numpy() for file in files]


def scikit_learn(kind: Kind, train: pd.DataFrame, test: pd.DataFrame, vectors: dict[str, Any]) -> float:
    """Returns the accuracy of logistic regression. vectors caches the embeddings."""
    if new := sorted({*train[kind.column], *test[kind.column]} - vectors.keys()):
        vectors.update(zip(new, encoder(kind)(new)))
    x, x_test = (normalize([vectors[sample] for sample in table[kind.column]]) for table in (train, test))
    return float(LogisticRegression(C=kind.c, max_iter=1000).fit(x, train.label).score(x_test, test.label))


def dlnode(kind: Kind, train: pd.DataFrame, test: pd.DataFrame, work: pathlib.Path, program: pathlib.Path) -> dict[str, Any]:
    def run(*args: str) -> str:
        done = subprocess.run([program, *args], cwd=work, env=os.environ | {"DLNODE_DATA": "cache"}, capture_output=True, text=True, check=False)
        (work / f"{args[0]}.log").write_text(done.stdout + done.stderr)
        if done.returncode != 0:
            sys.exit(f"{work}: dlnode {args[0]}: {done.stderr}")
        return done.stdout

    shutil.rmtree(work / "run", ignore_errors=True)  # dlnode train would resume an interrupted call, with its old job
    (work / "samples.yaml").unlink(missing_ok=True)
    train.to_csv(work / "samples.csv", index=False)
    test.to_csv(work / "unseen.csv", index=False)
    before = os.times()
    run("train", "samples.csv", "--from", kind.model, "--threads", "1", "--dir", "run")
    seconds = sum(os.times()[2:4]) - sum(before[2:4])
    predicted = [json.loads(line)["name"] for line in run("predict", "--json", "run", "unseen.csv").splitlines()]
    for large in ("run", "cache"):
        shutil.rmtree(work / large)
    method = "LoRA" if re.search("^lora:", (work / "samples.yaml").read_text(), re.MULTILINE) else "head"
    return {"accuracy": float(np.mean(test.label.astype(str) == predicted)), "seconds": seconds, "method": method}


def kept(path: pathlib.Path, compute: Callable[[], Any]) -> Any:
    """Returns the result in a file, which is computed first if the file does not exist."""
    if not path.exists():
        path.write_text(json.dumps(compute()))
    return json.loads(path.read_text())


def compare(s: Set, size: str, args: argparse.Namespace, vectors: dict[str, Any]) -> float:
    """Prints a row of the table, and returns by how many points dlnode is ahead."""
    pool, test = split(s, args.directory)
    theirs, ours = [], []
    for seed in SEEDS:
        drawn = pool.sample(frac=1, random_state=seed)
        train = drawn.groupby("label").head(FEW) if size == "few" else drawn[:s.kind.many]
        work = args.out / s.name / f"{size}-{seed}"
        work.mkdir(parents=True, exist_ok=True)
        theirs.append(kept(work / "scikit-learn.json", functools.partial(scikit_learn, s.kind, train, test, vectors)))
        ours.append(kept(work / "dlnode.json", functools.partial(dlnode, s.kind, train, test, work, args.dlnode)))
    runs = pd.DataFrame(ours)
    linear, accuracy = 100 * float(np.mean(theirs)), 100 * float(runs.accuracy.mean())
    print(f"| [{s.name}]({s.urls[0]}) ({s.credit}) | {pool.label.nunique()} | {len(train):,} | {runs.method[0]} | {linear:.1f} | {accuracy:.1f} "
          f"| {accuracy - linear:+.1f} | {runs.seconds.mean():.0f} |", flush=True)
    return accuracy - linear


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in ("dlnode", "directory", "out"):
        parser.add_argument(name, type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("--sets", default="", metavar="REGEXP", help="select datasets by name")
    parser.add_argument("--sizes", default="few,many", help=f"few is {FEW} samples per class, and many is {TEXTS.many} texts or {PHOTOS.many} photos")
    args = parser.parse_args()
    torch.set_grad_enabled(False)

    print("| dataset | classes | samples | method | logistic regression | dlnode | difference | CPU seconds |\n|---|--:|--:|---|--:|--:|--:|--:|")
    vectors: dict[str, Any] = {}
    for size in args.sizes.split(","):
        ahead = [compare(s, size, args, vectors) for s in SETS if re.search(args.sets, s.name)]
        print(f"| mean | | | | | | {np.mean(ahead):+.1f} | |")


if __name__ == "__main__":
    main()
