"""The files of a directory of runs: locks, arrays, tensors and jobs. These tests need no framework."""

import errno
import os
import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest
from dlnode._data._store import _Table
from dlnode._run import _job_file, _locks
from dlnode._run._tensors import load_arrays, save_arrays
from dlnode._run._workspace import Workspace

# It takes a lock, and forks a worker. Both end when they get a byte.
HOLDER = """
import os, sys
from pathlib import Path
from dlnode._run import _locks

with _locks.holding(Path(sys.argv[1])):
    if os.fork() == 0:
        print("forked", flush=True)
    os.read(0, 1)
    os._exit(0)
"""


@pytest.fixture
def seeded() -> None:
    """Replaces the fixture that imports Keras."""


@pytest.mark.skipif(not hasattr(os, "fork"), reason="needs fork")
def test_a_forked_worker_neither_releases_nor_keeps_a_lock(tmp_path: Path) -> None:
    lock, pipe = tmp_path / "lock", subprocess.PIPE
    with subprocess.Popen([sys.executable, "-c", HOLDER, lock], stdin=pipe, stdout=pipe) as holder:
        assert holder.stdout and holder.stdout.readline() == b"forked\n"
        assert _locks.is_held(lock)
        holder.kill()
        holder.wait()
        assert not _locks.is_held(lock)  # the worker lives until its input is closed


def test_a_lock_excludes_its_own_process(tmp_path: Path) -> None:
    with _locks.holding(tmp_path / "lock") as first, _locks.holding(tmp_path / "lock") as second:
        assert (first, second, _locks.is_held(tmp_path / "lock")) == (True, False, True)
    assert not _locks.is_held(tmp_path / "lock")


def test_data_is_recognized_by_its_arrays(tmp_path: Path) -> None:
    values = np.arange(2000, dtype="float32").reshape(1000, 2)

    def kept_as(array: np.ndarray) -> str:
        table = _Table(workspace.scratch / "data")
        table.append({"x": array})
        table.columns["x"].finish(len(array))
        return workspace.keep_data(table.directory).name

    header = b"{'descr': '<f4', 'fortran_order': False, 'shape': (1000, 2)}".ljust(245) + b"\n"  # as 2e9b390 wrote it
    (tmp_path / "data-1").mkdir()
    (tmp_path / "data-1/x.npy").write_bytes(b"\x93NUMPY\x01\x00\xf6\x00" + header + values.tobytes())
    with Workspace(tmp_path) as workspace:
        others = values.reshape(500, 4), np.minimum(values, 1998)
        assert [kept_as(array) for array in (values, *others)] == ["data-1", "data-2", "data-3"]
    np.testing.assert_equal(np.load(tmp_path / "data-2/x.npy"), others[0])


def test_tensors_keep_their_shapes_and_an_error_its_number(tmp_path: Path) -> None:
    arrays = {"scalar": np.float32(2), "transposed": np.arange(6).reshape(2, 3).T, "flags": np.array([True, False])}
    save_arrays(tmp_path / "file", arrays)
    loaded = load_arrays(tmp_path / "file")
    assert {name: array.tolist() for name, array in loaded.items()} == {n: a.tolist() for n, a in arrays.items()}
    with pytest.raises(OSError) as caught:
        save_arrays(tmp_path / "file" / "within", arrays)
    assert caught.value.errno == errno.ENOTDIR


@pytest.mark.parametrize("layers", [{}, {"model": [{"dense": {"name": "a", "epsilon": 1e-7}}]}])
def test_an_update_changes_only_its_fields(tmp_path: Path, layers: dict[str, object]) -> None:
    for name, fields in ("updated", {"epochs": 1}), ("wanted", {"epochs": 2, "batch_logs": True}):
        _job_file.write_job(tmp_path / name, {"clip_norm": 1e-7, **layers, **fields}, {"a": "Dense: 'a'"})
    _job_file.update(tmp_path / "updated", epochs=2, batch_logs=True)
    assert (tmp_path / "updated").read_text() == (tmp_path / "wanted").read_text()
    assert _job_file.read(tmp_path / "updated") == {"clip_norm": 1e-7, "epochs": 2, "batch_logs": True}
