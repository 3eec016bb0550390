"""Trains on a click log in a real S3 server on loopback, and checks what the nodes read and which model they reach.

    python bucket.py DLNODE VERSITYGW WORK [--only CHECK...] [--nodes 1 3 8] [--rows 2000000] [--outage 60]

bytes    what each of four nodes reads from the bucket in each epoch, counted by a relay of its own
peers    the same for three nodes without credentials, which read from a fourth; the rows in their caches count
promise  the SHA-256 from a folder and the bucket, for 1, 3 and 8 nodes, with kills, joins and an outage
listing  a table of more objects than one page of a listing has
parts    parts that are added, removed and replaced during a run, before its resumption, and before a late node starts

WORK keeps the logs of the nodes, and the table, whose parts pyarrow and DuckDB write in turn. The exit code is 1 if a
check fails. Needs duckdb, numpy and pyarrow.
"""
import argparse
import contextlib
import itertools
import json
import os
import pathlib
import secrets
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import clicks
import duckdb
import pyarrow.parquet as pq
from program import resolved

GROUP_ROWS = 10_240  # DuckDB writes multiples of 2,048
SMALL_BATCH = 96
PATIENCE = 240  # seconds for any one wait
MOST_READ = 0.35  # of the data, by each of four nodes
KEYS = {"AWS_ACCESS_KEY_ID": "bench", "AWS_SECRET_ACCESS_KEY": "bench-secret"}
SECRET = secrets.token_urlsafe(32)  # of the cluster

JOB = """name: clicks
data:
  csv: {{path: "{path}", in_place: true, target: clicked, ids: [{ids}], id_bins: 65536,
        missing: median, test_split: 0.02}}
model:
  - embedding: {{input_dim: 65536, output_dim: 1, sparse: true, embeddings_initializer: zeros, inputs: ids}}
  - flatten: {{name: from_ids}}
  - concat: {{inputs: [from_ids, table]}}
  - dense: {{units: 16, activation: relu}}
  - dense: {{units: 1, activation: sigmoid}}
loss: binary_crossentropy
optimizer: {{adam: {{learning_rate: 0.001}}}}
sparse_optimizer: {{adagrad: {{learning_rate: 0.1}}}}
batch: {{global: {batch}, microbatch: {microbatch}}}
shuffle: shards
validation: {{split: 0.02}}
epochs: 2
"""


def wait_for(what: str, holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE
    while not holds():
        if time.monotonic() > deadline:
            sys.exit(f"timed out waiting for {what}")
        time.sleep(0.01)


def size_of(folder: pathlib.Path, pattern: str) -> int:
    return sum(file.stat().st_size for file in folder.rglob(pattern))


class Relay:
    """Forwards connections to a port of the loopback address, and counts the bytes of the answers."""

    def __init__(self, target: int, outage: threading.Event) -> None:
        self.target, self.outage = target, outage
        self.chunks: list[int] = []
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        while True:
            client, _ = self.listener.accept()
            server = socket.create_connection(("127.0.0.1", self.target))
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=self.forward, args=(client, server, []), daemon=True).start()
            threading.Thread(target=self.forward, args=(server, client, self.chunks), daemon=True).start()

    def forward(self, source: socket.socket, sink: socket.socket, chunks: list[int]) -> None:
        with source, contextlib.suppress(OSError):  # a node may be killed at any time
            try:
                while (chunk := source.recv(1 << 18)) and not self.outage.is_set():
                    chunks.append(len(chunk))
                    sink.sendall(chunk)
            finally:
                sink.shutdown(socket.SHUT_RDWR)


