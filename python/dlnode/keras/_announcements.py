"""Tells the user how a fit trains, before its first step."""

from __future__ import annotations

import shlex

from dlnode._json import Json
from dlnode._messages import say
from dlnode._run._process import Placement
from dlnode._run._workspace import Run
from dlnode.keras._arguments import Epochs, Sizing
from dlnode.keras._choice import Choice


def say_short_epochs(epochs: Epochs) -> None:
    if epochs.steps and not epochs.is_fed and epochs.ends()[-1] < epochs.steps * len(epochs.numbers):
        effect = f"epochs that reach its end have fewer than {epochs.steps} steps"
        say(f"the data has {epochs.batches} batches, so as in Keras, {effect}")


def announce(choice: Choice, plan: Json, run: Run, placement: Placement, sizing: Sizing, verbose: int) -> None:
    request = choice.t.request
    if choice.is_traced and verbose:
        part = choice.obstacle.removesuffix(" is not supported")
        say(f"tracing the training step, because the model goes beyond dlnode's built-in layers ({part})")
    mixing = (note for data in request.data if data.source for note in data.source.notes)
    for note in dict.fromkeys([*mixing, *plan["notes"]]):
        say(note)
    if run.result:
        return
    fed = [(data.name, data.source.fed.reason) for data in request.data if data.source and data.source.fed]
    if placement.size > plan["nodes"]:
        idle = f"a step has work for only {plan['nodes']} of the {placement.size} nodes"
        remedy = _remedy_for_idle_nodes(choice, placement.size, is_fed=bool(fed))
        say(idle if sizing.machines > 1 else f"{idle}, because {plan['limit']}. {remedy}")
    for name, reason in fed if verbose else ():
        say(f"Python reads {name} while the nodes train, because {reason}")
    if placement.is_remote:
        stop = shlex.join(["dlnode", "stop", str(run.path)])
        fate = "wait for its callbacks" if request.callbacks.needs_weights else "keep training"
        fate = "save their state and wait for its data" if fed else fate
        say(f"if Python is killed, the machines {fate}. To stop them: {stop}")


def _remedy_for_idle_nodes(choice: Choice, size: int, is_fed: bool) -> str:
    if choice.is_traced:
        return f"machines={size} divides the batch among them"
    if is_fed:
        return "Larger batches would give them work"
    return f"machines={size} plans the batch for them, which changes the model, and forecasts the gain"
