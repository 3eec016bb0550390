"""The estimators, with the dlnode program on PATH: see `make sklearn`."""

import copy
import datetime
import decimal
import io
import multiprocessing
import pickle
import random
import re
import signal
import subprocess
import warnings
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import numpy as np
import pandas as pd
import polars as pl
import pytest
from dlnode.sklearn import Classifier, DataWarning, Regressor, _process, _training
from numpy.testing import assert_allclose, assert_array_equal
from sklearn.exceptions import NotFittedError
from sklearn.inspection import permutation_importance
from sklearn.model_selection import cross_val_score
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import StandardScaler
from sklearn.utils.estimator_checks import check_dataframe_column_names_consistency, parametrize_with_checks

ROOT = Path(__file__).parents[2]
QUICK = {"n_estimators": 1, "epochs": 20, "n_jobs": 1}


@pytest.fixture(autouse=True)
def seeded():
    """Replaces the fixture that imports Keras."""


def orders(rows=200):
    """Return columns as lists, and labels that depend on the amount."""
    generator = np.random.default_rng(1)
    start = datetime.datetime(2024, 1, 1)
    amounts = generator.normal(size=rows)
    columns = {
        "amount": amounts.tolist(),
        "items": generator.integers(9, size=rows).tolist(),
        "town": generator.choice(["Ulm", "Köln", "a,\n\"b"], rows).tolist(),
        "member": (generator.random(rows) < 0.5).tolist(),
        "time": [start + datetime.timedelta(hours=7 * i) for i in range(rows)],
        "day": [start.date() + datetime.timedelta(i % 50) for i in range(rows)],
        "instant": [datetime.datetime.fromtimestamp(1.7e9 + 9000.5 * i, datetime.UTC) for i in range(rows)],
        "wait": [datetime.timedelta(seconds=i % 7) for i in range(rows)],
        "fee": [decimal.Decimal(i % 11) / 4 for i in range(rows)],
    }
    for row, values in enumerate(list(columns.values())[1:]):
        values[row] = None
    return columns, np.where(amounts > 0, "high", "low")


COLUMNS, Y = orders()
X = pd.DataFrame(COLUMNS)


@pytest.fixture(scope="module")
def fitted(tmp_path_factory):
    return Classifier(epochs=20, n_jobs=1, dir=tmp_path_factory.mktemp("private-place")).fit(X, Y)


def dlnode(directory, *arguments):
    return subprocess.run(["dlnode", *arguments], cwd=directory, check=True, stdout=subprocess.PIPE, text=True).stdout


EXPECTED_FAILURES = {
    "check_sample_weight_equivalence_on_dense_data": "repeated rows change the batches and the validation rows",
}


@parametrize_with_checks(
    [Classifier(**QUICK), Regressor(**QUICK)], expected_failed_checks=lambda _: EXPECTED_FAILURES, xfail_strict=True
)
def test_the_conventions_of_scikit_learn(estimator, check):
    check(estimator)


def test_other_columns_are_rejected():
    check_dataframe_column_names_consistency("Regressor", Regressor(**QUICK))


def test_cross_validation_of_a_pipeline_in_two_processes_leaves_no_files(cache):
    scores = cross_val_score(make_pipeline(StandardScaler(), Classifier(**QUICK)), X[["amount"]], Y, cv=2, n_jobs=2)
    assert scores.min() > 0.8
    assert list(cache.parent.rglob("*")) == [cache]


def test_permutation_importance_finds_the_column(fitted):
    importances = permutation_importance(fitted, X, Y, n_repeats=1, random_state=0).importances_mean
    assert importances[0] > 0.3 > importances[1:].max()


def test_three_nodes_give_the_predictions_of_one_and_another_seed_does_not():
    one, three, other = (
        Regressor(n_estimators=1, epochs=3, **more).fit(X, X.amount).predict(X)
        for more in ({"n_jobs": 2}, {"nodes": 3, "flags": ["--min-nodes=3", "--no-standby"]}, {"random_state": 1})
    )
    assert_array_equal(one, three)
    assert (one != other).all()


