"""With `dir=`, a repeated script gets back what it has done, and never what other code or data has done."""

import contextlib
import gc
import itertools
import json
import os
import select
import signal
import sys
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import pytest
import torch
from dlnode._run._tensors import save_variables as save
from dlnode.torch import Cluster, _jobs, _nodes
from dlnode.torch._runs import _finished, _replay
from dlnode.torch._runs._journal import Head, Journal
from dlnode.torch._runs._slots import Form, old_entries_of
from dlnode.torch._trace._steps import Step
from loops import Eager, assert_same, batches, seed
from processes import descendants, open_process
from torch import nn
from torch.nn import functional

EPOCHS, BATCHES = 4, 6


class Interruption(Exception):
    pass


@dataclass
class Script:
    reads: tuple[int, ...] = ()  # the epochs after which it looks at the model
    last: tuple[int, int] | None = None  # the epoch and the number of its results at which it is interrupted
    penalty: float = 0.1  # for batch 3 of each epoch but the first
    source: Callable[[int, Iterable[Any]], Iterable[Any]] = lambda _, numbered: numbered
    most: int | None = None  # results, after which it leaves the loop
    evaluates: bool = False
    uses_adam: bool = False
    uses_numpy: bool = False  # to read the model
    seen: list[Any] = field(default_factory=list)

    def play(self, cluster: Any) -> Any:
        seed()
        model, penalty = nn.Linear(6, 3), self.penalty
        weights = model.parameters()
        optimizer = torch.optim.Adam(weights, 0.1) if self.uses_adam else torch.optim.SGD(weights, 0.1, momentum=0.9)
        aliases, self.seen = [model.weight.detach().numpy() if self.uses_numpy else model.weight.detach()], []

        def step(numbered: Any) -> Any:
            is_penalized, (x, labels) = numbered
            optimizer.zero_grad()
            loss = functional.cross_entropy(model(x), labels)
            if is_penalized:
                loss = loss + penalty * model.weight.square().sum()
            loss.backward()
            optimizer.step()
            return loss.item()

        for epoch in range(EPOCHS):
            self._interrupt(epoch, 0)
            numbered = [(epoch > 0 and index == 3, batch) for index, batch in enumerate(batches(BATCHES))]
            for count, loss in enumerate(cluster.train(step, self.source(epoch, numbered)), 1):
                self.seen.append(loss)
                self._interrupt(epoch, count)
                if count == self.most:
                    break
            if self.evaluates:
                self.seen += cluster.evaluate(lambda batch: model(batch[0]).sum().item(), batches(2))
            if epoch in self.reads:
                self.seen.append(aliases[0].tolist())
        return model, optimizer

    def _interrupt(self, *place: int) -> None:
        if place == self.last:
            raise Interruption

    def run(self, directory: Path | None, **options: Any) -> Any:
        with Cluster(dir=directory, **options) as cluster:
            model, optimizer = self.play(cluster)
        return self.seen, model.state_dict(), optimizer.state_dict()["state"]

    def interrupt(self, directory: Path, epoch: int, results: int = 0) -> None:
        with pytest.raises(Interruption):
            replace(self, last=(epoch, results)).run(directory)

    def check(self, directory: Path, **options: Any) -> Any:
        """Run it, and compare it with the eager loop."""
        got = self.run(directory, **options)
        model, optimizer = self.play(Eager())
        assert_same(got, (self.seen, model.state_dict(), optimizer.state_dict()["state"]))
        return got


@pytest.fixture(autouse=True)
def few_objects() -> Iterator[None]:
    """Each call walks all objects that are not frozen, which would take most of the time."""
    gc.freeze()
    yield
    gc.unfreeze()


@pytest.fixture
def trained(monkeypatch: Any) -> Callable[[], int]:
    """Returns the number of training batches whose results the nodes have reported since its last call."""
    take, logs = _nodes.Nodes._take_logs, list[Any]()

    def noting(nodes: Any, new: list[Any]) -> None:
        logs.extend(log for log in new if not log.get("validation"))
        take(nodes, new)

    def count() -> int:
        number = len(logs)
        logs.clear()
        return number

    monkeypatch.setattr(_nodes.Nodes, "_take_logs", noting)
    return count


