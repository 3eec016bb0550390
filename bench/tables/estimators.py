"""estimators.py TABLE.csv TARGET: times dlnode.sklearn.Classifier beside LGBMClassifier, each with its defaults.

Both get the same pandas frame, whose strings are categories as LightGBM requires, and one thread. They take turns, and
the figures are the medians of the elapsed times, and of their ratios. The models that predict are fitted to the whole
table, and the million rows are drawn from it. dlnode must be installed, or be on PATH and PYTHONPATH.
"""

import sys
import time
from collections.abc import Callable
from statistics import median
from typing import Any

import pandas as pd
from dlnode.sklearn import Classifier
from lightgbm import LGBMClassifier


def compare(name: str, models: list[Any], turns: int, work: Callable[[Any], object]) -> None:
    ours: list[float] = []
    theirs: list[float] = []
    for _ in range(turns):
        for model, times in zip(models, (ours, theirs)):
            start = time.perf_counter()
            work(model)
            times.append(1000 * (time.perf_counter() - start))
    ratio = median(a / b for a, b in zip(ours, theirs))
    print(f"{name}: dlnode {median(ours):.2f} ms, LightGBM {median(theirs):.2f} ms, ratio {ratio:.2f}", flush=True)


def main() -> None:
    x = pd.read_csv(sys.argv[1])
    y = x.pop(sys.argv[2])
    x = x.astype(dict.fromkeys(x.select_dtypes(exclude="number"), "category"))
    one, million = x[:1], x.sample(1_000_000, replace=True, random_state=0)
    models = [Classifier(n_jobs=1), LGBMClassifier(n_jobs=1, verbose=-1)]
    compare("fit on 500 rows", models, 3, lambda model: model.fit(x[:500], y[:500]))
    compare(f"fit on {len(x)} rows", models, 1, lambda model: model.fit(x, y))
    compare("first prediction", models, 1, lambda model: model.predict_proba(one))
    compare("one row", models, 301, lambda model: model.predict_proba(one))
    compare("a million rows", models, 3, lambda model: model.predict_proba(million))


if __name__ == "__main__":
    main()
