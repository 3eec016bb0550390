"""Estimators for scikit-learn 1.6 or later: `Classifier().fit(frame, labels).predict(other)`.

They are thin clients. The dlnode program chooses the network as `dlnode init` does, preprocesses, trains and predicts.
That network consists of built-in layers, which run only on CPUs, so there is no argument `device`.

    _frames     data frames and arrays as columns
    _process    the child process that writes jobs and predicts
    _training   the runs of a fit
    _wording    the program's messages in the terms of an estimator

Pickles name the classes of this module and hold their attributes, so later releases must keep reading both.
"""

import contextlib
import copy
import numbers
import os
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Self

import numpy as np
from joblib import cpu_count
from numpy.typing import NDArray
from sklearn.base import BaseEstimator, ClassifierMixin, RegressorMixin
from sklearn.utils import check_array, check_consistent_length, check_random_state, check_scalar, column_or_1d
from sklearn.utils.multiclass import check_classification_targets
from sklearn.utils.validation import check_is_fitted, validate_data

from dlnode._run._child import ProgramError
from dlnode._run._process import Placement
from dlnode._run._workspace import Workspace
from dlnode.sklearn import _frames, _training
from dlnode.sklearn._process import Client, DataWarning
from dlnode.sklearn._wording import Wording

__all__ = ["Classifier", "DataWarning", "ProgramError", "Regressor"]

_PARAMETERS = """

    X is a frame of pandas or Polars, or a matrix. It may have numbers, strings, categories, dates and missing values.

    Args:
        n_estimators: The number of models that are averaged. Each holds out other rows for early stopping.
        epochs: The most passes over the rows. By default, it depends on their number.
        random_state: The seed. An integer gives the same models with any number of threads and nodes.
        n_jobs: The number of threads of each process, or -1 for all CPUs. By default, all cores are used.
        verbose: Whether to print how the columns are read, and each epoch.
        nodes: The number of local processes that train.
        hosts: The machines that train, each as ssh takes it. They need neither Python nor dlnode.
        kubernetes: The number of pods that train, in the current context of kubectl.
        image: For those pods, a container image with this release of dlnode.
        flags: Further flags of `dlnode train`, or with `nodes` of `dlnode launch`. Give files as `pathlib.Path`.
        dir: A directory that keeps the runs with their data. An interrupted fit is resumed from there.

    The pickle of a fitted estimator omits the arguments from `nodes` on.
    """


