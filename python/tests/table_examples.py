"""An example of each row of the tables of translations, and of each argument that a row reads.

test_table.py trains them beside Keras, and fails if a row or an argument has none.
"""

from dataclasses import dataclass, field

import keras
import numpy as np
from keras import layers, losses, metrics, ops, optimizers, regularizers

VECTOR, SEQUENCE, SHORT, IMAGE = (4,), (5, 4), (3, 4), (5, 6, 2)


@dataclass
class Example:
    kind: object  # a class, or for an operation a function of tensors
    shapes: tuple  # of its inputs
    arguments: dict = field(default_factory=dict)  # of the class; a `Fresh` one is created for each layer
    apply: object = None  # calls the layer on the list of its inputs; by default, on the only one or on the list

    def __call__(self, inputs):
        """Call a new object of the class."""
        if not isinstance(self.kind, type):
            return self.kind(*inputs)
        layer = self.create()
        return self.apply(layer, *inputs) if self.apply else layer(inputs if len(inputs) > 1 else inputs[0])

    def create(self):
        return self.kind(**{k: v.create() if isinstance(v, Fresh) else v for k, v in self.arguments.items()})


class Fresh:
    def __init__(self, kind, *args, **kwargs):
        self.create = lambda: kind(*args, **kwargs)


def of(kind, *shapes, apply=None, **arguments):
    return Example(kind, shapes or (SEQUENCE,), arguments, apply)


def causal(layer, *inputs):
    return layer(*inputs, use_causal_mask=True)


def spread(layer, *inputs):
    return layer(*inputs)


L1, L2, L1L2 = regularizers.L1(0.1), regularizers.L2(0.2), regularizers.L1L2(0.05, 0.1)
PAIR = SEQUENCE, SEQUENCE
STRIDED = {"kernel_size": 3, "strides": 2, "padding": "same", "activation": "tanh", "use_bias": False}
DILATED = {"kernel_size": 2, "dilation_rate": 2}
POOLED = {"pool_size": 3, "strides": 2, "padding": "same"}
HEADS = {"use_bias": False, "kernel_regularizer": L2}
GROUPS = {"head_dim": 2, "num_query_heads": 4, "num_key_value_heads": 2}
RECURRENT = {"units": 3, "activation": "elu", "use_bias": False, "kernel_regularizer": L1, "recurrent_regularizer": L2}


def convolutions(kind, shape, **own):
    """Return the examples of a convolution with some arguments. Only `filters` is required."""
    required = {"filters": own["filters"]} if "filters" in own else {}
    return [of(kind, shape, **STRIDED, **own), of(kind, shape, **DILATED, **required)]


def poolings(kind, shape):
    return [of(kind, shape, **POOLED), of(kind, shape, pool_size=2)]


def recurrent(kind):
    return [of(kind, **RECURRENT), of(kind, units=3, return_sequences=True)]


def bidirectional(kind, mode, **arguments):
    return of(layers.Bidirectional, layer=Fresh(kind, 2, **arguments), merge_mode=mode)


