"""The program as a guest of Python: its signals, its end, and its messages. These tests need no Keras."""

import contextlib
import json
import os
import re
import select
import signal
import subprocess
import sys
import textwrap

import numpy as np
import pytest
from dlnode._run import _child
from dlnode._run._child import ProgramError
from dlnode._run._process import Placement, Training, query
from processes import open_process

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the tests watch processes in the way of Linux")

TIMEOUT = 120  # seconds; it only ends a test that hangs
FOREIGN = re.compile(r"job\.yaml|\.npy|(?<!\")--[a-z]|dlnode (init|job|train|launch)|batch\.|sync:|on_nonfinite")

PRELUDE = """
import os, signal, sys, threading
from pathlib import Path
from dlnode._run._child import ProgramError
from dlnode._run._process import *

def until(training, wanted):
    return next(report for kind, report in training.reports() if wanted in (kind, report.get("kind")))

def tell(*values):
    print(*values, flush=True)
"""


@pytest.fixture
def seeded():
    """Replaces the fixture that imports Keras."""


def write_run(directory, units=4, x=None, y=None, **fields):
    """Write a job like those of dlnode.keras."""
    samples = np.random.default_rng(0).normal(size=(200, 20)).astype("float32")
    (directory / "training").mkdir(parents=True)
    np.save(directory / "training" / "x1.npy", samples if x is None else x)
    np.save(directory / "training" / "y1.npy", samples[:, :1] if y is None else y)
    job = {
        "name": "keras",
        "definitions": "keras",
        "data": {"arrays": {"path": "training", "inputs": [{"name": "x1"}], "targets": [{"name": "y1", "classes": 0}]}},
        "model": [{"dense": {"units": units}}, {"dense": {"units": 1}}],
        "loss": "mean_squared_error",
        "optimizer": {"adam": {"learning_rate": 0.001}},
        "batch": {"global": 100, "microbatch": 50},
        "epochs": 1,
        **fields,
    }
    (directory / "job.yaml").write_text(json.dumps(job, indent=1))
    return directory


def write_waiting_run(directory):
    """Write a job that cannot end before its epochs are read."""
    return write_run(directory, epochs=6, checkpoint={"epoch_states": True})


@contextlib.contextmanager
def script(directory, text, prefix=(), **options):
    """Run Python in a session of its own, and kill its process group afterwards."""
    command = [*prefix, sys.executable, "-c", PRELUDE + textwrap.dedent(text)]
    env = {**os.environ, "PYTHONPATH": os.pathsep.join(map(os.path.abspath, sys.path))}
    env["PATH"] = os.pathsep.join([str(directory / "bin"), *map(os.path.abspath, os.get_exec_path())])
    options = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0, **options}
    with subprocess.Popen(command, cwd=directory, env=env, start_new_session=True, **options) as python:
        try:
            yield python
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(python.pid, signal.SIGKILL)


def told(python):
    assert select.select([python.stdout], [], [], TIMEOUT)[0]
    return python.stdout.readline().decode().strip()


def fake(directory, name, text):
    """Put a shell script on the PATH of `script`."""
    (directory / "bin").mkdir(exist_ok=True)
    (directory / "bin" / name).write_text("#!/bin/sh\n" + textwrap.dedent(text))
    (directory / "bin" / name).chmod(0o755)
    return str(directory / "bin" / name)


def assert_program_ends_with(python, pid):
    handle = open_process(pid)
    try:
        python.kill()
        has_ended = select.select([handle], [], [], TIMEOUT)[0]
        if not has_ended:
            os.kill(pid, signal.SIGKILL)
        assert has_ended
    finally:
        os.close(handle)


