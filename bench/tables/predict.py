"""Measures `dlnode predict` on a folder of Parquet files, beside LightGBM with pyarrow and an older dlnode.

    python predict.py [--old DLNODE] [--run RUN] [--repeats N] DLNODE FOLDER TARGET KEEP

KEEP names columns, separated by commas. Without --run, the oldest dlnode first trains its own job. LightGBM has its
default 100 trees of 31 leaves, from every tenth row, with strings as categories. It streams batches as dlnode does, and
writes the kept columns and one probability. Times are the least CPU seconds of whole processes on one thread. The
script also predicts ten links to each file, and joins the result to the input in DuckDB. Needs GNU time, duckdb,
lightgbm, numpy and pyarrow.
"""
import argparse
import os
import pathlib
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from typing import NamedTuple

import duckdb
import predict_lightgbm
from program import Argument, resolved, run


class Cost(NamedTuple):
    cpu_seconds: float
    seconds: float
    megabytes: float


def measure(command: Sequence[Argument], work: pathlib.Path) -> Cost:
    """Runs a command under GNU time, since the peak memory of a direct child would include that of this process."""
    environment = os.environ | {"OMP_NUM_THREADS": "1", "OPENBLAS_NUM_THREADS": "1"}
    with open(work / "stdout", "w") as out:
        timed = ["time", "-f", "%U %S %e %M", *command]
        done = subprocess.run(timed, cwd=work, env=environment, stdout=out, stderr=subprocess.PIPE, text=True)
    if done.returncode != 0:
        sys.exit(done.stderr)
    user, system, seconds, kilobytes = map(float, done.stderr.splitlines()[-1].split())
    return Cost(user + system, seconds, kilobytes * 1024 / 1e6)


def tenfold(folder: pathlib.Path, links: pathlib.Path) -> pathlib.Path:
    links.mkdir()
    for part in folder.glob("*.parquet"):
        for copy in range(10):
            (links / f"{copy}-{part.name}").symlink_to(part)
    return links


def check_join(scores: pathlib.Path, folder: pathlib.Path, keep: list[str]) -> int:
    """Returns the number of rows, and exits unless each has a score with its kept values."""
    table = f"read_parquet('{folder}/*.parquet', filename = true, file_row_number = true)"
    same = " and ".join(f's."{name}" is not distinct from t."{name}"' for name in keep)
    joined = f"'{scores}' s join {table} t on s.file = t.filename and s.sample = t.file_row_number and {same}"
    counts = [int(duckdb.sql(f"select count(*) from {x}").fetchall()[0][0]) for x in (table, f"'{scores}'", joined)]
    if len(set(counts)) > 1:
        sys.exit(f"the input, the scores and their join have {counts} rows")
    return counts[0]


def compare(args: argparse.Namespace, work: pathlib.Path) -> None:
    if not args.run:
        run([args.old or args.dlnode, "train", args.folder, "--target", args.target, "--dir", "run"], work)
    predict_lightgbm.train(args.folder, args.target, work)
    predict = ["predict", args.run or "run", "--keep", args.keep]
    alone = [*predict, "--threads", "1"]
    commands = {
        "dlnode, Parquet": [args.dlnode, *alone, args.folder, "--output", "scores.parquet"],
        "dlnode, CSV": [args.dlnode, *alone, args.folder, "--output", "scores.csv"],
        "dlnode, Parquet, all cores": [args.dlnode, *predict, args.folder, "--output", "cores.parquet"],
        "LightGBM with pyarrow, Parquet": [sys.executable, predict_lightgbm.__file__, args.folder, args.keep],
    }
    if args.old:
        commands["the older dlnode, CSV"] = [args.old, *alone, args.folder, "--csv"]
    rounds = [{name: measure(command, work) for name, command in commands.items()} for _ in range(args.repeats)]
    costs = {name: min(one[name] for one in rounds) for name in commands}
    larger = [args.dlnode, *alone, tenfold(args.folder, work / "links"), "--output", "larger.parquet"]
    costs["dlnode, Parquet, ten times the rows"] = measure(larger, work)
    print("| program | CPU seconds | ratio | seconds | peak MB |\n|---|--:|--:|--:|--:|")
    for name, cost in costs.items():
        ratio = cost.cpu_seconds / costs["dlnode, Parquet"].cpu_seconds
        print(f"| {name} | {cost.cpu_seconds:.2f} | {ratio:.2f} | {cost.seconds:.2f} | {cost.megabytes:.0f} |")
    print(f"DuckDB joins all {check_join(work / 'scores.parquet', args.folder, args.keep.split(',')):,} rows")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--old", type=resolved)
    parser.add_argument("--run", type=resolved)
    parser.add_argument("--repeats", type=int, default=3)
    parser.add_argument("dlnode", type=resolved)
    parser.add_argument("folder", type=resolved)
    parser.add_argument("target")
    parser.add_argument("keep")
    with tempfile.TemporaryDirectory() as work:
        compare(parser.parse_args(), pathlib.Path(work))


if __name__ == "__main__":
    main()
