"""Writes the job that `dlnode.keras.fit` makes of a network, for the scale model.

    keras_job.py NET DIRECTORY

NET is one of keras_fit.py. The job is DIRECTORY/job.yaml, and has absolute paths of its data and its initial weights.
"""

from __future__ import annotations

import importlib
import re
import sys
from pathlib import Path

from keras_fit import BATCH, program

STEPS = 4


def main() -> None:
    net, directory = sys.argv[1], Path(sys.argv[2]).resolve()
    importlib.import_module("keras").utils.set_random_seed(1)
    model, x, y, _ = program(net, STEPS)
    importlib.import_module("dlnode.keras").fit(model, x, y, BATCH, verbose=0, dir=directory)
    text = (directory / "fit-1/job.yaml").read_text()
    text = text.replace('"../', f'"{directory}/')
    text = re.sub(r'"from": "', f'"from": "{directory}/fit-1/', text)
    (directory / "job.yaml").write_text(text)


if __name__ == "__main__":
    main()
