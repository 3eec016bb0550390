"""A large state stays on the nodes between calls. No script can tell, other than by its speed."""

import contextlib
import copy
import io
import os
import pickle
import signal
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import torch
from dlnode._data import _blocks
from dlnode.torch import Cluster, TranslationError, _cluster, _nodes, _objects
from dlnode.torch._runs import _deferred, _lag
from loops import Trainer, assert_same, batches, compare, seed, trainer
from torch import nn

Use = Callable[[Any, Trainer], Any]


@pytest.fixture(autouse=True)
def any_state_stays(monkeypatch: Any) -> None:
    monkeypatch.setattr(_deferred, "_LEAST_BYTES", 0)
    monkeypatch.setattr(_deferred, "_SECONDS_PER_BYTE", 1e6)
    monkeypatch.setattr(_deferred, "_MOST_SECONDS", 1e6)


@pytest.fixture
def handed(monkeypatch: Any) -> list[Path]:
    """The states that the nodes have handed over."""
    states, take = [], _nodes.Nodes._take_state
    monkeypatch.setattr(_nodes.Nodes, "_take_state", lambda nodes, path: states.append(path) or take(nodes, path))
    return states


def leave_state(cluster: Any, own: Trainer) -> None:
    """Train until only the nodes have the state, if the cluster leaves any there."""
    for _ in range(2):
        list(cluster.train(own.step, batches(2)))
    if isinstance(cluster, Cluster):
        deferral = cluster._session.jobs.deferral
        assert deferral or not deferral.is_enabled


def script(use: Use, **options: Any) -> Any:
    seed()
    own = trainer(torch.optim.Adam, lr=0.05)
    with Cluster(**options) as cluster:
        leave_state(cluster, own)
        seen = use(cluster, own)
        results = list(cluster.train(own.step, batches(2)))
    return seen, results, own.state, list(bytes.fromhex(cluster.model_sha256))


def assert_unnoticeable(use: Use, monkeypatch: Any, **options: Any) -> None:
    """Compare the bits with those of a cluster whose calls all hand their states over."""
    got = script(use, **options)
    with monkeypatch.context() as patches:
        patches.setattr(_deferred.Deferral, "is_enabled", property(lambda _: False, lambda *_: None), raising=False)
        assert_same(got, script(use), tolerance=0)


@pytest.mark.long
def test_the_state_travels_only_for_a_use_and_at_the_end(handed: list[Path]) -> None:
    def program(cluster: Any) -> Any:
        own, seen, counts = trainer(torch.optim.Adam, lr=0.05), [], []
        for number in range(5):
            own.model.train()
            seen += cluster.train(own.step, batches(2))
            own.model.eval().zero_grad()
            seen += cluster.evaluate(own.count_correct, batches(2))
            if number == 2:
                seen.append(own.state)
            counts.append(len(handed))
        assert counts == ([1, 1, 2, 2, 2] if isinstance(cluster, Cluster) else [0] * 5)
        models.append(own)
        return seen

    models = list[Trainer]()
    compare(program, 1e-4)
    assert len(handed) == 3
    assert_same(models[1].state, models[0].state, 1e-4)
    assert all(type(x) is nn.Parameter for x in models[1].model.parameters())


def saved(_: Any, own: Trainer) -> Any:
    torch.save(own.optimizer.state_dict(), file := io.BytesIO())
    return torch.load(io.BytesIO(file.getvalue()))["state"]


def in_thread(_: Any, own: Trainer) -> Any:
    seen = []
    thread = threading.Thread(target=lambda: seen.append(own.state))
    thread.start()
    thread.join()
    return seen


def in_worker(_: Any, own: Trainer) -> Any:
    def label(_: Any) -> Any:
        return own.model[3].weight.detach().clone()

    return list(torch.utils.data.DataLoader([0], num_workers=1, collate_fn=label, multiprocessing_context="fork"))


def in_body(cluster: Any, own: Trainer) -> Any:
    return [own.state for _ in cluster.train(own.step, batches(2))]


