"""Records what model.fit computes, for TestLossesAndMetricsEqualKeras. It needs Keras 3.15.1.

Usage: KERAS_BACKEND=jax python keras_losses.py > keras_losses.json

Each case trains for two epochs of unshuffled batches. The last batch of both splits is short.
"""

import json
from collections.abc import Iterator
from typing import Any

import keras
import numpy as np
from keras import layers, losses, metrics

Case = dict[str, Any]

TRAINING, SAMPLES, BATCH, STEPS = 13, 26, 5, 4
SPARSE, ONE_HOT, BINARY = "sparse_categorical_crossentropy", "categorical_crossentropy", "binary_crossentropy"
MSE, MAE = "mean_squared_error", "mean_absolute_error"
RMSE, MAPE = "root_mean_squared_error", "mean_absolute_percentage_error"
EMBEDDING = "embedding: {name: e, input_dim: 6, output_dim: 3, mask_zero: true}"
METRICS = {
    "auc": metrics.AUC,
    "pr_auc": lambda name: metrics.AUC(curve="PR", name=name),
    "precision": metrics.Precision,
    "recall": metrics.Recall,
    "precision(0.3)": lambda name: metrics.Precision(0.3, name=name),
    "precision(1)": lambda name: metrics.Precision(1.0, name=name),
    "recall(0.3)": lambda name: metrics.Recall(0.3, name=name),
    "binary_accuracy(0)": lambda name: metrics.BinaryAccuracy(name, threshold=0.0),
    "binary_accuracy(0.62)": lambda name: metrics.BinaryAccuracy(name, threshold=0.62),
    "top_k_categorical_accuracy(2)": lambda name: metrics.TopKCategoricalAccuracy(2, name),
    "sparse_top_k_categorical_accuracy(2)": lambda name: metrics.SparseTopKCategoricalAccuracy(2, name),
    "f1_score": lambda name: metrics.F1Score("micro", name=name),
    "f1_score_macro": lambda name: metrics.F1Score("macro", name=name),
    "f1_score_micro": lambda name: metrics.F1Score("micro", name=name),
    "f1_score_weighted": lambda name: metrics.F1Score("weighted", name=name),
    "f1_score_macro(0.4)": lambda name: metrics.F1Score("macro", 0.4, name),
}
rng = np.random.default_rng(1)


def floats(*shape: int) -> np.ndarray:
    return rng.integers(-16, 17, (SAMPLES, *shape)) / 8


def integers(limit: int, *shape: int) -> np.ndarray:
    return rng.integers(limit, size=(SAMPLES, *shape))


def one_hot(classes: int, *shape: int) -> np.ndarray:
    """Return one-hot labels, some of which have no class."""
    return np.eye(classes + 1)[integers(classes + 1, *shape)][..., :classes]


def tokens(*, empty: bool = False) -> np.ndarray:
    """Return sequences with padding at any place. If empty is set, a whole batch of each split has no token."""
    x = (1 + integers(5, STEPS)) * integers(2, STEPS)
    x[x.sum(axis=1) == 0, 1] = 2
    if empty:
        x[4:10] = x[-3:] = 0
    return x


def flat(*arrays: np.ndarray) -> list[float]:
    return [json.loads(f"{v:.7g}") for array in arrays for v in np.ravel(array)]


def fit(name: str, job: str, model: keras.Model, x: np.ndarray, targets: list[np.ndarray], **options: Any) -> Case:
    """Train a compiled model. The integer targets of a job with the sparse loss are three classes."""
    if not options.pop("keep_weights", False):
        model.set_weights([rng.integers(-99, 100, w.shape) / 100 for w in model.weights])
    weights = options.pop("weights", None)
    start = flat(*model.get_weights())

    def split(part: slice) -> tuple[Any, Any, Any]:
        y = [target[part] for target in targets]
        return x[part], y if len(y) > 1 else y[0], None if weights is None else weights[part]

    inputs, y, options["sample_weight"] = split(slice(TRAINING))
    options["validation_data"] = split(slice(TRAINING, None))
    history = model.fit(inputs, y, BATCH, epochs=2, verbose=0, shuffle=False, **options).history
    labels = []
    for i, target in enumerate(targets):
        sparse = SPARSE in job and target.dtype.kind == "i"
        labels.append({"Name": f"o{i}", "Len": target[0].size, "Classes": 3 * sparse})
    return {
        "name": name,
        "job": job,
        "input": x.shape[1:],
        "labels": labels,
        "x": flat(x),
        "y": flat(np.hstack([target.reshape(SAMPLES, -1) for target in targets])),
        "weights": None if weights is None else flat(weights),
        "start": start,
        "end": flat(*model.get_weights()),
        "history": {key: flat(values) for key, values in history.items()},
    }


def dense(units: int, activation: str = "linear") -> tuple[str, keras.Layer]:
    return f"dense: {{units: {units}, activation: {activation}}}", layers.Dense(units, activation)


def embedding() -> tuple[str, keras.Layer]:
    return EMBEDDING, layers.Embedding(6, 3, mask_zero=True)


