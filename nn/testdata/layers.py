# /// script
# requires-python = ">=3.11"
# dependencies = ["keras==3.15.1", "torch==2.15.0"]
# ///
"""Records what Keras' and PyTorch's own layers compute, for the tests of package nn.

    python3 -m venv venv && venv/bin/pip install keras==3.15.1 torch==2.15.0
    venv/bin/python nn/testdata/layers.py

or "uv run nn/testdata/layers.py" writes layers.json. It computes the cases that are not there
yet: to record one again, delete its line. There is a case for each activation of the table in
nn/registry.go, by the same name in keras.activations.

As in golden.py, inputs, labels and parameters are float32 numbers, the frameworks compute
in float64 from them, and gradients are those of the sum of the losses.
The first half builds each model of keras.layers (with PyTorch as their backend), whose
shapes, gate orders, padding and masks ours are meant to have: parameters are
those of the layers one after another, as Keras lists them. In the place of the
gradient of a moving statistic stands the batch's own, times the number of
samples, computed from how Keras moves it. "steps" are the parameters after ten
steps of plain gradient descent on the mean loss. The second half calls torch.nn
and converts its weights to Keras' layout.
"""

import json
import os
import pathlib
import subprocess
import zlib

os.environ["KERAS_BACKEND"] = "torch"

import keras
import torch
from keras import layers as K
from keras.src.backend.common import dtypes
from torch import nn

keras.config.set_floatx("float64")
dtypes.BIT64_TO_BIT32_DTYPE["float64"] = "float64"  # without this Keras multiplies float64 matrices in float32
keras.config.set_epsilon(1e-15)

SPARSE, CATEGORICAL = "sparse_categorical_crossentropy", "categorical_crossentropy"
BINARY, MSE = "binary_crossentropy", "mean_squared_error"


RECORD = pathlib.Path(__file__).with_suffix(".json")
recorded = {c["name"]: c for c in json.loads(RECORD.read_text())["cases"]} if RECORD.exists() else {}


def seed(name):
    """Begins the random numbers of a case, which don't depend on other cases."""
    torch.manual_seed(zlib.crc32(name.encode()))


def float32(t):
    return t.detach().to(torch.float32).double()


def numbers(t, digits=11):
    return [float(f"{v:.{digits}g}") for v in t.detach().flatten().tolist()]


def soft_clip(x: torch.Tensor) -> torch.Tensor:
    return x / torch.sqrt(1 + (x / 3) ** 2)


def keras_layer(kind, arg):
    arg = dict(arg)
    trainable = arg.pop("trainable", True)
    if kind == "bidirectional":
        ((inner, inner_arg),) = arg["layer"].items()
        return K.Bidirectional(keras_layer(inner, inner_arg), merge_mode=arg.get("merge_mode", "concat"))
    names = {
        "conv2d": K.Conv2D, "max_pooling2d": K.MaxPooling2D, "average_pooling2d": K.AveragePooling2D,
        "global_average_pooling2d": K.GlobalAveragePooling2D, "global_max_pooling2d": K.GlobalMaxPooling2D,
        "depthwise_conv2d": K.DepthwiseConv2D, "separable_conv2d": K.SeparableConv2D, "conv2d_transpose": K.Conv2DTranspose,
        "zero_padding2d": K.ZeroPadding2D, "cropping2d": K.Cropping2D, "up_sampling2d": K.UpSampling2D,
        "conv1d": K.Conv1D, "separable_conv1d": K.SeparableConv1D, "max_pooling1d": K.MaxPooling1D, "average_pooling1d": K.AveragePooling1D,
        "global_average_pooling1d": K.GlobalAveragePooling1D, "global_max_pooling1d": K.GlobalMaxPooling1D,
        "zero_padding1d": K.ZeroPadding1D, "cropping1d": K.Cropping1D, "up_sampling1d": K.UpSampling1D,
        "leaky_relu": K.LeakyReLU, "prelu": K.PReLU, "rescaling": K.Rescaling, "normalization": K.Normalization,
        "permute": K.Permute, "repeat_vector": K.RepeatVector,
        "spatial_dropout1d": K.SpatialDropout1D,
        "spatial_dropout2d": K.SpatialDropout2D, "dropout": K.Dropout, "dense": K.Dense, "flatten": K.Flatten,
        "embedding": K.Embedding, "lstm": K.LSTM, "gru": K.GRU, "batch_normalization": K.BatchNormalization,
        "layer_normalization": K.LayerNormalization, "reshape": K.Reshape,
    }
    others = {"gelu_tanh": lambda x: keras.activations.gelu(x, approximate=True), "soft_clip": soft_clip}
    function = lambda name: others.get(name, name)
    if kind == "activation":
        return K.Activation(function(arg["kind"]))
    if kind == "token_pooling":
        return K.Lambda({"first": lambda x: x[:, 0], "last": lambda x: x[:, -1], "max": lambda x: keras.ops.max(x, 1)}[arg["mode"]])
    if "activation" in arg:
        arg["activation"] = function(arg["activation"])
    layer = names[kind](**arg)
    layer.trainable = trainable
    return layer


