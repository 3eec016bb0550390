"""Runs llama-server or Ollama on a loopback port, and sends it requests."""

import contextlib
import json
import os
import socket
import subprocess
import time
import urllib.request
from collections.abc import Iterator
from typing import Any


def post(address: str, path: str, body: dict[str, Any] | None = None) -> Any:
    request = urllib.request.Request(f"http://{address}{path}", body and json.dumps(body).encode() or None, {"Content-Type": "application/json"})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=600) as response:
        return json.load(response)


@contextlib.contextmanager
def serve(command: str, health: str, **env: str) -> Iterator[str]:
    """Runs a server on a free port, which replaces {port} in the command and in its environment, and yields its address."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    env = {key: value.format(port=port) for key, value in env.items()}
    with open("servers.log", "a") as log, subprocess.Popen(command.format(port=port).split(), env=os.environ | env, stdout=log, stderr=log) as server:
        try:
            while server.poll() is None:
                with contextlib.suppress(OSError):
                    post(f"127.0.0.1:{port}", health)
                    break
                time.sleep(0.2)
            yield f"127.0.0.1:{port}"
        finally:
            server.terminate()
