"""What the callbacks of a fit have done beside training. A call that takes the result of that fit does not repeat it.

So the first run of a fit records, once the fit has ended, which callbacks it had and which weights they have saved.
"""

import glob
import hashlib
import os
import re
import shutil
from pathlib import Path
from typing import Any

import keras

from dlnode._fingerprint import digest, files_at, fingerprint, names_in, texts_in
from dlnode._json import Json
from dlnode._messages import say
from dlnode._run import _job_file
from dlnode._run._workspace import Run
from dlnode.keras import _private
from dlnode.keras._callbacks._roles import Callbacks
from dlnode.keras._objects import describe, overrides

_WRITERS = keras.callbacks.CSVLogger, keras.callbacks.ModelCheckpoint, keras.callbacks.TensorBoard
_SAVING = {"dump", "export", "save", "save_model", "save_weights", "savez"}  # as the code of a callback names it
_WEIGHTS = ".h5", ".hdf5", ".keras", ".npy", ".npz", ".pkl", ".safetensors"  # other files, such as logs, may grow
_COPIES = "saved"  # in a run, the files of its callbacks, which a later fit of the script may overwrite
_CLOCK_SECONDS = 2  # by which the times of two file systems may differ

_CHANGED = "its file {} has changed"


class Effects:
    """Create it before any hook is called. `directory` has the runs."""

    def __init__(self, callbacks: Callbacks, directory: Path | None) -> None:
        self.directory = directory
        self.callbacks = [callback for callback in callbacks.all if type(callback) is not keras.callbacks.History]
        prints = [fingerprint(callback if directory else None) for callback in self.callbacks]
        self.states = list(map(digest, prints))
        acting = [pair for pair in zip(self.callbacks, prints) if type(pair[0]) not in _WRITERS]
        self.hashes = {
            "callbacks": digest(*self.states),
            "acting_callbacks": digest(*(whole for _, whole in acting)),
            "code": digest(*((type(c).__qualname__, whole.code) if _is_custom(c) else whole for c, whole in acting)),
        }

    # The end of a fit

    def record(self, first: Run, last: Run) -> None:
        """Describe a fit that has ended in its first run, and mark its last one."""
        if first.given and last.given and self.directory:
            self._describe(first, first.given)
            last.given["has_ended"] = True
            first.save()
            last.save()

    def _describe(self, run: Run, given: Json) -> None:
        """If the result was taken, only the files may have been written again."""
        began = (run.path / _job_file.WEIGHTS).stat().st_mtime - _CLOCK_SECONDS
        written = [self._written(callback, began) for callback in self.callbacks]
        unknown = next(filter(None, map(self._why_unknown, self.callbacks, self.states, written)), "")
        paths = dict.fromkeys(sorted(set().union(*written)), "")
        effects = given.setdefault("effects", self.hashes | {"unknown": unknown, "files": paths})
        for path in filter(os.path.exists, effects["files"]):
            effects["files"][path] = _hash(path)
            if path.endswith(_WEIGHTS):
                _copy(Path(path), _copy_in(run, path))

    def _written(self, callback: Any, began: float) -> set[str]:
        """Return the files at the paths of a callback that are no older than a fit."""
        found: set[str] = set()
        for text in texts_in(callback):
            is_pattern = "{" in text and text.endswith(_WEIGHTS)
            for path in glob.glob(re.sub(r"\{[^}]*\}", "*", glob.escape(text))) if is_pattern else [text]:
                new = (file for file in files_at(path, self.directory) if os.path.getmtime(file) >= began)
                found.update(map(os.path.abspath, new))
        return found

    @staticmethod
    def _why_unknown(callback: Any, state: str, written: set[str]) -> str:
        """Say why the work of a callback may be missing if its hooks are not called, or return an empty text."""
        if _is_custom(callback) and digest(fingerprint(callback)) != state:
            return f"its callback {describe(callback)} keeps results in memory"
        saves = isinstance(callback, keras.callbacks.ModelCheckpoint) or _SAVING & names_in(callback)
        return f"the files of its callback {describe(callback)} are unknown" if saves and not written else ""

    # The comparison with a run

    def obstacle(self, run: Run, is_on_the_way: bool) -> str:
        """Say why the result of a run cannot stand for this fit, or return an empty text.

        A run `is_on_the_way` if an interrupted script needs it to get back to where it was. The values that the
        user's callbacks hold, such as the time, then count only if callbacks have changed that run.
        """
        if not run.given or not run.result:
            return ""
        if not (effects := run.given.get("effects")):
            return self._obstacle_of_unended(run.given, run.result, is_on_the_way)
        is_altered = run.result.get("changes") or run.result.get("final_sha256", "") is None
        key = "callbacks" if not is_on_the_way else "acting_callbacks" if is_altered else "code"
        if effects.get(key) != self.hashes[key]:
            return "it had other callbacks"
        if is_on_the_way:
            return ""
        changed = _changed(effects)
        return _CHANGED.format(changed[0]) if changed else str(effects["unknown"])

    def _obstacle_of_unended(self, given: Json, result: Json, is_on_the_way: bool) -> str:
        """The last hook of a callback may depend on all earlier ones, as in an average of weights."""
        if given.get("has_ended") or result.get("changes") and (is_on_the_way or given["is_continuation"]):
            return ""
        ending = (c for c in self.callbacks if overrides(c, keras.callbacks.Callback, "on_train_end"))
        if is_on_the_way and all(_private.is_built_in(c.on_train_end) for c in ending):
            return ""
        return "its callbacks have not seen the end of training; dlnode.keras.load gives its weights"