JOINTS = {"add": K.Add, "subtract": K.Subtract, "multiply": K.Multiply, "average": K.Average, "maximum": K.Maximum, "concat": K.Concatenate}


def attend(arg, sources, made):
    """Appends attention of the first source to the others: of itself to itself if there is one."""
    causal, groups = arg.pop("use_causal_mask", False), arg.pop("num_key_value_heads", 0)
    if groups:
        layer = K.GroupedQueryAttention(head_dim=arg.pop("key_dim"), num_query_heads=arg.pop("num_heads"), num_key_value_heads=groups, **arg)
    else:
        layer = K.MultiHeadAttention(**arg)
    made.append(layer)
    key = sources[2] if len(sources) == 3 else None
    return layer(sources[0], sources[min(1, len(sources) - 1)], key, use_causal_mask=causal)


def apply(specs, x, made):
    """Appends the layers of specs to a functional model, and to made in their order."""
    outputs, named = {"input": x}, {}
    for spec in specs:
        ((kind, arg),) = spec.items()
        arg = dict(arg)
        inputs, name = arg.pop("inputs", "").split(", "), arg.pop("name", "")
        if inputs != [""]:
            x = outputs[inputs[0]]
        if kind in JOINTS and inputs != [""]:
            x = outputs[name] = JOINTS[kind]()([outputs[i] for i in inputs])
            continue
        if kind == "multi_head_attention":
            x = outputs[name] = attend(arg, [outputs[i] for i in inputs] if inputs != [""] else [x], made)
            continue
        if kind == "shared":
            x = outputs[name] = named[arg["layer"]](x)
            continue
        if kind == "residual":
            x = K.Add()([apply(arg["layers"], x, made), apply(arg.get("shortcut", []), x, made)])
        elif kind == "concat":
            x = K.Concatenate()([apply(b, x, made) for b in arg["branches"]])
        else:
            layer = keras_layer(kind, arg)
            made.append(layer)
            x = layer(x)
            outputs[name], named[name] = x, layer
    return x


def losses(name, out, y, smoothing=0.0):
    if name == SPARSE and smoothing:
        return keras.losses.categorical_crossentropy(keras.ops.one_hot(y[:, 0].long(), out.shape[1], dtype="float64"), out, label_smoothing=smoothing)
    if name == SPARSE:
        return keras.losses.sparse_categorical_crossentropy(y[:, 0], out)
    if smoothing:
        f = {CATEGORICAL: keras.losses.categorical_crossentropy, BINARY: keras.losses.binary_crossentropy}[name]
        return f(y, out, label_smoothing=smoothing)
    return {
        CATEGORICAL: keras.losses.categorical_crossentropy, BINARY: keras.losses.binary_crossentropy,
        MSE: keras.losses.mean_squared_error, "mean_absolute_error": keras.losses.mean_absolute_error,
        "huber": keras.losses.huber,
    }[name](y, out)


def is_statistic(v):
    return v.name.startswith("moving_")


def run(model, weights, loss, x, y, train, frozen, smoothing=0.0, class_weight=None):
    """Output, losses, and what package nn writes as the gradient."""
    for v in weights:
        v.value.grad = None
    before = [v.value.detach().clone() for v in weights]
    out = model(x, training=train)
    values = losses(loss, out, y, smoothing)
    if class_weight:
        classes = y.argmax(1) if y.shape[1] > 1 else y[:, 0].long()
        values = values * torch.tensor(class_weight, dtype=torch.float64)[classes]
    values.sum().backward()
    grads = []
    for v, b in zip(weights, before):
        if id(v) in frozen:
            grads.append(torch.zeros_like(b))
        elif is_statistic(v):
            momentum = 0.75
            batch = (v.value.detach() - momentum * b) / (1 - momentum)
            grads.append(batch * x.shape[0] if train else torch.zeros_like(b))
        else:
            grads.append(v.value.grad)
    for v, b in zip(weights, before):
        v.assign(b)
    return out, values, grads


