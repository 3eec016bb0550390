"""Warns where dlnode reads data otherwise than Keras does."""

import keras

from dlnode._refusals import warn
from dlnode.keras import _optimizer
from dlnode.keras._converted import Converted

EMPTY_EPOCHS = (
    "Keras would take no step in the epoch after each pass over this dataset, whose length is unknown, but "
    "dlnode trains in all epochs. Remove steps_per_epoch, or declare the length with assert_cardinality"
)


def warn_of_unknown_length(t: Converted) -> None:
    """Warn of what Keras does when it meets the end of training data whose length it does not know."""
    epochs, fed, optimizer = t.epochs, t.training.fed, t.model.optimizer
    is_pass_reached = epochs.steps and not epochs.is_fed and epochs.steps * (len(epochs.numbers) - 1) >= epochs.batches
    if is_pass_reached and not t.training.has_length and epochs.batches % (epochs.steps or 1) == 0:
        warn(EMPTY_EPOCHS)
    runs_out = fed.reader.steps is None if fed else not t.training.has_length and not epochs.steps
    reads_counter = _optimizer.has_schedule(optimizer) or hasattr(optimizer, "beta_2")
    is_in_graph = keras.backend.backend() == "tensorflow" and not t.model.run_eagerly
    if runs_out and reads_counter and is_in_graph and len(epochs.numbers) > 1:
        warn(
            "with TensorFlow, the optimizer may count one more step at the end of each pass over data of unknown "
            "length. That shifts a schedule and the bias correction of Adam. dlnode counts only real steps"
        )
