"""Finds what affects training, but would not be part of a traced step."""

from dlnode._refusals import Refusals, require
from dlnode.keras import _optimizer
from dlnode.keras._arguments import Request, refuse_steps
from dlnode.keras._objects import describe, own_methods

# The parts of Keras' trainer that call the steps.
_AROUND_STEPS = "make_test_function", "make_train_function"


def refuse_for_tracing(request: Request, refusals: Refusals) -> None:
    """Refuse what a trace of the steps would not include."""
    model = request.model
    with refusals.about(describe(model)):
        own = [name for name in own_methods(model, is_trained=True) if name in _AROUND_STEPS]
        require(not own, f"dlnode would not run its own {' and '.join(own)}")
    refuse_steps(request, refusals)
    if "train_step" not in own_methods(model, is_trained=True):
        with refusals.about("the optimizer"):
            _optimizer.require_built_for(model.optimizer, model.trainable_variables)
    with refusals.about("the learning rate"):
        is_settable = _optimizer.has_rate_variable(model.optimizer) or not request.callbacks.sets_rate
        require(is_settable, "a callback cannot set the learning rate of a schedule")