class Node:
    """A process of dlnode with its own cache and run directory."""

    def __init__(self, command: Sequence[str], home: pathlib.Path, relay: Relay | None) -> None:
        home.mkdir(parents=True, exist_ok=True)
        self.home, self.relay = home, relay
        self.latest: dict[str, Any] = {}  # line of each kind
        self.steps = [(time.monotonic(), 0)]  # when each new step was reported
        self.read: list[tuple[int, int]] = []  # until the end of each epoch: see counters
        environment = {"PATH": os.environ["PATH"], "HOME": str(home), "DLNODE_DATA": str(home / "data")}
        environment["DLNODE_SECRET"] = SECRET
        if relay:
            environment |= KEYS | {"AWS_ENDPOINT_URL": relay.url}
        flags = ["--name", home.name, "--threads", "1", "--events"]
        with open(home / "log", "w") as log:
            self.process = subprocess.Popen(
                [*command, *flags], cwd=home, env=environment, stdout=subprocess.PIPE, stderr=log, text=True)
        self.reader = threading.Thread(target=self.follow, daemon=True)
        self.reader.start()

    def follow(self) -> None:
        for text in self.process.stdout or ():
            line = json.loads(text)
            if "progress" in line and line["progress"]["step"] > self.steps[-1][1]:
                self.steps.append((time.monotonic(), line["progress"]["step"]))
            if "epoch" in line:
                self.read.append(self.counters())
            self.latest |= line

    def counters(self) -> tuple[int, int]:
        """Returns the bytes from the bucket, and the bytes of cached rows."""
        return sum(self.relay.chunks) if self.relay else 0, size_of(self.home, "*.rows") + size_of(self.home, "*.held")

    def line(self, kind: str, holds: Callable[[Any], object] = bool) -> Any:
        """Waits for a line of a kind that satisfies a condition."""
        def arrived() -> bool:
            return kind in self.latest and bool(holds(self.latest[kind]))

        wait_for(f"{kind} of {self.home}", lambda: arrived() or not self.reader.is_alive())
        if not arrived():
            sys.exit(f"{self.home} has ended too early:\n{self.log()}")
        return self.latest[kind]

    def reach(self, share: float) -> None:
        self.line("progress", lambda p: p["step"] >= share * p["steps"] > 0)

    def log(self) -> str:
        return (self.home / "log").read_text()

    def end(self) -> str:
        """Waits for the end, and returns the SHA-256 of the model, or else the last line of the log."""
        self.process.wait(PATIENCE)
        self.reader.join()
        result = self.latest.get("result", {})
        return str(result["model_sha256"]) if result.get("finished") else self.log().splitlines()[-1]


