"""Each row of the tables of translations trains as in Keras. The tests are generated from the tables.

A model has each example of a row twice. After one step of SGD with the rate 1, each weight has moved by its gradient.
"""

import inspect
import math

import keras
import numpy as np
import pytest
import table_examples as examples
from common import assert_same_training, fit, floats, stack, tokens
from dlnode._refusals import Refusals
from dlnode.keras import TranslationError
from dlnode.keras._data._calls import trace
from dlnode.keras._table import _augment, _check, _inputs, _layers, _objectives, _operations, _optimizers
from keras import layers
from table_examples import of

pytestmark = pytest.mark.filterwarnings("ignore::dlnode.keras.DifferenceWarning", "ignore:Layer .* mask")

SAMPLES = 40
DRAWS = 1500
STANDARD_ERRORS = 6

# These have no useful gradient at a vector of zeros.
NORMALIZING = layers.Dot, layers.UnitNormalization

# These must train on padded sequences. Any other row may be refused instead.
MASKING = {
    *(layers.Activation, layers.Add, layers.Average, layers.Bidirectional, layers.Dense, layers.Dropout, layers.GRU),
    *(layers.GlobalAveragePooling1D, layers.GlobalMaxPooling1D, layers.Conv1D, layers.LSTM, layers.LeakyReLU),
    *(layers.Multiply, layers.ReLU, layers.SimpleRNN, layers.SpatialDropout1D, layers.TimeDistributed),
}

ACTIVATIONS = [
    *(function for function in _operations.ACTIVATIONS if not isinstance(function, type)),
    *_operations.OPS_ACTIVATIONS,
    keras.activations.selu,
]

GROUPS = {kind.__name__: [example for example in examples.LAYERS if example.kind is kind] for kind in _layers.LAYERS}
GROUPS = {name: group for name, group in GROUPS.items() if group} | examples.OPERATIONS
GROUPS["functions"] = [of(layers.Activation, activation=function) for function in ACTIVATIONS]
GROUPS["mish"] = [of(layers.Dense, units=3, activation="mish")]


@pytest.fixture
def unchecked(monkeypatch):
    """Leaves out the comparison before training, which would hide a wrong translation behind a refusal."""
    monkeypatch.setattr(_check, "_compare", lambda t, batch, directory: ["loss"])


@pytest.fixture(autouse=True)
def initialized_by_numpy(monkeypatch):
    """Saves compiling Keras' generators for each shape."""

    def draw(self, shape, dtype=None):
        return np.random.uniform(-0.7, 0.7, shape).astype("float32")

    for kind in keras.initializers.VarianceScaling, keras.initializers.Orthogonal, keras.initializers.RandomUniform:
        monkeypatch.setattr(kind, "__call__", draw)


def name_of(example):
    return "-".join([example.kind.__name__, *example.arguments])


def missing(table, given):
    """Return the rows of a table without an example, and the arguments that have only their defaults."""
    found = [kind.__name__ for kind in table if not any(example.kind is kind for example in given)]
    for kind, arguments in table.items():
        signatures = (inspect.signature(base.__init__).parameters for base in reversed(kind.__mro__))
        defaults = {name: given.default for parameters in signatures for name, given in parameters.items()}
        values = [example.arguments for example in given if example.kind is kind]
        changed = {name for each in values for name, value in each.items() if value != defaults[name]}
        found += [f"{kind.__name__}({name})" for name in arguments if name not in changed]
    return found


def test_each_row_and_each_argument_has_an_example():
    table = {kind: rule.arguments for kind, rule in _layers.LAYERS.items()}
    assert missing(table, examples.LAYERS + examples.RANDOM_LAYERS) == []
    assert missing({kind: read.split() for kind, read in _augment.RANDOM_LAYERS.items()}, examples.AUGMENTATIONS) == []
    table = {kind: read.split() for kind, (_, read) in _objectives.METRICS.items()}
    assert missing(table, [example for group in examples.METRICS.values() for example in group]) == []
    table = {kind: f"{read} {_optimizers.COMMON}".split() for kind, (_, read) in _optimizers.OPTIMIZERS.items()}
    assert missing(table, examples.OPTIMIZERS) == []
    assert {type(loss) for loss, _, _ in examples.LOSSES} == set(_objectives.LOSSES)
    assert set(examples.PREPROCESSING) == set(_inputs.PREPROCESSING)


def test_each_operation_has_an_example():
    applied = set()
    for example in (example for group in examples.OPERATIONS.values() for example in group):
        inputs = [keras.Input(shape) for shape in example.shapes]
        x = [floats(1, *shape) for shape in example.shapes]
        applied |= {type(call.operation) for call in trace(keras.Model(inputs, example(inputs)), x, Refusals()).calls}
    assert applied == set(_operations.OPERATIONS)