def _is_custom(callback: Any) -> bool:
    return not _private.is_built_in(type(callback)) or isinstance(callback, keras.callbacks.LambdaCallback)


def restore_files(run: Run, candidates: list[Run]) -> None:
    """Put back the files of a run that is taken. The script's unfinished runs keep what they have written there."""
    if not run.given:
        return
    changed = _changed(run.given["effects"]) if "effects" in run.given else []
    if lost := [path for path in changed if not _copy_in(run, path).exists()]:
        others = f" and {len(lost) - 1} more" if lost[1:] else ""
        say(f"{run.path} has no copy of {lost[0]}{others}, which it wrote and which is now missing or different")
        run.given["effects"]["unknown"] = _CHANGED.format(lost[0])  # the end of this fit records the present hashes
    for path in (path for path in changed if path not in lost):
        for later in candidates if os.path.exists(path) else ():
            if later.given and not later.result and path not in later.given.setdefault("displaced", []):
                _copy(Path(path), _copy_in(later, path))
                later.given["displaced"].append(path)
                later.save()
        _copy(_copy_in(run, path), Path(path))
    if displaced := run.given.pop("displaced", None):
        for path in displaced:
            _copy(_copy_in(run, path), Path(path))
        run.save()


def _changed(effects: Json) -> list[str]:
    return [path for path, hashed in effects["files"].items() if not os.path.exists(path) or _hash(path) != hashed]


def _hash(path: str) -> str:
    """Return a hash of a file with weights, and an empty text for any other."""
    if not path.endswith(_WEIGHTS):
        return ""
    hashed = hashlib.sha256()
    with open(path, "rb") as file:
        while chunk := file.read(1 << 20):
            hashed.update(chunk)
    return hashed.hexdigest()


def _copy_in(run: Run, path: str) -> Path:
    return run.path / _COPIES / f"{digest(path)[:16]}-{os.path.basename(path)}"


def _copy(source: Path, target: Path) -> None:
    """Write a file whole or not at all."""
    target.parent.mkdir(parents=True, exist_ok=True)
    partial = target.with_name(f"{target.name}.partial")
    shutil.copyfile(source, partial)
    partial.replace(target)