@pytest.mark.parametrize("nodes", [1, 2])
@pytest.mark.parametrize("name", ["SIGINT", "SIGHUP"])
def test_the_signals_of_the_terminal_are_left_to_python(tmp_path, nodes, name):
    text = f"""
        import shutil
        signal.signal(signal.{name}, lambda *_: None)
        before = signal.getsignal(signal.{name}), signal.pthread_sigmask(signal.SIG_BLOCK, [])

        def fit():
            training = Training(Path.cwd(), Placement(nodes={nodes}))
            os.killpg(0, signal.{name})  # while the program loads
            for kind, report in training.reports():
                if kind == "epoch_state" and os.path.exists(report["dir"]):
                    os.killpg(0, signal.{name})
                    os.rename(report["dir"], "read")
                    shutil.rmtree("read")
                elif kind == "result":
                    tell(report["finished"])
            training.close()

        thread = threading.Thread(target=fit)
        thread.start()
        thread.join()
        tell(before == (signal.getsignal(signal.{name}), signal.pthread_sigmask(signal.SIG_BLOCK, [])))
    """
    with script(write_waiting_run(tmp_path), text) as python:
        assert (told(python), told(python)) == ("True", "True")


def test_ctrl_c_does_not_reach_a_query(tmp_path):
    os.mkfifo(write_run(tmp_path) / "slow.yaml")
    text = """
        signal.signal(signal.SIGINT, lambda *_: None)
        def write():
            with open("slow.yaml", "w") as job:  # this waits for the program
                os.killpg(0, signal.SIGINT)
                job.write(Path("job.yaml").read_text())
        threading.Thread(target=write).start()
        tell(query(Path.cwd(), "job", "eval", "slow.yaml")["samples"])
    """
    with script(tmp_path, text) as python:
        assert told(python) == "200"


def test_ssh_can_prompt_on_the_terminal_and_ctrl_z_reaches_the_program(tmp_path):
    ssh = """
        case "$*" in *BatchMode*) ;; *) read answer </dev/tty; echo "got $answer" >&2;; esac
        echo "Permission denied" >&2
        exit 255
    """
    fake(write_run(tmp_path), "ssh", ssh)
    text = """
        import fcntl, termios
        fcntl.ioctl(0, termios.TIOCSCTTY, 0)
        training = Training(Path.cwd(), Placement(hosts="a"))
        until(training, "event")
        tell(os.getpgid(training._child.process.pid) == os.tcgetpgrp(0))
        try:
            list(training.reports())
        except ProgramError as error:
            tell(repr(error))
    """
    keyboard, terminal = os.openpty()
    with open(keyboard, "wb", 0) as keys, open(terminal, "rb") as stdin, script(tmp_path, text, stdin=stdin) as python:
        keys.write(b"secret\n")
        assert told(python) == "True"
        assert "got secret" in told(python)


def test_a_forked_child_does_not_keep_the_nodes_alive(tmp_path):
    text = """
        training = Training(Path.cwd(), Placement())
        until(training, "epoch_state")
        if os.fork():
            tell(training._child.process.pid)
        signal.pause()
    """
    with script(write_waiting_run(tmp_path), text) as python:
        assert_program_ends_with(python, int(told(python)))


def test_a_query_ends_with_python(tmp_path):
    os.mkfifo(tmp_path / "slow.yaml")
    with script(tmp_path, 'query(Path.cwd(), "job", "eval", "slow.yaml")') as python:
        with open(tmp_path / "slow.yaml", "w"):  # this waits for the program
            pid = subprocess.check_output(["ps", "-o", "pid=", "--ppid", str(python.pid)])
            assert_program_ends_with(python, int(pid))


@pytest.mark.parametrize("nodes", [1, 2])
@pytest.mark.parametrize("end", ["kill", "stop"])
def test_a_wait_for_disk_space_ends_on_request_and_with_python(tmp_path, nodes, end):
    (write_run(tmp_path / "run", units=9000) / "checkpoints").mkdir()
    prefix = ["unshare", "-rm", "sh", "-c", 'mount -t tmpfs -o size=1m none run/checkpoints && exec "$0" "$@"']
    if subprocess.run([*prefix, "true"], cwd=tmp_path, check=False).returncode:
        pytest.skip("a small disk needs user namespaces")
    text = f"""
        training = Training(Path.cwd() / "run", Placement(nodes={nodes}))
        tell(next(r["text"] for _, r in training.reports() if "only in memory" in r.get("text", "")))
        tell(training._child.process.pid)
        sys.stdin.readline()
        training.stop()
        try:
            list(training.reports())
        except ProgramError as error:
            tell(repr(error))
    """
    with script(tmp_path, text, prefix) as python:
        assert not FOREIGN.search(told(python))
        pid = int(told(python))
        if end == "kill":
            assert_program_ends_with(python, pid)
        else:
            python.stdin.write(b"\n")
            assert "no space" in told(python)