class Branches:
    """Builds a model in which each example has inputs and weights of its own."""

    def __init__(self, is_padded):
        self.is_padded = is_padded
        self.inputs, self.x, self.outputs = [], [], []
        self.sequences = {}  # by their lengths, so that those of one length have one mask

    def add(self, example):
        if example.kind is layers.Embedding:
            self.outputs.append(example([self.indices(example.shapes[0][0])]))
        else:
            self.outputs.append(example([self.operand(s, example.kind not in NORMALIZING) for s in example.shapes]))

    def operand(self, shape, has_zeros):
        if self.is_padded and len(shape) == 2:
            if shape[0] not in self.sequences:
                self.sequences[shape[0]] = layers.Embedding(9, 4, mask_zero=True)(self.indices(shape[0]))
            return layers.Dense(shape[1])(self.sequences[shape[0]])
        x = floats(SAMPLES, *shape)
        if has_zeros:  # the bias keeps them, and gets the gradient there
            x[1:] *= np.random.rand(*x[1:].shape[:-1], 1) < 0.6
        return layers.Dense(shape[-1])(self.input(x))

    def indices(self, length):
        return self.input(tokens(SAMPLES, length).astype("int32"))

    def input(self, x):
        self.inputs.append(keras.Input(x.shape[1:], dtype=x.dtype.name))
        self.x.append(x)
        return self.inputs[-1]


def flattened(output):
    return [layers.Flatten()(output)]


def pooled(output):
    """Read an output through its mask."""
    return [layers.GlobalAveragePooling1D()(output)] if len(output.shape) == 3 else flattened(output)


def both(output):
    return flattened(output) + pooled(output)


def assert_same_gradients(group, is_padded, read):
    branches = Branches(is_padded)
    for example in group * 2:
        branches.add(example)
    heads = [layers.Dense(1)(part) for output in branches.outputs for part in read(output)]
    model = keras.Model(branches.inputs, layers.concatenate(heads))
    start = [np.random.uniform(0.3, 0.9, w.shape) if is_plain(w) else np.array(w) for w in model.weights]
    y, moves = 1 + floats(SAMPLES, len(heads)), []
    for train in fit, keras.Model.fit:
        model.set_weights(start)
        model.compile(keras.optimizers.SGD(1.0), "mse", jit_compile=False)
        train(model, branches.x, y, batch_size=SAMPLES, shuffle=False, verbose=0)
        moves.append([after - before for after, before in zip(model.get_weights(), start)])
    # Some gradients are exactly 0, such as that of a bias before a normalization. Keras then has only the rounding
    # errors of terms that are as large as the other gradients.
    rounding = 1e-6 * max(1, *(np.abs(move).max() for move in moves[1]))
    for weight, got, want in zip(model.weights, *moves):
        assert np.abs(got - want).max() <= 1e-3 * np.abs(want).max() + rounding, weight.path


def is_plain(weight):
    """Report whether a weight begins with ones or zeros that would hide a mistake. Biases must stay 0."""
    return weight.name in ("alpha", "beta", "gamma", "scale", "moving_mean", "moving_variance")


@pytest.mark.parametrize("name", GROUPS)
def test_gradients_with_zeros(name, unchecked):
    assert_same_gradients(GROUPS[name], False, flattened)


def on_sequences(group):
    """Return the examples that take sequences. Keras' own Softmax fails on their masks."""
    return [example for example in group if len(example.shapes[0]) == 2 and example.kind is not layers.Softmax]


@pytest.mark.parametrize("name", [name for name, group in GROUPS.items() if on_sequences(group)])
def test_gradients_with_padding(name, unchecked):
    group = on_sequences(GROUPS[name])
    try:
        assert_same_gradients(group, True, both)
    except TranslationError:
        if getattr(layers, name, None) in MASKING:
            raise
        for example in group:
            for read in flattened, pooled:
                assert_same_or_refused(example, read)


def assert_same_or_refused(example, read):
    try:
        assert_same_gradients([example], True, read)
    except TranslationError as error:
        assert "mask" in str(error), "the structure must show the obstacle"


def training_outputs(train, inputs, output, x):
    """Return the outputs of DRAWS samples in training mode, as rows. The gradient of a kernel of zeros has them."""
    head = layers.Dense(DRAWS, use_bias=False, kernel_initializer="zeros")
    model = keras.Model(inputs, head(output))
    model.compile(keras.optimizers.SGD(DRAWS * DRAWS / 2), "mse", jit_compile=False)
    train(model, x, np.eye(DRAWS, dtype="float32"), batch_size=DRAWS, shuffle=False, verbose=0)
    return np.array(head.kernel, "float64").T


