"""What a call saves itself changes no result: traces of earlier calls, dry recordings, and patterns of optimizers."""

import contextlib
import functools
import gc
import queue
import sys
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import torch
from dlnode.torch import Cluster, TranslationError
from dlnode.torch._trace import _attempts, _dry, _experience, _uniform_steps
from dlnode.torch._trace._batches import Batch
from dlnode.torch._trace._reach import Snapshot
from dlnode.torch._trace._recording import Recording, Subject
from dlnode.torch._trace._tracer import Tracer
from dlnode.torch._trace._variables import Variables
from dlnode.torch._trace._watch import Watch
from loops import Trainer, batches, compare, seed, trainer
from torch import nn, optim

HIDDEN = 20_000  # items of a list, which no watch follows


@pytest.fixture
def recordings(monkeypatch: Any) -> list[tuple[bool, tuple[int, ...]]]:
    """For each one that has run to its end: whether it was dry, and the shape of its first tensor."""
    seen, run = [], Recording.run

    def noting(recording: Recording) -> None:
        run(recording)
        seen.append((recording.manner.is_dry, tuple(recording.batch.tensors[0].shape)))

    monkeypatch.setattr(Recording, "run", noting)
    return seen


@pytest.fixture
def costly(monkeypatch: Any) -> None:
    """Let the small steps of these tests count as costly ones."""
    monkeypatch.setattr(_dry, "LARGE_BYTES", 32)
    monkeypatch.setattr(_attempts, "_COSTLY_BYTES", 0)


def of_lengths(*lengths: int, size: int = 4) -> list[torch.Tensor]:
    return [torch.randn(size, length, 6, generator=torch.Generator().manual_seed(length)) for length in lengths]


def regression(factor: Any = lambda: 1.0, dropout: float = 0.0) -> tuple[Trainer, Any]:
    model = nn.Sequential(nn.Linear(6, 9), nn.Dropout(dropout), nn.Tanh())
    own = Trainer(model, optim.SGD(model.parameters(), 0.1))

    def step(x: torch.Tensor) -> torch.Tensor:
        loss = (model(x) - factor()).square().mean()
        loss.backward()
        own.optimizer.step()
        own.optimizer.zero_grad()
        return loss

    return own, step


def test_a_later_call_traces_one_of_its_known_shapes(recordings: Any) -> None:
    def program(cluster: Any) -> Any:
        own, step = regression()
        scheduler = optim.lr_scheduler.ExponentialLR(own.optimizer, 0.9)
        seen, factors = [], {1.0}
        for lengths in (2, 2, 3, 4, 5), (4, 2, 6, 5), (6, 3, 2):
            recordings.clear()
            seen += cluster.train(lambda x: (step(x * max(factors)), scheduler.step()), of_lengths(*lengths))
            traced.append([shape[1] for _, shape in recordings])
        return seen, own.state, scheduler.last_epoch

    traced: list[list[int]] = []
    compare(program)
    assert traced[-2:] == [[4, 6], [6]]


def test_the_shapes_between_two_equal_traces_are_not_traced_again(recordings: Any) -> None:
    def program(cluster: Any) -> Any:
        own, step = regression()
        return list(cluster.train(step, of_lengths(2, 3, 4, 5, 3, 5, 4, 2, 2))), own.state

    compare(program)
    assert [shape[1] for _, shape in recordings] == [2, 3, 4, 5, 3, 2]


@pytest.mark.usefixtures("costly")
def test_each_shape_of_a_costly_step_is_traced_once_and_the_first_twice(recordings: Any) -> None:
    def program(cluster: Any) -> Any:
        own, step = regression()
        return list(cluster.train(step, of_lengths(2, 3, 4, 5, 4, 3, 5, 2, 6))), own.state

    compare(program)
    assert [shape[1] for _, shape in recordings] == [2, 3, 4, 5, 2, 6]


@pytest.mark.usefixtures("costly")
def test_a_shape_that_was_traced_before_a_hidden_change_is_traced_again(tmp_path: Path) -> None:
    seed()
    factors = [1.0] * HIDDEN
    _, step = regression(lambda: factors[0])
    tracer = Tracer(step, None, _experience.Experience(lambda: tmp_path), contextlib.nullcontext)
    short, long = (Batch(x, 0) for x in of_lengths(2, 3))
    earlier = [tracer.take(batch).trace.digest for batch in (short, long)]
    factors[0] = 2.0
    assert not {tracer.take(batch).trace.digest for batch in (long, short, long)}.intersection(earlier)


