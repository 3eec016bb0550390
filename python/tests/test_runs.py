"""Where a model trains, and what survives an interruption. As a script, this file is the program that gets killed."""

import os
import select
import shutil
import signal
import subprocess
import sys
import threading
from pathlib import Path

import keras
import numpy as np
import pytest
from common import fit, flat, floats, hash_of, regression, stack
from keras import callbacks, layers
from processes import descendants, open_process


def at_epoch(number, action):
    return callbacks.LambdaCallback(on_epoch_end=lambda epoch, logs: action() if epoch == number else None)


def test_three_nodes_share_a_batch_of_32_and_give_the_model_of_one(cache, capsys):
    def train(**where):
        keras.utils.set_random_seed(1)
        parts = layers.Conv2D(32, 3, activation="relu"), layers.Dropout(0.3), layers.GlobalMaxPooling2D()
        return hash_of(fit(stack((20, 20, 16), *parts), floats(70, 20, 20, 16), floats(70, 32), epochs=2, **where))

    assert train() == train(nodes=3, flags=["--no-standby"])
    assert "has work for only" not in capsys.readouterr().err
    assert not list(cache.iterdir())


def test_machines_says_what_it_changes(capsys):
    model = regression()[0]
    fit(model, floats(6400, 3), floats(6400), machines=8)
    said = capsys.readouterr().err
    assert "pools the gradients of 8 batches of 32 samples" in said
    assert "is at most 2.83 times the program's after its optimizer's warm-up of 50 updates. " in said
    assert flat([model.optimizer.iterations]) == 200


def test_the_seed_derives_from_that_of_keras_and_the_step():
    def train(seed, step):
        model, x, y = regression("sgd")
        keras.utils.set_random_seed(seed)
        model.optimizer.iterations.assign(step)
        return hash_of(fit(model, x, y, batch_size=4))

    assert len({train(1, 0), train(1, 0), train(2, 0), train(1, 7)}) == 3


def test_a_repeated_cell_overwrites_no_run(tmp_path):
    model, x, y = regression()
    hashes = [hash_of(fit(each, x, y, dir=tmp_path / "runs")) for each in (model, model, regression()[0])]
    assert hashes[0] == hashes[2] != hashes[1]
    assert sorted(path.name for path in (tmp_path / "runs").iterdir()) == ["data-1", "fit-1", "fit-2"]


@pytest.mark.skipif(sys.platform == "win32", reason="files inherit the rights of their directory")
def test_other_users_can_read_neither_the_arrays_nor_the_run(tmp_path: Path) -> None:
    fit(*regression(), dir=tmp_path)
    tables = list((tmp_path / "data-1").iterdir())
    assert tables
    assert not [path for path in (*tables, tmp_path / "fit-1") if path.stat().st_mode & 0o077]


def test_after_ctrl_c_the_model_has_the_saved_weights_and_the_run_resumes(cache, tmp_path, capsys):
    wanted = fit(*regression(), epochs=12)
    model, x, y = regression()
    with pytest.raises(KeyboardInterrupt):
        fit(model, x, y, epochs=12, callbacks=[at_epoch(2, lambda: signal.raise_signal(signal.SIGINT))])
    (kept,) = cache.iterdir()
    assert f"dir={str(kept)!r}" in capsys.readouterr().err
    steps, shorter = int(flat([model.optimizer.iterations])[0]), regression()[0]
    assert 6 <= steps < 24
    fit(shorter, x, y, batch_size=32, epochs=steps, steps_per_epoch=1)
    assert np.array_equal(flat(model.weights), flat(shorter.weights))

    moved = kept.rename(tmp_path / "moved ü")
    fit(regression()[0], x, -y, epochs=12, dir=moved)
    assert "other data began fit-1" in capsys.readouterr().err
    resumed = fit(model, x, y, epochs=12, dir=moved)
    assert "its saved weights replace those of the model" in capsys.readouterr().err
    assert (hash_of(resumed), resumed.history) == (hash_of(wanted), wanted.history)


def test_a_result_that_was_not_handed_over_is_taken_again(tmp_path):
    with pytest.raises(ZeroDivisionError):
        fit(*regression(), dir=tmp_path, callbacks=[callbacks.LambdaCallback(on_train_end=lambda logs: 1 / 0)])
    assert hash_of(fit(*regression(), dir=tmp_path)) == hash_of(fit(*regression()))
    assert [path.name for path in tmp_path.glob("fit-*")] == ["fit-1"]


def interrupt(program, directory, epoch=1, **arguments):
    model, x, y = program()
    hooks = [*arguments.pop("callbacks", ()), at_epoch(epoch, lambda: 1 / 0)]
    with pytest.raises(ZeroDivisionError):
        fit(model, x, y, dir=directory, callbacks=hooks, **arguments)


