"""Measures what `dlnode.keras.fit` needs before its first step.

    start.py NETWORK [--batch N]

KERAS_BACKEND selects the backend. The time runs from the call to the beginning of that step. The memory is Python's
peak in a fit of one batch, less the data.
"""

import argparse
import json
import resource
import tempfile
import time
from collections.abc import Callable
from datetime import datetime
from pathlib import Path

import dlnode.keras
import keras
import networks
import numpy as np

NETWORKS: dict[str, Callable[[], networks.Network]] = networks.NETWORKS | {
    "unet128_dice": lambda: networks.unet_dice(size=128),
    "deep_vit": lambda: networks.vit(blocks=24),
    "mobilenet": lambda: networks.application(keras.applications.MobileNetV2),
    "efficientnet": lambda: networks.application(keras.applications.EfficientNetB0),
}


def first_step_time(journal: Path) -> float:
    """Return the Unix time at which the first step of a run began."""
    step = next(entry for entry in map(json.loads, journal.read_text().splitlines()) if entry["t"] == "step")
    return float(datetime.fromisoformat(step["time"]).timestamp() - step["ms"] / 1000)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("network", choices=NETWORKS)
    parser.add_argument("--batch", type=int, default=networks.BATCH_SIZE)
    arguments = parser.parse_args()
    keras.utils.set_random_seed(1)
    model, x, y = NETWORKS[arguments.network]()
    samples = np.arange(arguments.batch) % len(x)
    x, y = x[samples], y[samples]
    with tempfile.TemporaryDirectory() as directory:
        start = time.time()
        dlnode.keras.fit(model, x, y, batch_size=arguments.batch, verbose=0, dir=directory)
        seconds = first_step_time(Path(directory, "fit-1/journal.jsonl")) - start
    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024 - x.nbytes - y.nbytes
    who = f"{arguments.network} with {keras.backend.backend()}, a batch of {arguments.batch}"
    print(f"{who}: {seconds:.1f} s, {peak / 1e6:.0f} MB")


if __name__ == "__main__":
    main()