def states(directory: Path) -> int:
    return len(list(directory.glob("calls/*/state")))


def test_a_repeated_script_trains_only_what_it_has_not_finished(tmp_path: Path, trained: Any) -> None:
    script = Script(evaluates=True)
    wanted = script.run(None)
    script.interrupt(tmp_path, 3)
    assert states(tmp_path) == 1
    trained()
    assert_same(script.check(tmp_path), wanted, tolerance=0)
    assert trained() == BATCHES
    assert not list(tmp_path.glob("fit-*"))
    _finished._remove_spent()  # as when Python exits
    assert not (tmp_path / "calls").exists()


@pytest.mark.parametrize("uses_numpy", [False, True])
def test_only_some_of_the_states_that_a_script_reads_are_kept(
    uses_numpy: bool, tmp_path: Path, trained: Any, monkeypatch: Any, capsys: Any
) -> None:
    monkeypatch.setattr(_finished, "MOST_STATES", 1)
    script = Script(reads=(0, 1, 2), uses_numpy=uses_numpy)
    script.interrupt(tmp_path, 3)
    assert states(tmp_path) == 2
    trained()
    script.check(tmp_path)
    assert trained() == 2 * BATCHES
    assert "train the finished calls before that state again" in capsys.readouterr().err


def test_a_state_that_is_read_for_the_first_time_is_computed_again(tmp_path: Path, trained: Any, capsys: Any) -> None:
    Script().interrupt(tmp_path, 3)
    trained()
    Script(reads=(1,)).check(tmp_path)
    assert trained() == 3 * BATCHES
    assert "so the nodes train 2 finished calls again" in capsys.readouterr().err


def with_other_batch(epoch: int, numbered: Any) -> Any:
    return [(flag, (x + ((epoch, index) == (1, 4)), labels)) for index, (flag, (x, labels)) in enumerate(numbered)]


@pytest.mark.parametrize(
    "edit",
    [{"penalty": 0.2}, {"source": with_other_batch}, {"source": lambda epoch, numbered: numbered[: 6 - epoch]}],
    ids=["code", "data", "length"],
)
def test_a_script_that_differs_within_a_finished_call_gets_its_own_results(
    edit: Any, tmp_path: Path, trained: Any
) -> None:
    Script().interrupt(tmp_path, 3)
    Script(**edit).check(tmp_path)
    trained()
    Script().check(tmp_path)
    assert trained() == BATCHES


def test_without_room_for_its_batches_a_script_that_differs_has_to_run_again(tmp_path: Path, monkeypatch: Any) -> None:
    monkeypatch.setattr(_replay, "_SHARE_OF_DISK", 1 << 60)
    Script().interrupt(tmp_path, 3)
    with pytest.raises(ValueError, match="the disk had no room for its batches. Run the script again"):
        Script(source=with_other_batch).run(tmp_path)
    Script(source=with_other_batch).check(tmp_path)


@pytest.mark.filterwarnings("ignore:the loop was left early")
def test_calls_that_the_loop_leaves_are_finished_too(tmp_path: Path, trained: Any) -> None:
    Script(most=4).interrupt(tmp_path, 3)
    trained()
    Script(most=4).check(tmp_path)
    assert trained() <= 2 * BATCHES  # the last two calls, of which one is resumed
    Script(most=2).check(tmp_path)


def test_a_model_that_lags_cannot_be_used_after_an_error(tmp_path: Path) -> None:
    model, optimizer = nn.Linear(6, 1), None

    def script(epochs: int) -> None:
        nonlocal model, optimizer
        seed()
        model = nn.Linear(6, 1)
        optimizer = torch.optim.SGD(model.parameters(), 0.1)

        def step(batch: Any) -> None:
            optimizer.zero_grad()
            model(batch[0]).square().mean().backward()
            optimizer.step()

        with pytest.raises(Interruption), Cluster(dir=tmp_path) as cluster:
            for _ in range(epochs):
                list(cluster.train(step, batches()))
            raise Interruption

    script(2)
    model.state_dict()
    script(1)
    with pytest.raises(RuntimeError, match="lacks its trained values"):
        model.state_dict()


