"""Runs the dlnode program, and reads its JSON output.

The variable DLNODE_CLIENT tells the program that it serves Python. It then words its messages for the caller of `fit`,
leaves the signals of the terminal to Python, and ends when its standard input does, so that it never outlives Python.
"""

from __future__ import annotations

import contextlib
import io
import json
import os
import queue
import shutil
import subprocess
import sys
import tempfile
import threading
import weakref
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path
from typing import Any

from dlnode import find_dlnode_bin
from dlnode._json import Json
from dlnode._messages import say

INVALID_JOB = 2  # an exit code

# How long a program may take to end after its input has, before the wait is announced, and before it is killed.
_QUIET_SECONDS = 3.0
_GRACE_SECONDS = 60.0

_IDLE_SECONDS = 0.05  # after which a caller that has had no work is asked again


class ProgramError(RuntimeError):
    """The dlnode program has failed. `returncode` is its exit code."""

    def __init__(self, message: str, returncode: int = 1) -> None:
        super().__init__(message.strip() or f"dlnode ended with code {returncode}")
        self.returncode = returncode


def executable() -> str:
    """Return the program that was installed with this package or, in a source tree, the one on PATH."""
    try:
        return find_dlnode_bin()
    except metadata.PackageNotFoundError:
        if found := shutil.which("dlnode"):
            return os.path.abspath(found)
        raise FileNotFoundError("the dlnode program is not on PATH; install this package with pip") from None


class _Pipes:
    """Holds Python's ends of the pipes to all programs, and closes them in each child that Python forks.

    Such a child, like a worker of multiprocessing, would otherwise hide the end of Python from the programs.
    """

    def __init__(self) -> None:
        self.lock = threading.RLock()  # excludes a fork while a pipe is opened or closed
        self._open: weakref.WeakSet[io.FileIO] = weakref.WeakSet()
        if sys.platform != "win32":
            os.register_at_fork(
                before=self.lock.acquire, after_in_parent=self.lock.release, after_in_child=self._disconnect
            )

    def add(self, pipe: Any) -> io.FileIO:
        """Register an unbuffered pipe. The caller has held the lock since before it was opened."""
        assert isinstance(pipe, io.FileIO)
        self._open.add(pipe)
        return pipe

    def close(self, pipe: io.FileIO) -> None:
        with self.lock:
            pipe.close()

    def _disconnect(self) -> None:
        try:
            for pipe in self._open:
                pipe.close()
        finally:
            self.lock.release()


_pipes = _Pipes()


class _Process:
    """A running program. It starts outside Python's process group, so that Ctrl-C cannot kill it while it loads.

    A program that `needs_terminal` stays in Python's session. It joins Python's group once it ignores Ctrl-C, so that
    ssh can ask for a password, and Ctrl-Z suspends it.
    """

    def __init__(self, arguments: Sequence[str], directory: Path, env: dict[str, str], needs_terminal: bool) -> None:
        command = [executable(), *arguments]
        group: dict[str, Any] = {}
        if sys.platform == "win32":
            group["creationflags"] = subprocess.CREATE_NEW_PROCESS_GROUP
        elif not needs_terminal:
            group["start_new_session"] = True
        elif sys.version_info >= (3, 11):
            group["process_group"] = 0
        env, pipe = {**env, "DLNODE_CLIENT": "python"}, subprocess.PIPE
        self._messages = tempfile.TemporaryFile()
        with _pipes.lock:
            self._child = subprocess.Popen(
                command, bufsize=0, cwd=directory, env=env, stdin=pipe, stdout=pipe, stderr=self._messages, **group
            )
            self.lifeline, self.output = _pipes.add(self._child.stdin), _pipes.add(self._child.stdout)

    def check(self) -> None:
        """Wait for the end of the program. Raise ProgramError if it has failed."""
        if code := self._child.wait():
            self._messages.seek(0)
            raise ProgramError(self._messages.read().decode(errors="replace"), code)

    def end(self) -> None:
        """Ask the program to end. Kill it if that takes too long, or if the wait is interrupted."""
        try:
            _pipes.close(self.lifeline)
            if not self._ends_within(_QUIET_SECONDS):
                say("waiting for the program to end; Ctrl-C kills it")
                if not self._ends_within(_GRACE_SECONDS):
                    say("killing the program; the run keeps its last checkpoint")
        finally:
            self._child.kill()  # unless it has ended
            self._child.wait()
            self._messages.close()

    def _ends_within(self, seconds: float) -> bool:
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._child.wait(seconds)
        return self._child.returncode is not None