def test_two_models_are_averaged_and_hold_out_different_rows(fitted):
    runs, held_out = sorted(fitted.dir.iterdir()), []
    for run in runs:
        job, rows = (run / "job.yaml").read_text(), pl.read_parquet(run / "table.parquet")["amount"]
        assert "keep_order: true" in job and "test_split" not in job and "split_by" not in job
        assert sorted(rows) == sorted(X.amount)
        held_out.append(set(rows[len(rows) // 2 :]))
    assert len(runs) == 2 and not held_out[0] & held_out[1]
    first, second = (Classifier.load(run) for run in runs)
    assert set(first.feature_names_in_) == set(X)
    assert_allclose(fitted.predict_proba(X), (first.predict_proba(X) + second.predict_proba(X)) / 2, atol=1e-6)


def test_a_row_has_the_same_prediction_in_every_container(fitted):
    want = fitted.predict_proba(X)
    categories = X.astype({"town": "category", "member": "category"})
    for x in (pl.DataFrame(COLUMNS), X.convert_dtypes(), categories, X.to_numpy(), list(zip(*COLUMNS.values()))):
        assert_array_equal(fitted.predict_proba(x), want)
        assert_array_equal([fitted.predict_proba(x[i : i + 1])[0] for i in range(9)], want[:9])
    assert_array_equal(fitted.predict_proba(pd.concat([X] * 11)), np.tile(want, (11, 1)))


def test_polars_gives_the_model_of_pandas(fitted):
    model = Classifier(epochs=20, n_jobs=1).fit(pl.DataFrame(COLUMNS), pl.Series(Y))
    assert_array_equal(model.predict_proba(X), fitted.predict_proba(X))


@pytest.mark.parametrize(
    "values",
    [
        ["007", "7", "NA", None],
        ["yes", "no", "NA", None],
        ["NA", "null", None],
        ["1,5", "2 kg", "3 m", "inf"],
        ["train", "test", "validation"],
        [2**64 - 1, 2**64 - 2],
        [[0.5, 1], [2, 0.25]],
    ],
    ids=str,
)
def test_values_stay_distinct(values):
    x, y = pd.DataFrame({"split": values * 60}), list(range(len(values))) * 60
    assert Classifier(**QUICK).fit(x, y).predict(x).tolist() == y


def test_any_name_is_that_of_a_feature():
    names = ["", " ", "a", "A", "a ", "a.b", 'x,"y"\n: #', "1", "target", "Sample Weight", "größe", "null", "ids"]
    x = pd.DataFrame(np.random.default_rng(1).random((100, len(names))), columns=names)
    model = Regressor(**QUICK).fit(x, x.sum(axis=1))
    assert model.feature_names_in_.tolist() == names
    for name in names:
        assert (model.predict(x.assign(**{name: 0.5})) != model.predict(x)).any(), name


@pytest.mark.parametrize("name", ["table", "dense", "input", "größe / text"])
def test_a_text_can_be_the_only_feature(name):
    x = pd.DataFrame({name: [f"order {i} was rated as rather {label} by us" for i, label in enumerate(Y)]})
    assert Classifier(**QUICK).fit(x, Y).score(x, Y) > 0.9


@pytest.mark.parametrize(
    "labels",
    [
        pd.Series([True, False], dtype="boolean"),
        pd.Series(range(-3, 9), dtype="Int8"),
        pd.Series(["007", "7", "NA", "", "a;b", "A;B"], dtype="category"),
    ],
    ids=lambda labels: labels.dtype.name,
)
def test_labels_keep_their_types(labels):
    x = np.eye(len(labels))
    predicted = Classifier(**QUICK).fit(np.tile(x, (50, 1)), pd.concat([labels] * 50)).predict(x)
    assert repr(predicted.tolist()) == repr(labels.tolist())


def test_a_target_and_a_feature_far_from_zero_keep_their_precision():
    seconds = np.random.default_rng(0).normal(size=(600, 1))
    x, y = 1.7e9 + seconds, 1.7e9 + 10 * seconds[:, 0]
    assert Regressor(**QUICK).fit(x, y).score(x, y) > 0.9


def test_weights_shift_the_probabilities():
    x = X[["amount"]].to_numpy().repeat(3, axis=0)
    model = Classifier(**QUICK).fit(x, [0, 1, 2] * len(X), sample_weight=[0, 100, 900] * len(X))
    assert_allclose(model.predict_proba(x).mean(axis=0), [0, 0.1, 0.9], atol=0.07)


@pytest.mark.parametrize(
    "x, y, message",
    [
        (X.assign(amount=np.inf), Y, "column amount contains infinity"),
        (X, [None, *Y[1:]], "missing labels"),
        (np.ones((len(Y), 1)), Y, "no column can be used"),
    ],
)
def test_a_failed_fit_leaves_no_old_model(fitted, x, y, message):
    model = copy.copy(fitted)
    with pytest.raises(ValueError, match=message):
        model.fit(x, y)
    with pytest.raises(NotFittedError):
        model.predict(X)


def test_an_interrupted_fit_resumes(fitted, cache, monkeypatch):
    starts = []

    def interrupt_the_second_run(text):
        starts.append(text.startswith("epoch 1/"))
        if starts[-1] and sum(starts) == 2:
            signal.raise_signal(signal.SIGINT)

    monkeypatch.setattr(_training, "say", interrupt_the_second_run)
    with pytest.raises(KeyboardInterrupt):
        Classifier(epochs=20, n_jobs=1, verbose=True).fit(X, Y)
    (kept,) = cache.iterdir()
    model = Classifier(epochs=20, n_jobs=1, verbose=True, dir=kept).fit(X, Y)
    assert sorted(path.name for path in kept.iterdir()) == ["fit-1", "fit-2"]
    assert_array_equal(model.predict_proba(X), fitted.predict_proba(X))


def test_a_run_of_the_command_predicts_as_the_command_does(tmp_path):
    table = X[["amount", "town", "time"]].assign(size=np.where(Y == "high", 10, 2))[9:]
    table.to_csv(tmp_path / "t.csv", index=False)
    dlnode(tmp_path, "train", "t.csv", "--target=size", "--task=classification", "--epochs=2", "--http=off", "--events")
    want = pd.read_csv(io.StringIO(dlnode(tmp_path, "predict", "runs/t", "t.csv", "--csv")))
    model = Classifier.load(tmp_path / "runs/t")
    assert model.classes_.tolist() == [2, 10]
    assert_allclose(model.predict_proba(table.iloc[:, ::-1]), want[["probability_2", "probability_10"]], atol=1e-6)
    assert b"t.csv" not in pickle.dumps(model)
    with pytest.raises(ValueError, match=r"lacks \['town'\]"):
        model.predict(table.drop(columns="town"))
    with pytest.raises(ValueError, match="needs Classifier.load"):
        Regressor.load(tmp_path / "runs/t")
    (tmp_path / "model.pickle").write_bytes(pickle.dumps(model))
    with pytest.raises((OSError, ValueError), match="model.pickle"):
        Classifier.load(tmp_path / "model.pickle")


def test_a_pickle_has_no_path_host_secret_or_row(fitted):
    place = {"hosts": "private-host", "image": "private-image", "flags": ["--secret-file=private"], "dir": fitted.dir}
    data = pickle.dumps(copy.copy(fitted).set_params(**place))
    amount = X.amount[0]
    for text in (b"private", b".parquet", b"optimizer/", str(amount)[:8].encode(), amount.tobytes()):
        assert text not in data
    assert pickle.loads(data).hosts is None
    assert_array_equal(pickle.loads(data).predict_proba(X), fitted.predict_proba(X))
    assert pickle.loads(pickle.dumps(Classifier(**place))).hosts == "private-host"


def test_a_deep_copy_keeps_its_hosts(fitted):
    other = copy.deepcopy(copy.copy(fitted).set_params(hosts=["a", "b"]))
    assert other.hosts == ["a", "b"]
    assert_array_equal(other.predict_proba(X), fitted.predict_proba(X))


def test_the_pickle_of_the_first_release_predicts_the_same():
    """Never write this file again. If pickles change, add another."""
    columns, classifier, probabilities, labels, regressor, values = pickle.loads(
        (ROOT / "python/tests/testdata/estimators-1.pickle").read_bytes()
    )
    x = pd.DataFrame(columns)
    assert classifier.predict_proba(x).tolist() == probabilities
    assert classifier.predict(x).tolist() == labels
    assert regressor.predict(x).tolist() == values


def test_the_process_lives_from_the_first_prediction_to_the_end_of_the_estimator(fitted):
    model = copy.copy(fitted)
    assert model._client._child is None
    want = model.predict_proba(X)
    process = model._client._child.process
    invalid = pd.concat([X] * 6, ignore_index=True).astype({"amount": object})
    invalid.loc[1100, "amount"] = "much"
    with pytest.raises(ValueError, match="row 1100: column amount: .*much"):
        model.predict(invalid)
    with pytest.warns(DataWarning) as warned:
        model.predict(X.assign(town="Bonn", amount=np.nan))
    assert sorted(str(w.message).split(":")[0] for w in warned) == ["column amount", "column town"]
    assert {w.filename for w in warned} == {__file__}
    assert_array_equal(model.predict_proba(X), want)
    assert model._client._child.process is process
    del model
    assert process.returncode is not None


def test_a_killed_process_is_replaced(fitted):
    want = fitted.predict_proba(X)
    fitted._client._child.process.kill()
    fitted._client._child.process.wait()
    assert_array_equal(fitted.predict_proba(X), want)


def test_no_call_gets_the_answer_to_an_interrupted_one(fitted, monkeypatch):
    want = fitted.predict_proba(X[:1])
    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(_process._Connection, "_read", lambda *_: signal.raise_signal(signal.SIGINT))
        fitted.predict(X[1:2])
    assert_array_equal(fitted.predict_proba(X[:1]), want)


def test_threads_get_their_own_answers(fitted):
    model = copy.copy(fitted)
    with ThreadPoolExecutor(8) as pool:
        rows = list(pool.map(lambda i: model.predict_proba(X[i : i + 1])[0], range(64)))
    assert_array_equal(rows, model.predict_proba(X[:64]))


def test_a_fork_gets_its_own_process(fitted):
    want = fitted.predict_proba(X)
    process = fitted._client._child.process

    def predict():
        assert_array_equal(fitted.predict_proba(X), want)
        assert fitted._client._child.process.pid != process.pid

    fork = multiprocessing.get_context("fork").Process(target=predict, daemon=True)
    with fitted._client._lock:  # as if another thread were predicting
        fork.start()
    fork.join(120)
    assert fork.exitcode == 0
    assert_array_equal(fitted.predict_proba(X), want)
    assert fitted._client._child.process is process


def running(models):
    return [bool(model._client._child) for model in models]


def test_only_the_estimators_that_were_last_used_keep_processes(fitted):
    want = fitted.predict_proba(X[:1])
    models, processes = [copy.copy(fitted) for _ in range(6)], []
    for k in (0, 1, 2, 3, 0, 4, 5):
        models[k].predict(X[:1])
        processes.append(models[k]._client._child.process)
    assert running(models) == [True, False, False, True, True, True]
    assert [process.returncode is None for process in processes] == [True, False, False, True, True, True, True]
    assert_array_equal(models[1].predict_proba(X[:1]), want)


def test_threads_end_no_process_that_is_in_use(fitted):
    want = fitted.predict_proba(X[:48])
    models = [copy.copy(fitted) for _ in range(7)]
    with ThreadPoolExecutor(8) as pool:
        rows = list(pool.map(lambda i: models[i % 7].predict_proba(X[i : i + 1])[0], range(48)))
    assert_array_equal(rows, want)
    assert sum(running(models)) <= _process.MOST_PROCESSES


def test_a_fork_makes_room_without_ending_the_processes_of_its_parent(fitted):
    fitted.predict(X[:1])
    process = fitted._client._child.process

    def predict():
        models = [copy.copy(fitted) for _ in range(5)]
        for model in models:
            model.predict(X[:1])
        assert running(models) == [False, True, True, True, True]

    fork = multiprocessing.get_context("fork").Process(target=predict, daemon=True)
    with _process._recent._lock:
        fork.start()
    fork.join(120)
    assert fork.exitcode == 0
    assert process.poll() is None


def test_only_a_random_state_of_none_uses_a_global_generator():
    def states():
        return random.getstate(), pickle.dumps(np.random.get_state())

    before = states()
    pickle.loads(pickle.dumps(Classifier(n_estimators=1, epochs=1).fit(X, Y))).predict(X)
    assert states() == before
    Regressor(n_estimators=1, epochs=1, random_state=None).fit(X, X.amount)
    assert states()[0] == before[0] and states()[1] != before[1]


WAITS = [datetime.timedelta(hours=1), None, datetime.timedelta(hours=2)]
DAYS = [datetime.datetime(2024, 1, 1), None, datetime.datetime(2024, 1, 2)]


@pytest.mark.parametrize(
    "values",
    [
        WAITS,
        np.array(WAITS, "timedelta64[s]"),
        np.array(DAYS, "datetime64[D]"),
        pd.Series(WAITS),
        pd.DataFrame({"day": DAYS}),
        pd.Series(DAYS).dt.tz_localize("UTC"),
        pd.Series(WAITS, dtype="category"),
        pd.Series([True, None, False], dtype="boolean"),
        pl.Series(WAITS),
        pl.Series(DAYS).dt.date(),
        [1, pd.NA, 2],
        np.ma.masked_equal([1, -9, 2], -9),
    ],
)
def test_a_missing_target_or_weight_is_rejected(values):
    for estimator in (Classifier(), Regressor()):
        with pytest.raises(ValueError, match="y has missing"):
            estimator.fit(np.eye(3), values)
        with pytest.raises(ValueError, match="sample_weight has missing"):
            estimator.fit(np.eye(3), [0, 1, 0], sample_weight=values)


def test_a_masked_feature_is_missing():
    x = X[["amount", "items"]].to_numpy()
    model = Regressor(n_estimators=1, epochs=1).fit(x, X.amount)
    masked = np.ma.array(np.nan_to_num(x, nan=-9), mask=np.isnan(x))
    assert_array_equal(model.predict(masked), model.predict(x))


# What the user of an estimator neither has nor can change.
FOREIGN = re.compile(
    r"--[a-z]|\bline \d|\.parquet|\.yaml|\bset \w+:|\bignore\b|class_weight|na_values|batch\.|column target|unit_price"
)


def messages(estimator, x, y):
    """Return the warnings of a fit and a prediction, and their error."""
    errors = []
    with warnings.catch_warnings(record=True) as warned:
        warnings.simplefilter("always")
        try:
            estimator.fit(x, y).predict(x)
        except ValueError as error:
            errors.append(str(error))
    return "\n".join([*(str(w.message) for w in warned if w.category is DataWarning), *errors])


@pytest.mark.parametrize("rare, usual", [(1, 2), (1, 0), ("fraud", "fine"), (True, False)])
def test_warnings_and_runs_name_the_labels(rare, usual, tmp_path):
    model = Classifier(n_estimators=1, epochs=1, dir=tmp_path)
    said = messages(model, X[["amount"]], [rare] * 5 + [usual] * 195)
    assert re.search(f"class {usual} has \\d+ times as many samples as {rare} .*sample_weight", said)
    assert not FOREIGN.search(said)
    assert Classifier.load(tmp_path / "fit-1").classes_.tolist() == sorted([rare, usual])


def test_the_names_of_the_labels_do_not_change_the_model():
    indices = np.arange(len(X)) % 3
    first, *others = (
        Classifier(n_estimators=1, epochs=1).fit(X, np.array(labels)[indices]).predict_proba(X)
        for labels in ([0, 1, 2], [1, 2, 10], [" ", "10", "9\n"])
    )
    assert_array_equal(others, [first, first])


PRICES = np.random.default_rng(1).uniform(1, 9, 300).round(3).tolist()


@pytest.mark.parametrize(
    "values, y, want",
    [
        (PRICES, ["b"] + ["a", "c", "d"] * 99 + ["a"] * 2, 'column y: only one row has the class "b"'),
        ([-999] * 9 + PRICES[9:], None, "column unit price, -999 is assumed to mark a missing value"),
        ([500] * 9 + PRICES[9:], None, "column unit price: 500 occurs .* use NaN instead"),
        (["(set x: 1) in line 2", *PRICES[1:]], None, 'unit price: "VALUE" is not a number'),
        (list(range(300)), None, "column unit price looks like a row index; if it is one, drop it from X"),
        ([f"{p} {'kg' if p > 5 else 'm'}" for p in PRICES], None, "^the table has no feature"),
        ([f"{1 + i % 12}/{1 + i // 25}/2024" for i in range(300)], None, "column unit price.*convert the"),
        ([f"photos/{i}.png" for i in range(300)], None, "column unit price"),
        ([7] * 300, None, "column unit price is not used as a feature: it is always 7"),
        (PRICES, np.arange(300) // 2 + 5, "no samples of class"),
    ],
    ids=["single row", "marker", "outlier", "word", "index", "units", "dates", "images", "constant", "many classes"],
)
def test_messages_speak_of_the_frame(values, y, want, capsys):
    y = [0, 1] * 150 if y is None else y
    said = messages(Classifier(n_estimators=1, epochs=1, verbose=True), pd.DataFrame({"unit price": values}), y)
    said = (said + capsys.readouterr().err).replace("(set x: 1) in line 2", "VALUE")
    assert re.search(want, said), said
    assert not FOREIGN.search(said), said


def test_the_program_of_the_guide(monkeypatch, capsys):
    monkeypatch.chdir(ROOT)
    exec(re.search("(?s)```python\n(.*?)```", Path("docs/guides/notebook.md").read_text())[1], {})
    assert capsys.readouterr().out == "['bike' 'truck']\n"


def test_a_fit_names_the_columns_that_it_ignores(capsys):
    generator = np.random.default_rng(1)
    amounts = generator.normal(size=1000)
    frame = pd.DataFrame({"amount": amounts, "post code": [f"P{code}" for code in generator.integers(300, size=1000)]})
    with pytest.warns(DataWarning, match=re.escape("ignores the columns ['post code']")):
        Classifier(n_estimators=1, epochs=2, n_jobs=1, verbose=True).fit(frame, amounts > 0)
    assert "olumn post code" in "".join(capsys.readouterr())


def test_a_stray_word_costs_only_its_row():
    amounts = np.random.default_rng(1).lognormal(3, 1, 600)
    frame = pd.DataFrame({"amount": amounts.astype(object), "shop": ["a", "b"] * 300})
    frame.loc[5, "amount"] = "unknown"
    with pytest.warns(DataWarning, match='the first: column amount.*"unknown"'):
        model = Classifier(n_estimators=1, epochs=20).fit(frame, amounts > 20)
    assert model.score(frame[6:], amounts[6:] > 20) > 0.9


def test_a_marker_in_y_is_not_learned() -> None:
    x = np.random.default_rng(1).normal(size=(300, 1))
    y = np.where(np.arange(300) % 30, 15 + 5 * x[:, 0], -999)
    with pytest.warns(DataWarning, match="column y: the value is missing"):
        model = Regressor(n_estimators=1, epochs=20).fit(x, y)
    assert abs(model.predict([[0.0]])[0] - 15) < 1


def test_an_ambiguous_date_is_not_guessed() -> None:
    days = pd.DataFrame({"day": pd.date_range("2024-01-01", periods=100)})
    model = Regressor(n_estimators=1, epochs=1).fit(days, np.arange(100.0))
    with pytest.raises(ValueError, match=r'"02/01/2024" is ambiguous.*\(convert the column to dates\)'):
        model.predict(pd.DataFrame({"day": ["02/01/2024"]}))