def test_close_kills_a_program_that_does_not_end(tmp_path, monkeypatch, capsys):
    stubborn = fake(tmp_path, "dlnode", "exec sleep 1000")
    monkeypatch.setattr(_child, "executable", lambda: stubborn)
    monkeypatch.setattr(_child, "_QUIET_SECONDS", 0)
    monkeypatch.setattr(_child, "_GRACE_SECONDS", 0)
    Training(tmp_path, Placement()).close()
    assert "killing the program" in capsys.readouterr().err


def test_an_interrupted_close_kills_the_program(tmp_path, monkeypatch):
    stubborn = fake(tmp_path, "dlnode", "exec sleep 1000")
    monkeypatch.setattr(_child, "executable", lambda: stubborn)
    monkeypatch.setattr(_child, "_QUIET_SECONDS", 0)
    monkeypatch.setattr(_child, "say", lambda _: signal.raise_signal(signal.SIGINT))
    training = Training(tmp_path, Placement())
    with pytest.raises(KeyboardInterrupt):
        training.close()
    assert training._child.process.returncode == -signal.SIGKILL


def messages(run, client="keras", **placement):
    """Return the texts of the events of a run, followed by its error."""
    texts = []
    with contextlib.closing(Training(run, Placement(**placement), client=client)) as training:
        try:
            texts.extend(report["text"] for kind, report in training.reports() if kind == "event")
        except ProgramError as error:
            texts.append(str(error))
    assert not [text for text in texts if FOREIGN.search(text)]
    return "\n".join(texts)


@pytest.mark.parametrize("nodes", [1, 2])
def test_a_diverged_run_advises_a_lower_rate(tmp_path, nodes):
    write_run(tmp_path, optimizer={"sgd": {"learning_rate": 1e6}}, epochs=5)
    assert "is not finite; lower the learning rate" in messages(tmp_path, nodes=nodes)


@pytest.mark.parametrize("name, width", [("x", 20), ("y", 1)])
def test_an_invalid_value_names_its_array_and_sample(tmp_path, name, width):
    array = np.zeros((200, width), "float32")
    array[137] = np.nan
    assert messages(write_run(tmp_path, **{name: array})).startswith(f"{name}: sample 137: value 0 is NaN")


def test_a_locked_run_advises_dir(tmp_path):
    with contextlib.closing(Training(write_waiting_run(tmp_path), Placement())) as first:
        next(report for kind, report in first.reports() if kind == "epoch_state")
        assert messages(tmp_path).endswith("choose another directory with dir=")


def test_too_little_memory_advises_the_batch_size(tmp_path):
    text = messages(write_run(tmp_path, model=[{"dense": {"units": units}} for units in [30000] * 3 + [1]]), nodes=500)
    assert "not enough memory" in text
    assert "batch_size" in text


def test_warnings_use_the_names_of_keras(tmp_path):
    write_run(tmp_path, early_stopping={"monitor": "loss", "patience": 5, "restore_best": False})
    assert re.search(r"EarlyStopping has no effect.*restore_best_weights=True", messages(tmp_path))


def test_another_front_end_gets_no_names_of_keras_for_the_same_job(tmp_path):
    write_run(tmp_path, early_stopping={"monitor": "loss", "patience": 5, "restore_best": False})
    assert "restore_best_weights" not in messages(tmp_path, client="python")


def test_the_errors_of_a_query_name_no_file_or_command(tmp_path):
    with pytest.raises(ProgramError, match=r"^epochs: "):
        query(write_run(tmp_path, epochs=-1), "job", "eval", "job.yaml")
    with pytest.raises(ProgramError, match=r'^invalid argument "fast" for link: [^\n]*$'):
        query(tmp_path, "job", "plan", "job.yaml", "--machines=2", "--link=fast", client="keras")
