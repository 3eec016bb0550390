"""Runs the dlnode program, and reads its JSON output.

The variable DLNODE_CLIENT tells the program that it serves Python. It then words its messages for the caller of `fit`,
leaves the signals of the terminal to Python, and ends when its standard input does, so that it never outlives Python.
Its value is the argument `client`: "keras" for messages in the terms of Keras, and otherwise "python".
"""

import contextlib
import io
import itertools
import json
import os
import queue
import re
import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from dlnode._json import Json
from dlnode._run._child import Child

INVALID_JOB = 2  # an exit code

_IDLE_SECONDS = 0.05  # after which a caller that has had no work is asked again

_DEVICE = re.compile(r"auto|cpu|cuda(:\d+)?", re.ASCII)


def environment(client: str) -> dict[str, str]:
    return {**os.environ, "DLNODE_CLIENT": client}


def query(directory: Path, *arguments: str, client: str = "python") -> Json:
    """Run a command in a directory, and return what it prints with --json."""
    process = Child([*arguments, "--json"], directory, environment(client))
    try:
        answer = process.output.readall()
        process.check()
    finally:
        process.close_output()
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
    device: str | None = None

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
        if self.device is not None and not _DEVICE.fullmatch(self.device):
            raise ValueError(f'device={self.device!r} is not allowed (want "cpu", "cuda", "cuda:N" or "auto")')

    @property
    def size(self) -> int:
        """The number of nodes, or 0 for a single process."""
        return self.nodes or self.kubernetes or len(self.hosts or ())

    @property
    def is_remote(self) -> bool:
        return bool(self.hosts or self.kubernetes)

    @property
    def may_use_cards(self) -> bool:
        return self.device not in (None, "cpu")

    @property
    def wants_page(self) -> bool:
        """Whether the flags leave the live page on. Python serves it, since one page shows all runs."""
        flags = list(map(str, self.flags))
        return "--http=off" not in flags and ("--http", "off") not in itertools.pairwise(flags)

    def command(self) -> list[str]:
        words = ["train"]
        if self.hosts:
            words += [f"--hosts={host}" for host in self.hosts]
        elif self.kubernetes:
            words += [f"--kubernetes={self.kubernetes}", f"--image={self.image}"]
        elif self.size > 1:
            words = ["launch", f"--nodes={self.nodes}"]
        if self.device:
            words.append(f"--device={self.device}")
        flags = [os.path.abspath(flag) if isinstance(flag, os.PathLike) else str(flag) for flag in self.flags]
        return [*words, "--http=off", *flags]


class Training:
    """The process that trains the job.yaml of a run directory.

    The end of its standard input ends the local nodes, so they never outlive Python. `cache` replaces the user's
    directory of decoded data.
    """

    def __init__(self, run: Path, placement: Placement, cache: Path | None = None, client: str = "python") -> None:
        arguments = [*placement.command(), f"--dir={run}", "--events", "--lifeline", "job.yaml"]
        env = environment(client)
        for name in env.keys() & {"PATH", "KUBECONFIG"}:  # the program has another working directory
            env[name] = os.pathsep.join(os.path.abspath(path) for path in env[name].split(os.pathsep) if path)
        if cache:
            env["DLNODE_DATA"] = str(cache)
        self._child = Child(arguments, run, env, needs_terminal=True)
        self._lines: queue.SimpleQueue[bytes] = queue.SimpleQueue()
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    @property
    def has_exited(self) -> bool:
        return self._child.process.poll() is not None

    def _read(self) -> None:
        """Empty the pipe, so that a slow caller of `reports` does not make the program drop lines."""
        lines = io.BufferedReader(self._child.output)
        try:
            for line in lines:
                self._lines.put(line)
        finally:
            self._child.close_output()
            self._lines.put(b"")

    def reports(self, work: Callable[[], bool] | None = None) -> Iterator[tuple[str, Json]]:
        """Yield the kind and the content of each unread report. Raise ProgramError if the program fails.

        While there is no report, it calls `work`, which does a little and reports whether there was anything to do.
        """
        while (line := self._next_line(work)).endswith(b"\n"):
            yield from json.loads(line).items()
        self._lines.put(b"")  # for the next call
        self._child.check()

    def _next_line(self, work: Callable[[], bool] | None) -> bytes:
        while work and self._lines.empty():
            if not work():
                with contextlib.suppress(queue.Empty):
                    return self._lines.get(timeout=_IDLE_SECONDS)
        return self._lines.get()

    def stop(self) -> None:
        """Ask the nodes to save their state and end. Nodes that wait for disk space give up."""
        with contextlib.suppress(OSError):  # the program has ended, and `reports` says why
            os.write(self._child.input.fileno(), b"stop\n")

    def close(self) -> None:
        """End the local nodes, or detach from remote ones."""
        self._child.end()
        self._reader.join()