LAYERS = [
    of(layers.Activation, activation="gelu"),
    *(of(kind, *PAIR) for kind in (layers.Add, layers.Average, layers.Subtract)),
    *(of(kind, *PAIR) for kind in (layers.Maximum, layers.Minimum, layers.Multiply)),
    of(layers.Maximum, *PAIR, SEQUENCE),
    of(layers.Add, SEQUENCE, VECTOR),
    of(layers.Multiply, SEQUENCE, VECTOR),
    of(layers.Attention, SEQUENCE, SHORT),
    of(layers.Attention, *PAIR, SEQUENCE, apply=lambda layer, *inputs: causal(layer, list(inputs))),
    *poolings(layers.AveragePooling1D, SEQUENCE),
    *poolings(layers.AveragePooling2D, IMAGE),
    *poolings(layers.MaxPooling1D, SEQUENCE),
    *poolings(layers.MaxPooling2D, IMAGE),
    of(layers.BatchNormalization, momentum=0.5, epsilon=0.1, center=False),
    of(layers.BatchNormalization, IMAGE, axis=1, scale=False),
    of(layers.BatchNormalization, VECTOR, trainable=False),
    bidirectional(layers.LSTM, "concat", return_sequences=True, recurrent_regularizer=L2),
    bidirectional(layers.GRU, "sum"),
    bidirectional(layers.SimpleRNN, "ave", return_sequences=True),
    of(layers.Bidirectional, layer=Fresh(layers.LSTM, 2), backward_layer=Fresh(layers.LSTM, 2, go_backwards=True)),
    of(layers.Concatenate, *PAIR),
    of(layers.Concatenate, SEQUENCE, SHORT, axis=1),
    *convolutions(layers.Conv1D, SEQUENCE, filters=4, groups=2, kernel_regularizer=L1L2),
    of(layers.Conv1D, filters=2, padding="causal", **DILATED),
    *convolutions(layers.Conv2D, IMAGE, filters=4, groups=2, kernel_regularizer=L2),
    *convolutions(layers.Conv1DTranspose, SEQUENCE, filters=2, output_padding=1, kernel_regularizer=L2),
    *convolutions(layers.Conv2DTranspose, IMAGE, filters=2, output_padding=1, kernel_regularizer=L2),
    *convolutions(layers.DepthwiseConv1D, SEQUENCE, depth_multiplier=2, depthwise_regularizer=L2),
    *convolutions(layers.DepthwiseConv2D, IMAGE, depth_multiplier=2, depthwise_regularizer=L2),
    *(
        example
        for kind, shape in ((layers.SeparableConv1D, SEQUENCE), (layers.SeparableConv2D, IMAGE))
        for example in convolutions(
            kind, shape, filters=3, depth_multiplier=2, depthwise_regularizer=L1, pointwise_regularizer=L2
        )
    ),
    of(layers.Cropping1D, cropping=(1, 2)),
    of(layers.Cropping2D, IMAGE, cropping=((1, 0), (0, 2))),
    of(layers.Dense, units=3, activation="relu", use_bias=False, kernel_regularizer=L1L2),
    of(layers.Dense, units=3, activation="leaky_relu"),
    of(layers.Dense, VECTOR, units=2, activation=Fresh(layers.LeakyReLU, 0.1)),
    of(layers.Dot, SEQUENCE, SHORT, axes=2),
    of(layers.Dot, SEQUENCE, (4, 3), axes=(2, 1)),
    of(layers.Dot, VECTOR, VECTOR, axes=1, normalize=True),
    of(layers.ELU, alpha=0.5),
    of(layers.Embedding, input_dim=9, output_dim=3, mask_zero=True),
    of(layers.Flatten, IMAGE),
    *(of(kind) for kind in (layers.GlobalAveragePooling1D, layers.GlobalMaxPooling1D)),
    *(of(kind, keepdims=True) for kind in (layers.GlobalAveragePooling1D, layers.GlobalMaxPooling1D)),
    *(of(kind, IMAGE, keepdims=True) for kind in (layers.GlobalAveragePooling2D, layers.GlobalMaxPooling2D)),
    of(layers.GroupQueryAttention, SEQUENCE, SHORT, apply=spread, **GROUPS, **HEADS),
    of(layers.MultiHeadAttention, SEQUENCE, SHORT, SHORT, apply=spread, num_heads=2, key_dim=3, **HEADS),
    of(layers.MultiHeadAttention, apply=lambda layer, x: causal(layer, x, x), num_heads=2, key_dim=2, attention_axes=1),
    *recurrent(layers.GRU),
    *recurrent(layers.LSTM),
    *recurrent(layers.SimpleRNN),
    of(layers.Identity),
    of(layers.LayerNormalization, epsilon=0.1, center=False),
    of(layers.LayerNormalization, axis=1, scale=False),
    of(layers.LayerNormalization, (5, 1)),
    of(layers.LeakyReLU, negative_slope=0.1),
    of(layers.Normalization, mean=[0, 2, 3, 4], variance=[4, 3, 2, 1]),
    of(layers.Normalization, axis=1, mean=[1, 2, 3, 4, 5], variance=[5, 4, 3, 2, 1], invert=True),
    of(layers.Permute, IMAGE, dims=(3, 1, 2)),
    of(layers.Permute, dims=(2, 1)),
    of(layers.PReLU, shared_axes=[1], alpha_regularizer=L2),
    of(layers.ReLU),
    of(layers.ReLU, max_value=0.5),
    of(layers.ReLU, negative_slope=0.2),
    of(layers.RepeatVector, VECTOR, n=3),
    of(layers.Rescaling, scale=0.5, offset=-1.0),
    of(layers.Reshape, target_shape=(2, -1)),
    of(layers.Reshape, target_shape=SEQUENCE),
    of(layers.RMSNormalization, epsilon=0.1),
    of(layers.RMSNormalization, axis=2),
    of(layers.Softmax),
    of(layers.Softmax, axis=1),
    of(layers.TimeDistributed, layer=Fresh(layers.Dense, 2, "tanh")),
    of(layers.TimeDistributed, layer=Fresh(layers.Activation, "softmax")),
    of(layers.TimeDistributed, IMAGE, layer=Fresh(layers.Flatten)),
    of(layers.UnitNormalization),
    of(layers.UnitNormalization, axis=1),
    of(layers.UpSampling1D, size=3),
    of(layers.UpSampling2D, IMAGE, size=(2, 3)),
    of(layers.UpSampling2D, IMAGE, interpolation="bilinear"),
    of(layers.ZeroPadding1D, padding=(2, 0)),
    of(layers.ZeroPadding2D, IMAGE, padding=((1, 0), (0, 2))),
]

