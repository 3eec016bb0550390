"""Records the metrics of scikit-learn for TestMetricsEqualScikitLearn.

Usage: python sklearn_metrics.py > sklearn_metrics.json

The model of each case is the identity, followed by the activation of its loss. x and y are stored as integers, in
units of 1/1024, except for the labels of a classifier.
"""

import json

import numpy as np
import sklearn
import sklearn.metrics as sk
from scipy.special import expit, softmax

UNIT = 1024
rng = np.random.default_rng(35)


def grid(a):
    return np.round(a * UNIT) / UNIT


def case(name, loss, x, y, values, **fields):
    x = x.reshape(len(x), -1)
    y = y * UNIT if loss == "mean_squared_error" else y
    ints = lambda a: np.round(a).astype(int).ravel().tolist()
    return dict(name=name, loss=loss, units=x.shape[1], x=ints(x * UNIT), y=ints(y), values=values, **fields)


def ranked(y, p, **average):
    return dict(auc=sk.roc_auc_score(y, p, **average), pr_auc=sk.average_precision_score(y, p, **average))


def averaged(y, predicted):
    return dict(
        precision_macro=sk.precision_score(y, predicted, average="macro", zero_division=0),
        recall_macro=sk.recall_score(y, predicted, average="macro", zero_division=0),
        **{f"f1_score_{a}": sk.f1_score(y, predicted, average=a, zero_division=0) for a in ("macro", "micro", "weighted")},
    )


def pooled(y, p, threshold):
    return dict(
        precision=sk.precision_score(y, p > threshold, average="micro"),
        recall=sk.recall_score(y, p > threshold, average="micro"),
        **ranked(y, p, average="micro"),
    )


def binary(name, n, mean, spread, positive=1, threshold=0.5, noise=0.0):
    """The test runs this case with one sigmoid unit and with two softmax units."""
    z = grid(rng.normal(mean, spread, n))
    y = (rng.random(n) < np.maximum(expit(z), noise)).astype(int)
    p = expit(z if positive else -z)
    predicted = np.where(p > threshold, positive, 1 - positive)
    values = dict(
        accuracy=sk.accuracy_score(y, predicted),
        precision=sk.precision_score(y, predicted, pos_label=positive, zero_division=np.nan),
        recall=sk.recall_score(y, predicted, pos_label=positive),
        f1_score=sk.f1_score(y, predicted, pos_label=positive),
        **ranked(y == positive, p),
    )
    values = {k: "NaN" if np.isnan(v) else v for k, v in values.items()}
    return case(name, "binary_crossentropy", z, y, values, positive=str(positive), threshold=threshold,
                confusion=sk.confusion_matrix(y, predicted).tolist())


def classes(name, bias, loss):
    k = len(bias)
    z = grid(rng.normal(bias, 1.5, (300, k)))
    p = softmax(z, axis=1)
    y = np.array([rng.choice(k, p=row) for row in p])
    predicted, labels = p.argmax(axis=1), range(k)
    values = dict(accuracy=sk.accuracy_score(y, predicted), **averaged(y, predicted), **pooled(np.eye(k)[y], p, 0.5))
    top = sk.top_k_accuracy_score(y, p, k=5, labels=labels)
    if loss.startswith("sparse"):
        values.update(sparse_top_k_categorical_accuracy=top, perplexity=np.exp(sk.log_loss(y, p, labels=labels)))
    else:
        values.update(top_k_categorical_accuracy=top)
    return case(name, loss, z, y, values, confusion=sk.confusion_matrix(y, predicted, labels=labels).tolist())


def multi_label(name, bias, threshold):
    z = grid(rng.normal(bias, 1.5, (300, len(bias))))
    p = expit(z)
    y = (rng.random(p.shape) < p).astype(int)
    values = dict(binary_accuracy=1 - sk.hamming_loss(y, p > threshold), **averaged(y, p > threshold), **pooled(y, p, threshold))
    return case(name, "binary_crossentropy", z, y, values, threshold=threshold)


def regression(name, y, noise, center=None, scale=None):
    """With center and scale, y is normalized, as the targets of a table are."""
    y = grid(y)
    x = grid(y + rng.normal(0, noise, y.shape))
    true, predicted = (y, x) if center is None else (y * scale + center, x * scale + center)
    names = "mean_absolute_error mean_squared_error root_mean_squared_error r2_score mean_absolute_percentage_error"
    values = {metric: getattr(sk, metric)(true, predicted) for metric in names.split()}
    return case(name, "mean_squared_error", x, y, values, center=center, scale=scale)


cases = [
    binary("random", 500, 0, 2),
    binary("rare positives", 4000, -7, 1.5),
    binary("rare first class", 2000, 5, 1.5, positive=0, threshold=0.1),
    binary("overconfident", 1000, -20, 4, noise=0.02),
    classes("random classes", [0] * 7, "sparse_categorical_crossentropy"),
    classes("skewed classes", [4, 1, 0, -1, -2, -3, -20], "sparse_categorical_crossentropy"),
    classes("random one-hot", [0] * 6, "categorical_crossentropy"),
    classes("skewed one-hot", [4, 1, 0, -1, -2, -20], "categorical_crossentropy"),
    multi_label("random labels", [0, 0, 0], 0.5),
    multi_label("skewed labels", [2, -3, -20], 0.3),
    regression("random numbers", rng.normal(5, 1, 300), 0.5),
    regression("large mean", rng.normal(16000, 0.05, 300), 0.02),
    regression("skewed targets in two units", rng.lognormal(0, 1.5, (300, 2)), 0.3, center=[3e5, 0.02], scale=[1e5, 0.001]),
]
print('{"sklearn": "%s", "cases": [\n%s\n]}' % (sklearn.__version__, ",\n".join(json.dumps(c, separators=(",", ":")) for c in cases)))
