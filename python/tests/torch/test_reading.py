"""Nothing shows that the source of the batches and the nodes are ahead of the loop."""

import contextlib
import itertools
import os
import queue
import signal
import threading
from collections.abc import Iterator
from typing import Any

import pytest
import torch
from dlnode.torch import Cluster, TranslationError
from loops import assert_same, batches, compare, copied, seed, trainer

IN_STEP = "the nodes wait for each batch"


class Stream:
    """It counts its batches, and can be made harder."""

    def __init__(self) -> None:
        self.count, self.scale, self.is_done = 0, 1.0, False

    def __iter__(self) -> Iterator[Any]:
        for x, y in batches(24):
            self.count += 1
            yield x * self.scale, y
        self.is_done = True


def with_priorities(cluster: Any) -> Any:
    own, ((x, y),), priorities = trainer(), batches(1, 64), torch.arange(64.0) + 10

    def source() -> Any:
        for _ in range(12):
            rows = priorities.topk(8).indices
            yield x[rows], y[rows], rows

    for loss, rows in cluster.train(lambda batch: (own.step(batch), batch[2]), source()):
        priorities[rows] = loss.detach() + rows / 100
    return priorities, own.state


def with_curriculum(cluster: Any) -> Any:
    own, stream = trainer(), Stream()
    for index, _ in enumerate(cluster.train(own.step, stream)):
        if index == 20:
            stream.scale = 3.0
    return own.state


def with_class_default(cluster: Any) -> Any:
    class Scaled:
        scale = 1.0

        def __iter__(self) -> Iterator[Any]:
            return ((x * self.scale, y) for x, y in batches(8))

    own, stream = trainer(), Scaled()
    for _ in cluster.train(own.step, stream):
        stream.scale *= 1.5
    return own.state


def with_budget(cluster: Any) -> Any:
    own, stream, seen = trainer(), Stream(), []
    for _ in cluster.train(own.step, stream):
        seen.append((stream.count, stream.is_done))
    return seen, stream.is_done, own.state


def with_queue(cluster: Any) -> Any:
    """Reading ahead would wait forever."""
    own, data, waiting = trainer(), batches(6), queue.Queue()

    def source() -> Any:
        for _ in range(5):
            yield waiting.get(timeout=60)

    waiting.put(data[0])
    for index, _ in enumerate(cluster.evaluate(lambda batch: own.model[0](batch[0]).sum(), source()), 1):
        waiting.put(data[index])
    return waiting.qsize()


def with_wrapper(cluster: Any) -> Any:
    """No later call could get what the first wrapper has read."""
    own, stream = trainer(), iter(batches(12))
    for _ in range(2):
        for index, _ in enumerate(cluster.train(own.step, itertools.islice(stream, 8))):
            if index == 2:
                break
    return own.state, next(stream)


def with_counter(cluster: Any) -> Any:
    """The step reads another item of the same dictionary."""
    own, state = trainer(), {"step": 0, "scale": 0.5}
    source = ((x / (1 + state["step"]), y) for x, y in batches(6))
    results = cluster.train(lambda batch: own.step((batch[0] * state["scale"], batch[1])), source)
    while next(results, None) is not None:
        state["step"] += 1
    return own.state


@pytest.mark.parametrize(
    "program",
    [with_priorities, with_curriculum, with_class_default, with_budget, with_queue, with_wrapper, with_counter],
)
def test_a_source_that_shares_state_with_the_loop_is_read_in_step(program: Any, capsys: Any) -> None:
    compare(program)
    assert IN_STEP in capsys.readouterr().err


def test_a_usual_loop_reads_ahead(capsys: Any) -> None:
    seed()
    own, data, losses = trainer(), batches(20), []
    loader = torch.utils.data.DataLoader(torch.utils.data.TensorDataset(*batches(1, 160)[0]), 8, shuffle=True)
    with Cluster() as cluster:
        for source in data, loader, Stream(), (batch for batch in data):
            for index, loss in enumerate(cluster.train(own.step, source)):
                losses.append(loss.data / len(data))
                print(index, len(loader.dataset), next(iter(data))[0].shape)
        assert cluster.model_sha256
    assert IN_STEP not in capsys.readouterr().err


def test_with_machines_the_loop_may_not_change_what_its_source_uses() -> None:
    with pytest.raises(TranslationError, match="machines=.*cannot change priorities"), Cluster(machines=2) as cluster:
        with_priorities(cluster)


def test_a_loader_with_persistent_workers_restarts_after_a_break() -> None:
    def program(cluster: Any) -> Any:
        own, samples = trainer(), torch.utils.data.TensorDataset(*batches(1, 160)[0])
        workers = {"num_workers": 1, "persistent_workers": True, "multiprocessing_context": "fork"}
        loader = torch.utils.data.DataLoader(samples, 8, **workers)
        for _ in range(2):
            for index, _ in enumerate(cluster.train(lambda numbered: own.step(numbered[1]), enumerate(loader))):
                if index == 2:
                    break
        return own.state

    compare(program)


