"""Which stored run a call of `fit` resumes or repeats, and `dlnode.keras.load`."""

import contextlib
import itertools
import runpy
import time
import types
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import dlnode.keras
import keras
import numpy as np
import pytest
import tensorflow as tf
from common import fit, flat, floats, hash_of, regression, stack
from dlnode._data import _log
from dlnode._fingerprint import Files, changeable_values, fingerprint, names_in
from dlnode._run import _rates, _workspace
from dlnode.keras._data._reader import Reader
from dlnode.keras._runs._identity import _chosen_state
from keras import callbacks, layers


def interrupt(model: Any, *data: Any, **arguments: Any) -> None:
    failing = callbacks.LambdaCallback(on_epoch_end=lambda epoch, logs: 1 / (1 - epoch))
    with pytest.raises(ZeroDivisionError):
        fit(model, *data, epochs=9, callbacks=[failing], **arguments)


def count_runs(directory: Path) -> int:
    return len(list(directory.glob("fit-*")))


class Batches(keras.utils.PyDataset):  # type: ignore[misc]
    """Its noise has no seed, and it counts its epochs."""

    def __init__(self, x: Any, y: Any, noise: float = 0, sign: int = 1) -> None:
        super().__init__()
        self.x, self.y, self.noise, self.sign, self.epochs = x, y, noise, sign, 0

    def __len__(self) -> int:
        return 4

    def __getitem__(self, index: int) -> Any:
        noise = self.noise * np.random.default_rng().normal(size=(10, 3))
        return np.float32(self.x[index::4] + noise), self.sign * self.y[index::4]

    def on_epoch_end(self) -> None:
        self.epochs += 1


@pytest.mark.parametrize("noise", [0, 0.1])
def test_other_fed_data_begins_another_run(noise: float, tmp_path: Path, capsys: Any) -> None:
    model, x, y = regression()
    interrupt(model, Batches(x, y, noise), dir=tmp_path)
    corrected = np.concatenate([y[:-1], -y[-1:]])  # in its last batch
    fit(regression()[0], Batches(x, corrected, noise), epochs=9, dir=tmp_path)
    assert "fit-1 began with other data in x" in capsys.readouterr().err
    for doubtful in Batches(x, y, noise, sign=-1), Batches(x, y[::-1], noise), Batches(x, y, noise, sign=2):
        with pytest.raises(dlnode.keras.TranslationError, match="same_data=True"):
            fit(regression()[0], doubtful, epochs=9, dir=tmp_path)
    fit(regression()[0], Batches(x, y, noise), epochs=9, dir=tmp_path)
    assert count_runs(tmp_path) == 2


def test_a_finished_fit_is_not_taken_for_another_first_batch(tmp_path: Path) -> None:
    def batches() -> Iterator[Any]:
        yield x, y * next(hidden)

    (_, x, y), hidden = regression(), iter([1, 2, 3])
    more = {}, {}, {"same_data": True}
    assert len({hash_of(fit(regression()[0], batches(), dir=tmp_path, **each)) for each in more}) == 3


def store_checksums_as_785c273(run: Path) -> None:
    checksums, _ = _log.read_batches(run / "x.batches", "keras")
    (run / "x.checksums").write_bytes(bytes.fromhex("".join(checksums)))
    (run / "x.batches").unlink()


@pytest.mark.parametrize("is_old", [False, pytest.param(True, marks=pytest.mark.long)])
def test_other_settings_resume_a_run_only_if_they_give_its_batches(is_old: bool, tmp_path: Path) -> None:
    def batches(fold: int, fails: bool) -> Iterator[Any]:
        for index in range(30):
            if fails and index == 15:
                raise KeyError
            yield x, y * (fold if index > 9 else 1)

    def train(*settings: Any, **where: Any) -> str:
        return hash_of(fit(regression()[0], batches(*settings), steps_per_epoch=6, epochs=4, **where))

    _, x, y = regression()
    with pytest.raises(KeyError):
        train(3, True, dir=tmp_path)
    if is_old:
        store_checksums_as_785c273(tmp_path / "fit-1")
    with pytest.raises(dlnode.keras.TranslationError, match="does not give the batches of that run"):
        train(4, True, dir=tmp_path)
    assert train(3, False, dir=tmp_path) == train(3, False)
    assert count_runs(tmp_path) == 1


