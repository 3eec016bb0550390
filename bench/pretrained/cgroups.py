"""Limits the memory of a command."""
import contextlib
import pathlib
import re
import tempfile
from collections.abc import Iterator


@contextlib.contextmanager
def limited(gigabytes: float | None) -> Iterator[list[str]]:
    """Yields the start of a command that runs in a cgroup with a memory limit. That needs Linux and root."""
    if gigabytes is None:
        yield []
        return
    parent, limit = pathlib.Path("/sys/fs/cgroup"), "memory.max"
    if own := re.search(r":memory:/(.*)", pathlib.Path("/proc/self/cgroup").read_text()):
        parent, limit = parent / "memory" / own[1], "memory.limit_in_bytes"
    group = pathlib.Path(tempfile.mkdtemp(prefix="dlnode-", dir=parent))
    try:
        (group / limit).write_text(str(int(gigabytes * 1e9)))
        yield ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', str(group)]
    finally:
        group.rmdir()