def stack(name: str, parts: list[tuple[str, keras.Layer]], loss: str, names: list[str], **options: Any) -> Case:
    """Train a sequential model, given each layer of the job with that of Keras."""
    x, y, function = options.pop("x"), options.pop("y"), options.pop("function", loss)
    model = keras.Sequential([keras.Input(x.shape[1:]), *(layer for _, layer in parts)])
    scores = [METRICS[metric](name=metric) if metric in METRICS else metric for metric in names]
    model.compile(keras.optimizers.SGD(0.1), function, metrics=scores)
    config = {} if isinstance(function, str) else function.get_config()
    fields = {
        "loss": loss,
        "metrics": names,
        "label_smoothing": config.get("label_smoothing", 0),
        "clip_probabilities": loss.endswith("entropy") and not config.get("from_logits"),
        "class_weight": list(options.get("class_weight", {}).values()),
    }
    lines = [f"model: [{', '.join(text for text, _ in parts)}]", *(f"{k}: {json.dumps(v)}" for k, v in fields.items())]
    return fit(name, "\n".join(lines), model, x, [y], **options)


def classifiers() -> Iterator[Case]:
    names = ["accuracy", "auc", "pr_auc", "precision(0.3)", "precision(1)", "binary_accuracy(0.62)", "f1_score"]
    data: Case = {"x": floats(3), "y": integers(2, 1), "class_weight": {0: 0.5, 1: 3}}
    yield stack("binary", [dense(1, "sigmoid")], BINARY, names, **data)

    names = ["accuracy", "auc", "pr_auc", "precision", "recall(0.3)", "f1_score_macro", "f1_score_weighted"]
    data = {"x": floats(3), "y": one_hot(2), "class_weight": {0: 2}}
    yield stack("two softmax units", [dense(2, "softmax")], ONE_HOT, names, **data)

    names = ["accuracy", "binary_accuracy", "f1_score_micro", "f1_score_macro(0.4)"]
    data = {"x": floats(3), "y": integers(2, 3), "class_weight": {0: 0.5, 1: 2}}
    smooth = losses.BinaryCrossentropy(label_smoothing=0.2)
    yield stack("multi-label", [dense(3, "sigmoid")], BINARY, names, function=smooth, **data)

    names = ["categorical_accuracy", "top_k_categorical_accuracy(2)"]
    smooth = losses.CategoricalCrossentropy(label_smoothing=0.1)
    yield stack("class sigmoids", [dense(3, "sigmoid")], ONE_HOT, names, x=floats(3), y=one_hot(3), function=smooth)

    yield stack("clipped softmax", [dense(3, "softmax")], SPARSE, [], x=12 * floats(1), y=integers(3))
    yield stack("clipped numbers", [dense(2)], BINARY, [], x=floats(3), y=floats(2), weights=integers(3) / 64)


def regressions() -> Iterator[Case]:
    penalty = "dense: {units: 3, kernel_regularizer: {l1: 0.02, l2: 0.1}, trainable: %s}"
    both = keras.regularizers.L1L2(0.02, 0.1)
    parts = [(penalty % json.dumps(on), layers.Dense(3, kernel_regularizer=both, trainable=on)) for on in (False, True)]
    names = [MAE, MAPE, RMSE, "r2_score", "accuracy"]
    data: Case = {"x": floats(3), "y": floats(3) * [1, 4, 0] + [0.1, 0.1, 1], "weights": integers(4) / 2}
    yield stack("penalties and weights", parts, "huber", names, **data)

    names = ["accuracy", "binary_accuracy(0)", "auc", "recall", MAPE]
    data = {"x": floats(3), "y": integers(3), "class_weight": {0: 2, 1: 0.5}}
    yield stack("classes by regression", [dense(1)], MSE, names, **data)

    zero = "dense: {units: 1}", layers.Dense(1, kernel_initializer="zeros")
    yield stack("exact predictions", [zero], MAE, [], x=floats(3), y=integers(2), keep_weights=True)


def images() -> Iterator[Case]:
    x = floats(2, 2, 2)
    names = ["accuracy", "auc", "precision", MAE, RMSE]
    yield stack("binary pixels", [dense(1, "sigmoid")], BINARY, names, x=x, y=integers(2, 2, 2, 1))
    yield stack("sparse pixels", [dense(3, "softmax")], SPARSE, ["accuracy"], x=x, y=integers(3, 2, 2))

    logits = dense(3, "softmax")[0], layers.Dense(3)
    function = losses.CategoricalCrossentropy(from_logits=True)
    yield stack("one-hot pixels", [logits], ONE_HOT, ["accuracy"], x=x, y=one_hot(3, 2, 2), function=function)


