"""Trains on the flights in three sorted orders, with a full shuffle, shards and windows, and prints the test AUCs.

    python orders.py DLNODE FLIGHTS [--seeds N]

FLIGHTS is the folder with train.csv and test.csv that scores.py writes. The training rows are sorted and written as
Parquet, in row groups of 2,000 rows. The job is dlnode's first job for the table, with one epoch and 32 microbatches
of 16 rows. It reads the table in place. A window is one row group, which is a quarter of a shard.

Needs pandas, pyarrow and scikit-learn.
"""
import argparse
import json
import pathlib
import re
import statistics
import tempfile

import pandas as pd
from program import resolved, run
from sklearn.metrics import roc_auc_score

TARGET, GROUP_ROWS = "late", 2000
SORTED_BY = {"date": ["day_id", "sched_dep_time"], "an ID": ["flight_id"], "the target": [TARGET, "day_id"]}
ORDERS = {
    "full shuffle": "shuffle: global",
    "shards": "shuffle: shards",
    "windows": f"shuffle: shards\nshuffle_window: {GROUP_ROWS}",
}


def job_for(dlnode: pathlib.Path, table: pathlib.Path, work: pathlib.Path) -> str:
    """Returns the first job for a table, changed to one epoch over table.parquet, and without an order or a seed."""
    text, _ = run([dlnode, "init", table, "--target", TARGET, "--task", "classification", "-o", "-"], work)
    text = re.sub(r"(?m)^    path: .*$", "    path: table.parquet\n    in_place: true", text)
    text = re.sub(r"(?m)^    test_split: .*$", "    test_split: 0", text)
    text = re.sub(r"(?m)^(batch|epochs|steps_per_epoch|validation|early_stopping|shuffle|seed): .*$", "", text)
    return text + "batch: {global: 512, microbatch: 16}\nepochs: 1\nvalidation: none\n"


def auc(dlnode: pathlib.Path, job: str, test: pathlib.Path, work: pathlib.Path) -> float:
    with tempfile.TemporaryDirectory(dir=work) as directory:
        (work / "job.yaml").write_text(job)
        run([dlnode, "run", "job.yaml", "--threads", "1", "--dir", directory], work)
        lines, _ = run([dlnode, "predict", "--json", "--threads", "1", directory, test], work)
    predictions = [json.loads(line)["output"][0] for line in lines.splitlines()]
    return float(roc_auc_score(pd.read_csv(test)[TARGET], predictions))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dlnode", type=resolved)
    parser.add_argument("flights", type=resolved)
    parser.add_argument("--seeds", type=int, default=3, help="of which the mean is printed")
    args = parser.parse_args()
    rows = pd.read_csv(args.flights / "train.csv")
    print(f"| sorted by | {' | '.join(ORDERS)} |\n|---|{'--:|' * len(ORDERS)}")
    with tempfile.TemporaryDirectory() as name:
        work = pathlib.Path(name)
        job = job_for(args.dlnode, args.flights / "train.csv", work)
        for title, keys in SORTED_BY.items():
            table = rows.sort_values(keys, kind="stable")
            table.to_parquet(work / "table.parquet", index=False, row_group_size=GROUP_ROWS)
            means = []
            for order in ORDERS.values():
                jobs = [f"{job}{order}\nseed: {seed + 1}\n" for seed in range(args.seeds)]
                means.append(statistics.mean(auc(args.dlnode, text, args.flights / "test.csv", work) for text in jobs))
            print(f"| {title} | {' | '.join(f'{mean:.4f}' for mean in means)} |", flush=True)


if __name__ == "__main__":
    main()
