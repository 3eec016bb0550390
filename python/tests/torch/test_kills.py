"""A script on three hosts is killed at random moments, and is restarted each time.

The variables DLNODE_TEST_KILLS and DLNODE_TEST_SEED give it more kills, or others. The hosts are directories of this
machine, and their ssh starts a shell.
"""

import contextlib
import gc
import hashlib
import json
import os
import random
import select
import signal
import sys
import traceback
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import torch
from dlnode._run._child import executable
from dlnode.torch import Cluster, _nodes
from dlnode.torch._runs import _deferred, _replay
from loops import Trainer, batches
from processes import open_process
from torch import nn

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="finds processes through /proc")

KILLS, SEED = int(os.environ.get("DLNODE_TEST_KILLS", 2)), int(os.environ.get("DLNODE_TEST_SEED", 1))
EPOCHS, BATCHES, HOSTS = 10, 20, ["a", "b", "c"]
PATIENCE_SECONDS = 300

SSH = """#!/bin/sh
while [ $# -gt 2 ]; do shift; done
export HOME="$(dirname "$0")/$1"
exec sh -c "$2"
"""


def script(tell: Callable[..., None], **options: Any) -> None:
    """Tells where it is by the epoch and the number of its results, and at last its hash and all results."""
    torch.manual_seed(1)
    model = nn.Sequential(nn.Linear(6, 8), nn.Dropout(0.25), nn.Linear(8, 3))
    own, seen = Trainer(model, torch.optim.SGD(model.parameters(), 0.05, momentum=0.9)), []
    with Cluster(microbatch=2, **options) as cluster:
        for epoch in range(EPOCHS):
            tell("at", epoch, 0)
            for count, loss in enumerate(cluster.train(own.step, batches(BATCHES)), 1):
                seen.append(loss.item())
                tell("at", epoch, count)
            if epoch % 4 == 1:
                seen.append(model[0].weight.tolist())
                seen += cluster.evaluate(own.count_correct, batches(2))
    tell("end", cluster.model_sha256, seen)


def watched_script(tell: Callable[..., None], directory: Path) -> None:
    """Also tells each training batch that live nodes get."""
    append, start, epochs = _nodes.Nodes._append, _replay.Replay._start, [0]

    def appending(nodes: Any, fed: Any) -> None:
        if nodes.layout.kind == "train" and nodes.sent >= nodes._earlier and not getattr(nodes, "is_asleep", False):
            tell("trains", epochs[0], nodes.sent)
        append(nodes, fed)

    def starting(nodes: Any, reason: str) -> None:
        tell("wakes", reason)
        start(nodes, reason)

    def telling(kind: str, *details: Any) -> None:
        epochs[0] = details[0]
        tell(kind, *details)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(_nodes.Nodes, "_append", appending)
        patch.setattr(_replay.Replay, "_start", starting)
        script(telling, dir=directory, hosts=HOSTS)


def live(directory: Path, moment: tuple[int, int] | None, delay: float) -> list[Any]:
    """Run the script in a fork, and kill that some seconds after a moment. Return what it has told."""
    reading, writing = os.pipe()
    if not (pid := os.fork()):
        try:
            gc.freeze()  # each call walks all other objects
            watched_script(lambda *told: os.write(writing, json.dumps(told).encode() + b"\n"), directory)
            os._exit(0)
        finally:
            traceback.print_exc()
            os._exit(1)
    os.close(writing)
    told: list[Any] = []
    with open(reading, "rb", buffering=0) as pipe, open(open_process(pid), "rb") as process:
        try:
            while not told or not moment or told[-1] != ["at", *moment]:
                assert select.select([pipe], [], [], PATIENCE_SECONDS)[0], f"the script hangs after {told[-1:]}"
                if not (line := pipe.readline()):
                    break
                told.append(json.loads(line))
            select.select([process], [], [], delay)
        finally:
            os.kill(pid, signal.SIGKILL)
            code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        assert code in (0, -signal.SIGKILL)
        return told + list(map(json.loads, pipe.readlines()))