def masked_losses() -> Iterator[Case]:
    gru = "gru: {units: 2, return_sequences: true}", layers.GRU(2, return_sequences=True)
    names = ["accuracy", "sparse_top_k_categorical_accuracy(2)"]
    data: Case = {"x": tokens(empty=True), "y": integers(3, STEPS)}
    yield stack("masked tagger", [embedding(), gru, dense(3, "softmax")], SPARSE, names, **data)

    parts = [
        embedding(),
        ("layer_normalization", layers.LayerNormalization()),
        ("dropout: {rate: 0}", layers.Dropout(0.0)),
        ("rescaling: {scale: 2}", layers.Rescaling(2)),
        ("prelu", layers.PReLU()),
        dense(2, "softmax"),
    ]
    data = {"x": tokens(), "y": one_hot(2, STEPS), "weights": integers(4, 1) / 2}
    yield stack("masked one-hot", parts, ONE_HOT, ["accuracy", "recall", "auc", MAE, RMSE], **data)

    data = {"x": tokens(), "y": 1e7 * floats(STEPS, 1)}
    yield stack("large masked errors", [embedding(), dense(1)], "huber", [MSE], **data)


def masked_outputs() -> Case:
    ids = keras.Input((STEPS,))
    e = embedding()[1](ids)
    outputs = [layers.Dense(units, name=f"o{i}")(e) for i, units in enumerate([3, 2, 2])]
    outputs.append(layers.Dense(1, name="o3")(layers.GlobalAveragePooling1D()(e)))
    model = keras.Model(ids, outputs)
    functions = [losses.SparseCategoricalCrossentropy(True), losses.BinaryCrossentropy(True), MSE, MAE]
    model.compile(keras.optimizers.SGD(0.1), functions, [1, 0.5, 2, 1], [["accuracy"], [], [MAE], [MSE]])
    job = (
        f"model: [{EMBEDDING}, dense: {{name: o0, units: 3, activation: softmax}}, "
        "dense: {name: o1, units: 2, activation: sigmoid, inputs: e}, dense: {name: o2, units: 2, inputs: e}, "
        "global_average_pooling1d: {inputs: e}, dense: {name: o3, units: 1}]\n"
        f"outputs: [{{layer: o0, loss: {SPARSE}, metrics: [accuracy]}}, {{layer: o1, loss: bce, loss_weight: 0.5}}, "
        "{layer: o2, loss: mse, loss_weight: 2, metrics: [mae]}, {layer: o3, loss: mae, metrics: [mse]}]"
    )
    targets = [integers(3, STEPS), integers(3, STEPS, 2) / 2, floats(STEPS, 2), floats(1)]
    return fit("masked outputs", job, model, tokens(), targets, weights=integers(4, 1) / 2)


def graph(name: str, text: str, ids: keras.KerasTensor, output: keras.KerasTensor) -> Case:
    model = keras.Model(ids, output)
    model.compile(keras.optimizers.SGD(0.1), MSE, metrics=[MAE])
    job = f"model: [{EMBEDDING}, {text}]\nloss: mse\nmetrics: [mae]"
    return fit(name, job, model, tokens(), [floats(*output.shape[1:])])


def masked_layers() -> Iterator[Case]:
    ids = keras.Input((STEPS,))
    e = embedding()[1](ids)
    h = layers.Bidirectional(layers.LSTM(3, return_sequences=True), "sum")(e)
    text = "bidirectional: {layer: {lstm: {name: l, units: 3, return_sequences: true}}, merge_mode: sum, name: h0}"
    for i, kind in enumerate(["maximum", "subtract", "multiply", "average", "concatenate"]):
        h = getattr(layers, kind)([h, e])
        text += f", {kind}: {{name: h{i + 1}, inputs: [h{i}, e]}}"
    yield graph("merges keep a mask", f"{text}, dense: {{units: 1}}", ids, layers.Dense(1)(h))

    h = layers.multiply([layers.Conv1D(3, 1)(e), e])
    h = layers.concatenate([layers.add([h, layers.MaxPooling1D(2, 1, "same")(e)]), e])
    text = (
        "conv1d: {name: c, filters: 3, kernel_size: 1}, multiply: {name: m, inputs: [c, e]}, "
        "max_pooling1d: {name: p, pool_size: 2, strides: 1, padding: same, inputs: e}, "
        "add: {name: a, inputs: [m, p]}, concat: {inputs: [a, e]}, dense: {units: 1}"
    )
    yield graph("layers drop a mask", text, ids, layers.Dense(1)(h))

    h = layers.add([e, layers.MultiHeadAttention(1, 2)(e, e)])
    h = layers.GRU(2, return_sequences=True)(h)
    h = layers.add([h, layers.MultiHeadAttention(1, 2)(h, h, use_causal_mask=True)])
    text = (
        "multi_head_attention: {name: a, num_heads: 1, key_dim: 2}, add: {inputs: [e, a]}, "
        "gru: {name: h, units: 2, return_sequences: true}, "
        "multi_head_attention: {name: b, num_heads: 1, key_dim: 2, use_causal_mask: true, inputs: [h, h]}, "
        "add: {inputs: [h, b]}, global_average_pooling1d"
    )
    yield graph("masked attention", text, ids, layers.GlobalAveragePooling1D()(h))


if __name__ == "__main__":
    cases = [*classifiers(), *regressions(), *images(), *masked_losses(), masked_outputs(), *masked_layers()]
    print("[\n" + ",\n".join(json.dumps(case, separators=(",", ":")) for case in cases) + "\n]")