def query(directory: Path, *arguments: str) -> Json:
    """Run a command in a directory, and return what it prints with --json."""
    process = _Process([*arguments, "--json"], directory, dict(os.environ), needs_terminal=False)
    try:
        answer = process.output.readall()
        process.check()
    finally:
        _pipes.close(process.output)
        process.end()
    return dict(json.loads(answer))


@dataclass
class Placement:
    """Where a job trains. No field changes the model."""

    nodes: int | None = None
    hosts: str | Sequence[str] | None = None
    kubernetes: int | None = None
    image: str | None = None
    flags: Sequence[str | os.PathLike[str]] = ()

    def __post_init__(self) -> None:
        if isinstance(self.hosts, str):
            self.hosts = self.hosts.split(",")
        given = [name for name in ("nodes", "hosts", "kubernetes") if getattr(self, name) is not None]
        if len(given) > 1:
            raise ValueError(f"{' and '.join(given)} cannot be combined")
        if given and self.size < 1:
            raise ValueError(f"{given[0]}={getattr(self, given[0])!r} is not allowed (want at least one)")
        if bool(self.kubernetes) != bool(self.image):
            raise ValueError("kubernetes (a number of pods) and image (with this release of dlnode) need each other")
        if isinstance(self.flags, str):
            raise TypeError('flags must be a list, such as ["--threads", "4"]')

    @property
    def size(self) -> int:
        """The number of nodes, or 0 for a single process."""
        return self.nodes or self.kubernetes or len(self.hosts or ())

    @property
    def is_remote(self) -> bool:
        return bool(self.hosts or self.kubernetes)

    def command(self) -> list[str]:
        words = ["train"]
        if self.hosts:
            words += [f"--hosts={host}" for host in self.hosts]
        elif self.kubernetes:
            words += [f"--kubernetes={self.kubernetes}", f"--image={self.image}"]
        elif self.size > 1:
            words = ["launch", f"--nodes={self.nodes}"]
        flags = [os.path.abspath(flag) if isinstance(flag, os.PathLike) else str(flag) for flag in self.flags]
        return [*words, "--http=off", *flags]


class Training:
    """The process that trains the job.yaml of a run directory.

    The end of its standard input ends the local nodes, so they never outlive Python. `cache` replaces the user's
    directory of decoded data.
    """

    def __init__(self, run: Path, placement: Placement, cache: Path | None = None) -> None:
        arguments = [*placement.command(), f"--dir={run}", "--events", "--lifeline", "job.yaml"]
        env = dict(os.environ)
        for name in env.keys() & {"PATH", "KUBECONFIG"}:  # the program has another working directory
            env[name] = os.pathsep.join(os.path.abspath(path) for path in env[name].split(os.pathsep) if path)
        if cache:
            env["DLNODE_DATA"] = str(cache)
        self._process = _Process(arguments, run, env, needs_terminal=True)
        self._lines: queue.SimpleQueue[bytes] = queue.SimpleQueue()
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self) -> None:
        """Empty the pipe, so that a slow caller of `reports` does not make the program drop lines."""
        lines = io.BufferedReader(self._process.output)
        try:
            for line in lines:
                self._lines.put(line)
        finally:
            _pipes.close(self._process.output)
            self._lines.put(b"")

    def reports(self, work: Callable[[], bool] | None = None) -> Iterator[tuple[str, Json]]:
        """Yield the kind and the content of each unread report. Raise ProgramError if the program fails.

        While there is no report, it calls `work`, which does a little and reports whether there was anything to do.
        """
        while (line := self._next_line(work)).endswith(b"\n"):
            yield from json.loads(line).items()
        self._lines.put(b"")  # for the next call
        self._process.check()

    def _next_line(self, work: Callable[[], bool] | None) -> bytes:
        while work and self._lines.empty():
            if not work():
                with contextlib.suppress(queue.Empty):
                    return self._lines.get(timeout=_IDLE_SECONDS)
        return self._lines.get()

    def stop(self) -> None:
        """Ask the nodes to save their state and end. Nodes that wait for disk space give up."""
        with contextlib.suppress(OSError):  # the program has ended, and `reports` says why
            os.write(self._process.lifeline.fileno(), b"stop\n")

    def close(self) -> None:
        """End the local nodes, or detach from remote ones."""
        self._process.end()
        self._reader.join()
