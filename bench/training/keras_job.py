"""Writes the job that `dlnode.keras.fit` makes of a network, for `go run . cores` and `go run . cluster`.

    keras_job.py NET DIRECTORY

NET is as in keras_program.py. The job is DIRECTORY/job.yaml, with absolute paths of its data and its initial weights.
"""

import re
import sys
from pathlib import Path

import dlnode.keras
import keras
import numpy as np
from keras_fit import BATCH
from keras_program import network

STEPS = 4


def main() -> None:
    net, directory = sys.argv[1], Path(sys.argv[2]).resolve()
    keras.utils.set_random_seed(1)
    model, x, y = network(net)
    x, y = np.concatenate([x] * STEPS), np.concatenate([y] * STEPS)
    dlnode.keras.fit(model, x, y, BATCH, verbose=0, dir=directory)
    text = (directory / "fit-1/job.yaml").read_text()
    text = text.replace('"../', f'"{directory}/').replace('"epoch_states": true', '"epoch_states": false')
    text = re.sub(r'"from": "', f'"from": "{directory}/fit-1/', text)
    (directory / "job.yaml").write_text(text)


if __name__ == "__main__":
    main()