def case(name, shape, specs, loss, y, x=None, train=False, scale=1.0, steps=0.0, metric=None, **more):
    if name in recorded:
        return recorded[name]
    seed(name)
    y = float32(y())
    n = y.shape[0]
    made = []
    inputs = keras.Input(shape)
    model = keras.Model(inputs, apply(specs, inputs, made))
    weights = [v for layer in made for v in layer.weights if "seed" not in v.name]
    frozen = {id(v) for layer in made if not layer.trainable for v in layer.weights}
    x = float32(x() if x else torch.randn(n, *shape))
    for v in weights:
        t = torch.rand(v.shape) + 0.5 if "variance" in v.name or "gamma" in v.name else torch.randn(v.shape) * scale / max(1, v.shape[0] if len(v.shape) == 2 else 4) ** 0.5
        v.assign(float32(t))
    params = torch.cat([v.value.detach().flatten() for v in weights])
    out, values, grads = run(model, weights, loss, x, y, train, frozen, **more)
    record = {
        "name": name, "from": "keras " + keras.__version__, "input": list(shape), "layers": specs, "loss": loss,
        "classes": out.shape[1] if loss == SPARSE else 0, "train": train,
        "x": numbers(x, 9), "y": numbers(y, 9), "params": numbers(params, 9), "out": numbers(out),
        "losses": numbers(values), "grads": numbers(torch.cat([g.flatten() for g in grads])), **more,
    }
    if metric:
        record["metrics"] = {metric: numbers(getattr(keras.metrics, metric)(y[:, 0] if y.shape[1] == 1 else y, out, k=5).double())}
    if steps:
        for _ in range(10):
            _, _, grads = run(model, weights, loss, x, y, True, frozen)
            for v, g in zip(weights, grads):
                if id(v) in frozen:
                    continue
                move = 0.25 * (g / n - v.value.detach()) if is_statistic(v) else -steps * g / n
                v.assign(v.value.detach() + move)
        record["rate"] = steps
        record["steps"] = numbers(torch.cat([v.value.detach().flatten() for v in weights]))
    return record


def L(kind, /, **arg):
    return {kind: arg}


def lazy(f):
    """Draws random numbers when the case that needs them has started."""
    return lambda *args: lambda: f(*args)


randn = lazy(torch.randn)


@lazy
def ids(n, classes):
    return torch.randint(classes, (n, 1)).double()


@lazy
def tokens(n, t, vocabulary):
    """Sequences that end in padding, one of them of nothing but padding, one with a hole."""
    x = torch.randint(1, vocabulary, (n, t)).double()
    for i in range(n):
        x[i, t - i % t:] = 0
    x[0, 1] = 0
    x[-1, :] = 0
    return x


def activations():
    here = pathlib.Path(__file__).parent
    return subprocess.run(["go", "run", "activations.go"], cwd=here, check=True, capture_output=True, text=True).stdout.split()