class _Estimator(BaseEstimator):
    _task: str  # as in dlnode init --task
    _targets_are: str  # for messages

    def __init__(
        self,
        *,
        n_estimators: int = 2,
        epochs: int | None = None,
        random_state: int | np.random.RandomState | None = 0,
        n_jobs: int | None = None,
        verbose: bool = False,
        nodes: int | None = None,
        hosts: str | Sequence[str] | None = None,
        kubernetes: int | None = None,
        image: str | None = None,
        flags: Sequence[str | os.PathLike[str]] = (),
        dir: str | os.PathLike[str] | None = None,
    ) -> None:
        self.n_estimators = n_estimators
        self.epochs = epochs
        self.random_state = random_state
        self.n_jobs = n_jobs
        self.verbose = verbose
        self.nodes = nodes
        self.hosts = hosts
        self.kubernetes = kubernetes
        self.image = image
        self.flags = flags
        self.dir = dir

    def fit(self, X: Any, y: Any, sample_weight: Any = None) -> Self:
        """Train from scratch. Rows with the weight 0 are left out. If this fails, the estimator is not fitted."""
        for name in ("_models", "_client"):
            self.__dict__.pop(name, None)
        check_scalar(self.n_estimators, "n_estimators", numbers.Integral, min_val=1)
        if self.epochs is not None:
            check_scalar(self.epochs, "epochs", numbers.Integral, min_val=1)
        threads = self._threads()
        placement = Placement(self.nodes, self.hosts, self.kubernetes, self.image, self.flags)
        if not placement.is_remote:
            placement.flags = [*threads, *self.flags]

        table = _frames.as_table(X)
        validate_data(self, table, y, skip_check_array=True)
        if _frames.has_missing(y):
            raise ValueError(f"y has missing {self._targets_are}, such as NaN, NaT or None (drop these rows)")
        y = column_or_1d(np.asarray(y), warn=True)  # scikit-learn alone turns nullable integers into floats
        check_consistent_length(table, y)
        weights = _weights(sample_weight, len(y))
        rows = np.flatnonzero(weights)
        if len(rows) < 2:
            raise ValueError("1 sample is too few, since some are held out for early stopping")
        names = [*getattr(self, "feature_names_in_", (f"x{i}" for i in range(table.shape[1]))), "y"]
        columns = [*_frames.columns_of(table), _frames.from_array(self._targets(y, rows))]
        if is_weighted := bool(np.ptp(weights[rows])):
            names.append("sample_weight")
            columns.append(_frames.from_array(weights / weights[rows].mean()))
        for name, column in zip(names, columns):
            if (np.abs(column.values[rows]) > np.finfo(np.float32).max).any():
                raise ValueError(f"column {name} contains infinity or a value too large for float32")

        frame, parts = _frames.encode(names, columns, rows)
        request = {"frame": frame, "weighted": is_weighted, "task": self._task, "epochs": int(self.epochs or 0)}
        request["seeds"] = check_random_state(self.random_state).randint(1, 2**31 - 1, self.n_estimators).tolist()
        request["labels"] = [str(label) for label in getattr(self, "classes_", ())]
        models = _training.train(request, parts, threads, Workspace(self.dir), placement, self.verbose)
        self._adopt(models, is_loaded=False)
        return self

    @classmethod
    def load(cls, run: str | os.PathLike[str]) -> Self:
        """Return an estimator with the model of a run directory or a checkpoint. Nothing is unpickled.

        It takes frames with the run's feature columns in any order, and ignores other columns.
        """
        with contextlib.closing(Client()) as client:
            models = _training.read(client, (), [Path(run).expanduser()])
        if bool(models.classes) != issubclass(cls, Classifier):
            raise ValueError(f"the model in {run} needs {'Classifier' if models.classes else 'Regressor'}.load")
        self = cls()
        self.feature_names_in_ = np.array(models.columns, object)
        self.n_features_in_ = len(models.columns)
        self._adopt(models, is_loaded=True)
        return self

    def _targets(self, y: NDArray[Any], rows: NDArray[Any]) -> NDArray[Any]:
        """Return a number for each target. Only some rows will be learned."""
        return np.asarray(check_array(y.astype(np.float64), ensure_2d=False, input_name="y"))

    def _adopt(self, models: _training.Models, is_loaded: bool) -> None:
        self._columns = models.columns
        self._is_loaded = is_loaded
        self._client = Client(models.blobs)
        self._models = models.blobs

    def _threads(self) -> list[str]:
        """Return the flags for n_jobs."""
        if self.n_jobs is None:
            share = os.environ.get("OMP_NUM_THREADS", "")  # joblib divides the cores among its workers by this
            return [f"--threads={share}"] if share.isdecimal() else []
        if not check_scalar(self.n_jobs, "n_jobs", numbers.Integral):
            raise ValueError("n_jobs=0 is not allowed (want a number of threads, or -1 for all CPUs)")
        return [f"--threads={self.n_jobs if self.n_jobs > 0 else max(1, cpu_count() + 1 + self.n_jobs)}"]

    def _outputs(self, X: Any) -> NDArray[np.float64]:
        """Return the mean outputs of the models, with a row for each of X."""
        check_is_fitted(self)
        table = _frames.as_table(X)
        if self._is_loaded:
            if absent := [name for name in self._columns if name not in getattr(table, "columns", ())]:
                raise ValueError(f"X must be a frame with the columns of the run, but it lacks {absent}")
            table = table[self._columns]
        validate_data(self, table, reset=False, skip_check_array=True)
        frame, parts = _frames.encode(self._columns, _frames.columns_of(table))
        reword = Wording(dict(zip(self._columns, getattr(self, "feature_names_in_", self._columns))))
        _, (outputs,) = self._client.ask(self._threads(), {"do": "predict", "frame": frame}, parts, reword)
        return np.frombuffer(outputs, "<f8").reshape(frame["rows"], -1)

    def __sklearn_is_fitted__(self) -> bool:
        return hasattr(self, "_models")

    def __sklearn_tags__(self) -> Any:
        tags = super().__sklearn_tags__()
        tags.input_tags.allow_nan = tags.input_tags.string = True
        return tags

    def __getstate__(self) -> dict[str, Any]:
        if not self.__sklearn_is_fitted__():  # it may be on its way to a worker that fits it
            return dict(vars(self))
        local = ("_client", "nodes", "hosts", "kubernetes", "image", "flags", "dir")
        return {name: value for name, value in vars(self).items() if name not in local}

    def __deepcopy__(self, memo: dict[int, Any]) -> Self:
        """Unlike a pickle, a copy stays in this process, so it keeps the arguments that say where it trains."""
        other = type(self).__new__(type(self))
        other.__setstate__(copy.deepcopy({k: v for k, v in vars(self).items() if k != "_client"}, memo))
        return other

    def __setstate__(self, state: dict[str, Any]) -> None:
        _Estimator.__init__(self)  # for the arguments that were omitted, or are newer than the pickle
        self.__dict__.update(state)
        if self.__sklearn_is_fitted__():
            self._client = Client(self._models)


