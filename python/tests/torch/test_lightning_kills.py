"""A fit of Lightning has one hash: alone, on three hosts of which one is killed, and after Python was killed."""

import contextlib
import functools
import os
import signal
import sys
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Any

import lightning
import pytest
from dlnode.lightning import Cluster, Strategy
from lightning_programs import classify, play
from loops import assert_same
from test_kills import HOSTS, hosts, processes_on  # noqa: F401

pytestmark = [pytest.mark.long, pytest.mark.skipif(sys.platform != "linux", reason="finds processes through /proc")]

MOMENT = 7  # the batch of the fit, which lies within its second call


class Accident(lightning.Callback):
    def __init__(self, happen: Callable[[], None]) -> None:
        self.happen = happen

    def on_train_batch_end(self, trainer: Any, *_: Any) -> None:
        if trainer.fit_loop.total_batch_idx == MOMENT:
            self.happen()


@pytest.mark.filterwarnings("ignore:This process .* is multi-threaded")
@pytest.mark.parametrize(
    "program", [functools.partial(classify, dropout=0.25), functools.partial(play, draws=True)], ids=["classifier", "gan"]
)
def test_a_fit_has_one_hash(program: Any, hosts: Path, tmp_path: Path) -> None:  # noqa: F811
    def run(name: str, happen: Callable[[], None] = lambda: None, **options: Any) -> tuple[str, Any]:
        with Cluster(microbatch=2, **options) as cluster:
            seen = program(tmp_path / name, further=[Accident(happen)], strategy=Strategy(cluster))
        return cluster.model_sha256, [seen["rows"], seen["files"]["final.ckpt"]]

    def require_same(got: tuple[str, Any]) -> None:
        assert got[0] == digest
        assert_same(got[1], seen, 0)

    def kill_host() -> None:
        for pid in processes_on(hosts):
            with contextlib.suppress(OSError):  # it has ended
                if f"HOME={hosts / HOSTS[1]}".encode() in Path(f"/proc/{pid}/environ").read_bytes().split(b"\0"):
                    os.kill(pid, signal.SIGKILL)
                    killed.append(pid)

    (digest, seen), killed = run("alone"), list[int]()
    assert digest

    require_same(run("hosts", kill_host, hosts=HOSTS))
    assert killed

    if not (pid := os.fork()):
        try:
            run("killed", lambda: os.kill(os.getpid(), signal.SIGKILL), dir=tmp_path / "runs")
        finally:
            traceback.print_exc()
            os._exit(1)
    assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == -signal.SIGKILL
    assert [*(tmp_path / "runs").iterdir()]
    require_same(run("killed", dir=tmp_path / "runs"))