@pytest.mark.parametrize("change", ["nothing", "hook", "attribute", "new one", "layer", "buffer", "path", "alias"])
def test_a_snapshot_that_shares_parts_with_an_earlier_one_equals_a_new_one(change: str) -> None:
    model, parts = nn.Sequential(nn.Linear(2, 2), nn.BatchNorm1d(2), nn.Dropout()), {}
    roots = {"model": model}
    first = Snapshot(roots, parts=parts)
    changes = {
        "nothing": lambda: None,
        "hook": lambda: model[0].register_forward_hook(print),
        "attribute": lambda: setattr(model[2], "p", 0.25),
        "new one": lambda: setattr(model[2], "q", [1]),
        "layer": lambda: model.__setitem__(0, nn.Tanh()),
        "buffer": lambda: setattr(model[1], "running_var", torch.ones(3)),
        "path": lambda: roots.update(norm=model[1]),
        "alias": lambda: roots.update(hooks=model[0]._forward_hooks),
    }
    changes[change]()
    shared, new = Snapshot(roots, parts=parts), Snapshot(roots)
    assert list(shared.tensors) == list(new.tensors) and shared.objects.keys() == new.objects.keys()
    before, now, wanted = (Watch(snapshot, None, frozenset()) for snapshot in (first, shared, new))
    assert now.descriptions == wanted.descriptions and now.is_current()
    assert (before.signature == now.signature) == (change == "nothing")
    assert (shared.places["model.training"] is first.places["model.training"]) == (change != "layer")


def test_each_recording_sees_the_code_that_an_earlier_one_has_run() -> None:
    _, step = regression()
    subject, codes = Subject(step, None, Variables(), None), []
    for x in of_lengths(2, 2):
        with Recording(subject, Batch(x, 0)).trying() as recording:
            codes.append(recording.observer.codes)
    assert {step.__code__, nn.Linear.forward.__code__} <= codes[0] & codes[1]


@pytest.mark.parametrize("place", ["unreachable", "long list", "dataset"])
def test_a_change_between_two_calls_ends_the_use_of_their_traces(place: str, monkeypatch: Any) -> None:
    monkeypatch.setattr(sys, "dlnode_factor", 1.0, raising=False)

    def program(cluster: Any) -> Any:
        (own, step), sys.dlnode_factor = regression(lambda: sys.dlnode_factor), 1.0
        holder = torch.utils.data.Dataset() if place == "dataset" else SimpleNamespace()
        holder.factors = [1.0] * (HIDDEN if place == "long list" else 4)
        scaled = step if place == "unreachable" else lambda x: step(x * holder.factors[x.shape[1]])
        seen = list(cluster.train(scaled, of_lengths(2, 2, 3)))
        holder.factors[3], sys.dlnode_factor = 5.0, 2.0 if place == "unreachable" else 1.0
        return seen, list(cluster.train(scaled, of_lengths(2, 3))), own.state

    compare(program)


def test_a_trace_for_one_text_vouches_for_no_other(monkeypatch: Any) -> None:
    def program(cluster: Any) -> Any:
        monkeypatch.setattr(sys, "dlnode_factors", {"a": 2.0, "b": 3.0}, raising=False)

        def results() -> Any:
            tasks = zip("aab", of_lengths(2, 2, 3))
            return list(cluster.evaluate(lambda pair: pair[1].sum() * sys.dlnode_factors[pair[0]], tasks))

        first = results()
        sys.dlnode_factors["b"] = 4.0
        return first, results()

    compare(program)


def test_an_audit_takes_a_trace_from_before_a_change() -> None:
    """The last batch has a shape that is traced after it."""
    seed()
    factors = [1.0] * HIDDEN
    _, step = regression(lambda: factors[0])

    def source() -> Iterator[torch.Tensor]:
        yield from of_lengths(2, 2, 2)
        factors[0] = 2.0
        yield from of_lengths(2, 3)

    with pytest.raises(TranslationError, match="cannot watch"), Cluster() as cluster:
        list(cluster.train(step, source()))