DROPPING = {"units": 2, "return_sequences": True}

# Their outputs are compared as distributions.
RANDOM_LAYERS = [
    of(layers.Dropout, rate=0.3),
    of(layers.Dropout, rate=0.3, noise_shape=(None, 5, 1)),
    of(layers.Dropout, (2, 3, 2), rate=0.3, noise_shape=(None, 1, 3, 1)),
    of(layers.SpatialDropout1D, rate=0.4),
    of(layers.SpatialDropout2D, (2, 3, 4), rate=0.4),
    *(of(kind, dropout=0.4, **DROPPING) for kind in (layers.GRU, layers.LSTM, layers.SimpleRNN)),
    *(of(kind, recurrent_dropout=0.4, **DROPPING) for kind in (layers.GRU, layers.LSTM, layers.SimpleRNN)),
    *(of(kind, dropout=0.3, recurrent_dropout=0.3, **DROPPING) for kind in (layers.GRU, layers.LSTM)),
    bidirectional(layers.LSTM, "concat", dropout=0.4),
    of(layers.TimeDistributed, layer=Fresh(layers.Dropout, 0.3)),
    of(layers.Attention, SHORT, SHORT, dropout=0.4),
    of(layers.MultiHeadAttention, SHORT, SHORT, apply=spread, num_heads=2, key_dim=2, value_dim=3, dropout=0.4),
    of(layers.GroupQueryAttention, SHORT, SHORT, apply=spread, **GROUPS, dropout=0.4),
]

PHOTO = 6, 8, 1
FILLED = {"fill_mode": "constant", "fill_value": 3.0}

AUGMENTATIONS = [
    of(layers.RandomFlip, PHOTO),
    of(layers.RandomFlip, PHOTO, mode="vertical"),
    of(layers.RandomRotation, PHOTO, factor=0.1),
    of(layers.RandomRotation, PHOTO, factor=(-0.05, 0.05), **FILLED),
    of(layers.RandomTranslation, PHOTO, height_factor=0.3, width_factor=0.1, fill_mode="wrap"),
    of(layers.RandomTranslation, PHOTO, height_factor=0.1, width_factor=0.2, **FILLED),
    of(layers.RandomZoom, PHOTO, height_factor=0.3, fill_mode="nearest"),
    of(layers.RandomZoom, PHOTO, height_factor=(-0.1, 0.4), width_factor=(-0.1, 0.4), **FILLED),
]

# Functions of tensors. Each names its operations by applying them.
OPERATIONS = {
    "activations": [
        of(lambda x, name=name: getattr(ops, name)(x))
        for name in "elu exp gelu hard_sigmoid hard_silu leaky_relu relu relu6 selu sigmoid silu softplus tanh".split()
    ],
    "activations with arguments": [
        of(lambda x: ops.elu(x, 0.5)),
        of(lambda x: ops.gelu(x, approximate=False)),
        of(lambda x: ops.leaky_relu(x, 0.4)),
        of(lambda x: ops.softmax(x, 1)),
        of(lambda x: keras.activations.relu(x, max_value=0.5)),
    ],
    "absolute values": [of(ops.abs), of(ops.absolute)],
    "sums": [of(ops.add, *PAIR), of(ops.subtract, *PAIR), of(ops.negative), of(lambda x: 1 - x + np.arange(4.0))],
    "products": [of(ops.multiply, *PAIR), of(ops.square), of(lambda x: x**2), of(lambda x: x * np.ones((5, 1)) * 2)],
    "quotients": [of(lambda x: ops.divide(x, 3)), of(lambda x: ops.true_divide(x, np.arange(1.0, 5)))],
    "extremes": [of(ops.maximum, *PAIR), of(ops.minimum, *PAIR)],
    "joins": [of(lambda *x: ops.concatenate(x, 1), SEQUENCE, SHORT), of(lambda *x: ops.stack(x, 2), *PAIR)],
    "shapes": [
        of(lambda x: ops.squeeze(ops.expand_dims(x, 1), 1)),
        of(lambda x: ops.reshape(x, (-1, 2, 10))),
        of(lambda x: ops.transpose(x, (0, 2, 1))),
    ],
    "indices": [of(lambda x: x[:, -1]), of(lambda x: x[..., ::-2]), of(lambda x: x[:, 1:3, None])],
    "reductions": [of(lambda x: ops.sum(x, 1)), of(lambda x: ops.mean(x, (1, 2))), of(lambda x: ops.max(x, 1, True))],
}