class Classifier(ClassifierMixin, _Estimator):
    __doc__ = "Neural networks that predict a class from the columns of a table." + _PARAMETERS
    _task = "classification"
    _targets_are = "labels"

    def predict_proba(self, X: Any) -> NDArray[np.float64]:
        """Return the probability of each of `classes_` for each row."""
        outputs = self._outputs(X)
        probabilities = np.zeros((len(outputs), len(self.classes_)))
        probabilities[:, self._output_classes] = outputs / outputs.sum(axis=1, keepdims=True)  # they were float32
        return probabilities

    def predict(self, X: Any) -> NDArray[Any]:
        """Return the most probable label of each row."""
        best = self.predict_proba(X).argmax(axis=1)
        return np.asarray(self.classes_[best])

    def _targets(self, y: NDArray[Any], rows: NDArray[Any]) -> NDArray[Any]:
        check_classification_targets(y)
        self.classes_, indices = np.unique(y, return_inverse=True)
        if not np.ptp(indices[rows]):
            raise ValueError("y has only one class with a positive weight")
        return indices

    def _adopt(self, models: _training.Models, is_loaded: bool) -> None:
        if is_loaded:
            self.classes_, indices = np.unique(_labels(models.classes), return_inverse=True)
            self._output_classes = indices.tolist()
        else:
            indices_by_name = {name: index for index, name in enumerate(models.labels)}
            self._output_classes = [indices_by_name[name] if models.labels else int(name) for name in models.classes]
        super()._adopt(models, is_loaded)


class Regressor(RegressorMixin, _Estimator):
    __doc__ = "Neural networks that predict a number from the columns of a table." + _PARAMETERS
    _task = "regression"
    _targets_are = "values"

    def predict(self, X: Any) -> NDArray[np.float64]:
        """Return the predicted value of each row."""
        return self._outputs(X)[:, 0]


def _weights(given: Any, rows: int) -> NDArray[np.float64]:
    if given is None:
        return np.ones(rows)
    if _frames.has_missing(given):
        raise ValueError("sample_weight has missing values, such as NaN, NaT or None (0 leaves a row out)")
    weights = np.asarray(check_array(given, dtype=np.float64, ensure_2d=False, input_name="sample_weight"))
    if weights.shape != (rows,):
        raise ValueError(f"sample_weight has the shape {weights.shape}, but X has {rows} rows")
    if weights.min() < 0 or not weights.any():
        raise ValueError("sample weights must not be negative, and not all zero")
    return weights


def _labels(names: list[str]) -> NDArray[Any]:
    """Return the classes of a run, which stores only their names, as booleans or numbers if they are spelled so."""
    if sorted(name.lower() for name in names) == ["false", "true"]:
        return np.array([name.lower() == "true" for name in names])
    for number in (int, float):
        with contextlib.suppress(ValueError):
            if all(str(number(name)) == name for name in names):
                return np.array([number(name) for name in names])
    return np.array(names, object)