def names(directory):
    return sorted(path.name for path in directory.glob("fit-*"))


def test_a_running_fit_is_left_alone(tmp_path, capsys):
    second = []
    thread = threading.Thread(target=lambda: second.append(fit(*regression(), epochs=5, dir=tmp_path)))
    first = fit(*regression(), epochs=5, dir=tmp_path, callbacks=[at_epoch(0, lambda: (thread.start(), thread.join()))])
    assert "a running fit holds fit-1" in capsys.readouterr().err
    assert hash_of(first) == hash_of(second[0])
    assert names(tmp_path) == ["fit-1", "fit-2"]


def test_other_frozen_weights_begin_another_run(tmp_path, capsys):
    def program():
        model, x, y = regression()
        model.layers[0].trainable = False
        return model, x, y

    interrupt(program, tmp_path, epochs=5)
    other, x, y = program()
    other.layers[0].bias.assign([1, 2, 3, 4])
    fit(other, x, y, epochs=5, dir=tmp_path)
    assert "fit-1 began with other weights in its frozen layers" in capsys.readouterr().err
    assert flat([other.layers[0].bias]).tolist() == [1, 2, 3, 4]
    fit(*program(), epochs=5, dir=tmp_path)
    assert names(tmp_path) == ["fit-1", "fit-2"]


@pytest.mark.skipif(sys.platform != "linux", reason="other systems need valid names")
def test_a_dir_that_is_not_utf_8(tmp_path):
    model, x, y = regression()
    history = fit(model, x, y, dir=tmp_path / os.fsdecode(b"r\xe9sultats"), callbacks=[at_epoch(0, list)])
    assert hash_of(history) == hash_of(fit(*regression()))


def test_early_stopping_in_python_resumes_with_its_logs_and_its_best_weights(tmp_path):
    def hooks():
        scoring = callbacks.LambdaCallback(on_epoch_end=lambda epoch, logs: logs.update(loss=abs(epoch - 1)))
        return [scoring, callbacks.EarlyStopping("loss", patience=5, restore_best_weights=True)]

    interrupt(regression, tmp_path, epoch=4, epochs=20, callbacks=hooks())
    model, x, y = regression()
    resumed = fit(model, x, y, epochs=20, dir=tmp_path, callbacks=hooks())
    assert resumed.history == {"loss": [1, 0, 1, 2, 3, 4, 5]}
    shorter, x, y = regression()
    assert hash_of(resumed) == hash_of(fit(shorter, x, y, epochs=2))
    assert np.array_equal(flat(model.weights), flat(shorter.weights))


@pytest.mark.parametrize(("best", "is_lost"), [(1, True), (7, False)])
def test_lost_best_weights_are_named_only_if_no_later_epoch_is_better(tmp_path, capsys, best, is_lost):
    def hooks():
        scoring = callbacks.LambdaCallback(on_epoch_end=lambda epoch, logs: logs.update(loss=abs(epoch - best)))
        return [scoring, callbacks.EarlyStopping("loss", patience=9, restore_best_weights=True)]

    interrupt(regression, tmp_path, epoch=4, epochs=9, callbacks=hooks())
    (kept,) = tmp_path.glob("fit-1/best-epoch-*")
    shutil.rmtree(kept)
    fit(*regression(), epochs=9, dir=tmp_path, callbacks=hooks())
    assert ("has not kept the weights of its best epoch" in capsys.readouterr().err) == is_lost


def two_fits(directory, observer, **where):
    model, x, y = regression()
    first = fit(model, x, y, epochs=9, dir=directory)
    second = fit(model, x, y, epochs=9, dir=directory, callbacks=[observer], **where)
    return first.history, second.history, hash_of(second), flat(model.weights + model.optimizer.variables).tolist()


@pytest.mark.skipif(sys.platform != "linux", reason="watches processes through /proc")
def test_a_script_that_is_killed_in_its_second_fit(tmp_path):
    with subprocess.Popen([sys.executable, __file__, tmp_path / "runs"], stdout=subprocess.PIPE) as script:
        try:
            assert script.stdout.readline() == b"waiting\n"
            processes = [open_process(pid) for pid in descendants(script.pid)]
        finally:
            script.kill()
    assert len(processes) == 3, "the launcher and two nodes"
    for process in processes:
        assert select.select([process], [], [], 300)[0], "a process has outlived Python"
        os.close(process)

    observed = []
    observer = callbacks.LambdaCallback(on_epoch_end=lambda epoch, logs: observed.append(epoch))
    assert two_fits(tmp_path / "runs", observer) == two_fits(None, callbacks.History())
    assert observed == [3, 4, 5, 6, 7, 8]


if __name__ == "__main__":
    two_fits(sys.argv[1], at_epoch(3, lambda: (print("waiting", flush=True), signal.pause())), nodes=2)
