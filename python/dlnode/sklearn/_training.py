"""Trains the models of an estimator, one after the other."""

import contextlib
import hashlib
import json
import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from dlnode._json import Json
from dlnode._messages import say
from dlnode._run._child import ProgramError
from dlnode._run._events import End, Epoch, Events, Message
from dlnode._run._process import Placement
from dlnode._run._workspace import Run, Workspace
from dlnode.sklearn._process import Client, check, warn
from dlnode.sklearn._wording import Wording, is_moot


class Models(NamedTuple):
    blobs: list[bytes]
    columns: list[str]  # the names by which the models know the features
    classes: list[str]  # in the order of the outputs
    labels: list[str]  # the names of the targets 0, 1, 2 and so on; without them, the classes are those numbers


def read(client: Client, flags: Sequence[str], runs: Sequence[Path]) -> Models:
    replies = [client.ask(flags, {"do": "read", "path": str(run)}) for run in runs]
    about = replies[0][0]
    blobs = [bytes(blob) for _, (blob,) in replies]
    return Models(blobs, about["columns"], about.get("classes", []), about.get("labels", []))


def train(
    request: Json, parts: list[bytes], flags: Sequence[str], workspace: Workspace, placement: Placement, verbose: bool
) -> Models:
    """Train the jobs of a request, and close the workspace. `flags` are for the process that writes the jobs."""
    runs: list[Run] = []
    given = [str(column["name"]) for column in request["frame"]["columns"]]
    try:
        with contextlib.closing(Client()) as client:
            jobs, _ = client.exchange(flags, {"do": "jobs", "path": str(workspace.scratch), **request}, parts)
            reword = Wording(dict(zip(jobs.get("columns", ()), given)), request["labels"])
            check(jobs, reword)
            for note in jobs.get("notes", ()) if verbose else ():
                say(reword(note))
            runs = _find_or_add(workspace, request, parts)
            for run in runs:
                _finish(run, placement, workspace.scratch, verbose, reword)
            models = read(client, flags, [run.path for run in runs])
        for run in runs:  # until now, a repeated fit would have found them all
            run.result = {}
            run.save()
    except BaseException:
        has_work = any(run.has_work for run in runs)
        workspace.close(has_work)
        if has_work:
            say(
                "the runs are kept, with a copy of the data. "
                f"To resume them, fit with the same integer as random_state and dir={str(workspace.path)!r}"
            )
        raise
    workspace.close(has_work=False)
    if ignored := [name for name, known_as in zip(given, jobs["columns"]) if known_as not in models.columns]:
        warn(f"the model ignores the columns {ignored}; verbose=True shows why")
    return models._replace(columns=jobs["columns"])


def _find_or_add(workspace: Workspace, request: Json, parts: list[bytes]) -> list[Run]:
    decisive = {name: value for name, value in request.items() if name != "labels"}  # they change no weight
    digest = hashlib.sha256(json.dumps(decisive).encode())
    for part in parts:
        digest.update(part)
    keys = [f"{digest.hexdigest()}-{k}" for k in range(len(request["seeds"]))]
    found = [workspace.find(key) for key in keys]
    return [run or workspace.add(workspace.scratch / str(k), keys[k], 0) for k, run in enumerate(found)]


def _finish(run: Run, placement: Placement, cache: Path, verbose: bool, reword: Wording) -> None:
    if placement.is_remote:
        stop = shlex.join(["dlnode", "stop", str(run.path)])
        say(f"if Python is killed, the machines keep training. To stop them: {stop}")
    with contextlib.closing(Events(run.path, placement, cache=cache)) as events:
        try:
            is_finished = _follow(events, verbose, placement.is_remote, reword)
        except ProgramError as error:
            raise ProgramError(reword(str(error)), error.returncode) from None
        except BaseException:
            with contextlib.suppress(ProgramError):  # the caller gets the first error
                events.stop(lambda message: None)  # closing alone would leave other machines training
            raise
    if not is_finished:
        raise ProgramError("the run was stopped before its end")


def _follow(events: Events, verbose: bool, is_remote: bool, reword: Wording) -> bool:
    """Show the events of a run, and report whether it has finished."""
    is_finished = False
    for event in events.read():
        if isinstance(event, End):
            is_finished = event.is_finished
        elif isinstance(event, Message) and event.is_warning:
            if not is_moot(event.text):
                warn(reword(event.text))
        elif isinstance(event, Message) and (verbose or is_remote):
            say(reword(event.text))
        elif isinstance(event, Epoch) and verbose:
            known = (value for value in event.report["values"] if value["value"] is not None)
            values = ", ".join(f"{value['name']} {float(value['value']):.4g}" for value in known)
            say(f"epoch {event.report['epoch']}/{event.report['epochs']}: {values}")
    return is_finished