def processes_on(hosts: Path) -> list[int]:
    found = []
    for path in Path("/proc").glob("[0-9]*/environ"):
        with contextlib.suppress(OSError):  # it has ended, or belongs to another user
            if f"\0HOME={hosts}/".encode() in b"\0" + path.read_bytes():
                found.append(int(path.parent.name))
    return found


@pytest.fixture
def hosts(tmp_path: Path, monkeypatch: Any) -> Iterator[Path]:
    directory, program = tmp_path / "hosts", Path(executable())
    for name in HOSTS:
        (directory / name).mkdir(parents=True)
    (directory / "dlnode").symlink_to(program)  # so a host needs no copy, and need not hash it at each login
    sha256sum = f"#!/bin/sh\necho {hashlib.sha256(program.read_bytes()).hexdigest()} dlnode\n"
    for name, text in ("ssh", SSH), ("sha256sum", sha256sum):
        (directory / name).write_text(text)
        (directory / name).chmod(0o700)
    monkeypatch.setenv("PATH", f"{directory}{os.pathsep}{os.environ['PATH']}")
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    yield directory
    for pid in processes_on(directory):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


@pytest.mark.filterwarnings("ignore:This process .* is multi-threaded")
def test_a_killed_script_repeats_nothing_and_leaves_nothing(hosts: Path, tmp_path: Path) -> None:
    print("seed", SEED)
    generator, wanted = random.Random(SEED), list[Any]()
    script(lambda *told: wanted.append(list(told)))

    def draw() -> tuple[int, int]:
        """Half of the moments lie at the ends of a call."""
        return generator.randrange(EPOCHS), generator.choice([0, BATCHES, *generator.sample(range(BATCHES), 2)])

    reached = 0, 0  # the epoch, and the results that the script has had of it
    for moment in [*sorted(draw() for _ in range(KILLS)), None]:
        delay = 10 ** generator.uniform(-3, 0.3) if moment else PATIENCE_SECONDS
        told = live(tmp_path / "runs", moment, delay)
        print(f"killed {delay:.3f} s after {moment}, at {told[-1]}" if moment else "finished", flush=True)
        assert [line for line in told if line[0] == "wakes" or line[0] == "trains" and tuple(line[1:]) < reached] == []
        if told[-1][0] == "end" or not moment:
            assert told[-1][1:] == wanted[-1][1:]
        reached = max([reached, *((line[1], line[2]) for line in told if line[0] == "at")])

    assert not [*hosts.glob("*/.dlnode/runs/*"), *tmp_path.glob("runs/fit-*/fit.json")]
    for pid in processes_on(hosts):
        with contextlib.suppress(ProcessLookupError), open(open_process(pid), "rb") as process:
            assert select.select([process], [], [], 30)[0], f"process {pid} stays on a host"


@pytest.mark.long
def test_a_state_that_stays_on_hosts_outlasts_the_loss_of_some(hosts: Path, monkeypatch: Any) -> None:
    def killing(kind: str, *details: Any) -> None:
        told.append([kind, *details])
        if kind == "at" and details in ((3, BATCHES), (5, BATCHES)):  # before another call, and before a use
            assert any(_deferred._all)
            for pid in processes_on(hosts):
                with contextlib.suppress(OSError):  # it has ended
                    if f"HOME={hosts}/{HOSTS[details[0] // 5]}\0".encode() in Path(f"/proc/{pid}/environ").read_bytes():
                        os.kill(pid, signal.SIGKILL)

    wanted, told = list[Any](), list[Any]()
    script(lambda *each: wanted.append(list(each)))
    for name, value in ("_LEAST_BYTES", 0), ("_SECONDS_PER_BYTE", 1e6), ("_MOST_SECONDS", 1e6):
        monkeypatch.setattr(_deferred, name, value)
    script(killing, hosts=HOSTS)
    assert told == wanted
