"""Gives the state after any step that the nodes have passed.

Steps are deterministic, so `dlnode job states` recomputes it on this machine, from the latest state that was kept: the
base. That process starts with the first request, so a run whose states nobody asks for costs nothing more.
"""

import contextlib
import io
import json
import math
import os
import shutil
from collections.abc import Callable
from pathlib import Path

from dlnode._data._results import Reported
from dlnode._json import Json
from dlnode._run import _checkpoints
from dlnode._run._child import Child
from dlnode._run._history import History
from dlnode._run._process import Placement, environment
from dlnode._run._workspace import link_or_copy, replace_file

_CUT = "cut.json"


class States:
    """The states of a run. They must be requested in the order of their steps."""

    def __init__(self, run: Path, history: History, placement: Placement) -> None:
        self.run, self.history = run, history
        self._flags = ["--device=auto"] if placement.may_use_cards and not placement.is_remote else []
        self._owner = os.getpid()  # a fork leaves the files to that process
        self.directory = run / "states"
        self.base_directory = self.directory / "base"
        self.before_base: Callable[[int], None] | None = None  # gets the step of the next base
        self.base: Path | None = None  # None for the initial state
        self.base_step = 0
        self.base_batches = 0  # of the feed; the later ones must be kept
        self.position = 0  # the step of the last answer
        self._logged = 0  # the batches of the last answer with logs
        self.child: Child | None = None
        self.answers: io.BufferedReader | None = None
        self.cut: Json | None = None  # the report of a stop whose state has yet to become the run's result
        if (path := self.directory / _CUT).exists():
            stored = json.loads(path.read_bytes())
            self.cut, self.base_step = stored["report"], stored["base_step"]
            self.base = stored["base"] and run / stored["base"]

    def keep_cut(self, report: Json) -> None:
        """Store that a callback has stopped the run at a step. The base then stays until `forget_cut`."""
        self.cut, base = report, self.base and self.base.relative_to(self.run).as_posix()
        self.directory.mkdir(exist_ok=True)
        replace_file(self.directory / _CUT, json.dumps({"report": report, "base": base, "base_step": self.base_step}))

    def forget_cut(self) -> None:
        self.cut = None
        _remove(self.directory)

    def find_base(self) -> None:
        """Take the base that a process has left which did not close its states, unless that is corrupt."""
        found = max(self.directory.glob("base/**/meta.json"), default=None)
        if found and _checkpoints.is_intact(found.parent):
            self._note_base(found.parent)

    def forget_base(self) -> None:
        """Make the initial state the base."""
        self.base, self.base_step, self.base_batches = None, 0, 0

    def keep_epoch(self, state: Path) -> None:
        """Move the state at the end of an epoch here. It is the new base, unless the run has resumed after it."""
        moved = state.rename(self._new_directory() / state.name)
        if _checkpoints.manifest(moved)["step"] >= self.base_step:
            self._set_base(moved)

    def keep_checkpoint(self, latest_step: float = math.inf, most_batches: float = math.inf) -> None:
        """Make the newest checkpoint up to a step, and up to a place in the feed, the base if that is newer."""
        if os.getpid() != self._owner:
            return
        for path, meta in _checkpoints.newest_first(self.run):
            batches = meta.get("feed", {}).get("batches", 0)
            if meta["step"] > latest_step or batches > most_batches:
                continue
            if (meta["step"], batches) <= (self.base_step, self.base_batches):
                return
            new = self._new_directory() / path.parent.name
            start = path.with_name("0" * len(path.name))  # it may have the frozen weights of the later checkpoints
            try:
                for source in {path, start} if start.exists() else {path}:
                    shutil.copytree(source, new / source.name, copy_function=link_or_copy)
            except (FileNotFoundError, shutil.Error):  # it was just pruned, so a newer one exists
                continue
            if _checkpoints.is_intact(new / path.name):
                self._set_base(new / path.name)
                return

    def _new_directory(self) -> Path:
        new = self.directory / "next"
        _remove(new)
        new.mkdir(parents=True)
        return new

    def _set_base(self, state: Path) -> None:
        """Replace the base by a state within the result of `_new_directory`."""
        new, kept = self.directory / "next", self.base_directory
        if self.before_base:
            self.before_base(_checkpoints.manifest(state)["step"])
        _remove(kept)
        self._note_base(new.rename(kept) / state.relative_to(new))

    def _note_base(self, base: Path) -> None:
        meta = _checkpoints.meta(base)
        self.base, self.base_step, self.base_batches = base, meta["step"], meta.get("feed", {}).get("batches", 0)

    def after(self, step: int) -> Path:
        """Return a checkpoint with the state after a step. The next call removes it."""
        reported = Path(self._ask({"step": step})["dir"])
        return self._output.joinpath(*reported.parts[-2:])  # JSON spoils a path that is not UTF-8

    def logs_after(self, step: int, batches: int) -> Reported:
        """Return what the nodes report after so many batches of the feed, by which they have done a step."""
        if self.base_batches > self._logged:  # the base may have passed the process within a validation
            self.end_process()
        self._logged = batches
        answer = self._ask({"step": step, "logs_after": batches})
        return Reported.of(answer["logs"], answer["results"])

    @property
    def _output(self) -> Path:
        return self.directory / "recomputed"

    def _ask(self, request: Json) -> Json:
        if self.base and (not self.child or self.base_step > self.position):
            history = self.history.of(_checkpoints.meta(self.base))
            request |= {"from": self.base.relative_to(self.run).as_posix(), "history": history}
        _remove(self._output)
        if not self.child or not self.answers:
            arguments = "job", "states", "job.yaml", "checkpoints", str(self._output.relative_to(self.run))
            self.child = Child([*arguments, *self._flags], self.run, environment("python"))
            self.answers = io.BufferedReader(self.child.output)
        unsent = json.dumps(request).encode() + b"\n"
        with contextlib.suppress(BrokenPipeError):  # the program has ended, and its error says why
            while unsent:
                unsent = unsent[self.child.input.write(unsent) :]
        if not (answer := self.answers.readline()):
            raise self.child.error()
        self.position = request["step"]
        return dict(json.loads(answer))

    def end_process(self) -> None:
        """End the process that recomputes. A later request starts another one."""
        if self.child:
            self.child.kill()
            self.child.close_output()
        self.child = None

    def close(self) -> None:
        self.end_process()
        if not self.cut and os.getpid() == self._owner:
            _remove(self.directory)


def _remove(directory: Path) -> None:
    with contextlib.suppress(FileNotFoundError):
        shutil.rmtree(directory)
