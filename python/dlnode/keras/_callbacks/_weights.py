"""Moves the states of a run into the model, and keeps the weights that EarlyStopping restores."""

import shutil
from collections.abc import Callable
from pathlib import Path
from typing import cast

from dlnode._json import Json
from dlnode._run import _checkpoints
from dlnode._run._child import ProgramError
from dlnode._run._workspace import Run, link_or_copy
from dlnode.keras import _private, _variables
from dlnode.keras._callbacks._hooks import Hooks
from dlnode.keras._converted import Converted
from dlnode.keras._runs import _loading
from dlnode.keras._variables import Tensor


class Weights:
    """Epochs count from 1, as in the job."""

    def __init__(self, t: Converted, run: Run, hooks: Hooks, say: Callable[[str], None]) -> None:
        self.t, self.run, self.hooks, self.say = t, run, hooks, say
        self.model, self.callbacks, self.numbers = t.model, t.callbacks, t.epochs.numbers
        self.tensors, self.trained, self.optimizer = t.tensors, t.trained, t.optimizer
        self.others = t.other_tensors(step=1)
        self.lost_best: int | None = None  # the epoch for whose weights `recover_best` has taken later ones
        self.step: int | None = None  # of the run, if the model has the whole state after it

    def load(self, checkpoint: Path) -> None:
        """Put the trained weights and the optimizer state of a checkpoint into the model."""
        absent = self._load(_checkpoints.weights(checkpoint), self.trained)
        if missing := [name for name in absent if self.tensors[name].variable.trainable]:
            raise ProgramError(f"{checkpoint} lacks the tensors {', '.join(missing)}")
        self.t.load_others(checkpoint, self.others, self.run, self.hooks.watch)
        self.step = _checkpoints.manifest(checkpoint)["step"]

    def apply_averages(self) -> bool:
        """Give the model the averaged weights of an optimizer with use_ema. Report whether there are any."""
        has_averages = any(optimizer.use_ema for optimizer in _private.applied_optimizers(self.optimizer))
        if has_averages := has_averages and self.optimizer is self.model.optimizer:
            self.optimizer.finalize_variable_values(self.model.trainable_weights)
        return has_averages

    def settle_final(self, result: Json, sha256: str | None) -> str | None:
        """Keep the final weights if they are not those of the result, or load the ones that were kept.

        It takes the hash of the present weights, and returns that of the final ones.
        """
        path = self.run.path / _loading.FINAL
        if "final_sha256" in result:
            self._load(path, self.trained)
            return cast("str | None", result["final_sha256"])
        if sha256 != result["model_sha256"]:
            _variables.save(path, self.trained)
            self.run.result = result | {"final_sha256": sha256}
            self.run.save()
        return sha256

    def _load(self, path: Path, tensors: dict[str, Tensor]) -> list[str]:
        self.step = None
        return self.t.load(path, tensors, self.hooks.watch)

    def _best_epoch(self) -> int | None:
        """Return the epoch whose weights EarlyStopping would restore now. It is below 1 if an earlier run had it."""
        stopping = self.callbacks.stopping
        has_best = stopping and stopping.best_weights is not None
        return stopping.best_epoch - self.numbers.start + 1 if has_best else None

    def keep_if_best(self, state: Path, epoch: int) -> None:
        """Keep the weights that EarlyStopping has in memory, for a fit that resumes this one."""
        if self._best_epoch() != epoch or not self.callbacks.stops_in_python:
            return
        new = self.run.path / f"best-epoch-{epoch}"
        if new.exists():  # a killed process has shown this epoch before
            shutil.rmtree(new)
        new.mkdir()
        for file in state / "manifest.json", _checkpoints.weights(state):
            link_or_copy(file, new / file.name)

    def forget_earlier_best(self) -> None:
        for old in self.run.path.glob("best-epoch-*"):
            if int(old.name.rpartition("-")[2]) < (self._best_epoch() or 0):
                shutil.rmtree(old)

    def recover_best(self, checkpoint: Path, ended: int) -> None:
        """Give EarlyStopping the weights of its best epoch, if it has seen only the logs of that one.

        The model holds other weights afterwards.
        """
        best = self._best_epoch()
        if best is None or not 1 <= best <= ended or self.numbers[best - 1] in self.hooks.hashes:
            return
        kept, sha256 = self.run.path / f"best-epoch-{best}", None
        if self.callbacks.stops_in_python and kept.exists():
            self._load(_checkpoints.weights(kept), self.trained)
            sha256 = _checkpoints.model_sha256(kept)
        else:
            self._load(_checkpoints.weights(checkpoint), self.trained)
            if self.callbacks.stops_in_python:
                self.lost_best = best
            else:  # a checkpoint lacks these once the job has restored them
                tensors = {f"best/{name}": tensor for name, tensor in self.trained.items()}
                self._load(checkpoint / "state.safetensors", tensors)
        self.callbacks.stopping.best_weights = self.model.get_weights()
        self.hooks.hashes[self.numbers[best - 1]] = sha256

    def say_if_best_is_lost(self) -> None:
        """Only the end of a fit shows that, since a resumed run may still reach a better epoch."""
        if self.lost_best is not None and self.lost_best == self._best_epoch():
            self.say("the run has not kept the weights of its best epoch, so the model has later ones")
