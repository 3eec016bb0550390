"""Tells the user how a fit trains, before its first step."""

import math
import shlex

from dlnode._json import Json
from dlnode._messages import say
from dlnode._run import _gain
from dlnode._run._process import Placement
from dlnode._run._workspace import Run
from dlnode.keras._arguments import Epochs, Sizing
from dlnode.keras._choice import Choice

_FEW_UPDATES = 200  # in which the scaled rate hardly makes up for the steps that pooling saves


def say_short_epochs(epochs: Epochs) -> None:
    if epochs.steps and not epochs.is_fed and epochs.ends()[-1] < epochs.steps * len(epochs.numbers):
        effect = f"epochs that reach its end have fewer than {epochs.steps} steps"
        say(f"the data has {epochs.batches} batches, so as in Keras, {effect}")


def announce(choice: Choice, plan: Json, run: Run, placement: Placement, sizing: Sizing, verbose: int) -> None:
    request = choice.t.request
    if choice.is_traced_for_device:
        effect = "All devices give one model, but a fit without that argument has other rounding and random numbers"
        say(f"tracing the training step, because of device=. {effect}")
    elif choice.is_traced and verbose:
        part = choice.obstacle.removesuffix(" is not supported")
        say(f"tracing the training step, because the model goes beyond dlnode's built-in layers ({part})")
    mixing = (note for data in request.data if data.source for note in data.source.notes)
    for note in dict.fromkeys([*mixing, *plan["notes"]]):
        say(note)
    if run.result:
        return
    if text := few_updates(choice.t.epochs, choice.t.pooled_batches):
        say(text)
    fed = [(data.name, data.source.fed.reason) for data in request.data if data.source and data.source.fed]
    if text := _gain.disappointment(plan, run.path, placement, sizing.machines):
        say(text)
    for name, reason in fed if verbose else ():
        say(f"Python reads {name} while the nodes train, because {reason}")
    if placement.is_remote:
        stop = shlex.join(["dlnode", "stop", str(run.path)])
        fate = "wait for its callbacks" if request.callbacks.needs_weights else "keep training"
        fate = "keep a checkpoint and wait for its data" if fed else fate
        say(f"if Python is killed, the machines {fate}. To stop them: {stop}")


def few_updates(epochs: Epochs, pooled: int) -> str:
    """Return a warning if a fit that pools some batches is known to be short."""
    if pooled == 1 or (epochs.is_fed and not epochs.steps):
        return ""
    updates = len(epochs.numbers) * math.ceil((epochs.steps or epochs.batches) / pooled)
    if updates >= _FEW_UPDATES:
        return ""
    return f"with machines=, the fit has at most {updates} updates, so it will probably end worse. Raise epochs"
