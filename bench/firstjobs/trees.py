"""Compares dlnode's first job with untuned LightGBM and CatBoost on ten tables, and prints the errors in Markdown.

    python trees.py DLNODE DIRECTORY [--models NAME,...] [--seed N] [--sets REGEXP]

DIRECTORY has NAME.csv.gz for each of sets.BESIDE_TREES, with a header. A random fifth of each table is the test set.
The error is the log loss, or the RMSE of a regression. All programs have one thread, and dlnode's time is that of its
whole commands. The models are lightgbm, catboost, dlnode, estimator (dlnode.sklearn), and the first job without one of
its parts: no-embedding, no-average and no-robust. The last lines divide the figures of the first model by those of each
other.

Needs catboost, lightgbm, pandas and scikit-learn. The estimator needs the package dlnode, and runs its own program.
"""
import argparse
import io
import os
import pathlib
import re
import subprocess
import tempfile

import numpy as np
import pandas as pd
import sets
from catboost import CatBoostClassifier, CatBoostRegressor
from lightgbm import LGBMClassifier, LGBMRegressor
from sklearn.metrics import log_loss, root_mean_squared_error

# What each variant of the first job replaces in it.
EDITS: dict[str, dict[str, str]] = {
    "dlnode": {},
    "no-embedding": {r"numeric_embedding: .*(name: \w+)": r"activation: {kind: linear, \1", r".*\[frequency.*\n": ""},
    "no-average": {"use_ema: true": "use_ema: false"},
    "no-robust": {"normalize: asinh": "normalize: standard"},
}


def first_job(args: argparse.Namespace, model: str, train: pd.DataFrame, test: pd.DataFrame, task: str) -> np.ndarray:
    """Returns the predicted values, or the probabilities of class 1."""
    with tempfile.TemporaryDirectory() as name:
        work = pathlib.Path(name)

        def run(*words: str) -> bytes:
            environment = os.environ | {"DLNODE_DATA": "cache", "GOMAXPROCS": "1"}
            command = [args.dlnode, *words]
            return subprocess.run(command, cwd=work, env=environment, check=True, capture_output=True).stdout

        (work / "table").mkdir()
        train.to_csv(work / "table/train.csv", index=False)
        # With a test file, the job holds out no second test set. Its targets are made up.
        test[:50].assign(target=train.target[:50].to_numpy()).to_csv(work / "table/test.csv", index=False)
        test.drop(columns="target").to_csv(work / "new.csv", index=False)
        job = run("init", "table", "--target", "target", "--task", task, "--output", "-").decode()
        for pattern, replacement in EDITS[model].items():
            job = re.sub(pattern, replacement, job)
        (work / "job.yaml").write_text(f"{job}seed: {args.seed}\n")
        run("train", "job.yaml", "--threads", "1", "--http", "off")
        out = pd.read_csv(io.BytesIO(run("predict", "runs/table", "new.csv", "--csv", "--threads", "1")))
    return out["predicted_target" if task == "regression" else "probability_1"].to_numpy()


def trees(model: str, train: pd.DataFrame, test: pd.DataFrame, task: str) -> np.ndarray:
    """Is like first_job for a peer."""
    x, x_test = train.drop(columns="target"), test.drop(columns="target")
    texts = list(x.select_dtypes(exclude="number"))
    if model == "lightgbm":
        x, x_test = (table.astype(dict.fromkeys(texts, "category")) for table in (x, x_test))
        peer = (LGBMRegressor if task == "regression" else LGBMClassifier)(n_jobs=1, verbose=-1)
    else:
        x, x_test = (table.fillna(dict.fromkeys(texts, "")) for table in (x, x_test))
        kind = CatBoostRegressor if task == "regression" else CatBoostClassifier
        peer = kind(thread_count=1, verbose=0, cat_features=texts, allow_writing_files=False)
    peer.fit(x, train.target)
    return np.asarray(peer.predict(x_test) if task == "regression" else peer.predict_proba(x_test)[:, 1])


def estimator(seed: int, train: pd.DataFrame, test: pd.DataFrame, task: str) -> np.ndarray:
    """Is like first_job for dlnode.sklearn."""
    from dlnode.sklearn import Classifier, Regressor

    x, x_test = train.drop(columns="target"), test.drop(columns="target")
    if task == "regression":
        return np.asarray(Regressor(n_jobs=1, random_state=seed).fit(x, train.target).predict(x_test))
    return np.asarray(Classifier(n_jobs=1, random_state=seed).fit(x, train.target).predict_proba(x_test)[:, 1])


def measure(args: argparse.Namespace, table: sets.Table, model: str) -> tuple[float, float]:
    """Returns the test error of a model, and its CPU seconds."""
    rows = pd.read_csv(args.directory / f"{table.name}.csv.gz").sample(frac=1, random_state=0)
    target = rows.pop(table.target).to_numpy()
    rows["target"] = target if table.task == "regression" else pd.factorize(target, sort=True)[0]
    train, test = rows[len(rows) // 5:], rows[:len(rows) // 5]
    before = sum(os.times()[:4])
    if model in EDITS:
        predicted = first_job(args, model, train, test, table.task)
    elif model == "estimator":
        predicted = estimator(args.seed, train, test, table.task)
    else:
        predicted = trees(model, train, test, table.task)
    seconds = sum(os.times()[:4]) - before
    error = root_mean_squared_error if table.task == "regression" else log_loss
    return float(error(test.target, predicted)), seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in ("dlnode", "directory"):
        parser.add_argument(name, type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument("--models", default="dlnode,lightgbm,catboost", type=lambda names: names.split(","))
    parser.add_argument("--seed", type=int, default=1, help="of dlnode's job")
    parser.add_argument("--sets", default="", metavar="REGEXP", help="select tables by name")
    args = parser.parse_args()
    if unknown := set(args.models) - {*EDITS, "estimator", "lightgbm", "catboost"}:
        parser.error(f"unknown models: {', '.join(sorted(unknown))}")
    print(f"| table | {' | '.join(args.models)} |\n|---|{'--:|' * len(args.models)}")
    figures = []
    for table in sets.BESIDE_TREES:
        if re.search(args.sets, table.name):
            figures.append([measure(args, table, model) for model in args.models])
            cells = " | ".join(f"{error:.4g} ({seconds:.1f} s)" for error, seconds in figures[-1])
            print(f"| {table.name} | {cells} |", flush=True)
    ratios = np.array(figures)[:, :1] / np.array(figures)
    for i, model in list(enumerate(args.models))[1:]:
        error, seconds = np.exp(np.log(ratios[:, i]).mean(axis=0))
        print(f"\nOver {model}: error {error:.3f}, median {np.median(ratios[:, i, 0]):.3f}, CPU time {seconds:.2f}")


if __name__ == "__main__":
    main()
