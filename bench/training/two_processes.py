"""What the benchmarks of two local processes share. It needs Linux."""

import os
import signal
import socket
import subprocess
import sys
from pathlib import Path


def run_ranks(peer: str) -> None:
    """Run this script twice with --rank and --address, and print how both processes have ended."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        address = f"127.0.0.1:{server.getsockname()[1]}"
    commands = [[sys.executable, *sys.argv, f"--rank={rank}", f"--address={address}"] for rank in (0, 1)]
    workers = [subprocess.Popen(command) for command in commands]
    print(f"{peer}: exit codes {[worker.wait() for worker in workers]}", flush=True)


def _children(pid: int) -> list[int]:
    return [int(child) for path in Path(f"/proc/{pid}/task").glob("*/children") for child in path.read_text().split()]


def kill_a_node() -> None:
    """Kill the last of the dlnode nodes that this process has started."""
    nodes = [node for launcher in _children(os.getpid()) for node in _children(launcher)]
    os.kill(nodes[-1], signal.SIGKILL)