def keras_cases():
    bn = {"momentum": 0.75}
    softmax = L("dense", units=3, activation="softmax")
    yield case("conv2d valid", (5, 6, 2), [L("conv2d", filters=3, kernel_size=[3, 2], activation="relu"), L("flatten"), softmax], SPARSE, ids(3, 3))
    yield case("conv2d same, strides, no bias, two of them", (6, 5, 2),
               [L("conv2d", filters=3, kernel_size=3, padding="same", activation="tanh"),
                L("conv2d", filters=2, kernel_size=[4, 3], strides=2, padding="same", use_bias=False), L("flatten"), softmax], SPARSE, ids(3, 3))
    yield case("conv2d strides valid, 1x1 behind it", (7, 7, 1),
               [L("conv2d", filters=3, kernel_size=3, strides=[2, 3]), L("conv2d", filters=2, kernel_size=1, activation="sigmoid"), L("flatten"), L("dense", units=2)],
               MSE, randn(3, 2))
    yield case("conv2d with groups and dilation", (7, 6, 4), [L("conv2d", filters=6, kernel_size=[3, 2], groups=2, dilation_rate=[2, 3], activation="relu"),
               L("conv2d", filters=4, kernel_size=3, padding="same", strides=2, groups=2), L("conv2d", filters=2, kernel_size=3, padding="same", dilation_rate=2), L("flatten"), softmax],
               SPARSE, ids(3, 3))
    yield case("depthwise_conv2d", (7, 6, 2), [L("depthwise_conv2d", kernel_size=[3, 2], depth_multiplier=2, activation="relu"),
               L("depthwise_conv2d", kernel_size=3, padding="same", strides=2, use_bias=False), L("depthwise_conv2d", kernel_size=3, padding="same", dilation_rate=2), L("flatten"), softmax],
               SPARSE, ids(3, 3))
    yield case("separable_conv2d", (6, 6, 2), [L("separable_conv2d", filters=3, kernel_size=[3, 2], depth_multiplier=2, activation="relu"),
               L("separable_conv2d", filters=2, kernel_size=3, padding="same", strides=2, use_bias=False), L("flatten"), softmax], SPARSE, ids(3, 3))
    yield case("conv2d_transpose", (2, 3, 2), [L("conv2d_transpose", filters=3, kernel_size=[3, 2], strides=[1, 3], activation="relu"),
               L("conv2d_transpose", filters=2, kernel_size=[3, 4], strides=2, padding="same"), L("conv2d", filters=2, kernel_size=3, strides=3),
               L("conv2d_transpose", filters=2, kernel_size=2, dilation_rate=2, padding="same", use_bias=False), L("flatten"), softmax], SPARSE, ids(3, 3))
    yield case("conv2d_transpose with output_padding", (2, 3, 2), [L("conv2d_transpose", filters=3, kernel_size=[3, 2], strides=[2, 3], output_padding=[0, 2], activation="relu"),
               L("conv2d_transpose", filters=2, kernel_size=3, strides=2, padding="same", output_padding=1), L("conv2d", filters=2, kernel_size=3, strides=3),
               L("conv2d_transpose", filters=2, kernel_size=[4, 3], strides=2, padding="same", output_padding=[1, 0]), L("flatten"), softmax], SPARSE, ids(3, 3))
    yield case("borders of images", (4, 5, 2), [L("conv2d", filters=2, kernel_size=2), L("zero_padding2d"), L("zero_padding2d", padding=[[0, 1], [2, 0]]),
               L("conv2d", filters=2, kernel_size=2), L("cropping2d", cropping=[[1, 0], [0, 2]]), L("cropping2d", cropping=[1, 0]), L("flatten"), softmax], SPARSE, ids(3, 3))
    yield case("up_sampling2d", (3, 2, 2), [L("conv2d", filters=2, kernel_size=1), L("up_sampling2d"), L("conv2d", filters=2, kernel_size=2), L("up_sampling2d", size=[3, 2], interpolation="bilinear"),
               L("flatten"), L("dense", units=2)], MSE, randn(3, 2))
    yield case("convolutions of sequences", (9, 4), [L("conv1d", filters=6, kernel_size=3, activation="relu"), L("conv1d", filters=4, kernel_size=2, padding="same", strides=2, groups=2),
               L("conv1d", filters=4, kernel_size=2, dilation_rate=2), L("separable_conv1d", filters=3, kernel_size=2, depth_multiplier=2, padding="same"), L("flatten"), softmax], SPARSE, ids(3, 3))
    yield case("pooling of sequences", (11, 2), [L("conv1d", filters=3, kernel_size=2), L("max_pooling1d"), L("zero_padding1d"), L("average_pooling1d", pool_size=3, strides=1, padding="same"),
               L("cropping1d", cropping=[0, 2]), L("up_sampling1d"), L("max_pooling1d", pool_size=3, strides=2, padding="same"), L("global_max_pooling1d"), softmax], SPARSE, ids(3, 3))
    yield case("means of padded sequences", (6,), [L("embedding", input_dim=8, output_dim=4, mask_zero=True), L("dense", units=5, activation="tanh"), L("global_average_pooling1d"), softmax],
               SPARSE, ids(4, 3), x=lambda: tokens(5, 6, 8)()[:4])
    yield case("means of sequences, and dense over the last axis", (4, 3), [L("dense", units=4, activation="softmax"), L("dense", units=3, use_bias=False), L("activation", kind="softmax"),
               L("global_average_pooling1d"), L("repeat_vector", n=3), L("lstm", units=2), L("dense", units=2)], MSE, randn(3, 2))
    padded = [L("embedding", input_dim=8, output_dim=4, mask_zero=True, name="e"), L("dense", units=4, activation="tanh", name="d"), L("dense", units=4, inputs="e", name="b")]
    plain = L("conv1d", filters=4, kernel_size=2, padding="same", inputs="e", name="c")
    for joint in "multiply", "maximum":
        yield case(joint + " of padded sequences", (6,), [*padded, L(joint, inputs="d, b"), L("flatten"), softmax], SPARSE, ids(5, 3), x=tokens(5, 6, 8))
        yield case(joint + " of sequences, some of them padded", (6,), [*padded, plain, L(joint, inputs="d, b, c"), L("flatten"), softmax], SPARSE, ids(5, 3), x=tokens(5, 6, 8))
    yield case("slopes below 0", (3, 2, 4), [L("prelu"), L("leaky_relu"), L("conv2d", filters=3, kernel_size=1), L("prelu", shared_axes=[1, 2]), L("leaky_relu", negative_slope=0.1),
               L("flatten"), L("dense", units=2)], MSE, randn(4, 2))
    yield case("rescaling, normalization, permute", (3, 2, 4), [L("rescaling", scale=0.5, offset=-1.0), L("conv2d", filters=3, kernel_size=1), L("rescaling", scale=[0.5, -2.0, 1.5], offset=[0.25, 0.0, 1.0]),
               L("permute", dims=[3, 1, 2]), L("normalization", mean=[0.5, -1.0], variance=[4.0, 0.25]), L("permute", dims=[2, 1, 3]), L("normalization", mean=0.5, variance=2.0),
               L("flatten"), L("dense", units=2)], MSE, randn(3, 2))
    yield case("pooling, valid and same", (8, 7, 2),
               [L("conv2d", filters=3, kernel_size=2), L("max_pooling2d"), L("conv2d", filters=2, kernel_size=2, padding="same"),
                L("average_pooling2d", pool_size=2, strides=[1, 2], padding="same"), L("max_pooling2d", pool_size=[3, 2], strides=2, padding="same"),
                L("flatten"), softmax], SPARSE, ids(3, 3))
    yield case("average pooling valid, spatial dropout asleep, global maximum", (6, 6, 1),
               [L("conv2d", filters=3, kernel_size=2), L("average_pooling2d", pool_size=2, strides=1), L("spatial_dropout2d", rate=0.5), L("global_max_pooling2d"), softmax],
               SPARSE, ids(4, 3))
    yield case("a small CNN, ten steps", (10,), [L("reshape", target_shape=[5, 2, 1]), L("conv2d", filters=3, kernel_size=2, padding="same", activation="relu"),
               L("batch_normalization", **bn), L("global_average_pooling2d"), softmax], SPARSE, ids(6, 3), train=True, steps=0.5)
    yield case("batch_normalization of images", (3, 4, 2), [L("batch_normalization", **bn), L("conv2d", filters=2, kernel_size=2), L("batch_normalization", center=False, **bn),
               L("activation", kind="tanh"), L("flatten"), L("dense", units=2)], MSE, randn(4, 2), train=True)
    yield case("batch_normalization of vectors", (4,), [L("dense", units=5), L("batch_normalization", scale=False, epsilon=0.01, **bn), L("activation", kind="relu"), softmax],
               SPARSE, ids(7, 3), train=True, steps=0.3)
    yield case("batch_normalization in evaluation", (4,), [L("dense", units=5), L("batch_normalization", **bn), softmax], SPARSE, ids(5, 3))
    yield case("batch_normalization of one sample", (4,), [L("dense", units=5), L("batch_normalization", **bn), softmax], SPARSE, ids(1, 3), train=True)
    yield case("frozen layers", (4,), [L("dense", units=4, trainable=False), L("dense", units=5, activation="tanh"), L("batch_normalization", trainable=False, **bn),
               L("dense", units=4, activation="tanh", trainable=False), softmax], SPARSE, ids(6, 3), train=True, steps=0.3)
    yield case("layer_normalization", (3, 4), [L("layer_normalization"), L("flatten"), L("dense", units=6), L("activation", kind="tanh"), L("dense", units=3)], MSE, randn(4, 3))
    yield case("layer_normalization without beta, without gamma", (8,), [L("dense", units=6), L("layer_normalization", center=False, epsilon=0.01), L("activation", kind="tanh"),
               L("dense", units=7), L("layer_normalization", scale=False), L("dense", units=3)], MSE, randn(4, 3), steps=0.1)
    yield case("embedding", (5,), [L("embedding", input_dim=7, output_dim=3), L("flatten"), softmax], SPARSE, ids(4, 3), x=lambda: torch.randint(7, (4, 5)))
    yield case("lstm", (4, 3), [L("lstm", units=5), softmax], SPARSE, ids(3, 3))
    yield case("lstm of lstm, no bias", (4, 3), [L("lstm", units=4, return_sequences=True, use_bias=False, unit_forget_bias=False), L("lstm", units=3), L("dense", units=2)], MSE, randn(3, 2))
    yield case("embedding with padding, lstm, ten steps", (6,), [L("embedding", input_dim=8, output_dim=4, mask_zero=True), L("lstm", units=4, return_sequences=True), L("lstm", units=3), softmax],
               SPARSE, ids(5, 3), x=tokens(5, 6, 8), steps=0.5)
    yield case("spatial dropout asleep keeps the mask", (6,),
               [L("embedding", input_dim=8, output_dim=4, mask_zero=True), L("spatial_dropout1d", rate=0.5),
                L("lstm", units=3), softmax], SPARSE, ids(5, 3), x=tokens(5, 6, 8))
    yield case("gru", (4, 3), [L("gru", units=5), softmax], SPARSE, ids(3, 3))
    yield case("gru with padding, sequences, no bias", (5,), [L("embedding", input_dim=8, output_dim=4, mask_zero=True), L("gru", units=4, return_sequences=True, use_bias=False), L("gru", units=3), softmax],
               SPARSE, ids(4, 3), x=tokens(4, 5, 8), steps=0.5)
    yield case("bidirectional lstm", (4, 3), [L("bidirectional", layer=L("lstm", units=3)), softmax], SPARSE, ids(3, 3))
    yield case("bidirectional sequences with padding", (5,), [L("embedding", input_dim=8, output_dim=4, mask_zero=True), L("bidirectional", layer=L("gru", units=3, return_sequences=True)),
               L("bidirectional", layer=L("lstm", units=2), merge_mode="sum"), softmax], SPARSE, ids(4, 3), x=tokens(4, 5, 8))
    yield case("bidirectional lstm, its outputs of padding", (5,), [L("embedding", input_dim=8, output_dim=4, mask_zero=True), L("bidirectional", layer=L("lstm", units=3, return_sequences=True)),
               L("flatten"), softmax], SPARSE, ids(4, 3), x=tokens(4, 5, 8))
    yield case("sequences to the end", (3, 2), [L("lstm", units=2, return_sequences=True), L("gru", units=3, return_sequences=True), L("flatten"), L("dense", units=2)], MSE, randn(3, 2))
    yield case("residual", (4, 4, 2), [L("conv2d", filters=3, kernel_size=1), L("residual", layers=[L("conv2d", filters=3, kernel_size=3, padding="same", activation="relu"), L("batch_normalization", **bn)]),
               L("activation", kind="relu"), L("residual", layers=[L("conv2d", filters=2, kernel_size=3, strides=2, padding="same")],
               shortcut=[L("conv2d", filters=2, kernel_size=1, strides=2)]), L("flatten"), softmax], SPARSE, ids(3, 3), train=True, steps=0.2)
    yield case("concat", (5,), [L("concat", branches=[[L("dense", units=3, activation="tanh")], [], [L("dense", units=2), L("residual", layers=[L("dense", units=2, activation="relu")])]]),
               L("concat", branches=[[L("dense", units=3)], [L("activation", kind="sigmoid"), L("dense", units=2)]]), softmax], SPARSE, ids(4, 3))
    a = L("conv2d", filters=3, kernel_size=2, padding="same", name="a", activation="tanh")
    yield case("squeeze and excitation", (4, 3, 2), [a, L("global_average_pooling2d"), L("reshape", target_shape=[1, 1, 3]), L("conv2d", filters=3, kernel_size=1, activation="sigmoid", name="b"),
               L("multiply", inputs="a, b"), L("flatten"), softmax], SPARSE, ids(3, 3), train=True, steps=0.2)
    yield case("a graph", (5,), [L("dense", units=4, name="a"), L("dense", units=4, inputs="input", name="b"), L("subtract", inputs="a, b", name="c"), L("maximum", inputs="a, b", name="d"),
               L("average", inputs="a, c, d", name="e"), L("shared", layer="a", inputs="input", name="f"), L("add", inputs="e, f, b", name="g"), L("concat", inputs="g, input, a"), softmax],
               SPARSE, ids(4, 3), train=True, steps=0.2)

    yield case("attention", (5, 4), [L("multi_head_attention", num_heads=2, key_dim=3), L("flatten"), softmax], SPARSE, ids(3, 3))
    yield case("causal attention, longer values, no bias", (6, 3), [L("multi_head_attention", num_heads=2, key_dim=3, value_dim=5, use_bias=False, use_causal_mask=True), L("flatten"), softmax],
               SPARSE, ids(3, 3), steps=0.2)
    yield case("attention to other layers", (5, 4), [L("dense", units=3, name="a"), L("conv1d", filters=4, kernel_size=2, inputs="input", name="b"), L("dense", units=2, inputs="b", name="c"),
               L("multi_head_attention", num_heads=1, key_dim=2, inputs="a, b", name="d"), L("multi_head_attention", num_heads=2, key_dim=2, inputs="d, b, c"), L("flatten"), softmax], SPARSE, ids(3, 3))
    yield case("attention with padding", (6,), [L("embedding", input_dim=8, output_dim=4, mask_zero=True), L("multi_head_attention", num_heads=2, key_dim=3),
               L("multi_head_attention", num_heads=1, key_dim=2, use_causal_mask=True), L("global_average_pooling1d"), softmax], SPARSE, ids(4, 3), x=lambda: tokens(5, 6, 8)()[:4])
    yield case("grouped queries", (5, 4), [L("multi_head_attention", num_heads=4, num_key_value_heads=2, key_dim=3, use_causal_mask=True), L("flatten"), softmax], SPARSE, ids(3, 3))

    for mode in ["first", "last", "max"]:
        yield case("token_pooling " + mode, (4, 3), [L("dense", units=3), L("token_pooling", mode=mode), L("dense", units=2)], MSE, randn(3, 2))
    for f in activations():
        more = [L("dense", units=4, activation=f), L("activation", kind=f), L("dense", units=2)]
        yield case("activation " + f, (3,), [L("activation", kind=f), *more], MSE, randn(5, 2), x=lambda: torch.randn(5, 3) - 3 if f == "exponential" else torch.randn(5, 3) * 3)
    yield case("mean_absolute_error", (3,), [L("dense", units=3)], "mean_absolute_error", randn(5, 3))
    yield case("huber", (3,), [L("dense", units=3)], "huber", lambda: torch.randn(6, 3) * 2)
    many = [L("dense", units=9, activation="softmax")]
    yield case("top k of class ids", (3,), many, SPARSE, ids(12, 9), metric="sparse_top_k_categorical_accuracy")
    yield case("top k", (3,), many, CATEGORICAL, lambda: torch.eye(9)[torch.randint(9, (12,))], metric="top_k_categorical_accuracy")
    yield case("label smoothing", (3,), [L("dense", units=4, activation="softmax")], CATEGORICAL, lambda: torch.eye(4), smoothing=0.1)
    yield case("label smoothing of class ids, and class weights", (3,), [L("dense", units=4, activation="softmax")], SPARSE, ids(6, 4), smoothing=0.2,
               class_weight=[1.0, 0.5, 2.5, 0.0], train=True)
    yield case("label smoothing of two classes, and class weights", (3,), [L("dense", units=1, activation="sigmoid")], BINARY, ids(6, 2), smoothing=0.1,
               class_weight=[0.25, 1.5], train=True)