@pytest.mark.parametrize(("factor", "runs"), [(1 + 2**-22, 1), (1.0001, 2)])
def test_a_schedule_that_is_only_rounded_differently_resumes(factor: float, runs: int, tmp_path: Path) -> None:
    def program(rate: float) -> Any:
        optimizer = keras.optimizers.Adam(keras.optimizers.schedules.CosineDecay(rate, 900))
        return *regression(optimizer), 1

    interrupt(*program(0.01), dir=tmp_path)
    fit(*program(0.01 * factor), epochs=9, dir=tmp_path)
    assert count_runs(tmp_path) == runs


def test_schedules_that_differ_only_in_their_small_rates_are_not_alike() -> None:
    steps = np.arange(20_000)

    def stages(last: int) -> Any:
        return _rates.table(steps, np.array([0.1, 0.01, 1e-4, 1e-5])[np.searchsorted([4000, 8000, last], steps)])

    def linear(length: int) -> Any:
        return _rates.table(steps, np.maximum(1 - steps / length, 0))

    assert _rates.are_alike(stages(12_000), stages(12_000))
    assert not _rates.are_alike(stages(12_000), stages(18_000))
    assert not _rates.are_alike(linear(10_000), linear(10_005))


def test_the_line_of_a_class_with_annotations_is_no_part_of_its_fingerprint(tmp_path: Path) -> None:
    def at_line(line: int) -> Any:
        (path := tmp_path / "data.py").write_text("\n" * line + "class Data:\n    size: int = 1\n")
        return fingerprint(runpy.run_path(str(path))["Data"]())

    assert at_line(0) == at_line(3)


def test_an_epoch_that_is_skipped_counts_for_the_order_of_later_ones() -> None:
    def third_epoch(is_skipping: bool) -> list[float]:
        reader = Reader(Batches(*regression()[1:]), None, shuffle=True, is_validation=False)
        for _ in range(2):
            _ = reader.skip_epoch() if is_skipping else list(reader.epoch())
        keras.utils.set_random_seed(1)
        return [float(x[0, 0]) for x, *_ in reader.epoch()]

    assert third_epoch(is_skipping=True) == third_epoch(is_skipping=False)


def test_an_output_directory_that_a_source_names_does_not_change_it(tmp_path: Path) -> None:
    def data() -> Batches:
        batches = Batches(*regression()[1:], noise=0.1)
        batches.out_dir = str(tmp_path / "out")
        return batches

    interrupt(regression()[0], data(), dir=tmp_path / "out/runs")
    (tmp_path / "out/log.txt").write_text("epoch 1")
    fit(regression()[0], data(), epochs=9, dir=tmp_path / "out/runs")
    assert count_runs(tmp_path / "out/runs") == 1


@pytest.mark.parametrize("follows_epoch", [False, True])
def test_a_resumed_fit_needs_what_hooks_have_changed_in_fed_data(follows_epoch: bool, tmp_path: Path) -> None:
    def train(last: int) -> None:
        def begin(epoch: int, logs: Any) -> None:
            data.sign = epoch + 1 if follows_epoch else data.sign + 1

        model, x, y = regression()
        data = Batches(x, y)
        hooks = callbacks.LambdaCallback(on_epoch_begin=begin, on_epoch_end=lambda epoch, logs: 1 / (last - epoch))
        fit(model, data, epochs=4, callbacks=[hooks], dir=tmp_path)

    with pytest.raises(ZeroDivisionError):
        train(2)
    with contextlib.nullcontext() if follows_epoch else pytest.raises(RuntimeError, match="changed x.sign"):
        train(9)


@pytest.mark.parametrize("is_generator", [False, True])
def test_a_callback_that_only_reads_fed_data_lets_the_fit_resume(is_generator: bool, tmp_path: Path) -> None:
    class Counting(Batches):
        def __getitem__(self, index: int) -> Any:
            self.epochs += 1
            return super().__getitem__(index)

    def batches() -> Iterator[Any]:
        for index in itertools.count():
            yield x[index % 4 :: 4], y[index % 4 :: 4]

    def train(last: int) -> None:
        def end(epoch: int, logs: Any) -> Any:
            return next(data) if is_generator else data[0], 1 / (last - epoch)

        data = batches() if is_generator else Counting(x, y)
        hooks = [callbacks.LambdaCallback(on_epoch_end=end)]
        fit(regression()[0], data, steps_per_epoch=3, epochs=4, callbacks=hooks, dir=tmp_path)

    _, x, y = regression()
    with pytest.raises(ZeroDivisionError):
        train(2)
    train(9)
    assert count_runs(tmp_path) == 1


