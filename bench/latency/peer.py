"""Times ONNX Runtime on one thread, with and without the preprocessing of examples/onnx/predict.py.

Arguments: that program, a directory with clicks.onnx, a Parquet table, the number of calls, and the batch sizes.
It prints the first rows of the table, their predictions, and the median nanoseconds for each size, as JSON.
"""
import contextlib
import csv
import functools
import io
import json
import os
import runpy
import statistics
import sys
import time
from collections.abc import Callable
from typing import Any

import onnxruntime
import pyarrow.csv
import pyarrow.dataset


def median_time(call: Callable[[], object], calls: int) -> int:
    times = []
    for _ in range(calls):
        began = time.perf_counter_ns()
        call()
        times.append(time.perf_counter_ns() - began)
    return statistics.median_low(times)


def main() -> None:
    program, directory, table = sys.argv[1:4]
    calls, *sizes = map(int, sys.argv[4:])
    os.chdir(directory)
    pyarrow.csv.write_csv(pyarrow.dataset.dataset(table, partitioning="hive").head(max(sizes)), "new.csv")
    with open("new.csv", newline="", encoding="utf-8") as file:
        rows = list(csv.DictReader(file))
    sys.argv = [program, "clicks.onnx", "new.csv"]
    with contextlib.redirect_stdout(io.StringIO()):
        inputs = runpy.run_path(program)["inputs"]
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = 1
    session = onnxruntime.InferenceSession("clicks.onnx", options)

    def predict(size: int) -> Any:
        return session.run(None, inputs(rows[:size]))[0]

    times = [{
        "Runtime": median_time(functools.partial(session.run, None, inputs(rows[:size])), calls),
        "Program": median_time(functools.partial(predict, size), calls),
    } for size in sizes]
    json.dump({"Rows": rows, "Outputs": predict(len(rows)).tolist(), "Times": times}, sys.stdout)


if __name__ == "__main__":
    main()