def torch_case(name, shape, specs, forward, params, loss, x, y):
    """forward uses torch.nn layers; params lists (parameter, how it lies in Keras' layout)."""
    if name in recorded:
        return recorded[name]
    n = y.shape[0]
    out = forward(x)
    values = (out - y).square().mean(1)
    values.sum().backward()
    return {
        "name": name, "from": "torch " + torch.__version__, "input": list(shape), "layers": specs, "loss": loss, "classes": 0, "train": False,
        "x": numbers(x, 9), "y": numbers(y, 9), "out": numbers(out), "losses": numbers(values),
        "params": numbers(torch.cat([f(p.detach()).flatten() for p, f in params]), 9),
        "grads": numbers(torch.cat([f(torch.zeros_like(p) if p.grad is None else p.grad).flatten() for p, f in params])),
    }


def rounded(module):
    with torch.no_grad():
        for p in module.parameters():
            p.copy_(float32(p))
    return module.double()


def gates(order):
    """Columns of Keras' layout from PyTorch's rows, whose gates come in another order."""
    def f(p):
        parts = p.chunk(len(order), 0)
        return torch.cat([parts[i] for i in order], 0).T
    return f


def torch_cases():
    same = lambda p: p
    seed("nn.Conv2d")
    conv, last = rounded(nn.Conv2d(2, 3, (3, 2), stride=(2, 1))), rounded(nn.Linear(3 * 2 * 4, 2))
    pool = nn.MaxPool2d(1, 1)
    x, y = float32(torch.randn(3, 5, 5, 2)), float32(torch.randn(3, 2))
    last_kernel = lambda p: p.T
    yield torch_case("nn.Conv2d", (5, 5, 2), [L("conv2d", filters=3, kernel_size=[3, 2], strides=[2, 1], activation="tanh"), L("max_pooling2d", pool_size=1), L("flatten"), L("dense", units=2)],
                     lambda x: last(pool(torch.tanh(conv(x.permute(0, 3, 1, 2)))).permute(0, 2, 3, 1).flatten(1)),
                     [(conv.weight, lambda p: p.permute(2, 3, 1, 0)), (conv.bias, same), (last.weight, last_kernel), (last.bias, same)], MSE, x, y)

    seed("nn.LSTM")
    lstm, head = rounded(nn.LSTM(3, 4, batch_first=True)), rounded(nn.Linear(4, 2))
    with torch.no_grad():
        lstm.bias_hh_l0.zero_()
    x, y = float32(torch.randn(3, 5, 3)), float32(torch.randn(3, 2))
    ifgo = gates([0, 1, 2, 3])
    yield torch_case("nn.LSTM", (5, 3), [L("lstm", units=4), L("dense", units=2)], lambda x: head(lstm(x)[0][:, -1]),
                     [(lstm.weight_ih_l0, ifgo), (lstm.weight_hh_l0, ifgo), (lstm.bias_ih_l0, same), (head.weight, last_kernel), (head.bias, same)], MSE, x, y)

    seed("nn.GRU")
    gru, head2 = rounded(nn.GRU(3, 4, batch_first=True)), rounded(nn.Linear(4, 2))
    x, y = float32(torch.randn(3, 5, 3)), float32(torch.randn(3, 2))
    zrh = gates([1, 0, 2])  # PyTorch: r, z, n
    bias = lambda p: zrh(p[:, None])
    yield torch_case("nn.GRU", (5, 3), [L("gru", units=4), L("dense", units=2)], lambda x: head2(gru(x)[0][:, -1]),
                     [(gru.weight_ih_l0, zrh), (gru.weight_hh_l0, zrh), (gru.bias_ih_l0, bias), (gru.bias_hh_l0, bias), (head2.weight, last_kernel), (head2.bias, same)], MSE, x, y)

    seed("nn.Embedding")
    table, norm, head3 = rounded(nn.Embedding(6, 3)), rounded(nn.LayerNorm(3, eps=1e-3)), rounded(nn.Linear(12, 2))
    x, y = torch.randint(6, (3, 4)).double(), float32(torch.randn(3, 2))
    yield torch_case("nn.Embedding and nn.LayerNorm", (4,), [L("embedding", input_dim=6, output_dim=3), L("layer_normalization"), L("flatten"), L("dense", units=2)],
                     lambda x: head3(norm(table(x.long())).flatten(1)),
                     [(table.weight, same), (norm.weight, same), (norm.bias, same), (head3.weight, last_kernel), (head3.bias, same)], MSE, x, y)


    seed("adapters")
    yield adapters()

    seed("numeric_embedding")
    yield numeric_embedding()


