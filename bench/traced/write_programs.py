"""Traces the networks of networks.py, for the benchmarks of traced programs.

    KERAS_BACKEND=jax|tensorflow python write_programs.py DIRECTORY [NETWORK...]

writes these files to DIRECTORY/NETWORK-BACKEND:

    program.json        the train step for one batch size, and the test step if the network has one
    state.safetensors   the initial state
    batch.safetensors   the tensors of one batch, named "batch/0", "batch/1", ... in the order of the step's inputs
"""

import sys
import time
from pathlib import Path

import keras
from dlnode._run._tensors import save_arrays
from dlnode.keras._traced import _capture
from dlnode.keras._traced._stored import initial_arrays
from networks import BATCH_SIZE, NETWORKS


def write(name: str, directory: Path) -> None:
    keras.utils.set_random_seed(1)
    model, x, y = NETWORKS[name]()
    batch = x, y, None
    start = time.process_time()
    captured = _capture.capture(model, batch, [BATCH_SIZE], [BATCH_SIZE] if model.loss else [])
    seconds = time.process_time() - start

    directory.mkdir(parents=True, exist_ok=True)
    (directory / "program.json").write_bytes(captured.file)
    save_arrays(directory / "state.safetensors", initial_arrays(captured.state))
    tensors = {f"batch/{i}": tensor for i, tensor in enumerate(captured.tensors(batch))}
    save_arrays(directory / "batch.safetensors", tensors)
    print(f"{directory}: {len(captured.file):,} bytes, traced in {seconds:.1f} s of CPU time", flush=True)


def main() -> None:
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    for name in sys.argv[2:] or NETWORKS:
        write(name, Path(sys.argv[1], f"{name}-{keras.backend.backend()}"))


if __name__ == "__main__":
    main()
