"""Starts the dlnode program as a child process, reports its errors, and hides it from the forks of Python."""

import contextlib
import io
import os
import shutil
import subprocess
import sys
import tempfile
import threading
import weakref
from collections.abc import Sequence
from importlib import metadata
from pathlib import Path
from typing import Any, cast

from dlnode import find_dlnode_bin
from dlnode._messages import say

# How long a program may take to end after its input has, before the wait is announced, and before it is killed.
_QUIET_SECONDS = 3.0
_GRACE_SECONDS = 60.0

_SIGKILL = 9  # which the module signal lacks on Windows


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


class Child:
    """A running program. It starts outside Python's process group, so that Ctrl-C cannot kill it while it loads.

    A program that `needs_terminal` stays in Python's session. It joins Python's group once it ignores Ctrl-C, so that
    ssh can ask for a password, and Ctrl-Z suspends it.
    """

    def __init__(
        self,
        arguments: Sequence[str],
        directory: Path | None = None,
        env: dict[str, str] | None = None,
        needs_terminal: bool = False,
    ) -> None:
        command = [executable(), *arguments]
        group: dict[str, Any] = {}
        if sys.platform == "win32":
            group["creationflags"] = subprocess.CREATE_NEW_PROCESS_GROUP
        elif not needs_terminal:
            group["start_new_session"] = True
        else:
            group["process_group"] = 0
        pipe = subprocess.PIPE
        self._messages = tempfile.TemporaryFile(buffering=0)  # a fork would copy the buffers of this and of the pipes
        with _forking:
            self.process = subprocess.Popen(
                command, bufsize=0, cwd=directory, env=env, stdin=pipe, stdout=pipe, stderr=self._messages, **group
            )
            self.input, self.output = cast(io.FileIO, self.process.stdin), cast(io.FileIO, self.process.stdout)
            _children.add(self)

    def error(self) -> ProgramError:
        """Wait for the end of the program, and return its exit code and its messages."""
        code = self.process.wait()
        self._messages.seek(0)
        messages = self._messages.read().decode(errors="replace")
        if code == -_SIGKILL:
            messages += "dlnode was killed by SIGKILL, as the kernel does when memory is short"
        return ProgramError(messages, code)

    def check(self) -> None:
        """Wait for the end of the program. Raise ProgramError if it has failed."""
        if self.process.wait():
            raise self.error()

    def close_output(self) -> None:
        _close(self.output)

    def kill(self) -> None:
        """End the program at once, unless it has ended. Its output stays open, since a thread may be reading it."""
        self.process.kill()
        self.process.wait()
        _close(self.input)
        self._messages.close()

    def end(self) -> None:
        """Ask the program to end. Kill it if that takes too long, or if the wait is interrupted."""
        try:
            _close(self.input)
            if not self._ends_within(_QUIET_SECONDS):
                say("waiting for the program to end; Ctrl-C kills it")
                if not self._ends_within(_GRACE_SECONDS):
                    say("killing the program; the run keeps its last checkpoint")
        finally:
            self.kill()

    def _ends_within(self, seconds: float) -> bool:
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(seconds)
        return self.process.returncode is not None


def _close(pipe: io.FileIO) -> None:
    with _forking:
        pipe.close()


def _disown_children() -> None:
    """Leave all programs to the parent. A worker that kept their pipes would hide the end of Python from them."""
    try:
        for child in _children:
            child.process.returncode = 0  # so that it is neither killed nor waited for
            child.input.close()
            child.output.close()
    finally:
        _forking.release()


_children: weakref.WeakSet[Child] = weakref.WeakSet()
_forking = threading.RLock()  # excludes a fork while a pipe is opened or closed
if sys.platform != "win32":
    os.register_at_fork(before=_forking.acquire, after_in_parent=_forking.release, after_in_child=_disown_children)
