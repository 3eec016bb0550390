"""What a long fit does and says while it waits."""

import errno
import io
import itertools
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from common import fit, hash_of, regression
from dlnode._data import _waits


def fill_disk(monkeypatch: pytest.MonkeyPatch, failing: range) -> None:
    """Make some of the feed's writes fail, counting from 0."""
    numbers = itertools.count()

    class Full(io.FileIO):
        def write(self, data: Any) -> int:
            if next(numbers) in failing:
                raise OSError(errno.ENOSPC, "No space left on device")
            return super().write(data)

    monkeypatch.setattr(_waits, "_PatientFile", type("OnFullDisk", (_waits._PatientFile, Full), {}))
    monkeypatch.setattr(_waits, "_RETRY_SECONDS", 0)


def fed_fit() -> Any:
    model, x, y = regression()
    return fit(model, ((x[i::8], y[i::8]) for i in range(8)))


def test_a_feed_continues_once_the_disk_has_space(monkeypatch: pytest.MonkeyPatch, capsys: Any) -> None:
    wanted = hash_of(fed_fit())
    fill_disk(monkeypatch, range(1, 4))
    assert hash_of(fed_fit()) == wanted
    assert capsys.readouterr().err.count("continues as soon as it has space") == 1


def test_ctrl_c_ends_the_wait_for_disk_space(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    def interrupt() -> None:
        interrupts.append(KeyboardInterrupt())
        raise interrupts[-1]

    interrupts: list[BaseException] = []
    fill_disk(monkeypatch, range(99))
    with pytest.raises(KeyboardInterrupt), _waits.Disk(interrupt).create(tmp_path / "block") as file:
        file.write(b"batch")
        file.flush()
    assert len(interrupts) == 1


def test_a_source_that_hangs_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    model, x, y = regression()
    is_hanging, is_named = threading.Event(), threading.Event()

    def say(text: str) -> None:
        if is_hanging.is_set() and "still waiting for the next batch of x" in text:
            is_named.set()

    def batches() -> Iterator[Any]:
        yield from [(x, y)] * 8
        is_hanging.set()
        assert is_named.wait(60)

    monkeypatch.setattr(_waits, "_FIRST_REMINDER_SECONDS", 0.05)
    monkeypatch.setattr(_waits, "say", say)
    fit(model, batches())
    assert is_named.is_set()


def test_a_fit_says_how_many_nodes_train(capsys: Any) -> None:
    model, x, y = regression()
    deadline = time.monotonic() + 60

    def batches() -> Iterator[Any]:
        while "dlnode: 2 of 2 nodes are active" not in capsys.readouterr().err:
            assert time.monotonic() < deadline
            yield x, y

    fit(model, batches(), nodes=2, microbatch=20, verbose=2)
