"""Times a step on two local processes of one CPU each, with `keras.distribution` and with dlnode. It needs Linux.

    keras_nodes.py NET STEPS [--kill]

NET is mlp, or a network of keras_fit.py. The times are those of the epochs after the first, with STEPS steps each.
With --kill, one process is killed after the first epoch, and each side says how it has ended.
"""

import argparse
import importlib
import os
import signal
import time
from collections.abc import Callable
from typing import Any

from keras_fit import BATCH, program, spread
from two_processes import kill_a_node, run_ranks

EPOCHS = 4


def train(net: str, steps: int, fit: Callable[..., Any], after_first_epoch: Callable[[], Any]) -> tuple[str, Any]:
    """Return the milliseconds of a step, and the history."""
    keras = importlib.import_module("keras")
    keras.utils.set_random_seed(1)
    model, x, y, _ = program(net, steps)
    ends: list[float] = []

    class Clock(keras.callbacks.Callback):  # type: ignore[name-defined]
        def on_epoch_end(self, epoch: int, logs: Any = None) -> None:
            ends.append(time.perf_counter())
            if not epoch:
                after_first_epoch()

    history = fit(model, x, y, epochs=EPOCHS, verbose=0, shuffle=False, callbacks=[Clock()])
    return spread([1000 * (end - start) / steps for start, end in zip(ends, ends[1:])]), history


def keras_worker(net: str, steps: int, rank: int, address: str, is_killed: bool) -> None:
    os.sched_setaffinity(0, {sorted(os.sched_getaffinity(0))[rank]})
    jax = importlib.import_module("jax")
    jax.config.update("jax_cpu_collectives_implementation", "gloo")
    local = {"cluster_detection_method": "deactivate", "coordinator_bind_address": address}
    jax.distributed.initialize(address, 2, rank, **local)
    keras, tf = importlib.import_module("keras"), importlib.import_module("tensorflow")
    keras.distribution.set_distribution(keras.distribution.DataParallel())

    def fit(model: Any, x: Any, y: Any, **arguments: Any) -> Any:  # several processes need tf.data
        return model.fit(tf.data.Dataset.from_tensor_slices((x, y)).batch(BATCH).cache(), **arguments)

    milliseconds, _ = train(net, steps, fit, lambda: signal.raise_signal(signal.SIGKILL) if is_killed else None)
    if rank == 0:
        print(f"keras.distribution: {milliseconds} ms", flush=True)


def run_dlnode(net: str, steps: int, after_first_epoch: Callable[[], Any]) -> None:
    def fit(model: Any, x: Any, y: Any, **arguments: Any) -> Any:
        flags = ["--threads=1", "--no-standby"]
        return importlib.import_module("dlnode.keras").fit(model, x, y, BATCH, nodes=2, flags=flags, **arguments)

    milliseconds, history = train(net, steps, fit, after_first_epoch)
    print(f"dlnode: {milliseconds} ms, SHA-256 {history.model_sha256}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("net")
    parser.add_argument("steps", type=int)
    parser.add_argument("--kill", action="store_true")
    parser.add_argument("--rank", type=int, help=argparse.SUPPRESS)
    parser.add_argument("--address", help=argparse.SUPPRESS)
    given = parser.parse_args()
    os.environ |= {"KERAS_BACKEND": "jax", "TF_CPP_MIN_LOG_LEVEL": "3"}
    if given.address:
        keras_worker(given.net, given.steps, given.rank, given.address, given.kill and given.rank == 1)
    else:
        run_ranks("keras.distribution")
        run_dlnode(given.net, given.steps, kill_a_node if given.kill else lambda: None)


if __name__ == "__main__":
    main()