def numeric_embedding() -> dict[str, object]:
    """Embeds two of three features, which a dense layer computes, so that their gradients are checked too."""
    features, waves, size = [0, 2], 5, 3
    first, last = rounded(nn.Linear(4, 3)), rounded(nn.Linear(3 + len(features) * size, 2))
    shapes = (len(features), waves), (len(features), waves), (len(features), waves, size)
    frequency, phase, kernel = (float32(torch.randn(shape) * 0.3).requires_grad_() for shape in shapes)
    x, y = float32(torch.randn(6, 4) * 3), float32(torch.randn(6, 2))

    def forward(x: torch.Tensor) -> torch.Tensor:
        x = soft_clip(first(x))
        sines = torch.sin(2 * torch.pi * (x[:, features, None] * frequency + phase))
        return last(torch.cat([x, torch.einsum("nfw,fwd->nfd", sines, kernel).flatten(1)], 1))

    embedding = L("numeric_embedding", output_dim=size, frequencies=waves, features=features)
    layers = [L("dense", units=3, activation="soft_clip"), embedding, L("dense", units=2)]
    tensors = [(p, torch.t) for p in first.parameters()]
    tensors += [(p, torch.clone) for p in (frequency, phase, kernel)]
    tensors += [(p, torch.t) for p in last.parameters()]
    return torch_case("numeric_embedding", (4,), layers, forward, tensors, MSE, x, y)


