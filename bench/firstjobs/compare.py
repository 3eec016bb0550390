"""Trains the jobs of `dlnode init` and two models of scikit-learn on public datasets, and prints their test scores in Markdown.

    python compare.py DLNODE DIRECTORY OUT [--held-out] [--sets REGEXP]

DIRECTORY has a folder for each dataset in sets.py; the URLs of missing files are printed. OUT keeps the splits, jobs, runs and
scores. A second call reuses the scores, except those of another dlnode program.

All models get the same training and test rows. A dataset with a published split keeps it, a time series is tested on its last
fifth, and other datasets on a random fifth. Datasets of up to 2,000 rows are cross-validated with five folds, because a few
test rows would decide the comparison otherwise.

dlnode gets a folder with train.csv and test.csv and the name of the target, and trains the job unchanged. It holds out a part of
the training rows for early stopping. scikit-learn trains on all of them, and is told the texts, the IDs and the kind of task.
"""
import argparse
import hashlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys

import pandas as pd
from sklearn.compose import make_column_transformer
from sklearn.decomposition import TruncatedSVD
from sklearn.dummy import DummyClassifier, DummyRegressor
from sklearn.ensemble import HistGradientBoostingClassifier, HistGradientBoostingRegressor
from sklearn.feature_extraction.text import TfidfVectorizer
from sklearn.impute import SimpleImputer
from sklearn.linear_model import LogisticRegression, Ridge
from sklearn.metrics import accuracy_score, r2_score
from sklearn.model_selection import KFold
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import OneHotEncoder, StandardScaler

import sets

FOLDS, SMALL = 5, 2000
TOLERANCE = 0.03


def write_splits(s, directory, out):
    """Returns a folder for each split of a dataset, with the files data/train.csv and data/test.csv."""
    if not out.exists():
        paths = [directory / s.name / url.rsplit("/", 1)[1] for url in s.urls]
        if missing := [f"save {url} as {path}" for url, path in zip(s.urls, paths) if not path.exists()]:
            sys.exit("\n".join(missing))
        unfinished = out.with_suffix(".tmp")
        for i, split in enumerate(splits(s, s.read(*paths))):
            data = unfinished / str(i) / "data"
            data.mkdir(parents=True, exist_ok=True)
            for name, table in zip(("train.csv", "test.csv"), split):
                table.to_csv(data / name, index=False)
        unfinished.rename(out)
    return sorted(out.iterdir())


def splits(s, table):
    if isinstance(table, list):
        return [table]
    if s.date:
        cut = len(table) - len(table) // FOLDS
        return [(table[:cut], table[cut:])]
    folds = [(table.iloc[a], table.iloc[b]) for a, b in KFold(FOLDS, shuffle=True, random_state=0).split(table)]
    return folds if len(table) <= SMALL else folds[:1]


def read(s, path):
    """Returns the features of a table as scikit-learn gets them, and its target."""
    x = pd.read_csv(path).drop(columns=list(s.ids))
    y = x.pop(s.target)
    if s.date:
        date = pd.to_datetime(x.pop(s.date)).dt
        x = x.assign(year=date.year, month=date.month, day=date.day, weekday=date.day_of_week, hour=date.hour)
    return x.fillna({text: "" for text in s.texts}), y if s.regression else y.astype(str)


def score(s, truth, predicted):
    return float((r2_score if s.regression else accuracy_score)(truth, predicted))


def preprocessing(s, x, dense):
    """Imputes and standardizes numeric columns, one-hot encodes categorical ones, and converts texts to TF-IDF vectors.

    Trees need dense features, so they get the first 100 singular vectors of a text.
    """
    numeric = x.select_dtypes("number").columns
    text = [TfidfVectorizer(sublinear_tf=True), *([TruncatedSVD(100, random_state=0)] if dense else [])]
    return make_column_transformer(
        (make_pipeline(SimpleImputer(strategy="median"), StandardScaler()), numeric),
        (OneHotEncoder(handle_unknown="ignore"), x.columns.difference([*numeric, *s.texts])),
        *((make_pipeline(*text), column) for column in s.texts),
        sparse_threshold=0 if dense else 0.3)


