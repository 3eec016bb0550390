"""Reads the checkpoints of a run."""

import hashlib
import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from dlnode._json import Json


def within_run(reported: str) -> Path:
    """Return the part of a reported path that lies within the run. JSON spoils the rest if that is not UTF-8."""
    parts = Path(reported).parts
    return Path(*parts[max(index for index, part in enumerate(parts) if part == "checkpoints") :])


def weights(checkpoint: Path) -> Path:
    """Return the file of a checkpoint that has its weights, or at least the trained ones."""
    whole = checkpoint / "model.safetensors"
    return whole if whole.exists() else checkpoint / "trained.safetensors"


def manifest(checkpoint: Path) -> Json:
    return dict(json.loads((checkpoint / "manifest.json").read_bytes()))


def meta(checkpoint: Path) -> Json:
    """Return the state of a checkpoint without its tensors."""
    return dict(json.loads((checkpoint / "meta.json").read_bytes()))


def model_sha256(checkpoint: Path) -> str:
    return next(str(file["sha256"]) for file in manifest(checkpoint)["files"] if file["name"] == "model.safetensors")


def newest_first(run: Path) -> Iterator[tuple[Path, Json]]:
    """Yield each checkpoint of a run with its `meta`. It leaves out those that are being pruned, or are unreadable."""
    for path in sorted(run.glob("checkpoints/*/[0-9]*/meta.json"), key=lambda path: path.parent.name, reverse=True):
        try:
            yield path.parent, meta(path.parent)
        except (FileNotFoundError, ValueError):
            continue


def is_intact(checkpoint: Path, is_verified: Callable[[Path], bool] = lambda _: False) -> bool:
    """Report whether the files in a checkpoint match its manifest, so that the nodes would resume from it.

    `is_verified` may vouch for a file by a faster check.
    """
    try:
        sums = {checkpoint / file["name"]: file["sha256"] for file in manifest(checkpoint)["files"]}
        has_parts = weights(checkpoint).exists() and (checkpoint / "state.safetensors").exists()
        unverified = (path for path in sums if path.exists() and not is_verified(path))
        return has_parts and _is_sealed(checkpoint) and all(sha256(path) == sums[path] for path in unverified)
    except (OSError, ValueError, KeyError, TypeError):
        return False


def _is_sealed(checkpoint: Path) -> bool:
    """A manifest has the SHA-256 of its own text, in which zeros stand for that hash."""
    text, seal = (checkpoint / "manifest.json").read_bytes(), str(manifest(checkpoint)["seal"])
    return hashlib.sha256(text.replace(seal.encode(), b"0" * len(seal))).hexdigest() == seal


def sha256(path: Path) -> str:
    return hash_of_file(path, hashlib.sha256)


def hash_of_file(path: Path, new_hash: Callable[[], Any]) -> str:
    with path.open("rb", buffering=0) as file:
        return str(hashlib.file_digest(file, new_hash).hexdigest())