def assert_same_distribution(inputs, output, sample):
    """Compare the means and the covariances of the outputs. The latter show which elements share a draw."""
    x = [np.repeat(array[:1], DRAWS, axis=0) for array in sample]
    sides = [training_outputs(train, inputs, output, x) for train in (fit, keras.Model.fit)]
    assert sides[1].std(axis=0).max() > 1e-3, "the example is not random"
    centered = [side - side.mean(axis=0) for side in sides]
    for got, want in sides, [side[:, :, None] * side[:, None, :] for side in centered]:
        error = np.sqrt((got.var(axis=0) + want.var(axis=0)) / DRAWS)
        excess = np.abs(got.mean(axis=0) - want.mean(axis=0)) - STANDARD_ERRORS * error
        assert excess.max() <= 1e-4 * np.abs(want).max(), np.unravel_index(excess.argmax(), excess.shape)


RANDOM = [(example, False) for example in examples.RANDOM_LAYERS]
RANDOM += [(e, True) for e in on_sequences(examples.RANDOM_LAYERS) if e.kind in MASKING]


@pytest.mark.parametrize(("example", "is_padded"), RANDOM, ids=[f"{name_of(e)}-{padded}" for e, padded in RANDOM])
def test_distributions(example, is_padded, unchecked):
    branches = Branches(is_padded)
    for _ in range(2):
        branches.add(example)
    read = both if is_padded and "noise_shape" not in example.arguments else flattened
    output = layers.concatenate([part for output in branches.outputs for part in read(output)])
    sample = [np.array([[3, 1, 4, 0, 0]], "int32")] if is_padded else branches.x
    assert_same_distribution(branches.inputs, output, sample)


@pytest.mark.parametrize("example", examples.AUGMENTATIONS, ids=name_of)
def test_augmentations(example, unchecked):
    (shape,) = example.shapes
    photo = keras.Input(shape)
    smooth = np.sin(np.arange(math.prod(shape), dtype="float32") / 5).reshape(1, *shape)
    assert_same_distribution([photo], layers.Flatten()(example([photo])), [smooth])


@pytest.mark.parametrize("kind", _inputs.PREPROCESSING, ids=lambda kind: kind.__name__)
def test_preprocessing(kind):
    arguments, x = examples.PREPROCESSING[kind]
    needs_tensorflow = any(word in kind.__name__ for word in ("Hash", "Lookup", "Text"))
    if needs_tensorflow and keras.backend.backend() != "tensorflow":
        pytest.skip("Keras itself trains this layer only with TensorFlow")

    def program():
        inputs = [keras.Input(a.shape[1:], dtype="string" if a.dtype == object else a.dtype.name) for a in x]
        outputs = [layers.Flatten()(kind(**arguments)(inputs if len(x) > 1 else inputs[0])) for _ in range(2)]
        model = keras.Model(inputs, layers.Dense(1)(layers.concatenate(outputs)))
        model.compile("sgd", "mse")
        tensors = [keras.ops.convert_to_tensor(a, "string") if a.dtype == object else a for a in x]
        return model, {"x": tensors, "y": floats(len(x[0]))}

    assert_same_training(program)


def targets(kind, samples):
    labels = np.random.randint(4, size=samples)
    binary = np.random.randint(2, size=(samples, 4))
    return {"binary": binary, "one-hot": np.eye(4)[labels], "sparse": labels, "numbers": 2 * floats(samples, 4)}[kind]


@pytest.mark.parametrize("index", range(len(examples.LOSSES)), ids=[loss.name for loss, _, _ in examples.LOSSES])
def test_losses_and_metrics(index):
    loss, activation, kind = examples.LOSSES[index]

    def program():
        features = keras.Input((3,))
        outputs = [layers.Dense(4, activation, bias_initializer="random_normal")(features) for _ in range(2)]
        model = keras.Model(features, outputs)
        scores = [[example.create() for example in examples.METRICS.get(index, ())] for _ in outputs]
        model.compile(keras.optimizers.SGD(0.3), [loss, loss], metrics=scores if any(scores) else None)
        y = [targets(kind, SAMPLES) for _ in outputs]
        return model, {"x": floats(SAMPLES, 3), "y": y, "batch_size": 10, "validation_split": 0.25}

    assert_same_training(program)


@pytest.mark.parametrize("example", examples.OPTIMIZERS, ids=name_of)
def test_optimizers(example):
    def program():
        model = stack((3,), layers.Dense(4, "tanh"), layers.Dense(1), optimizer=example.create())
        return model, {"x": floats(16, 3) * (np.arange(3) > 0), "y": floats(16), "batch_size": 4}

    assert_same_training(program)
