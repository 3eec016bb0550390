"""Runs one dlnode command with an empty cache and little memory, and prints its time, its memory and what it has read.

    sudo python size.py [--limit GB] [--bucket VERSITYGW ROOT] [--profile] WORK DLNODE ARGUMENT...

The command runs in WORK, with --dir run. With --bucket, each folder in ROOT is a bucket of a real S3 server, and the
bytes from it are counted. With --profile, perf measures the share of the CPU time that goes into reading, decoding
and shuffling rows, in the kernel too. Needs the packages of bucket.py.
"""
import argparse
import contextlib
import datetime
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Iterator

from bucket import KEYS, Relay, serving
from program import resolved

# A sample of the profile counts as reading if one of these functions is on its stack.
READING = re.compile(r"dlnode/(internal/data|internal/net/bucket|dataset|shard)[/.]|step\.\(\*samples\)|net/http")
COLLECTING = re.compile(r"runtime\.(gcBgMarkWorker|bgsweep|bgscavenge)")  # most garbage comes from reading


@contextlib.contextmanager
def memory_limit(size: int) -> Iterator[pathlib.Path]:
    """Yields the file by which a process enters a control group with so many bytes, including the page cache."""
    root = pathlib.Path("/sys/fs/cgroup")
    is_version_1 = (root / "memory").is_dir()
    group = (root / "memory" if is_version_1 else root) / f"size-{os.getpid()}"
    group.mkdir()
    try:
        (group / ("memory.limit_in_bytes" if is_version_1 else "memory.max")).write_text(str(size))
        yield group / "cgroup.procs"
    finally:
        group.rmdir()


def first_step(run: pathlib.Path) -> float:
    """Returns the time at which the first step of a run ended."""
    with open(run / "journal.jsonl") as journal:
        first = next(record for record in map(json.loads, journal) if record.get("kind") == "update")
    return datetime.datetime.fromisoformat(first["time"]).timestamp()


def shares(profile: pathlib.Path) -> str:
    command = ["perf", "script", "-i", str(profile), "-F", "ip,sym"]
    stacks = subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip().split("\n\n")
    reading = sum(bool(READING.search(stack)) for stack in stacks)
    collecting = sum(bool(COLLECTING.search(stack)) for stack in stacks)
    return f"reading {reading / len(stacks):.1%} of the CPU time, garbage collection {collecting / len(stacks):.1%}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--limit", type=float, default=2, help="GB of memory")
    parser.add_argument("--bucket", type=resolved, nargs=2, metavar=("VERSITYGW", "ROOT"))
    parser.add_argument("--profile", action="store_true")
    parser.add_argument("work", type=resolved)
    parser.add_argument("dlnode", type=resolved)
    parser.add_argument("arguments", nargs=argparse.REMAINDER)
    args = parser.parse_args()
    args.work.mkdir()
    environment, profile = os.environ | {"DLNODE_DATA": str(args.work / "cache")}, args.work / "perf.data"
    with contextlib.ExitStack() as stack:
        members, relay = stack.enter_context(memory_limit(int(args.limit * 1e9))), None
        if args.bucket:
            relay = Relay(stack.enter_context(serving(*args.bucket)), threading.Event())
            environment |= KEYS | {"AWS_ENDPOINT_URL": relay.url}
        log = stack.enter_context(open(args.work / "log", "w"))
        command = ["sh", "-c", f'echo $$ > {members} && exec "$@"', "sh", args.dlnode, *args.arguments, "--dir", "run"]
        began = time.time()
        process = subprocess.Popen(command, cwd=args.work, env=environment, stdout=log, stderr=log)
        if args.profile:
            record = ["perf", "record", "-q", "-g", "-F", "49", "-o", str(profile), "-p", str(process.pid)]
            stack.enter_context(subprocess.Popen(record))
        _, status, usage = os.wait4(process.pid, 0)
        seconds = time.time() - began
    if status != 0:
        sys.exit((args.work / "log").read_text())
    shutil.rmtree(args.work / "cache")
    print(f"{seconds:.0f} s, {usage.ru_utime + usage.ru_stime:.0f} CPU s, at most {usage.ru_maxrss * 1024 / 1e9:.2f} GB")
    print(f"the first step ended after {first_step(args.work / 'run') - began:.1f} s")
    if relay:
        print(f"{sum(relay.chunks) / 1e6:.0f} MB from the bucket")
    if args.profile:
        print(shares(profile))


if __name__ == "__main__":
    main()