class Bench:
    def __init__(self, options: argparse.Namespace, port: int) -> None:
        self.options, self.port = options, port
        self.table: pathlib.Path = options.work / "s3/logs/clicks"
        self.outage = threading.Event()
        self.started: list[Node] = []
        self.failed = False

    def check(self, holds: bool, text: str) -> None:
        print("ok  " if holds else "FAIL", text, flush=True)
        self.failed |= not holds

    def job(self, name: str, path: object, batch: int = 6144) -> pathlib.Path:
        """Writes a job of 24 shards into an empty directory for its nodes."""
        folder = emptied(self.options.work / name)
        ids = ", ".join(f"C{i + 1}" for i in range(len(clicks.SIZES)))
        (folder / "job.yaml").write_text(JOB.format(path=path, ids=ids, batch=batch, microbatch=batch // 24))
        return folder

    def start(self, home: pathlib.Path, words: Sequence[str], has_keys: bool = True) -> Node:
        relay = Relay(self.port, self.outage) if has_keys else None
        self.started.append(Node([str(self.options.dlnode), *words, "--no-standby"], home, relay))
        return self.started[-1]

    def run(self, home: pathlib.Path, *flags: str, has_keys: bool = True) -> Node:
        return self.start(home, ["run", "../job.yaml", "--dir", "run", *flags], has_keys)

    def cluster(self, folder: pathlib.Path, count: int) -> list[Node]:
        first = self.run(folder / "n0", *expect(count))
        return [first] + [self.run(folder / f"n{i}", *expect(count), *join(first)) for i in range(1, count)]

    def bytes(self) -> None:
        nodes, size = self.cluster(self.job("bytes", "s3://logs/clicks"), 4), size_of(self.table, "*.parquet")
        for node in nodes:
            node.end()
            first, second = node.read[0][0] / size, (node.read[1][0] - node.read[0][0]) / size
            text = f"{node.home.name} reads {first:.3f} of {size / 1e6:.0f} MB in the first epoch, then {second:.3f}"
            self.check(first <= MOST_READ and second <= 0.01, text)

    def peers(self) -> None:
        folder = self.job("peers", "s3://logs/clicks")
        source = self.run(folder / "n0", *expect(4))
        flags = [*expect(4), *join(source), "--data", "peers"]
        nodes = [self.run(folder / f"n{i}", *flags, has_keys=False) for i in (1, 2)]
        nodes.append(self.start(folder / "joined", ["join", source.line("ready")["grpc"]], has_keys=False))
        nodes[-1].line("ready")
        self.check(len({node.end() for node in [source, *nodes]}) == 1, f"all nodes end with {source.end()}")
        print(f"     n0 reads {source.read[1][0] / size_of(self.table, '*.parquet'):.3f} of the bucket for all")
        size = source.read[1][1]
        for node in nodes:
            first, second = node.read[0][1] / size, (node.read[1][1] - node.read[0][1]) / size
            text = f"{node.home.name} stores {first:.3f} of {size / 1e6:.0f} decoded MB, then {second:.3f}"
            self.check(first <= MOST_READ and second <= 0.03, text)  # every node copies the test rows, which are 0.02

    def promise(self) -> None:
        want = self.run(self.job("folder-1", self.table) / "n0").end()
        self.check(len(want) == 64, f"folder, world size 1: {want}")
        paths = {"bucket": "s3://logs/clicks", "folder": self.table}
        for count, (place, path) in itertools.product(self.options.nodes, paths.items()):
            if (count, place) == (1, "folder"):
                continue
            nodes = self.cluster(self.job(f"{place}-{count}", path), count)
            if count > 1:
                self.disturb(nodes, place == "bucket")
            ends = {node.end() for node in nodes}
            self.check(ends == {want}, f"{place}, world size {count}: {' '.join(ends)}")

    def disturb(self, nodes: list[Node], in_bucket: bool) -> None:
        """Kills a node, adds one with an empty cache, and kills the coordinator, during an outage of any bucket."""
        witness = nodes[1]
        witness.reach(0.15)
        nodes.pop().process.kill()
        since = len(witness.steps) - 1
        witness.line("progress", lambda p: p["world"] == len(nodes))
        witness.reach(0.25)
        pause = max(b - a for (a, _), (b, _) in zip(witness.steps[since:], witness.steps[since + 1:]))
        (began, first), (ended, last) = witness.steps[1], witness.steps[since]
        usual = (ended - began) / max(1, last - first)
        print(f"     longest pause after a kill: {pause:.1f} s; a step took {usual:.3f} s")
        nodes.append(self.run(witness.home.with_name("late"), *join(witness)))
        nodes[-1].line("ready")
        if in_bucket:
            self.outage.set()
        nodes.pop(0).process.kill()
        if in_bucket:
            time.sleep(self.options.outage)
            waiting = {node.latest.get("progress", {}).get("waiting", "") for node in nodes}
            self.outage.clear()
            reason = next((text for text in waiting if "s3://logs" in text), "")
            self.check(bool(reason), f"in the outage, a node waits for: {reason}")

    def small_table(self, name: str, parts: int, rows: int) -> tuple[pathlib.Path, str]:
        """Writes a table into the bucket. Returns its folder, and the SHA-256 of one node that reads the folder."""
        table, log = emptied(self.table.with_name(name)), clicks.part(0, parts * rows)
        for number in range(parts):
            pq.write_table(log.slice(rows * number, rows), table / f"{number:04d}.parquet")
        return table, self.run(self.job(f"{name}-folder", table, SMALL_BATCH) / "n0").end()

    def listing(self) -> None:
        _, want = self.small_table("many", 1100, 10)
        end = self.run(self.job("many", "s3://logs/many", SMALL_BATCH) / "n0").end()
        self.check(len(want) == 64 and end == want, f"1,100 parts give the model of their folder: {end}")

    def parts(self) -> None:
        table, want = self.small_table("few", 10, 4000)
        part, added, other = table / "0005.parquet", table / "0000-new.parquet", clicks.part(1, 4000)
        original = part.read_bytes()

        def start(name: str) -> Node:
            return self.run(self.job(name, "s3://logs/few", SMALL_BATCH) / "n0")

        def resumed(name: str) -> Node:
            """Returns a node whose run has begun, and waits for a second node."""
            node = start(name)
            node.reach(0.05)
            node.process.terminate()
            node.end()
            return self.run(node.home, "--min-nodes", "2")

        first = resumed("added")
        flags = join(first)
        pq.write_table(other, added)
        late = self.run(first.home.with_name("late"), *flags)
        self.check(late.end() == want == first.end(), f"added before a late node starts: {late.end()}")
        added.unlink()

        changes: dict[str, Callable[[], None]] = {
            "removed": part.unlink,
            "replaced": lambda: pq.write_table(other, part),
        }
        for how, change in changes.items():
            node = start(how)
            node.reach(0.05)
            node.process.send_signal(signal.SIGSTOP)
            change()
            for cached in list(node.home.rglob("*.rows")):  # as a small cache would
                cached.unlink()
            node.process.send_signal(signal.SIGCONT)
            end = node.end()
            self.check(part.name in end and any(node.home.rglob("manifest.json")), f"{how} during the run: {end}")
            end = self.run(node.home).end()
            self.check(part.name in end, f"{how} before its resumption: {end}")
            part.write_bytes(original)
            pq.write_table(other, added)
            end = self.run(node.home).end()
            self.check(end == want, f"restored, and another part added before the resumption: {end}")
            added.unlink()

            first = resumed(f"{how}-late")
            flags = join(first)
            change()
            late = self.run(first.home.with_name("late"), *flags)
            self.check(part.name in late.end(), f"{how} before a late node starts: {late.end()}")
            first.process.kill()
            part.write_bytes(original)


def emptied(folder: pathlib.Path) -> pathlib.Path:
    if folder.exists():
        shutil.rmtree(folder)
    folder.mkdir()
    return folder


def expect(count: int) -> list[str]:
    return ["--expect", str(count), "--expect-for", f"{PATIENCE}s"]


def join(node: Node) -> list[str]:
    return ["--join", node.line("ready")["gossip"]]


def write_table(folder: pathlib.Path, rows: int) -> None:
    """Writes eight parts, unless an earlier call has."""
    folder.mkdir(parents=True, exist_ok=True)
    for number, by_duckdb in zip(range(8), itertools.cycle([False, True])):
        file = folder / f"part-{number}.parquet"
        if file.exists() and pq.read_metadata(file).num_rows == rows // 8:
            continue
        part = clicks.part(number, rows // 8)
        if by_duckdb:
            duckdb.from_arrow(part).write_parquet(str(file), row_group_size=GROUP_ROWS)
        else:
            pq.write_table(part, file, row_group_size=GROUP_ROWS)


@contextlib.contextmanager
def serving(versitygw: pathlib.Path, root: pathlib.Path) -> Iterator[int]:
    """Serves each directory in root as a bucket, and yields the port."""
    def answers() -> bool:
        with socket.socket() as client:
            return client.connect_ex(("127.0.0.1", port)) == 0

    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    keys = {"ROOT_ACCESS_KEY": KEYS["AWS_ACCESS_KEY_ID"], "ROOT_SECRET_KEY": KEYS["AWS_SECRET_ACCESS_KEY"]}
    command = [str(versitygw), "--quiet", "--port", f"127.0.0.1:{port}", "posix", str(root)]
    with subprocess.Popen(command, env=keys, stdout=subprocess.DEVNULL) as server:
        try:
            wait_for("the S3 server", answers)
            yield port
        finally:
            server.kill()


def main() -> None:
    checks = ["bytes", "peers", "promise", "listing", "parts"]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in "dlnode", "versitygw", "work":
        parser.add_argument(name, type=resolved)
    parser.add_argument("--only", nargs="+", choices=checks, default=checks)
    parser.add_argument("--nodes", type=int, nargs="+", default=[1, 3, 8], help="for promise; 1, or at least 3")
    parser.add_argument("--rows", type=int, default=2_000_000)
    parser.add_argument("--outage", type=float, default=60, help="seconds")
    options = parser.parse_args()
    write_table(options.work / "s3/logs/clicks", options.rows)
    with serving(options.versitygw, options.work / "s3") as port:
        bench = Bench(options, port)
        try:
            for name in options.only:
                getattr(bench, name)()
        finally:
            for node in bench.started:
                node.process.kill()
    sys.exit(bench.failed)


if __name__ == "__main__":
    main()
