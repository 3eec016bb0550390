"""A trainer's model has one hash alone, on three hosts of which one is killed, and after Python was killed."""

import os
import signal
import sys
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Any

import accelerate
import pytest
import torch
import trainers
import transformers
import trl
from dlnode.transformers import Cluster
from loops import batches, seed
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
        self.reach(state.global_step)

    def reach(self, step: int) -> None:
        if step == self.step:
            self.act()


Script = Callable[[Cluster, str, AtStep], Any]  # also takes a name for its output, and returns what it has seen


@pytest.mark.parametrize("name", PROGRAMS)
def test_the_model_has_one_hash(name: str, hosts: Path, tmp_path: Path, capfd: Any) -> None:  # noqa: F811
    program, base = PROGRAMS[name]

    def script(cluster: Cluster, output: str, callback: AtStep) -> Any:
        trainer = program(trainers.mixed(base), tmp_path / output, 0.1, callbacks=[callback], cluster=cluster)
        return trainers.logs_of(trainer)

    assert_one_hash(script, hosts, tmp_path / "runs", capfd)


def test_a_loop_of_accelerate_has_one_hash(hosts: Path, tmp_path: Path, capfd: Any) -> None:  # noqa: F811
    """Python is killed in the second call, between two batches of one update."""

    def script(cluster: Cluster, _: str, callback: AtStep) -> Any:
        accelerator = accelerate.Accelerator(cpu=True, gradient_accumulation_steps=3)
        model = torch.nn.Sequential(torch.nn.Linear(6, 8), torch.nn.Dropout(0.1), torch.nn.Linear(8, 3))
        optimizer = torch.optim.AdamW(model.parameters(), 0.05)
        scheduler = transformers.get_linear_schedule_with_warmup(optimizer, 1, 8)
        loader = torch.utils.data.DataLoader([pair for x, y in batches(4) for pair in zip(x, y)], 8, shuffle=True)
        model, optimizer, loader, scheduler = accelerator.prepare(model, optimizer, loader, scheduler)

        def step(batch: Any) -> torch.Tensor:
            with accelerator.accumulate(model):
                loss = torch.nn.functional.cross_entropy(model(batch[0]), batch[1])
                accelerator.backward(loss)
                optimizer.step()
                scheduler.step()
                optimizer.zero_grad()
            return loss

        seen = []
        for _epoch in range(3):
            for loss in cluster.train(step, loader):
                seen.append((loss.item(), accelerator.sync_gradients, scheduler.get_last_lr()))
                callback.reach(len(seen))
        assert [is_update for _, is_update, _ in seen] == [False, False, True, True] * 3
        return seen

    assert_one_hash(script, hosts, tmp_path / "runs", capfd)


def assert_one_hash(script: Script, homes: Path, runs: Path, capfd: Any) -> None:
    """The script must have finished a call before its step 5."""
    killed: list[int] = []

    def run(output: str, callback: AtStep, **options: Any) -> tuple[str, Any]:
        seed()
        with Cluster(microbatch=1, **options) as cluster:
            seen = script(cluster, output, callback)
        assert cluster.model_sha256
        return cluster.model_sha256, seen

    def kill_a_host() -> None:
        home = f"HOME={homes / HOSTS[1]}".encode()
        killed.extend(pid for pid in processes_on(homes) if home in _environment_of(pid))
        for pid in killed:
            os.kill(pid, signal.SIGKILL)

    wanted = run("alone", AtStep(0, print))
    assert run("on-hosts", AtStep(1, kill_a_host), hosts=HOSTS) == wanted
    assert killed

    if not (pid := os.fork()):
        try:
            run("killed", AtStep(5, lambda: os.kill(os.getpid(), signal.SIGKILL)), dir=runs)
        finally:
            traceback.print_exc()
            os._exit(1)
    assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == -signal.SIGKILL
    assert run("killed", AtStep(0, print), dir=runs) == wanted
    assert "taking the results of the calls that have finished before" in capfd.readouterr().err


def _environment_of(pid: int) -> list[bytes]:
    try:
        return Path(f"/proc/{pid}/environ").read_bytes().split(b"\0")
    except (FileNotFoundError, ProcessLookupError):  # it has ended
        return []
