"""Runs a Keras program, and adds some arguments to its calls of `dlnode.keras.fit`.

    launch.py PACKAGES DLNODE OPTIONS PROGRAM [ARGUMENT...]

PACKAGES is the directory with dlnode's package, DLNODE the program that it starts, and OPTIONS a JSON object.
"""

import functools
import importlib
import json
import runpy
import sys
from pathlib import Path


def main() -> None:
    packages, binary, options, *sys.argv = sys.argv[1:]
    sys.path[:0] = packages, str(Path(sys.argv[0]).parent)
    vars(importlib.import_module("dlnode"))["find_dlnode_bin"] = lambda: binary
    front = importlib.import_module("dlnode.keras")
    vars(front)["fit"] = functools.partial(front.fit, **json.loads(options))
    runpy.run_path(sys.argv[0], run_name="__main__")


if __name__ == "__main__":
    main()