# For each class, its object and the samples that it takes.
IDS, WORDS = np.arange(12).reshape(6, 2) * 5 % 7, np.array(["a b", "b c a", "c", "d d", "", "a"], object)
PIXELS = np.random.default_rng(0).random((6, 5, 7, 1), "float32")
PREPROCESSING = {
    layers.CategoryEncoding: ({"num_tokens": 7, "output_mode": "count"}, [IDS]),
    layers.CenterCrop: ({"height": 3, "width": 4}, [PIXELS]),
    layers.Discretization: ({"bin_boundaries": [0.2, 0.5], "output_mode": "multi_hot"}, [PIXELS[:, 0, :2, 0]]),
    layers.HashedCrossing: ({"num_bins": 5, "output_mode": "one_hot"}, [IDS[:, :1], IDS[:, 1:]]),
    layers.Hashing: ({"num_bins": 5, "output_mode": "multi_hot"}, [IDS]),
    layers.IntegerLookup: ({"vocabulary": [3, 1, 6], "output_mode": "multi_hot"}, [IDS]),
    layers.Resizing: ({"height": 2, "width": 3}, [PIXELS]),
    layers.StringLookup: ({"vocabulary": ["c", "a"], "output_mode": "one_hot"}, [WORDS[:, None]]),
    layers.TextVectorization: ({"vocabulary": ["a", "c", "b"], "output_mode": "count"}, [WORDS[:, None]]),
}

# An object, the last activation of the model, and the kind of its targets.
LOSSES = [
    (losses.BinaryCrossentropy(label_smoothing=0.2), "sigmoid", "binary"),
    (losses.BinaryCrossentropy(from_logits=True), None, "binary"),
    (losses.CategoricalCrossentropy(label_smoothing=0.2), "softmax", "one-hot"),
    (losses.CategoricalCrossentropy(from_logits=True), None, "one-hot"),
    (losses.SparseCategoricalCrossentropy(), "softmax", "sparse"),
    (losses.SparseCategoricalCrossentropy(from_logits=True), None, "sparse"),
    (losses.Huber(), None, "numbers"),
    (losses.MeanAbsoluteError(), None, "numbers"),
    (losses.MeanSquaredError(), None, "numbers"),
]

# By the index of a loss above.
METRICS = {
    0: [
        *(of(metrics.AUC), of(metrics.AUC, curve="PR"), of(metrics.BinaryAccuracy, threshold=0.6)),
        *(of(metrics.Precision, thresholds=0.4), of(metrics.Recall, thresholds=0.6)),
    ],
    1: [of(metrics.AUC, from_logits=True), of(metrics.BinaryAccuracy, threshold=0.2)],
    2: [
        *(of(metrics.CategoricalAccuracy), of(metrics.TopKCategoricalAccuracy, k=2)),
        *(of(metrics.F1Score, average=average) for average in ("macro", "micro", "weighted")),
        of(metrics.F1Score, average="macro", threshold=0.3),
    ],
    4: [of(metrics.SparseCategoricalAccuracy), of(metrics.SparseTopKCategoricalAccuracy, k=2)],
    8: [
        *(of(metrics.MeanAbsoluteError), of(metrics.MeanAbsolutePercentageError), of(metrics.MeanSquaredError)),
        *(of(metrics.R2Score), of(metrics.RootMeanSquaredError)),
    ],
}

MOMENTS = {"beta_1": 0.7, "beta_2": 0.8, "epsilon": 0.01}
OPTIMIZERS = [
    of(kind, learning_rate=0.05, weight_decay=0.3, **{clipping: 0.3}, **own)
    for clipping in ("clipnorm", "global_clipnorm")
    for kind, own in {
        optimizers.Adagrad: {"initial_accumulator_value": 0.5, "epsilon": 0.1},
        optimizers.Adam: MOMENTS,
        optimizers.AdamW: MOMENTS,
        optimizers.Lamb: MOMENTS,
        optimizers.RMSprop: {"rho": 0.6, "momentum": 0.5, "epsilon": 0.01},
        optimizers.SGD: {"momentum": 0.8, "nesterov": True},
    }.items()
]