class Adapted(nn.Module):
    """What the library peft makes of a nn.Linear: its weights are frozen beside a product of low rank."""

    def __init__(self, inputs, outputs, rank, alpha):
        super().__init__()
        self.base, self.scale = rounded(nn.Linear(inputs, outputs)).requires_grad_(False), alpha / rank
        self.a, self.b = nn.Linear(inputs, rank, bias=False), nn.Linear(rank, outputs, bias=False)

    def forward(self, x):
        return self.base(x) + self.b(self.a(x)) * self.scale

    def tensors(self):
        return [(p, lambda p: p.T) for p in (self.base.weight, self.base.bias, self.a.weight, self.b.weight)]


def adapters():
    steps, width, heads, dim = 4, 6, 2, 3
    dense, query, value = (rounded(Adapted(*sizes, 2, 3)) for sizes in ((5, width), (width, width), (width, width)))
    key, out = (rounded(nn.Linear(width, width)).requires_grad_(False) for _ in range(2))
    last = rounded(nn.Linear(steps * width, 2))
    x, y = float32(torch.randn(3, steps, 5)), float32(torch.randn(3, 2))

    def forward(x):
        x = torch.relu(dense(x))
        q, k, v = (f(x).unflatten(2, (heads, dim)).transpose(1, 2) for f in (query, key, value))
        weights = torch.softmax(q @ k.transpose(2, 3) / dim**0.5, -1)
        return last(out((weights @ v).transpose(1, 2).flatten(2)).flatten(1))

    plain = lambda m: [(p, lambda p: p.T) for p in m.parameters()]
    adapted = dict(lora_rank=2, lora_alpha=3)
    return torch_case("adapters", (steps, 5), [L("dense", units=width, activation="relu", **adapted), L("multi_head_attention", num_heads=heads, key_dim=dim, **adapted),
                      L("flatten"), L("dense", units=2)], forward, [*dense.tensors(), *query.tensors(), *plain(key), *value.tensors(), *plain(out), *plain(last)], MSE, x, y)


def main():
    cases = [json.dumps(c, separators=(",", ":")) for c in [*keras_cases(), *torch_cases()]]
    RECORD.write_text('{"cases":[\n' + ",\n".join(cases) + "\n]}\n")


main()
