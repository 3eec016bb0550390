"""Runs the dlnode program, and reads its JSON output."""

from __future__ import annotations

import contextlib
import json
import os
import queue
import shutil
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path
from typing import IO, Any, cast

from dlnode import find_dlnode_bin

Json = dict[str, Any]

INVALID_JOB = 2  # an exit code


class ProgramError(RuntimeError):
    """The dlnode program has failed. `returncode` is its exit code."""

    def __init__(self, message: str, returncode: int = 1) -> None:
        super().__init__(message.strip() or f"dlnode ended with code {returncode}")
        self.returncode = returncode


def say(text: str) -> None:
    print(f"dlnode: {text}", file=sys.stderr, flush=True)


def executable() -> str:
    """Return the program that was installed with this package or, in a source tree, the one on PATH."""
    try:
        return find_dlnode_bin()
    except metadata.PackageNotFoundError:
        if found := shutil.which("dlnode"):
            return os.path.abspath(found)
        raise FileNotFoundError("the dlnode program is not on PATH; install this package with pip") from None


def query(directory: Path, *arguments: str) -> Json:
    """Run a command in a directory, and return what it prints with --json."""
    command = [executable(), *arguments, "--json"]
    done = subprocess.run(command, cwd=directory, stdin=subprocess.DEVNULL, capture_output=True, check=False)
    if done.returncode:
        raise ProgramError(done.stderr.decode(errors="replace"), done.returncode)
    return dict(json.loads(done.stdout))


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
        command = [executable(), *placement.command(), f"--dir={run}", "--events", "--lifeline", "job.yaml"]
        pipe, env = subprocess.PIPE, dict(os.environ)
        for name in env.keys() & {"PATH", "KUBECONFIG"}:  # the program has another working directory
            env[name] = os.pathsep.join(os.path.abspath(path) for path in env[name].split(os.pathsep) if path)
        if cache:
            env["DLNODE_DATA"] = str(cache)
        self._messages = tempfile.TemporaryFile()
        self._process = subprocess.Popen(command, cwd=run, env=env, stdin=pipe, stdout=pipe, stderr=self._messages)
        self._lifeline = cast(IO[bytes], self._process.stdin)
        self._lines: queue.SimpleQueue[bytes] = queue.SimpleQueue()
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self) -> None:
        """Empty the pipe, so that a slow caller of `reports` does not make the program drop lines."""
        with cast(IO[bytes], self._process.stdout) as output:
            for line in output:
                self._lines.put(line)
        self._lines.put(b"")

    def reports(self) -> Iterator[tuple[str, Json]]:
        """Yield the kind and the content of each unread report. Raise ProgramError if the program fails."""
        while (line := self._lines.get()).endswith(b"\n"):
            yield from json.loads(line).items()
        self._lines.put(b"")  # for the next call
        if code := self._process.wait():
            self._messages.seek(0)
            raise ProgramError(self._messages.read().decode(errors="replace"), code)

    def stop(self) -> None:
        """Ask the nodes to save their state and end."""
        with contextlib.suppress(OSError):  # the program has ended, and `reports` says why
            os.write(self._lifeline.fileno(), b"stop\n")

    def close(self) -> None:
        """End the local nodes, or detach from remote ones."""
        self._lifeline.close()
        self._process.wait()
        self._reader.join()
        self._messages.close()