def test_an_unseeded_script_gets_back_to_its_second_stage(tmp_path: Path, monkeypatch: Any, capsys: Any) -> None:
    def script(last: int) -> None:
        keras.backend.clear_session(free_memory=False)  # it forgets the seed
        monkeypatch.setattr(_workspace, "_completed", [])
        model, order = stack((3,), layers.Dense(1)), np.random.default_rng(last).permutation(len(x))
        data, timer = Batches(x[order], y[order]), callbacks.LambdaCallback()
        data.args, timer.began = types.SimpleNamespace(out_dir=str(tmp_path)), time.time()
        saver = callbacks.ModelCheckpoint(tmp_path / "{epoch}.weights.h5", save_weights_only=True)
        fit(model, data, epochs=2, callbacks=[saver, timer, callbacks.CSVLogger(log)], dir=tmp_path / "runs")
        failing = callbacks.LambdaCallback(on_epoch_end=lambda epoch, logs: 1 / (last - epoch))
        fit(model, x, y, epochs=4, callbacks=[saver, failing], dir=tmp_path / "runs")

    (_, x, y), log = regression(), tmp_path / "log.csv"
    (tmp_path / "args.txt").write_text("written before the first fit")
    with pytest.raises(ZeroDivisionError):
        script(1)
    log.unlink()
    script(9)
    assert "has no copy of" in capsys.readouterr().err
    assert count_runs(tmp_path / "runs") == 2


def test_a_seeded_pipeline_that_augments_in_parallel_resumes(tmp_path: Path) -> None:
    def dataset(seed: int) -> Any:
        """Another seed of the operation stands for another timing of the threads."""
        noise = tf.function(lambda: tf.random.normal([3], seed=seed)).get_concrete_function()
        rows = tf.data.Dataset.from_tensor_slices((x, y))
        return rows.map(lambda x, y: (x + noise(), y), num_parallel_calls=tf.data.AUTOTUNE).batch(10)

    _, x, y = regression()
    interrupt(regression()[0], dataset(1), dir=tmp_path)
    fit(regression()[0], dataset(2), epochs=9, dir=tmp_path)
    assert count_runs(tmp_path) == 1


def test_a_long_dictionary_identifies_a_source_but_is_not_walked_in_each_epoch() -> None:
    labels = {f"{index}.png": index % 2 for index in range(2000)}
    assert fingerprint(labels) != fingerprint(labels | {"1999.png": 0})
    assert len(changeable_values(labels, labels)) == 1


def test_each_fit_of_an_unseeded_script_resumes_with_its_own_file(tmp_path: Path, monkeypatch: Any) -> None:
    def script(last: int) -> list[Any]:
        keras.backend.clear_session(free_memory=False)  # it forgets the seed
        monkeypatch.setattr(_workspace, "_completed", [])
        model, path = stack((3,), layers.Dense(1)), tmp_path / "last.weights.h5"
        saver = callbacks.ModelCheckpoint(path, save_weights_only=True)
        fit(model, x, y, epochs=2, callbacks=[saver], dir=tmp_path / "runs")
        firsts.append((flat(model.weights).tolist(), path.read_bytes()))
        look = callbacks.LambdaCallback(on_train_begin=lambda logs: seen.append(path.read_bytes()))
        failing = callbacks.LambdaCallback(on_epoch_end=lambda epoch, logs: 1 / (last - epoch))
        return fit(model, x, y, epochs=4, callbacks=[saver, look, failing], dir=tmp_path / "runs").epoch

    (_, x, y), firsts, seen = regression(), [], []
    with pytest.raises(ZeroDivisionError):
        script(1)
    left = (tmp_path / "last.weights.h5").read_bytes()
    assert script(9) == [0, 1, 2, 3]
    assert firsts[0] == firsts[1]
    assert seen[1] == left != firsts[0][1]
    assert count_runs(tmp_path / "runs") == 2


def test_a_finished_fit_is_trained_again_if_the_work_of_its_callbacks_is_gone(tmp_path: Path, capsys: Any) -> None:
    def train(sign: int, callback: Any) -> str:
        model, x, y = regression()
        fit(model, x, sign * y, callbacks=[callback], dir=tmp_path / "runs")
        return capsys.readouterr().err

    def recorder() -> Any:
        losses: list[float] = []
        return callbacks.LambdaCallback(on_epoch_end=lambda epoch, logs: losses.append(logs["loss"]))

    said = [train(sign, callbacks.ModelCheckpoint(tmp_path / "best.keras")) for sign in (1, 1, -1, 1)]
    assert "has finished this fit" in said[1]
    assert "best.keras has changed" in said[3]
    assert "keeps results in memory" in [train(2, recorder()) for _ in range(2)][1]