def test_a_change_through_another_name_is_refused() -> None:
    seed()
    own, weights = trainer(), torch.ones(6)

    def double(tensor: torch.Tensor) -> None:
        tensor.mul_(2)

    with pytest.raises(TranslationError, match="body of the loop changes weights.*read ahead"), Cluster() as cluster:
        for _ in cluster.train(own.step, ((x * weights, y) for x, y in batches(20))):
            double(weights)


def test_the_next_call_gets_the_batches_that_a_loop_has_left() -> None:
    """The source steps a scheduler for each of them."""

    def program(cluster: Any) -> Any:
        own, seen = trainer(), []
        scheduler = torch.optim.lr_scheduler.ExponentialLR(own.optimizer, 0.9)

        def source() -> Any:
            for batch in batches(24):
                yield batch
                scheduler.step()

        stream = source()
        for _ in range(3):
            with contextlib.suppress(LookupError):
                for index, loss in enumerate(cluster.train(own.step, stream)):
                    seen.append(loss)
                    if index == 8:
                        raise LookupError
            seen.append(scheduler.last_epoch)
        return seen, own.state

    compare(program)


@pytest.mark.parametrize("cause", ["only the same iterator", "scale has changed since"])
def test_batches_that_were_read_ahead_are_never_dropped_or_stale(cause: str) -> None:
    seed()
    own, stream = trainer(), Stream()
    iterator = iter(stream)
    with pytest.raises(TranslationError, match=cause), Cluster() as cluster:
        list(itertools.islice(cluster.train(own.step, iterator), 2))
        stream.scale = 1.0 if "same" in cause else 2.0
        list(cluster.train(own.step, itertools.islice(iterator, 3) if "same" in cause else iterator))


def test_the_last_body_runs_before_the_end_of_the_source() -> None:
    def program(cluster: Any) -> Any:
        own = trainer()
        group = own.optimizer.param_groups[0]

        def source() -> Any:
            yield from batches(3)
            group["lr"] = 0.5

        return [group["lr"] for _ in cluster.train(own.step, source())], group["lr"]

    compare(program)


@pytest.mark.filterwarnings("ignore:the loop uses the model")
@pytest.mark.parametrize("user", ["handler in the source", "handler in a trace", "thread"])
def test_whoever_uses_the_model_gets_the_state_of_the_last_result(user: str) -> None:
    seed()
    plain = trainer()
    states = [plain.state] + [plain.state for _ in map(plain.step, batches(40))]
    seed()
    own, losses, saved = trainer(), [], []

    def save(*_: Any) -> None:
        saved.append((len(losses), copied(own.model.state_dict())))

    def source() -> Any:
        for index, batch in enumerate(batches(40)):
            if index == 30 and user == "thread":
                (thread := threading.Thread(target=save)).start()
                thread.join()
            elif index == 30 and user == "handler in the source":
                signal.raise_signal(signal.SIGTERM)
            yield *batch, index == 30 and user == "handler in a trace"

    def step(batch: Any) -> Any:
        if batch[2]:
            signal.raise_signal(signal.SIGTERM)
        return own.step(batch)

    before = signal.signal(signal.SIGTERM, save)
    try:
        with Cluster() as cluster:
            losses.extend(cluster.train(step, source()))
        assert signal.getsignal(signal.SIGTERM) is save
    finally:
        signal.signal(signal.SIGTERM, before)
    assert 0 < saved[0][0] < 30
    for count, state in saved:
        assert_same(state, states[count]["model"])
    assert_same(own.state, states[-1])


@pytest.mark.filterwarnings("ignore:the loop uses the model")
def test_a_thread_sees_nothing_of_a_trace() -> None:
    """A later trace wakes the thread, and gives it the time to copy a weight that only the trace has written."""
    seed()
    own, seen, (reading_end, writing_end) = trainer(), [], os.pipe()
    marked = torch.zeros(2)

    def copy_when_told() -> None:
        os.read(reading_end, 1)
        seen.append(marked.clone())

    def step(batch: Any) -> Any:
        marked.add_(1000 if batch[2] else 1)
        if batch[2]:
            os.write(writing_end, b"x")
        return own.step(batch)

    (thread := threading.Thread(target=copy_when_told)).start()
    with Cluster() as cluster:
        count = sum(1 for _ in cluster.train(step, [(*batch, i == 39) for i, batch in enumerate(batches(40))]))
    thread.join()
    os.close(reading_end)
    os.close(writing_end)
    assert count == 40
    assert seen[0][0] in (*range(3, 40), 1039)
