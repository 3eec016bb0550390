"""Runs a program, and adds some arguments to its calls of `dlnode.keras.fit` or `dlnode.torch.Cluster`.

    launch.py PACKAGES DLNODE OPTIONS PROGRAM [ARGUMENT...]

PACKAGES is the directory with dlnode's package, DLNODE the program that it starts, and OPTIONS a JSON object.
A program counts as one for PyTorch if its text names `dlnode.torch`.
The variable BENCH_PYTHON_STRETCH slows `time.monotonic` by a factor, as the scale model slows the nodes' clocks.
"""

import functools
import importlib
import json
import os
import runpy
import sys
import time
from pathlib import Path


def slow_clock(stretch: float) -> None:
    true_clock, origin = time.monotonic, time.monotonic()
    vars(time)["monotonic"] = lambda: origin + (true_clock() - origin) / stretch


def main() -> None:
    if stretch := os.environ.get("BENCH_PYTHON_STRETCH"):
        slow_clock(float(stretch))
    packages, binary, options, *sys.argv = sys.argv[1:]
    sys.path[:0] = packages, str(Path(sys.argv[0]).parent)
    vars(importlib.import_module("dlnode"))["find_dlnode_bin"] = lambda: binary
    uses_torch = "dlnode.torch" in Path(sys.argv[0]).read_text()
    module, entry = ("dlnode.torch", "Cluster") if uses_torch else ("dlnode.keras", "fit")
    front = vars(importlib.import_module(module))
    front[entry] = functools.partial(front[entry], **json.loads(options))
    runpy.run_path(sys.argv[0], run_name="__main__")


if __name__ == "__main__":
    main()
