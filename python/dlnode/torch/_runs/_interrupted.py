"""Verifies the runs in which earlier processes have left an interrupted call, and ends their other runs."""

import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path

from dlnode._messages import say
from dlnode._run import _checkpoints, _locks
from dlnode._run._child import executable
from dlnode._run._workspace import Run, Workspace
from dlnode.torch._nodes import Nodes
from dlnode.torch._runs._identity import hash_of_json
from dlnode.torch._runs._journal import HEAD, CorruptError, Head, Journal
from dlnode.torch._runs._slots import Form

VERSION = 1001  # of the rules by which this front end writes and recognizes its runs; those of Keras count from 1

_MANIFEST_ERRORS = FileNotFoundError, KeyError, TypeError, ValueError


def left_runs(workspace: Workspace) -> Iterator[Run]:
    """Yield the runs of this front end that no live script holds."""
    return (run for run in workspace.candidates() if run.version == VERSION)


def has_call(run: Run) -> bool:
    return (run.path / HEAD).exists()


def take(workspace: Workspace, run: Run) -> bool:
    """Make a run this script's own, once the program of its last owner has ended."""
    if not workspace.take(run):
        return False
    if (run.path / "fit.json").exists() and _locks.await_program(run.path):
        return True
    workspace.release(run)
    return False


def stop_machines(run: Run) -> bool:
    """Fetch a run from its hosts or pods, and remove it there. Report whether it is now only on this machine."""
    if run.is_remote:
        command = [executable(), "stop", str(run.path)]
        ended = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, errors="replace")
        if run.is_remote:
            again = shlex.join(["dlnode", *command[1:]])
            say(f"{ended.stderr.strip()}\n{run.path} is still on its machines. To try again: {again}")
    return not run.is_remote


def remove(workspace: Workspace, run: Run) -> None:
    """Delete a run of this script, also from its machines. If one does not answer, a later script tries again."""
    (run.path / HEAD).unlink(missing_ok=True)
    if stop_machines(run):
        workspace.discard(run)


def remove_useless(workspace: Workspace) -> None:
    """Delete the runs whose script was killed outside of a training call."""
    for run in left_runs(workspace):
        if not has_call(run) and take(workspace, run):
            remove(workspace, run)


def stop_waiting(workspace: Workspace) -> None:
    """Stop the nodes that wait for the batches of a killed script. Their calls can still be resumed."""
    for run in left_runs(workspace):
        if run.is_remote and take(workspace, run):
            stop_machines(run)
            workspace.release(run)
    for run in workspace.killed_private_runs():
        if run.version == VERSION and run.is_remote and _locks.await_program(run.path):
            stop_machines(run)


def hashes_of_job(directory: Path) -> dict[str, str]:
    files = (path for path in directory.rglob("*") if path.is_file())
    return {path.relative_to(directory).as_posix(): _checkpoints.sha256(path) for path in files}


def is_old(run: Run, pooled: int) -> bool:
    """Report whether a run has a call of release 785c273 with a value of `machines=`."""
    return has_call(run) and "files" not in (given := run.given or {}) and given.get("pooled") == pooled


def form_of(run: Run, head: Head) -> Form:
    if not run.given or hash_of_json(run.given) != head.form:
        raise CorruptError(f"{run.path / 'fit.json'} is corrupt")
    return Form.from_json(run.given)


def verified_form(run: Run, head: Head) -> Form:
    """Return the form of a run. Raise CorruptError unless its job is as it was written."""
    form = form_of(run, head)
    for name, wanted in form.files.items():
        if not (run.path / name).is_file() or _checkpoints.sha256(run.path / name) != wanted:
            raise CorruptError(f"{run.path / name} is corrupt")
    for state in run.path.glob("checkpoints/epoch-states/epoch-*"):
        if not _has_manifest(state, head.epoch):
            raise CorruptError(f"the manifest of {state} is corrupt")
    return form


def _has_manifest(state: Path, last_epoch: int) -> bool:
    """The nodes offer the state of an epoch only once, and its manifest says when it is due."""
    try:
        manifest = _checkpoints.manifest(state)
        return (
            state.name == f"epoch-{manifest['epoch']}" and manifest["epoch"] <= last_epoch and "transition" in manifest
        )
    except _MANIFEST_ERRORS:
        return False


def recover(nodes: Nodes, journal: Journal) -> None:
    """Choose the state from which missing results are computed. Raise CorruptError if the call cannot continue."""
    writer, states, head = nodes.writer, nodes.states, journal.head
    fed = writer.position.batches - head.first_batch - (writer.position.epoch > head.epoch)  # without its validation
    if not 0 <= fed <= len(journal.batches):
        raise CorruptError(f"{nodes.run.path} has lost the record of some batches")
    journal.forget_from(fed)
    latest_step = head.first_step + journal.known_results(nodes.form.pooled)
    if states.base_batches < writer.first_kept or states.base_step > latest_step:
        states.forget_base()
        states.keep_checkpoint(latest_step)
    if states.base_batches < writer.first_kept:
        raise CorruptError(f"{nodes.run.path} has lost some results, and the batches from which they follow")