def test_further_shapes_and_audits_are_dry_and_give_the_same_bits(recordings: Any, request: Any) -> None:
    def train() -> Any:
        seed()
        recordings.clear()
        _, step = regression(dropout=0.3)
        with Cluster() as cluster:
            return [loss.item() for loss in cluster.train(step, of_lengths(2, 3, 4))], cluster.model_sha256

    wanted = train()
    assert not any(is_dry for is_dry, _ in recordings)
    request.getfixturevalue("costly")
    assert train() == wanted
    assert [is_dry for is_dry, _ in recordings] == [False, True, True, True]


@pytest.mark.usefixtures("costly")
def test_a_dry_audit_finds_a_change() -> None:
    seed()
    factors = [1.0] * HIDDEN
    _, step = regression(lambda: factors[0])
    with pytest.raises(TranslationError, match="cannot watch"), Cluster() as cluster:
        for _ in cluster.train(step, of_lengths(2, 2, 2, 2)):
            factors[0] = 2.0


@pytest.mark.usefixtures("costly")
def test_a_step_that_needs_values_gets_them() -> None:
    def step(x: torch.Tensor) -> Any:
        counts = torch.arange(20 * x.shape[1]).square()
        return x.sum() * counts.sum().item(), counts + 1

    compare(lambda cluster: list(cluster.evaluate(step, of_lengths(2, 3))))


@pytest.mark.usefixtures("costly")
def test_a_step_that_catches_everything_gets_its_values() -> None:
    def step(x: torch.Tensor) -> Any:
        total = 2
        with contextlib.suppress(BaseException):
            total = torch.arange(20 * x.shape[1]).square().sum().item()
        return x.sum() * total

    compare(lambda cluster: list(cluster.evaluate(step, of_lengths(2, 3))))


@pytest.mark.usefixtures("costly")
def test_python_computes_only_a_few_samples_of_a_large_step(recordings: Any, monkeypatch: Any) -> None:
    monkeypatch.setattr(_attempts, "_MOST_BYTES", 8000)

    def program(cluster: Any) -> Any:
        (own, step), say_once = regression(), functools.cache(lambda: print("a library's warning"))

        def checking(x: torch.Tensor) -> Any:
            assert x.isfinite().all()
            return step(x), say_once()

        return [loss for loss, _ in cluster.train(checking, of_lengths(5, 5, 6, size=32))], own.state

    compare(program)
    assert {shape[0] for is_dry, shape in recordings if not is_dry} == {4}


@pytest.mark.usefixtures("costly")
@pytest.mark.parametrize(
    ("samples", "is_table", "computed"), [(1, False, (1, 13)), (8, False, (2, 13)), (8, True, (2, 90))]
)
def test_python_computes_only_a_few_tokens_of_long_texts(
    samples: int, is_table: bool, computed: Any, recordings: Any, monkeypatch: Any
) -> None:
    """The integers of a table look like texts, but its step needs all columns."""
    monkeypatch.setattr(_attempts, "_MOST_BYTES", 100)

    def program(cluster: Any) -> Any:
        (own, step), table = regression(), torch.randn(9, 6)
        offsets = torch.arange(90) % 2 if is_table else 0
        losses = list(cluster.train(lambda ids: step(table[ids + offsets]), torch.randint(8, (2, samples, 90))))
        return losses, own.state

    compare(program)
    assert {shape for is_dry, shape in recordings if not is_dry} == {computed}


@pytest.mark.parametrize("use", ["none", "compared", "returned", "identical"])
def test_a_text_selects_a_trace_only_if_the_step_reads_it(use: str, recordings: Any) -> None:
    names = [f"{index}.png" for index in range(4)]

    def program(cluster: Any) -> Any:
        special = SimpleNamespace(name=names[3] if use == "identical" else None)

        def step(batch: Any) -> Any:
            batch = {key: x.float() if isinstance(x, torch.Tensor) else x for key, x in batch.items()}
            is_special = batch["name"].startswith("3") if use == "compared" else batch["name"] is special.name
            return batch["x"].sum() * (1 + is_special), batch["name"] if use == "returned" else ""

        results = list(cluster.evaluate(step, [{"x": torch.ones(2), "name": name} for name in names]))
        assert [text for _, text in results] == (names if use == "returned" else [""] * 4)
        return [total for total, _ in results]

    compare(program)
    assert len(recordings) == {"none": 2, "identical": 3}.get(use, 4)