def test_a_mended_last_hook_is_called(tmp_path: Path) -> None:
    with pytest.raises(TypeError):
        fit(*regression(), callbacks=[Scale(None)], dir=tmp_path)
    model, x, y = regression()
    fit(model, x, y, callbacks=[Scale(0)], dir=tmp_path)
    assert not flat(model.weights).any()


def test_the_objects_that_an_exception_has_left_resume_their_run(tmp_path: Path) -> None:
    model, x, y = regression()
    data = Batches(x, y, noise=0.1)
    interrupt(model, data, dir=tmp_path)
    fit(model, data, epochs=9, dir=tmp_path)
    assert count_runs(tmp_path) == 1


def test_an_opaque_source_is_resumed_only_on_the_word_of_the_user(tmp_path: Path) -> None:
    def batches() -> Iterator[Any]:
        while True:
            x = np.random.default_rng().normal(size=(4, 3)).astype("float32")
            yield x, x[:, :1]

    interrupt(regression()[0], batches(), steps_per_epoch=2, dir=tmp_path)
    with pytest.raises(dlnode.keras.TranslationError, match="same_data=True"):
        fit(regression()[0], batches(), steps_per_epoch=2, epochs=9, dir=tmp_path)
    fit(regression()[0], batches(), steps_per_epoch=2, epochs=9, dir=tmp_path, same_data=True)
    assert count_runs(tmp_path) == 1


@pytest.mark.parametrize("is_seeded", [True, False])
def test_loaded_weights_begin_another_run_and_random_ones_do_not(is_seeded: bool, tmp_path: Path, capsys: Any) -> None:
    def new_model() -> Any:
        if is_seeded:
            return regression()[0]
        keras.backend.clear_session(free_memory=False)  # it forgets the seed
        return stack((3,), layers.Dense(4), layers.Dense(1))

    _, x, y = regression()
    interrupt(new_model(), x, y, dir=tmp_path)
    loaded = new_model()
    loaded.layers[0].kernel.assign(floats(3, 4))
    fit(loaded, x, y, epochs=9, dir=tmp_path)
    assert "fit-1 began with other weights" in capsys.readouterr().err
    fit(new_model(), x, y, epochs=9, dir=tmp_path)
    assert count_runs(tmp_path) == 2


class Scale(callbacks.Callback):  # type: ignore[misc]
    def __init__(self, factor: float) -> None:
        super().__init__()
        self.factor = factor

    def on_train_end(self, logs: Any = None) -> None:
        self.model.set_weights([self.factor * weight for weight in self.model.get_weights()])


def test_a_finished_fit_is_repeated_only_with_other_callbacks(tmp_path: Path, capsys: Any) -> None:
    results = []
    for factor in 2, 2, 3:
        model, x, y = regression()
        history = fit(model, x, y, epochs=2, callbacks=[Scale(factor)], dir=tmp_path)
        results.append((history.history, history.model_sha256, flat(model.weights).tolist()))
    assert results[0] == results[1] != results[2]
    assert capsys.readouterr().err.count("has finished this fit") == 1
    assert count_runs(tmp_path) == 2
    dlnode.keras.load(model, tmp_path / "fit-1")
    assert flat(model.weights).tolist() == results[0][2]


@pytest.mark.parametrize("optimizer", ["adam", pytest.param("nadam", marks=pytest.mark.traced)])
def test_load_gives_the_state_of_an_unfinished_fit(optimizer: str, tmp_path: Path) -> None:
    def new_model(seed: int) -> Any:
        keras.utils.set_random_seed(seed)
        parts = layers.Dense(4, trainable=False), layers.BatchNormalization(), layers.Dense(1)
        return stack((3,), *parts, optimizer=optimizer)

    _, x, y = regression()
    other, model = new_model(2), new_model(1)
    interrupt(model, x, y, dir=tmp_path)
    dlnode.keras.load(other, tmp_path)
    assert np.array_equal(*(flat(each.weights + each.optimizer.variables) for each in (model, other)))
    with pytest.raises(ValueError, match="fit-1 has the weights of another model"):
        dlnode.keras.load(regression()[0], tmp_path)
    restarted = new_model(1)
    dlnode.keras.load(restarted, tmp_path)
    assert hash_of(fit(restarted, x, y, epochs=9, dir=tmp_path))
    assert count_runs(tmp_path) == 1


