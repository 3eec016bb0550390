"""Runs the programs that the scripts of this folder compare."""
import json
import os
import pathlib
import subprocess
import sys
import tempfile
from collections.abc import Sequence

type Argument = str | pathlib.Path


def run(command: Sequence[Argument], work: pathlib.Path) -> tuple[str, float]:
    """Returns the output of a command in a directory, and its CPU seconds. dlnode's cache is in that directory."""
    before = os.times()
    environment = os.environ | {"DLNODE_DATA": str(work / "cache")}
    done = subprocess.run(command, cwd=work, env=environment, capture_output=True, text=True)
    if done.returncode != 0:
        sys.exit(f"{' '.join(map(str, command))}: {done.stderr}")
    return done.stdout, sum(os.times()[2:4]) - sum(before[2:4])


def first_job(dlnode: pathlib.Path, train: Sequence[Argument], test: pathlib.Path) -> tuple[list[float], float]:
    """Runs `dlnode train` with an empty cache. Returns its predictions for a table, and the command's CPU seconds."""
    with tempfile.TemporaryDirectory() as name:
        work = pathlib.Path(name)
        _, seconds = run([dlnode, "train", *train, "--threads", "1", "--dir", "run"], work)
        lines, _ = run([dlnode, "predict", "--json", "--threads", "1", "run", test], work)
    return [json.loads(line)["output"][0] for line in lines.splitlines()], seconds


def resolved(path: str) -> pathlib.Path:
    return pathlib.Path(path).resolve()