def in_body_of_evaluation(cluster: Any, own: Trainer) -> Any:
    own.model.eval()
    seen = [own.state for _ in cluster.evaluate(own.count_correct, batches(40))]
    own.model.train()
    return seen[0]


def after_break(cluster: Any, own: Trainer) -> Any:
    for _ in cluster.train(own.step, batches(3)):
        break
    return own.state


def changed(_: Any, own: Trainer) -> Any:
    with torch.no_grad():
        own.model[0].weight.mul_(0.5)
    return []


def with_gradients(cluster: Any, own: Trainer) -> Any:
    """Each call leaves gradients, to which the next one adds."""

    def step(batch: Any) -> None:
        nn.functional.cross_entropy(own.model(batch[0]), batch[1]).backward()
        own.optimizer.step()
        own.optimizer.zero_grad(set_to_none=False)
        own.model(batch[0]).square().mean().backward()

    own.optimizer.zero_grad()
    for _ in range(4):
        list(cluster.train(step, batches(2)))
    return [x.grad.clone() for x in own.model.parameters()]


def with_other_shapes(cluster: Any, own: Trainer) -> Any:
    """The last batch needs another epoch and another run."""
    return list(cluster.train(own.step, [*batches(1, 5), *batches(20), *batches(1, 12)]))


def with_part(cluster: Any, own: Trainer) -> Any:
    """The call reads weights that lag, and needs another run."""
    part = Trainer(own.model, torch.optim.SGD(own.model[3].parameters(), 0.1))
    own.model.zero_grad()
    own.model[:3].requires_grad_(False)
    seen = [list(cluster.train(part.step, batches(2))) for _ in range(3)]
    own.model.requires_grad_(True)
    return seen


def in_body_after_an_unneeded_read(cluster: Any, own: Trainer) -> Any:
    def step(batch: Any) -> Any:
        own.model[3](hidden := own.model[0](batch[0]))
        return hidden.sum()

    return [own.model[3].weight.sum() for _ in cluster.evaluate(step, batches(40))][0]


def in_assertion(cluster: Any, own: Trainer) -> Any:
    """It holds only for the true values."""

    def total(_: Any) -> Any:
        return own.model[3].weight.data.abs().sum()

    def step(batch: Any) -> Any:
        assert (total(batch) - trained).abs() < 1e-4
        return batch[0].sum()

    (trained,) = map(float, cluster.evaluate(total, batches(1)))
    return list(cluster.evaluate(step, batches(1)))


def with_approximate_counters(cluster: Any, own: Trainer) -> Any:
    """Python follows these scalars too, but rounds otherwise than the nodes."""

    def step(batch: Any) -> Any:
        for counter in counters:
            counter.copy_(3 * counter.exp().sin())
        return own.step(batch)

    counters = [torch.tensor(0.1 * number) for number in range(4)]
    for _ in range(3):
        list(cluster.train(step, batches(10)))
    return counters


def in_other_cluster(_: Any, own: Trainer) -> Any:
    with Cluster() as other:
        return list(other.train(own.step, batches(2)))


def program_of(cluster: Any) -> Any:
    return cluster._session.jobs.nodes._events._training._child.process


def after_death(cluster: Any, own: Trainer) -> Any:
    program_of(cluster).kill()
    return own.state


def after_death_and_a_call(cluster: Any, own: Trainer) -> Any:
    program_of(cluster).kill()
    program_of(cluster).wait()
    return []


def scripted(_: Any, own: Trainer) -> Any:
    if not hasattr(torch.jit, "script"):
        pytest.skip("this release of PyTorch has no TorchScript")
    return torch.jit.script(own.model[3])(torch.ones(8))


def compiled(_: Any, own: Trainer) -> Any:
    own.optimizer.zero_grad()
    return torch.compile(own.model[3], backend="eager")(torch.ones(8))


