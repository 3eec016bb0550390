"""Times `fit` on a network of networks.py, whose step dlnode has to trace.

    fit.py MODULE NETWORK [--steps N]

MODULE is keras or dlnode.keras, and KERAS_BACKEND selects the backend. A step is timed from the end of the second epoch
to that of the fifth, since dlnode's nodes may be ahead of the first callback. The memory is the peak of the process
that trains: Python for Keras, and the node for dlnode.
"""

import argparse
import importlib
import re
import time
from pathlib import Path
from typing import Any

import keras
import numpy as np
from networks import BATCH_SIZE, NETWORKS

EPOCHS = 5


def peak_megabytes(of_child: bool) -> float:
    """Return the peak memory of this process, or the largest one of its running children."""
    children = [pid for tasks in Path("/proc/self/task").glob("*/children") for pid in tasks.read_text().split()]
    statuses = (Path("/proc", pid, "status").read_text() for pid in (children if of_child else ["self"]))
    return max((int(size) for status in statuses for size in re.findall(r"VmHWM:\s*(\d+)", status)), default=0) / 1000


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("module", choices=["keras", "dlnode.keras"])
    parser.add_argument("network", choices=NETWORKS)
    parser.add_argument("--steps", type=int, default=4, help="of an epoch")
    arguments = parser.parse_args()
    is_dlnode, steps = arguments.module != "keras", arguments.steps
    fit = importlib.import_module(arguments.module).fit if is_dlnode else keras.Model.fit
    keras.utils.set_random_seed(1)
    model, x, y = NETWORKS[arguments.network]()
    ends: list[float] = []
    peaks: list[float] = []

    def note(epoch: int, logs: Any) -> None:
        ends.append(time.perf_counter())
        peaks.append(peak_megabytes(is_dlnode))

    clock, start = keras.callbacks.LambdaCallback(on_epoch_end=note), time.perf_counter()
    x, y = np.concatenate([x] * steps), np.concatenate([y] * steps)
    fit(model, x, y, batch_size=BATCH_SIZE, epochs=EPOCHS, verbose=0, callbacks=[clock])
    whole, step = time.perf_counter() - start, (ends[-1] - ends[1]) / ((EPOCHS - 2) * steps)
    who = f"{arguments.network}, {arguments.module} with {keras.backend.backend()}"
    print(f"{who}: a step {1000 * step:.1f} ms, {EPOCHS * steps} steps in {whole:.1f} s, {max(peaks):.0f} MB")


if __name__ == "__main__":
    main()
