"""Trains dlnode's first job and two untuned peers on a log, and prints their scores on later rows in Markdown.

    python logs.py DLNODE PAST FUTURE TARGET

PAST is a folder of Parquet files with a column `date`, and FUTURE is a file. The target is 0 or 1. All programs have
one thread. dlnode's time is that of the whole command with an empty cache. The peers' times include their predictions,
but not the preparation of their input. LightGBM gets the texts as categories, and the day as a number. Vowpal Wabbit
makes one pass in the order of time, and gets the standardized logarithms of the numbers.

Needs lightgbm, pandas, pyarrow, scikit-learn and vowpalwabbit.
"""
import argparse
import pathlib
import sys
import tempfile
import time
from collections.abc import Sequence

import numpy as np
import pandas as pd
from lightgbm import LGBMClassifier
from program import first_job, resolved, run
from sklearn.metrics import log_loss, roc_auc_score

WABBIT = [sys.executable, "-m", "vowpalwabbit", "--quiet", "--link", "logistic"]
SETTINGS = ["-b", "22", "--loss_function", "logistic"]


def lightgbm(features: pd.DataFrame, targets: pd.Series) -> tuple[list[float], float]:
    """Learns the first rows, which have targets. Returns the predictions for the others, and the CPU seconds."""
    table = features.astype({name: "category" for name in features.select_dtypes(exclude="number")})
    table["date"] = table["date"].cat.codes
    began = time.process_time()
    model = LGBMClassifier(n_jobs=1, verbose=-1).fit(table[:len(targets)], targets)
    return list(np.asarray(model.predict_proba(table[len(targets):]))[:, 1]), time.process_time() - began


def wabbit(features: pd.DataFrame, targets: pd.Series) -> tuple[list[float], float]:
    """Like lightgbm. Vowpal Wabbit predicts the rows without a label, and learns nothing from them."""
    known, first_code = len(targets), 0
    words = [pd.Series([*targets.map({0: "-1 |", 1: "1 |"}), *["|"] * (len(features) - known)])]
    for name, column in features.drop(columns="date").items():
        if pd.api.types.is_numeric_dtype(column):
            logarithm = np.log1p(column.clip(lower=0))
            value = (logarithm - logarithm[:known].mean()) / logarithm[:known].std()
            words.append(f"{name}:" + value.fillna(0).round(3).astype(str))
        else:
            codes, values = pd.factorize(column, use_na_sentinel=False)
            words.append(pd.Series(first_code + codes).astype(str))
            first_code += len(values)
    with tempfile.TemporaryDirectory() as folder:
        work = pathlib.Path(folder)
        (work / "log.vw").write_text("\n".join(words[0].str.cat(words[1:], sep=" ")) + "\n")
        _, seconds = run([*WABBIT, *SETTINGS, "-d", "log.vw", "-p", "predictions.txt"], work)
        return [float(line) for line in (work / "predictions.txt").read_text().splitlines()[known:]], seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in ("dlnode", "past", "future"):
        parser.add_argument(name, type=resolved)
    parser.add_argument("target")
    args = parser.parse_args()
    past, future = pd.read_parquet(args.past).sort_values("date", kind="stable"), pd.read_parquet(args.future)
    features, truth = pd.concat([past, future], ignore_index=True).drop(columns=args.target), future[args.target]

    def report(name: str, predictions: Sequence[float], seconds: float) -> None:
        scores = f"{roc_auc_score(truth, predictions):.4f} | {log_loss(truth, predictions):.4f}"
        print(f"| {name} | {scores} | {np.mean(predictions) / truth.mean():.3f} | {seconds:.0f} |", flush=True)

    print("| program | AUC | log loss | mean prediction over true rate | CPU seconds |\n|---|--:|--:|--:|--:|")
    report("dlnode", *first_job(args.dlnode, [args.past, "--target", args.target], args.future))
    report("LightGBM", *lightgbm(features, past[args.target]))
    report("Vowpal Wabbit", *wabbit(features, past[args.target]))


if __name__ == "__main__":
    main()