USES: dict[str, Use] = {
    "pickle": lambda _, own: pickle.loads(pickle.dumps(own.model[3].weight)),
    "deepcopy": lambda _, own: copy.deepcopy(own.model[3].weight),
    "numpy": lambda _, own: own.model[3].weight.detach().numpy().copy(),
    "tensor": lambda _, own: torch.tensor(own.model[3].weight),
    "as_tensor": lambda _, own: torch.as_tensor(own.model[3].weight, dtype=torch.float64),
    "hash": lambda cluster, _: list(bytes.fromhex(cluster.model_sha256)),
    **{use.__name__: use for use in (saved, in_thread, in_worker, in_body, in_body_of_evaluation, after_break)},
    **{use.__name__: use for use in (changed, with_part, in_other_cluster, scripted, compiled)},
    **{use.__name__: use for use in (with_gradients, with_other_shapes, after_death, after_death_and_a_call)},
    **{use.__name__: use for use in (in_body_after_an_unneeded_read, in_assertion, with_approximate_counters)},
}


@pytest.mark.long
@pytest.mark.parametrize("name", USES)
def test_any_use_gets_the_same_bits(name: str, monkeypatch: Any) -> None:
    assert_unnoticeable(USES[name], monkeypatch)


@pytest.mark.long
def test_several_nodes_keep_and_hand_over_the_same_bits(monkeypatch: Any) -> None:
    assert_unnoticeable(saved, monkeypatch, nodes=3)


@pytest.mark.parametrize("share", [lambda x: x.detach().numpy(), lambda x: x.detach()[1:], torch.Tensor.share_memory_])
def test_a_state_whose_memory_is_shared_is_handed_over(share: Callable[[Any], Any], handed: list[Path]) -> None:
    seed()
    own = trainer()
    shared = share(own.model[3].weight)
    with Cluster() as cluster:
        for _ in range(2):
            list(cluster.train(own.step, batches(1)))
        assert len(handed) == 2
        assert shared[-1].tolist() == own.model[3].weight[-1].tolist()


def test_a_condition_is_traced_with_the_true_values(capsys: Any) -> None:
    def total(_: Any) -> Any:
        return own.model[3].weight.detach().abs().sum()

    seed()
    own = trainer()
    with Cluster() as cluster:
        leave_state(cluster, own)
        (trained,) = map(float, cluster.evaluate(total, batches(1)))
        assert cluster._session.jobs.deferral
        assert list(cluster.evaluate(lambda x: 1 if (total(x) - trained).abs() < 1e-4 else 0, batches(1))) == [1]
    assert "another outcome" not in capsys.readouterr().err


def test_a_state_is_handed_over_after_some_time(monkeypatch: Any, handed: list[Path]) -> None:
    seed()
    own = trainer()
    with Cluster() as cluster:
        leave_state(cluster, own)
        monkeypatch.setattr(_deferred, "_MOST_SECONDS", 0)
        list(cluster.train(own.step, batches(1)))
        assert len(handed) == 2
        assert type(own.model[3].weight) is nn.Parameter


@pytest.mark.parametrize(("owner", "name"), [(_objects.Objects, "release"), (_cluster, "Call")])
def test_a_signal_at_the_end_or_the_start_of_a_call_gets_the_state(owner: Any, name: str, monkeypatch: Any) -> None:
    def signalling(*args: Any) -> Any:
        result = original(*args)
        signal.raise_signal(signal.SIGUSR1)
        return result

    seed()
    own, seen, original = trainer(), [], getattr(owner, name)
    earlier = signal.signal(signal.SIGUSR1, lambda *_: seen.append(own.state))
    try:
        with Cluster() as cluster:
            leave_state(cluster, own)
            monkeypatch.setattr(owner, name, signalling)
            list(cluster.train(own.step, batches(int(name == "release"))))
            assert_same(seen, [own.state], tolerance=0)
    finally:
        signal.signal(signal.SIGUSR1, earlier)