@pytest.mark.parametrize("kind", _uniform_steps.UNIFORM)
def test_an_optimizer_is_traced_once_for_all_parameters(kind: Any, monkeypatch: Any) -> None:
    """test_all_optimizers has the results."""
    model, steps = nn.Sequential(*(nn.Linear(6, 6) for _ in range(3))), []
    own = Trainer(model, kind(model.parameters(), lr=0.01))
    record = _uniform_steps.UniformStep.record
    monkeypatch.setattr(_uniform_steps.UniformStep, "record", lambda step: steps.append(record(step)))
    with Recording(Subject(own.step, None, Variables(), None), Batch(batches(1)[0], 0)).trying() as recording:
        assert len([variable for variable in recording.trace(()).writes if variable.role == "trainable"]) == 6
    assert len(steps) == 1


def test_parameters_of_all_kinds_follow_their_optimizer() -> None:
    """There are kernels, scalars, two groups, and a layer whose first gradient comes late."""

    def program(cluster: Any) -> Any:
        first, late, scales = nn.Conv2d(2, 3, 2), nn.Linear(3, 3), [nn.Parameter(torch.tensor(x)) for x in (1.0, 2.0)]
        groups = [{"params": [*first.parameters(), *late.parameters()]}, {"params": scales, "weight_decay": 0.5}]
        optimizer = optim.AdamW(groups, lr=0.01, amsgrad=True)

        def step(batch: Any) -> Any:
            optimizer.zero_grad()
            y = first(batch[0]).mean((2, 3)) * scales[0] + scales[1]
            (late(y) if batch[1] else y).square().mean().backward()
            optimizer.step()

        list(cluster.train(step, [(torch.randn(4, 2, 3, 3), index > 0) for index in range(3)]))
        return first.state_dict(), late.state_dict(), scales, optimizer.state_dict()["state"]

    compare(program)


def test_a_later_call_searches_the_objects_of_python_only_for_a_new_alias(monkeypatch: Any) -> None:
    seed()
    own, searches, get_objects = trainer(), [], gc.get_objects
    monkeypatch.setattr(gc, "get_objects", lambda: searches.append(1) or get_objects())

    def count() -> int:
        searches.clear()
        list(cluster.train(own.step, batches(2)))
        return len(searches)

    with Cluster() as cluster:
        count()
        assert count() == 0
        aliases = own.model.state_dict()
        assert [count(), count()] == [1, 0]
        del aliases


def test_a_scheduler_that_is_made_between_two_calls_is_found() -> None:
    def program(cluster: Any) -> Any:
        own, step = regression()
        list(cluster.train(step, of_lengths(2)))
        scheduler = optim.lr_scheduler.ExponentialLR(own.optimizer, 0.9)

        def source() -> Any:
            for x in of_lengths(2, 2, 2):
                yield x
                scheduler.step()

        return [scheduler.last_epoch for _ in cluster.train(step, source())]

    compare(program)


def test_a_closed_cluster_leaves_the_class_of_schedulers_as_it_was() -> None:
    gc.collect()  # which closes the clusters that other tests have left open
    seed()
    (own, step), members = regression(), set(vars(optim.lr_scheduler.LRScheduler))
    with Cluster() as cluster:
        list(cluster.train(step, of_lengths(2)))
    assert set(vars(optim.lr_scheduler.LRScheduler)) == members - {"__setattr__"}

    scheduler = optim.lr_scheduler.ExponentialLR(own.optimizer, 0.9)  # which nothing has noted
    source = (x for x in of_lengths(2, 2, 2) if not scheduler.step())
    with cluster:
        assert [scheduler.last_epoch for _ in cluster.train(step, source)] == [1, 2, 3]


def test_a_long_wait_for_dlnode_says_what_it_is(monkeypatch: Any) -> None:
    said = queue.SimpleQueue[str]()
    monkeypatch.setattr(_experience, "_LONG_SECONDS", 0)
    monkeypatch.setattr(_experience, "say", said.put)
    with _experience.Experience(lambda: None).saying_if_long("tracing"):
        assert said.get(timeout=60) == "tracing"