def test_a_fingerprint_has_the_arrays_and_the_files_of_a_source(tmp_path: Path) -> None:
    def dataset(rows: Any) -> Any:
        return tf.data.Dataset.from_tensor_slices(rows).shuffle(4, seed=np.random.randint(99)).map(tf.sin).batch(2)

    def lines() -> Iterator[str]:
        yield from path.read_text().split()

    x, path = floats(9, 2), tmp_path / "labels"
    assert replace(fingerprint(dataset(x)), order="") == replace(fingerprint(dataset(x[::-1])), order="")
    assert fingerprint(dataset(x)).contents != fingerprint(dataset(np.stack([x[:, 0], x[::-1, 1]], 1))).contents
    records = [("a.png", 0), ("b.png", 1)]
    assert fingerprint(records).samples == fingerprint(records[::-1]).samples
    assert fingerprint(records).contents != fingerprint([("a.png", 1), ("b.png", 0)]).contents
    path.write_text("0 1")
    before = fingerprint(lines(), Files(None))
    assert before.files
    assert before == fingerprint(lines(), Files(None))
    path.write_text("1 0")
    assert before != fingerprint(lines(), Files(None))


def test_a_fingerprint_tells_sources_and_callbacks_apart(tmp_path: Path) -> None:
    def reading(target: str) -> Any:
        config = types.ModuleType("config")
        config.__file__, config.TARGET = str(tmp_path / "config.py"), target
        return lambda: config.TARGET

    a, b = floats(8, 2), floats(8, 2)
    np.save(tmp_path / "a.npy", a)
    mapped = np.load(tmp_path / "a.npy", mmap_mode="r")
    pairs = [
        (mapped[:4], mapped[4:]),
        ((a, b), (b, a)),
        ((a, b, a), (a, b, b)),
        ({1: 0.1}, {2: 0.1}),
        ([0.1, 0.2], [0.2, 0.1]),
        (lambda epoch: epoch in {1, 2}, lambda epoch: epoch in {1, 3}),
        (reading("price"), reading("age")),
    ]
    assert [index for index, (one, other) in enumerate(pairs) if fingerprint(one) == fingerprint(other)] == []
    assert fingerprint((a, b)).samples == fingerprint((a[::-1], b[::-1])).samples != fingerprint((a, b[::-1])).samples


def test_the_code_of_dlnode_does_not_count_as_that_of_the_user() -> None:
    assert "_innermost" not in names_in(lambda: dlnode.keras.fit)


def test_a_package_is_a_library_wherever_it_is_installed(tmp_path: Path) -> None:
    for name in "library", "library-1.0.dist-info", "own":
        (tmp_path / name).mkdir()
        (tmp_path / name / "hooks.py").write_text("def hook(metric): return metric.total")
    library, own = (runpy.run_path(str(tmp_path / name / "hooks.py"))["hook"] for name in ("library", "own"))
    assert "total" in names_in(own) - names_in(library)


def test_loaded_weights_show_in_each_kind_of_kernel() -> None:
    def new_model() -> Any:
        x = keras.Input((4, 2))
        y = layers.SimpleRNN(2, return_sequences=True)(layers.SeparableConv1D(2, 1)(layers.DepthwiseConv1D(1)(x)))
        model = keras.Model(x, layers.MultiHeadAttention(2, 2)(y, y))
        model.compile("sgd", "mse")
        return model

    model = new_model()
    states = [_chosen_state(model)]
    assert states == [_chosen_state(new_model())]
    for weight in model.weights:
        weight.assign(floats(*weight.shape))
        states.append(_chosen_state(model))
    assert len(set(states)) == len(states)


def test_load_takes_a_model_without_call_and_builds_its_optimizers(tmp_path: Path, monkeypatch: Any) -> None:
    model, x, y = regression()
    fit(model, x, y, dir=tmp_path)
    other = regression(seed=2)[0]
    monkeypatch.setattr(type(other), "built", property(lambda self: False), raising=False)
    other.second, places = keras.optimizers.Adam(), tmp_path / "fit-1/variables.json"
    places.write_text(places.read_text().replace('"optimizer"', '"second"'))
    dlnode.keras.load(other, tmp_path)
    assert np.array_equal(flat(other.weights), flat(model.weights))
    assert np.array_equal(flat(other.second.variables[2:]), flat(model.optimizer.variables[2:]))