@pytest.mark.long
@pytest.mark.parametrize(
    ("owner", "name"),
    [(_nodes.Nodes, "hash_of_model"), (_lag.Lag, "_watch"), (_lag, "_assign"), (_nodes.Nodes, "wait")],
)
def test_ctrl_c_while_a_state_is_left_or_loaded_loses_nothing(owner: Any, name: str, monkeypatch: Any) -> None:
    def interrupted(cluster: Any, own: Trainer) -> Any:
        def interrupting(*args: Any) -> Any:
            patches.undo()
            signal.raise_signal(signal.SIGINT)
            return getattr(owner, name)(*args)

        is_deferring = cluster._session.jobs.deferral.is_enabled
        with monkeypatch.context() as patches, contextlib.suppress(KeyboardInterrupt):
            if is_deferring and name in ("hash_of_model", "_watch"):
                patches.setattr(owner, name, interrupting)
            list(cluster.train(own.step, batches(2)))
            if is_deferring:
                patches.setattr(owner, name, interrupting)
                cluster.close()
                pytest.fail("nothing has raised KeyboardInterrupt")
        assert signal.getsignal(signal.SIGINT) is signal.default_int_handler
        state = own.state
        assert not (cluster._session and cluster._session.jobs.lag)
        return state

    assert_unnoticeable(interrupted, monkeypatch)


@pytest.mark.long
def test_a_load_during_a_call_leaves_its_tensors_sealed() -> None:
    seed()
    own = trainer()
    with Cluster() as cluster:
        leave_state(cluster, own)
        results = cluster.train(own.step, batches(3))
        next(results)
        if not (child := os.fork()):
            os._exit(0)
        os.waitpid(child, 0)
        assert not cluster._session.jobs.deferral
        with pytest.raises(RuntimeError, match="cannot notice this use"):
            torch.tensor(own.model[3].weight)


def test_an_error_leaves_the_model_with_its_state() -> None:
    def program(cluster: Any) -> Any:
        own = trainer()
        closing = cluster if isinstance(cluster, Cluster) else contextlib.nullcontext()
        with contextlib.suppress(InterruptedError), closing:
            leave_state(cluster, own)
            raise InterruptedError
        return own.state

    compare(program)


@pytest.mark.long
def test_a_failed_call_returns_to_a_state_whose_batches_the_run_has_dropped(monkeypatch: Any) -> None:
    def failing(cluster: Any, own: Trainer) -> Any:
        def refuse(_: Any) -> None:
            assert not (_blocks.directory(cluster._session.jobs.nodes.run.path) / f"{0:012d}.block").exists()
            raise TranslationError("something has changed")

        with monkeypatch.context() as patches, pytest.raises(TranslationError, match="something has changed"):
            patches.setattr(_objects.Objects, "require_unchanged", refuse)
            list(cluster.train(own.step, batches(100)))
        return own.state

    monkeypatch.setattr(_blocks, "_SAVE_BATCHES", 10)
    assert_unnoticeable(failing, monkeypatch)


@pytest.mark.long
def test_a_call_that_has_begun_without_its_state_resumes(tmp_path: Path, monkeypatch: Any, capsys: Any) -> None:
    def source(fails: bool) -> Iterator[Any]:
        yield from batches(30)
        if fails:
            raise InterruptedError
        yield from batches(3)

    def run(fails: bool, **options: Any) -> str:
        seed()
        own = trainer(torch.optim.Adam, lr=0.05)
        with Cluster(**options) as cluster:
            leave_state(cluster, own)
            saved(cluster, own)
            leave_state(cluster, own)
            list(cluster.train(own.step, source(fails)))
        return cluster.model_sha256

    monkeypatch.setattr("platformdirs.user_cache_path", lambda: tmp_path)
    with pytest.raises(InterruptedError):
        run(fails=True)
    (kept,) = (tmp_path / "dlnode" / "fits").iterdir()
    resumed = run(fails=False, dir=kept)
    assert "resuming the interrupted call" in capsys.readouterr().err
    assert resumed == run(fails=False)
