"""Measures whether the work before the first step grows linearly with the data.

    python first_step.py DLNODE [--limit GB] [--only table,chats,images]

It writes a table of 5,000 columns, 100,000 chats and 50,000 images, and a tenth of each. For each, it runs dlnode train
with an empty cache, and reads the CPU time that the process had used at its first step. The chats fine-tune the tiny
Llama of dlnode's tests, and the images have 16 x 16 pixels, so that reading the data is most of the work. The exit code
is 1 if ten times the data take more than 12 times as long. It needs Linux, and root for the memory limit.
"""
import argparse
import dataclasses
import datetime
import json
import os
import pathlib
import random
import re
import struct
import subprocess
import sys
import tempfile
import time
import zlib
from collections.abc import Callable

from cgroups import limited

TINY_LLAMA = pathlib.Path(__file__).resolve().parents[2] / "internal/family/testdata/llama"
WORST_RATIO = 12
TABLE_ROWS = 1000
IMAGE_SIDE = 16


def write_table(directory: pathlib.Path, columns: int) -> list[str]:
    """Writes a table in which 1 % of the values are missing, and returns the arguments of dlnode train."""
    with (directory / "data.csv").open("w") as file:
        print(*(f"gene {i}" for i in range(columns)), "label", sep=",", file=file)
        for row in range(TABLE_ROWS):
            values = ("" if random.random() < 0.01 else f"{random.gauss(row % 2, 1):.4f}" for _ in range(columns))
            print(*values, ["no", "yes"][row % 2], sep=",", file=file)
    return ["data.csv"]


def write_chats(directory: pathlib.Path, chats: int) -> list[str]:
    """Writes distinct chats, and returns the arguments of dlnode train."""
    with (directory / "data.jsonl").open("w") as file:
        for i in range(chats):
            item = random.choice(["bread", "soup", "tea"])
            question = {"role": "user", "content": f"I want {item} in the shop {i}"}
            answer = {"role": "assistant", "content": f"we have {item}"}
            print(json.dumps({"messages": [question, answer]}), file=file)
    return ["data.jsonl", "--from", str(TINY_LLAMA)]


def random_png() -> bytes:
    """Returns a color image of noise."""

    def chunk(content: bytes) -> bytes:
        return struct.pack(">I", len(content) - 4) + content + struct.pack(">I", zlib.crc32(content))

    header = struct.pack(">IIBBBBB", IMAGE_SIDE, IMAGE_SIDE, 8, 2, 0, 0, 0)
    pixels = b"".join(b"\0" + random.randbytes(3 * IMAGE_SIDE) for _ in range(IMAGE_SIDE))
    return b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR" + header) + chunk(b"IDAT" + zlib.compress(pixels, 0)) + chunk(b"IEND")


def write_images(directory: pathlib.Path, images: int) -> list[str]:
    """Writes images of ten classes, and returns the arguments of dlnode train."""
    for label in range(10):
        folder = directory / "data" / f"class{label}"
        folder.mkdir(parents=True)
        for i in range(images // 10):
            (folder / f"{i}.png").write_bytes(random_png())
    return ["data"]


Writer = Callable[[pathlib.Path, int], list[str]]
KINDS: dict[str, tuple[Writer, int]] = {
    "table": (write_table, 5000),
    "chats": (write_chats, 100_000),
    "images": (write_images, 50_000),
}


@dataclasses.dataclass
class Usage:
    """What a process has used up to some time."""

    time: float
    cpu_seconds: float
    peak_bytes: int


def usage_of(pid: int) -> Usage:
    """Returns the usage of a process up to now."""
    now = time.time()
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    ticks = int(fields[11]) + int(fields[12])  # in user mode and in the kernel
    peak = re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{pid}/status").read_text())
    return Usage(now, ticks / os.sysconf("SC_CLK_TCK"), 1024 * int(peak[1]) if peak else 0)


def first_step_time(directory: pathlib.Path) -> float | None:
    """Returns the time of the first update in the run's journal, if that has been written."""
    for journal in (directory / "runs").rglob("*.jsonl"):
        for line in journal.read_text().split("\n")[:-1]:  # the last line may be incomplete
            record = json.loads(line)
            if record.get("t") == "step" and record["kind"] == "update":
                microseconds = re.sub(r"(\.\d{6})\d*", r"\1", record["time"])
                return datetime.datetime.fromisoformat(microseconds).timestamp()
    return None


def measure(dlnode: str, write: Writer, size: int, gigabytes: float) -> Usage:
    """Returns the usage of dlnode train at its first step."""
    random.seed(size)
    with tempfile.TemporaryDirectory() as name, limited(gigabytes) as prefix:
        directory = pathlib.Path(name)
        command = [*prefix, dlnode, "train", *write(directory, size), "--threads", "1", "--http", "off"]
        env = {**os.environ, "DLNODE_DATA": str(directory / "cache")}
        history = []
        with subprocess.Popen(command, cwd=directory, env=env, stdout=sys.stderr) as process:
            try:
                while (stepped := first_step_time(directory)) is None:
                    if process.poll() is not None:
                        sys.exit(f"dlnode ended with the code {process.returncode} before its first step")
                    history.append(usage_of(process.pid))
                    time.sleep(0.02)
                history.append(usage_of(process.pid))
            finally:
                process.kill()
    return next(usage for usage in history if usage.time >= stepped)


def main() -> None:
    """Prints a Markdown table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dlnode", type=os.path.abspath)
    parser.add_argument("--limit", type=float, default=2, metavar="GB")
    parser.add_argument("--only", default=",".join(KINDS))
    args = parser.parse_args()
    print("| data | size | CPU seconds | for a tenth | ratio | peak memory |\n|---|--:|--:|--:|--:|--:|")
    worst = 0.0
    for kind in args.only.split(","):
        write, size = KINDS[kind]
        tenth, whole = (measure(args.dlnode, write, n, args.limit) for n in (size // 10, size))
        ratio = whole.cpu_seconds / tenth.cpu_seconds
        worst = max(worst, ratio)
        times = f"{whole.cpu_seconds:.2f} | {tenth.cpu_seconds:.2f} | {ratio:.1f}"
        print(f"| {kind} | {size:,} | {times} | {whole.peak_bytes / 1e9:.2f} GB |", flush=True)
    sys.exit(worst > WORST_RATIO)


if __name__ == "__main__":
    main()
