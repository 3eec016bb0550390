"""Compares the CPU time and the AUC of `dlnode train` and Vowpal Wabbit on a click log, and prints them in Markdown.

    python clicks.py train 4 1000000
    python clicks.py test 1 100000 1000
    python wabbit.py DLNODE train test OUT

dlnode's time is that of the whole command with an empty cache: reading the Parquet parts, writing the job, training,
and scoring its own test split. Vowpal Wabbit's is that of one pass over its own text format, which has the standardized
logarithms of the counts. OUT keeps these text files, and writing them is not timed. Both programs have one thread.

Needs numpy, pyarrow, scikit-learn and vowpalwabbit.
"""
import argparse
import pathlib
import sys
from collections.abc import Sequence

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq
from program import first_job, resolved, run
from sklearn.metrics import roc_auc_score

TARGET = "clicked"
COUNTS = [f"I{i + 1}" for i in range(13)]
IDS = [f"C{i + 1}" for i in range(26)]
WABBIT = [sys.executable, "-m", "vowpalwabbit", "--quiet"]
SETTINGS = ["-b", "24", "--loss_function", "logistic", "-l", "0.5"]

Moments = dict[str, tuple[float, float]]


def parts(folder: pathlib.Path) -> list[pathlib.Path]:
    return sorted(folder.glob("*.parquet"))


def moments_of(part: pathlib.Path) -> Moments:
    """Returns the mean and the standard deviation of the logarithm of each count."""
    table = pq.read_table(part, columns=COUNTS)
    logarithms = {name: np.log1p(table[name].drop_null().to_numpy()) for name in COUNTS}
    return {name: (values.mean(), values.std()) for name, values in logarithms.items()}


def lines_of(rows: pa.RecordBatch, moments: Moments) -> list[str]:
    """Returns rows in the format of Vowpal Wabbit. A missing count is left out."""
    words = [pc.if_else(pc.equal(rows[TARGET], 1), "1 |n", "-1 |n")]
    for name, (mean, deviation) in moments.items():
        logarithm = pc.log1p(rows[name].cast("float64"))
        value = pc.round(pc.divide(pc.subtract(logarithm, mean), deviation), 3).cast("string")
        words.append(pc.binary_join_element_wise(name, value, ":"))
    words.append("|c")
    words += [pc.binary_join_element_wise(name, rows[name], "=") for name in IDS]
    return list(pc.binary_join_element_wise(*words, " ", null_handling="skip").to_pylist())


def convert(folder: pathlib.Path, file: pathlib.Path, moments: Moments) -> None:
    if file.exists():
        return
    unfinished = file.with_suffix(".tmp")
    with unfinished.open("w") as out:
        for part in parts(folder):
            for rows in pq.ParquetFile(part).iter_batches():
                out.write("\n".join(lines_of(rows, moments)) + "\n")
    unfinished.rename(file)


def wabbit(train: pathlib.Path, test: pathlib.Path, out: pathlib.Path) -> tuple[list[float], float]:
    """Returns the predictions of Vowpal Wabbit, and the CPU seconds of its training."""
    out.mkdir(parents=True, exist_ok=True)
    moments = moments_of(parts(train)[0])
    convert(train, out / "train.vw", moments)
    convert(test, out / "test.vw", moments)
    _, seconds = run([*WABBIT, *SETTINGS, "-d", "train.vw", "-f", "model.vw"], out)
    run([*WABBIT, "-t", "-i", "model.vw", "-d", "test.vw", "-p", "predictions.txt"], out)
    return [float(line) for line in (out / "predictions.txt").read_text().splitlines()], seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in ("dlnode", "train", "test", "out"):
        parser.add_argument(name, type=resolved)
    args = parser.parse_args()
    test = parts(args.test)
    if len(test) != 1:
        sys.exit(f"{args.test} has {len(test)} Parquet parts, want one")
    truth = pq.read_table(test[0], columns=[TARGET])[TARGET].to_numpy()

    def report(name: str, predictions: Sequence[float], seconds: float) -> None:
        print(f"| {name} | {roc_auc_score(truth, predictions):.3f} | {seconds:.1f} |", flush=True)

    print("| program | AUC | CPU seconds |\n|---|--:|--:|")
    report("dlnode", *first_job(args.dlnode, [args.train, "--target", TARGET], test[0]))
    report("Vowpal Wabbit", *wabbit(args.train, args.test, args.out))


if __name__ == "__main__":
    main()
