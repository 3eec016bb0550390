"""Where a job is known to differ from the user's Keras. The guide has a table of these places.

If Keras is right, the step is traced. If that is an error of Keras or its backend, the user gets a warning.
"""


import keras

from dlnode._fingerprint import names_in
from dlnode._refusals import Refusals, require, warn
from dlnode.keras import _private
from dlnode.keras._data._calls import is_custom, is_masked
from dlnode.keras._data._differences import warn_of_unknown_length
from dlnode.keras._objects import describe
from dlnode.keras._optimizer import warn_of_repeated_indices
from dlnode.keras._table._model import TranslatedModel
from dlnode.keras._table._network import RECURRENT
from dlnode.keras._versions import NEWEST_KERAS, REFERENCE, keras_release

_COMMON_NAMES = {"count", "total", "variables"}  # by which code means something else, unless it reaches a metric


def refuse_other_gradients(t: TranslatedModel, refusals: Refusals) -> None:
    """Refuse the rare layers whose gradients at ties and kinks are not those of the backend."""
    backend = keras.backend.backend()
    for call in t.trace.calls:
        with refusals.about(describe(call.operation)):
            is_extremum = type(call.operation) in (keras.layers.Maximum, keras.layers.Minimum)
            shares_ties = is_extremum and backend != "tensorflow" and any(map(is_masked, call.inputs))
            require(not shares_ties, "masked inputs are not supported")
    for layer in _private.all_layers(t.model):
        with refusals.about(describe(layer)):
            is_leaky = type(layer) in RECURRENT and layer.activation is keras.activations.leaky_relu
            require(not (is_leaky and backend == "jax"), "activation=leaky_relu is not supported")


def refuse_compiled_preprocessing(t: TranslatedModel, refusals: Refusals) -> None:
    """Refuse own code in Python's preprocessing if TensorFlow would compile it. XLA gives a seed other numbers."""
    if keras.backend.backend() == "tensorflow" and t.model.jit_compile:
        for call in t.inputs.preprocessing:
            with refusals.about(str(call)):
                require(not is_custom(call.operation), "with jit_compile, a leading custom layer is not supported")


def refuse_read_metrics(t: TranslatedModel, refusals: Refusals) -> None:
    """Refuse a callback whose code names the variables of a metric. The nodes report only a metric's result."""
    metrics = t.objectives.trackers.values()
    attributes = (pair for metric in metrics for pair in vars(metric).items())
    variables = {name for name, value in attributes if isinstance(value, keras.Variable)}
    variables |= {"metrics_variables", "variables"}
    hints = {"metrics", *(type(metric).__name__ for metric in metrics)}
    for callback in t.callbacks.observers:
        with refusals.about(f"the callback {describe(callback)}"):
            names = names_in(callback)
            read = sorted(names & (variables if names & hints else variables - _COMMON_NAMES))
            require(not read, f"its use of {' and '.join(read)} is not supported")


def _has_other_masked_metrics(t: TranslatedModel) -> bool:
    """Report whether this Keras counts the padding in its metrics, as it did by mistake before 3.12."""
    has_masked_metrics = any(is_masked(output.tensor) and output.fields["metrics"] for output in t.objectives.outputs)
    return has_masked_metrics and keras_release() < (3, 12)


def comparable_logs(t: TranslatedModel) -> list[str]:
    """Return the keys of the logs that must be those of Keras. Its R2Score is inexact for targets that hardly vary."""
    if _has_other_masked_metrics(t):
        return ["loss"]
    return [key for key, metric in t.objectives.trackers.items() if not isinstance(metric, keras.metrics.R2Score)]


def warn_of_differences(t: TranslatedModel) -> None:
    backend = keras.backend.backend()
    if keras_release() > NEWEST_KERAS:
        tested = ".".join(map(str, NEWEST_KERAS))
        warn(f"dlnode is tested up to Keras {tested}, and may differ from {keras.__version__}; upgrade dlnode")
    warn_of_repeated_indices(t.model)
    if backend == "tensorflow":
        _warn_of_tensorflow(t)
    if _has_other_masked_metrics(t):
        warn("unlike this Keras, dlnode leaves masked timesteps out of the metrics, as Keras 3.12 does")
    if t.callbacks.plateau and t.callbacks.keeps_best(t.callbacks.plateau):
        warn(
            "this Keras compares with the best value that ReduceLROnPlateau has seen in an earlier fit, but dlnode "
            f"forgets it, as {REFERENCE} does. Create a new callback for each fit"
        )
    _warn_of_data(t)


def _warn_of_tensorflow(t: TranslatedModel) -> None:
    if len(t.objectives.outputs) > 1 and t.has_short_batch:
        warn(
            "with TensorFlow, the logged loss of each output gives a short last batch the weight of a full one. "
            f"dlnode gives all samples the same weight, as {REFERENCE} does"
        )


def _warn_of_data(t: TranslatedModel) -> None:
    warn_of_unknown_length(t)
    if t.validation and any(type(call.operation) is keras.layers.RandomCrop for call in t.inputs.preprocessing):
        warn("in validation, dlnode crops the center for RandomCrop, but this Keras may keep the whole image")
    for text in t.training.differences + (t.validation.differences if t.validation else []):
        warn(text)
