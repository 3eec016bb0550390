"""Reads a live page as a browser does. observe/run.go defines its fields."""

import http.client
import json
import re
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from dlnode._run._child import executable

TIMEOUT = 300  # seconds; it only ends a test that hangs


def link_in(said: str) -> str:
    """Return the only link that was printed, which must be one to this machine with a token."""
    (link,) = re.findall(r"live page: (.*)", said)
    assert re.fullmatch(r"http://(127\.0\.0\.1|\[::1\]):\d+/#token=[\w-]{43}", link)
    return link


def ask(link: str) -> http.client.HTTPResponse:
    parts = urlsplit(link)
    connection = http.client.HTTPConnection(parts.netloc, timeout=TIMEOUT)
    connection.request("GET", "/api/stream", headers={"Authorization": parts.fragment.replace("token=", "Bearer ")})
    return connection.getresponse()


def shown(link: str, is_awaited: Callable[[Any], Any] = bool) -> Any:
    """Return the only run of a page, once it meets a condition."""
    deadline = time.monotonic() + TIMEOUT
    while True:
        with ask(link) as stream:
            (run,) = json.loads(stream.readline())["runs"]
            if is_awaited(run):
                return run
            assert time.monotonic() < deadline, run
            stream.readline()  # the next change


def viewed(directory: Path) -> Any:
    """Return the only run that `dlnode view` shows for a directory."""
    pipe = subprocess.PIPE
    with subprocess.Popen([executable(), "view", "--lifeline", directory], stdin=pipe, stdout=pipe, text=True) as view:
        return shown(view.stdout.readline().strip())
