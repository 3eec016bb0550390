"""Reads the checkpoints of a run."""

import hashlib
import json
from collections.abc import Iterator
from pathlib import Path

from dlnode._json import Json

_CHUNK_BYTES = 1 << 20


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


def is_intact(checkpoint: Path) -> bool:
    """Report whether the files in a checkpoint match its manifest, so that the nodes would resume from it."""
    try:
        stored = [file for file in manifest(checkpoint)["files"] if (checkpoint / file["name"]).exists()]
        has_parts = weights(checkpoint).exists() and (checkpoint / "state.safetensors").exists()
        return has_parts and all(sha256(checkpoint / file["name"]) == file["sha256"] for file in stored)
    except (OSError, ValueError, KeyError, TypeError):
        return False


def sha256(path: Path) -> str:
    digest = hashlib.sha256()
    with path.open("rb") as file:
        while chunk := file.read(_CHUNK_BYTES):
            digest.update(chunk)
    return digest.hexdigest()
