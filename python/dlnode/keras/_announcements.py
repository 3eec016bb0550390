"""Tells the user how a fit trains, before its first step."""

from __future__ import annotations

import math
import shlex
from pathlib import Path

from dlnode._json import Json
from dlnode._messages import say
from dlnode._run._child import ProgramError
from dlnode._run._process import Placement, query
from dlnode._run._workspace import Run
from dlnode.keras._arguments import Epochs, Sizing
from dlnode.keras._choice import Choice

_WORTH_A_MACHINE = 0.4  # the least that each further one should add to the speedup
_WORTH_A_CHANGE = 1.2  # the least factor for which machines= is advised
_FEW_UPDATES = 200  # in which the scaled rate hardly makes up for the steps that pooling saves
_EFFECT = "which gives each whole batches and changes the model"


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
    if text := few_updates(choice.t.epochs, choice.t.pooled_batches):
        say(text)
    fed = [(data.name, data.source.fed.reason) for data in request.data if data.source and data.source.fed]
    if text := little_gain(plan, run.path, placement, sizing) or _idle_nodes(plan, placement.size, sizing):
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


def little_gain(plan: Json, run: Path, placement: Placement, sizing: Sizing) -> str:
    """Return what bounds the speedup of several hosts, if that is expected to be small."""
    if not placement.is_remote or placement.size == 1:
        return ""
    if sizing.machines > 1:  # the plan of an earlier release has its forecast in a note
        return _describe_gain(plan, plan["nodes"]) if "gain" in plan and placement.size >= plan["nodes"] else ""
    try:
        forecast = query(run, "job", "plan", "job.yaml", f"--nodes={placement.size}")
    except ProgramError as error:  # the hosts may have room for what this machine cannot open
        return f"the gain of the machines cannot be forecast here: {error}"
    return _describe_gain(forecast, placement.size)


def _describe_gain(forecast: Json, machines: int) -> str:
    gain, pooled = forecast["gain"], forecast.get("pooled_gain")
    if gain >= 1 + _WORTH_A_MACHINE * (machines - 1):
        return ""
    text = f"expect a speedup of only about {gain:.1f} from {machines} machines, because of {forecast['bound']}"
    if pooled is None:
        return text
    if pooled < _WORTH_A_CHANGE * gain:
        return f"{text}. machines={machines} would not help either"
    return f"{text}. With machines={machines}, {_EFFECT}, expect up to {pooled:.1f} in a long run"


def _idle_nodes(plan: Json, size: int, sizing: Sizing) -> str:
    if size <= plan["nodes"]:
        return ""
    idle = f"a step has work for only {plan['nodes']} of the {size} nodes"
    return idle if sizing.machines > 1 else f"{idle}, because {plan['limit']}. Use machines={size}, {_EFFECT}"
