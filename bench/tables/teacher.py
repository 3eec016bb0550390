"""Writes a table of 28 floats, like HIGGS, with a binary target that is hard to learn.

    python teacher.py DIRECTORY PARTS ROWS

The features are normally distributed. A fixed random network with two hidden layers gives the probability of `y`, so
a model keeps improving for millions of rows. Each part has ROWS rows. The script prints the lowest possible log loss.
Needs numpy and pyarrow.
"""
import argparse
import itertools
import pathlib

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

WIDTHS = [28, 96, 48, 1]
LOGIT_DEVIATION = 3


def teacher(x: np.ndarray) -> np.ndarray:
    random = np.random.default_rng(0)
    for inputs, units in itertools.pairwise(WIDTHS):
        x = x @ random.standard_normal((inputs, units), np.float32) / inputs**0.5
        if units > 1:  # the absolute value leaves nothing for a linear model; 0.8 and 0.6 standardize it
            x = (np.abs(x) - 0.8) / 0.6
    return LOGIT_DEVIATION * x[:, 0]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory", type=pathlib.Path)
    parser.add_argument("parts", type=int)
    parser.add_argument("rows", type=int)
    args = parser.parse_args()
    args.directory.mkdir(parents=True, exist_ok=True)
    losses = []
    for part in range(args.parts):
        random = np.random.default_rng(1 + part)
        x = random.standard_normal((WIDTHS[0], args.rows), np.float32)
        logits = teacher(x.T)
        y = random.logistic(size=args.rows) < logits
        losses.append(np.logaddexp(0, np.where(y, -logits, logits)).mean())
        table = pa.table({f"x{i}": values for i, values in enumerate(x)} | {"y": y.astype(np.int8)})
        pq.write_table(table, args.directory / f"part-{part:05d}.parquet", use_dictionary=False)
    print(f"the teacher's log loss is {np.mean(losses):.4f}")


if __name__ == "__main__":
    main()
