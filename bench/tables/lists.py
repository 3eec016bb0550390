"""Compares three ways to read the genres of anime, and prints the error on titles that training has not seen.

    python lists.py DLNODE RATINGS [--seeds N]

RATINGS is a Parquet file with the columns user_id, anime_id, genres (a list of strings), type, episodes and rating.
Each seed holds out another fifth of the titles. The model is dlnode's first job for the other ratings, with the genres
as a list, left out, or joined into one string that is hashed whole. anime_id splits off the validation set, and is no
feature, since it says nothing about a new title.

Needs numpy, pandas and pyarrow.
"""
import argparse
import json
import pathlib
import re
import statistics
import tempfile
from collections.abc import Callable

import numpy as np
import pandas as pd
from program import resolved, run

FORMS: dict[str, Callable[[pd.DataFrame], pd.DataFrame]] = {
    "ignored": lambda rows: rows.drop(columns="genres"),
    "hashed whole": lambda rows: rows.assign(genres=rows["genres"].map("|".join, na_action="ignore")),
    "list of IDs": lambda rows: rows,
}


def first_job(dlnode: pathlib.Path, has_genres: bool, work: pathlib.Path) -> str:
    """Returns the first job for train.parquet, changed to validate on whole titles."""
    ids = "user_id,anime_id" + ",genres" * has_genres
    options = ["--target", "rating", "--task", "regression", "--ids", ids, "-o", "-"]
    text, _ = run([dlnode, "init", "train.parquet", *options], work)
    text, found = re.subn(r"(?m)^(    ids: \[user_id), anime_id", r"    split_by_group: anime_id\n\1", text)
    assert found == 1, text
    return re.sub(r"(?m)^    test_split: .*$", "    test_split: 0", text)


def rmse(dlnode: pathlib.Path, train: pd.DataFrame, test: pd.DataFrame) -> float:
    with tempfile.TemporaryDirectory() as name:
        work = pathlib.Path(name)
        train.to_parquet(work / "train.parquet", index=False)
        test.to_parquet(work / "test.parquet", index=False)
        (work / "job.yaml").write_text(first_job(dlnode, "genres" in train, work))
        run([dlnode, "run", "job.yaml", "--threads", "1", "--dir", "run"], work)
        lines, _ = run([dlnode, "predict", "--json", "--threads", "1", "run", "test.parquet"], work)
    predictions = np.array([json.loads(line)["output"][0] for line in lines.splitlines()])
    return float(np.sqrt(np.mean((predictions - test["rating"].to_numpy()) ** 2)))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dlnode", type=resolved)
    parser.add_argument("ratings", type=resolved)
    parser.add_argument("--seeds", type=int, default=3)
    args = parser.parse_args()
    rows = pd.read_parquet(args.ratings)
    titles = np.sort(rows["anime_id"].unique())
    held_out = [np.random.default_rng(seed).permutation(titles)[:len(titles) // 5] for seed in range(args.seeds)]
    splits = [rows["anime_id"].isin(some) for some in held_out]
    print("| genres | RMSE of each split | mean |\n|---|---|--:|")
    for name, form in FORMS.items():
        table = form(rows)
        errors = [rmse(args.dlnode, table[~is_test], table[is_test]) for is_test in splits]
        print(f"| {name} | {', '.join(f'{e:.3f}' for e in errors)} | {statistics.mean(errors):.3f} |", flush=True)


if __name__ == "__main__":
    main()
