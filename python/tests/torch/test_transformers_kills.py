"""A trainer's model has one hash alone, on three hosts of which one is killed, and after Python was killed."""

import os
import signal
import sys
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import trainers
import transformers
import trl
from dlnode.transformers import Cluster
from loops import seed
from test_kills import HOSTS, hosts, processes_on  # noqa: F401

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(sys.platform != "linux", reason="finds processes through /proc"),
    pytest.mark.filterwarnings("ignore:This process .* is multi-threaded"),
]

PROGRAMS = {
    "lora": (trainers.lora_on_llama, transformers.Trainer),
    "sft": (trainers.supervised_fine_tuning, trl.SFTTrainer),
    "classification": (trainers.classification, transformers.Trainer),
}


class AtStep(transformers.TrainerCallback):
    def __init__(self, step: int, act: Callable[[], None]) -> None:
        self.step, self.act = step, act

    def on_step_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        if state.global_step == self.step:
            self.act()


@pytest.mark.parametrize("name", PROGRAMS)
def test_the_model_has_one_hash(name: str, hosts: Path, tmp_path: Path, capfd: Any) -> None:  # noqa: F811
    program, base = PROGRAMS[name]
    killed: list[int] = []

    def run(output: str, callback: AtStep, **options: Any) -> tuple[str, list[dict[str, Any]]]:
        seed()
        with Cluster(microbatch=1, **options) as cluster:
            trainer = program(trainers.mixed(base), tmp_path / output, 0.1, callbacks=[callback], cluster=cluster)
        assert cluster.model_sha256
        return cluster.model_sha256, trainers.logs_of(trainer)

    def kill_a_host() -> None:
        home = f"HOME={hosts / HOSTS[1]}".encode()
        killed.extend(pid for pid in processes_on(hosts) if home in _environment_of(pid))
        for pid in killed:
            os.kill(pid, signal.SIGKILL)

    wanted = run("alone", AtStep(0, print))
    assert run("on-hosts", AtStep(1, kill_a_host), hosts=HOSTS) == wanted
    assert killed

    if not (pid := os.fork()):
        try:
            run("killed", AtStep(5, lambda: os.kill(os.getpid(), signal.SIGKILL)), dir=tmp_path / "runs")
        finally:
            traceback.print_exc()
            os._exit(1)
    assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == -signal.SIGKILL
    assert run("killed", AtStep(0, print), dir=tmp_path / "runs") == wanted
    assert "taking the results of the calls that have finished before" in capfd.readouterr().err


def _environment_of(pid: int) -> list[bytes]:
    try:
        return Path(f"/proc/{pid}/environ").read_bytes().split(b"\0")
    except (FileNotFoundError, ProcessLookupError):  # it has ended
        return []
