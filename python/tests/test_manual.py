"""The manual's list of what is translated comes from the tables of the package."""

from pathlib import Path

from dlnode.keras._table import _augment, _inputs, _layers, _objectives, _operations, _optimizers

PAGE = Path(__file__).parents[2] / "docs/reference/keras.md"


def names(things):
    return ", ".join(f"`{getattr(thing, '__name__', thing)}`" for thing in things)


def table(arguments):
    groups = {}
    for kind, listed in arguments.items():
        groups.setdefault(names(listed.split()), []).append(kind)
    rows = [f"| {names(kinds)} | {listed} |" for listed, kinds in groups.items()]
    return "\n".join(["| class | arguments |", "|---|---|", *rows])


def page():
    return f"""<!-- Written by make keras PYTESTFLAGS='-k manual --update': edit python/tests/test_manual.py. -->
# Supported parts of Keras

[`dlnode.keras.fit`](../guides/coming-from-keras.md) translates these classes and arguments. Any other argument must
have its default, apart from names, seeds, initializers and `trainable`. Regularizers may be `L1`, `L2` or `L1L2`. For
anything else, and with [`device=`](../guides/gpus.md#keras), it
[traces the step](keras-fit.md#traced-steps).

## Layers

{table({kind: " ".join(rule.arguments) for kind, rule in _layers.LAYERS.items()})}

Activations: {names(sorted({*_operations.ACTIVATIONS.values(), "mish", "selu"}))}.

With JAX, `leaky_relu` within a recurrent layer is traced. So is a `Maximum` or `Minimum` of masked sequences, except
with TensorFlow.

Operators and `keras.ops`, by the names of their classes: {names(sorted(k.__name__ for k in _operations.OPERATIONS))}.

## Layers at the start of a model

Keras applies these to the data once, with any arguments: {names(_inputs.PREPROCESSING)}.

These become the job's [`augment`](job-file.md#augment):

{table(_augment.RANDOM_LAYERS)}

## Losses

{names(_objectives.LOSSES)}, with `from_logits` and `label_smoothing`.

## Metrics

{table({kind: entry[1] for kind, entry in _objectives.METRICS.items()})}

## Optimizers

Each also takes {names(_optimizers.COMMON.split())}, and any `LearningRateSchedule`.

{table({kind: entry[1] for kind, entry in _optimizers.OPTIMIZERS.items()})}
"""


def test_the_manual_is_current(request):
    if request.config.getoption("update"):
        PAGE.write_text(page())
    assert PAGE.read_text() == page()
