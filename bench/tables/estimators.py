"""estimators.py TABLE.csv TARGET: times dlnode.sklearn.Classifier beside LGBMClassifier, each with its defaults.

Both get the same pandas frame, whose strings are categories as LightGBM requires, and one thread. They take turns, and
the figures are the medians of the turns' times, and of their ratios. The models that predict are fitted to the whole
table, and the million rows are drawn from it. dlnode must be installed, or be on PATH and PYTHONPATH.
"""

import os
import sys
import time
from collections.abc import Callable
from typing import Any

import numpy as np
import pandas as pd
import psutil
from dlnode.sklearn import Classifier
from lightgbm import LGBMClassifier


def clocks() -> tuple[float, float]:
    """Return the elapsed time and the CPU time, with that of finished and running children, in seconds."""
    running = sum(sum(child.cpu_times()[:2]) for child in psutil.Process().children())
    return time.perf_counter(), time.process_time() + sum(os.times()[2:4]) + running


def compare(name: str, models: list[Any], work: Callable[[Any], object], turns: int = 3, calls: int = 1) -> None:
    times = np.zeros((len(models), turns, 2))
    for turn in range(turns):
        for k, model in enumerate(models):
            start = clocks()
            for _ in range(calls):
                work(model)
            times[k, turn] = 1000 * np.subtract(clocks(), start) / calls
    medians = np.median([*times, times[0] / times[1]], axis=1)
    for clock, (ours, theirs, ratio) in zip(("elapsed", "CPU"), medians.T):
        print(f"{name}, {clock}: dlnode {ours:.2f} ms, LightGBM {theirs:.2f} ms, ratio {ratio:.2f}", flush=True)


def main() -> None:
    x = pd.read_csv(sys.argv[1])
    y = x.pop(sys.argv[2])
    x = x.astype(dict.fromkeys(x.select_dtypes(exclude="number"), "category"))
    one, million = x[:1], x.sample(1_000_000, replace=True, random_state=0)
    models = [Classifier(n_jobs=1), LGBMClassifier(n_jobs=1, verbose=-1)]
    compare("fit on 500 rows", models, lambda model: model.fit(x[:500], y[:500]))
    compare(f"fit on {len(x)} rows", models, lambda model: model.fit(x, y), turns=1)
    compare("first prediction", models, lambda model: model.predict_proba(one), turns=1)
    compare("one row", models, lambda model: model.predict_proba(one), turns=7, calls=100)
    compare("a million rows", models, lambda model: model.predict_proba(million))


if __name__ == "__main__":
    main()