def test_an_edited_step_does_not_resume_an_interrupted_call(tmp_path: Path) -> None:
    Script().interrupt(tmp_path, 1, 5)
    with pytest.raises(ValueError, match="at batch 3, the interrupted call .* had a step that computes something else"):
        Script(penalty=0.2).run(tmp_path)


def flip(data: bytes) -> bytes:
    """Change a digit of a text, and the exponent of a number in a file of tensors."""
    index = next(i for i in reversed(range(len(data) // 2)) if data[i : i + 1].isdigit()) if data.isascii() else -1
    changed = bytearray(data)
    changed[index] ^= 1
    return bytes(changed)


@pytest.mark.parametrize(
    "corruptions",
    [
        {"calls/*/call.results": flip, "fit-*/call.results": flip},
        {"calls/*/state/model.safetensors": flip, "fit-*/call.batches": flip},
        {"calls/*/end.json": flip, "fit-*/start.safetensors": flip},
        {"fit-*/checkpoints/feed/*.block": lambda _: b"", "fit-*/call.results": lambda _: b""},
    ],
    ids=["results", "state", "start", "blocks"],
)
def test_corrupt_files_are_not_believed(corruptions: dict[str, Any], tmp_path: Path) -> None:
    Script().interrupt(tmp_path, 2, 4)
    for pattern, corrupt in corruptions.items():
        paths = list(tmp_path.glob(pattern))
        assert paths, pattern
        for path in paths:
            path.write_bytes(corrupt(path.read_bytes()))
    Script().check(tmp_path)


def test_a_corrupt_state_of_the_nodes_is_computed_again(monkeypatch: Any, capsys: Any, tmp_path: Path) -> None:
    take = _nodes.Nodes._take_state

    def corrupting(nodes: Any, path: Path) -> None:
        weights = path / "model.safetensors"
        weights.write_bytes(flip(weights.read_bytes()))
        take(nodes, path)

    monkeypatch.setattr(_nodes.Nodes, "_take_state", corrupting)
    Script().check(tmp_path)
    assert "is corrupt, so this machine computes that state again" in capsys.readouterr().err


@contextlib.contextmanager
def another_tracer(monkeypatch: Any) -> Iterator[None]:
    """Its programs have other digests."""
    computation = Step.computation.func
    with monkeypatch.context() as patch:
        patch.setattr(_jobs, "this_tracer", lambda: "another")
        patch.setattr(Step, "computation", property(lambda step: computation(step)[::-1]))
        yield


def test_stored_calls_outlast_a_change_of_the_tracer(
    tmp_path: Path, monkeypatch: Any, trained: Any, capsys: Any
) -> None:
    with another_tracer(monkeypatch):
        Script().interrupt(tmp_path, 2, 4)
    Script(penalty=0.2).check(tmp_path)
    assert "resuming" not in capsys.readouterr().err
    trained()
    Script().check(tmp_path)
    assert "resuming" in capsys.readouterr().err
    assert trained() <= BATCHES + 2


def as_of_785c273(directory: Path) -> Path:
    """Give the only run in a directory the files of that release."""
    (run,) = directory.glob("fit-*")
    record = json.loads((run / "fit.json").read_text())
    del record["given"]["files"]
    (run / "fit.json").write_text(json.dumps(record))
    journal = Journal.read(run, head := Head.read(run))
    fields = {name: getattr(head, name) for name in ("epoch", "first_batch", "first_step", "places", "seed")}
    (run / "call.json").write_text(json.dumps(fields | {"key": "of that tracer", "first_data": "likewise"}))
    marks = (bytes.fromhex(mark.data + mark.settings) + bytes([mark.flags]) for mark in journal.batches)
    (run / "call.batches").write_bytes(b"".join(marks))
    (run / "call.results").write_text("".join(f"\n{json.dumps(item)}" for item in journal.results.items()))
    if (directory / "calls").exists():
        (directory / "calls").rename(directory / "unknown to that release")
    return run


def test_a_call_that_is_not_the_pooled_one_of_785c273_follows_the_present_rules(tmp_path: Path) -> None:
    with pytest.raises(Interruption):
        Script(last=(1, 2)).run(tmp_path, machines=2)
    run = as_of_785c273(tmp_path)
    assert_same(Script().run(tmp_path, machines=2), Script().run(None, machines=2), tolerance=0)
    assert run.exists()


@pytest.mark.parametrize("uses_adam", [False, pytest.param(True, marks=pytest.mark.long)])
def test_a_call_of_release_785c273_resumes(uses_adam: bool, tmp_path: Path, capsys: Any, monkeypatch: Any) -> None:
    script, arrays = Script(uses_adam=uses_adam), Step.arrays

    def old_arrays(step: Step, batch: Any, numbers: Any, row: int, key: Any) -> Any:
        """That release fed other numbers where a step now has formulas, as Adam's first. No step here reads the row."""
        return arrays(step, batch, numbers, row + any(phase.formulas for phase in step.trace.phases), key)

    epoch = 0 if uses_adam else 1
    with monkeypatch.context() as patch:
        patch.setattr(Step, "arrays", old_arrays)
        patch.setattr(Form, "is_old", True)  # so its batches have the hashes of that release
        patch.setattr(_jobs, "entries_of", old_entries_of)
        patch.setattr(_jobs, "save_variables", lambda path, entries, values: save(path, entries, [*values, 0.0]))
        script.interrupt(tmp_path, epoch, 5)
    run = as_of_785c273(tmp_path)
    capsys.readouterr()
    script.check(tmp_path)
    assert capsys.readouterr().err.count("resuming the interrupted call") == 1
    assert not run.exists()


def _is_program(pid: int) -> bool:
    """Earlier tests may have left the helpers of multiprocessing, and another process serves the page."""
    return "--events" in Path(f"/proc/{pid}/cmdline").read_text().split("\0")


@pytest.mark.skipif(sys.platform != "linux", reason="finds processes through /proc")
@pytest.mark.filterwarnings("ignore:This process .* is multi-threaded")
def test_a_cluster_outlives_a_fork_that_exits_and_a_program_that_is_killed(tmp_path: Path) -> None:
    class Disturbed:
        calls = itertools.count()

        def train(self, *arguments: Any) -> Any:
            call = next(self.calls)
            if call == 1 and not (child := os.fork()):
                try:
                    cluster.__exit__(SystemExit, SystemExit(), None)
                    os._exit(0)
                finally:
                    os._exit(1)
            if call == 1:
                assert os.waitpid(child, 0)[1] == 0
            if call == 2:
                (program,) = (pid for pid in descendants(os.getpid()) if _is_program(pid))
                with open(open_process(program), "rb") as handle:
                    os.kill(program, signal.SIGKILL)
                    select.select([handle], [], [])
            return cluster.train(*arguments)

    script, eager = Script(), Script()
    with Cluster(dir=tmp_path) as cluster:
        model, _ = script.play(Disturbed())
    assert_same([model.state_dict(), script.seen], [eager.play(Eager())[0].state_dict(), eager.seen])


def test_an_error_of_the_source_loses_nothing(tmp_path: Path, trained: Any) -> None:
    def failing(epoch: int, numbered: Any) -> Iterator[Any]:
        yield from numbered[: 4 if epoch == 3 else None]
        if epoch == 3:
            raise Interruption

    wanted = Script().run(None)
    with pytest.raises(Interruption):
        Script(source=failing).run(tmp_path)
    trained()
    assert_same(Script().run(tmp_path), wanted, tolerance=0)
    assert trained() == BATCHES - 4