def scikit_learn(s, work):
    (x, y), (x_test, y_test) = read(s, work / "data/train.csv"), read(s, work / "data/test.csv")
    if s.regression:
        trivial, linear, boosting = DummyRegressor(), Ridge(), HistGradientBoostingRegressor(random_state=0)
    else:  # TF-IDF vectors have unit length, for which the default C = 1 regularizes too much
        trivial, linear = DummyClassifier(), LogisticRegression(C=10 if s.texts else 1, max_iter=1000)
        boosting = HistGradientBoostingClassifier(random_state=0, l2_regularization=1, early_stopping=len(x) > SMALL)
    models = {
        "trivial": trivial,
        "linear": make_pipeline(preprocessing(s, x, dense=False), linear),
        "boosting": make_pipeline(preprocessing(s, x, dense=True), boosting),
    }
    return {"rows": len(x)} | {name: score(s, y_test, model.fit(x, y).predict(x_test)) for name, model in models.items()}


def dlnode(s, work, program):
    def run(*args):
        done = subprocess.run([program, *args], cwd=work, env=os.environ | {"DLNODE_DATA": "cache"}, capture_output=True, text=True)
        (work / f"{args[0]}.log").write_text(done.stdout + done.stderr)
        if done.returncode != 0:
            sys.exit(f"{work}: dlnode {args[0]}: {done.stderr}")
        return done

    shutil.rmtree(work / "run", ignore_errors=True)
    (work / "job.yaml").unlink(missing_ok=True)
    run("init", "--target", s.target, "data")
    before = os.times()
    run("launch", "-n", "1", "--threads", "1", "--dir", "run", "job.yaml")
    seconds = sum(os.times()[2:4]) - sum(before[2:4])
    evaluated = run("eval", "run")
    predictions = map(json.loads, run("predict", "--format", "json", "run", "data/test.csv").stdout.splitlines())
    predicted = [p["output"][0] if s.regression else p["name"] for p in predictions]
    return {
        "dlnode": score(s, read(s, work / "data/test.csv")[1], predicted),
        "seconds": seconds,
        "warned": bool(re.search("warning: the model ((does not beat|barely beats) the baseline|ranks the classes better than chance)", evaluated.stdout + evaluated.stderr)),
    }


def kept(path, compute):
    """Returns the result in a file, which is computed first if the file does not exist."""
    if not path.exists():
        path.write_text(json.dumps(compute()))
    return json.loads(path.read_text())


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in ("dlnode", "directory", "out"):
        parser.add_argument(name, type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("--held-out", action="store_true", help="use the datasets that had no part in choosing the defaults")
    parser.add_argument("--sets", default="", metavar="REGEXP", help="select datasets by name")
    args = parser.parse_args()
    version = hashlib.sha256(args.dlnode.read_bytes()).hexdigest()[:12]

    print("| dataset | kind | training rows | score | trivial | linear | boosting | dlnode | dlnode − linear | CPU seconds | baseline warning |")
    print("|---|---|--:|---|--:|--:|--:|--:|--:|--:|---|")
    means, failed = [], []
    for s in sets.HELD_OUT if args.held_out else sets.DEVELOPMENT:
        if not re.search(args.sets, s.name):
            continue
        folds = pd.DataFrame(
            kept(work / "scikit-learn.json", lambda: scikit_learn(s, work)) | kept(work / f"{version}.json", lambda: dlnode(s, work, args.dlnode))
            for work in write_splits(s, args.directory, args.out / s.name))
        m = folds.mean()
        means.append(m)
        failed += list(folds.warned[folds.dlnode <= folds.trivial])
        warned = f"{folds.warned.sum()} of {len(folds)}" if m.warned else ""
        print(f"| [{s.name}]({s.urls[0]}) ({s.credit}) | {s.kind} | {m.rows:,.0f} | {'R²' if s.regression else 'accuracy'} | {scores(m)} | {warned} |", flush=True)
    print(f"| mean | | | | {scores(pd.DataFrame(means).mean())} | |")
    behind = sum(m.linear - m.dlnode > TOLERANCE for m in means)
    print(f"\ndlnode is more than {TOLERANCE} behind the linear model on {behind} of {len(means)} datasets.")
    print(f"It does not beat the trivial baseline on {len(failed)} splits, and warns on {sum(failed)} of them.")


def scores(m):
    return f"{m.trivial:.3f} | {m.linear:.3f} | {m.boosting:.3f} | {m.dlnode:.3f} | {m.dlnode - m.linear:+.3f} | {m.seconds:.1f}"


if __name__ == "__main__":
    main()
