"""Compares the CPU time of `dlnode init` on a Parquet file of distinct floats with that of reading it with pyarrow.

    python floats.py [--rows N] [--repeats N] DLNODE

The file has 28 normally distributed features and a binary target, and pyarrow's default settings. The programs take
turns on one thread, each in a new process, and dlnode with an empty cache. pyarrow's time is that of read_table alone,
without imports. It reads the file twice: the second reading reuses the memory of the first, and so has no page faults.
All times are medians of user plus system time. Needs numpy and pyarrow.
"""
import argparse
import os
import pathlib
import shutil
import statistics
import sys
import tempfile

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
from program import resolved, run

FEATURES = 28
FILE = "floats.parquet"

READ_TWICE = """
import sys, time, pyarrow, pyarrow.dataset, pyarrow.parquet
pyarrow.set_cpu_count(1)
pyarrow.set_io_thread_count(1)
pyarrow.parquet.read_table(sys.argv[1], columns=["y"], use_threads=False)  # loads the remaining code
for _ in range(2):
    began = time.process_time()
    table = pyarrow.parquet.read_table(sys.argv[1], use_threads=False)
    print(time.process_time() - began)
    del table
"""


def write(path: pathlib.Path, rows: int, dtype: str) -> None:
    x = np.random.default_rng(1).normal(size=(FEATURES, rows)).astype(dtype)
    columns = {f"x{i}": values for i, values in enumerate(x)}
    columns["y"] = (x[0] + x[1] * x[2] > 0).astype("int64")
    pq.write_table(pa.table(columns), path)


def measure(dlnode: pathlib.Path, work: pathlib.Path) -> tuple[float, ...]:
    """Returns the CPU seconds of dlnode, and of pyarrow's first and second reading."""
    _, seconds = run([dlnode, "init", FILE, "--target", "y", "--output", "-"], work)
    shutil.rmtree(work / "cache")
    readings, _ = run([sys.executable, "-c", READ_TWICE, FILE], work)
    return seconds, *map(float, readings.split())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rows", type=int, default=500_000)
    parser.add_argument("--repeats", type=int, default=5)
    parser.add_argument("dlnode", type=resolved)
    args = parser.parse_args()
    os.environ["GOMAXPROCS"] = "1"
    print("| type | `init` | pyarrow | ratio | pyarrow, again | ratio |\n|---|--:|--:|--:|--:|--:|")
    for dtype in "float64", "float32":
        with tempfile.TemporaryDirectory() as name:
            work = pathlib.Path(name)
            write(work / FILE, args.rows, dtype)
            times = [measure(args.dlnode, work) for _ in range(args.repeats)]
        init, first, second = map(statistics.median, zip(*times))
        print(f"| {dtype} | {init:.2f} s | {first:.3f} s | {init / first:.1f} | {second:.3f} s | {init / second:.1f} |")


if __name__ == "__main__":
    main()
