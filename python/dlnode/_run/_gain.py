"""Says if several machines will gain little, and why."""

from pathlib import Path

from dlnode._json import Json
from dlnode._run._child import ProgramError
from dlnode._run._process import Placement, query

_WORTH_A_MACHINE = 0.4  # the least that each further one should add to the speedup
_WORTH_A_CHANGE = 1.2  # the least factor for which machines= is advised
_EFFECT = "which gives each whole batches and changes the model"


def disappointment(plan: Json, run: Path, placement: Placement, machines: int) -> str:
    """Return what the user should know of a plan before it trains, or nothing. `machines` is that argument."""
    return little_gain(plan, run, placement, machines) or _idle_nodes(plan, placement.size, machines)


def little_gain(plan: Json, run: Path, placement: Placement, machines: int) -> str:
    """Return what bounds the speedup of several hosts, if that is expected to be small.

    The forecast knows only the speed of CPUs.
    """
    if not placement.is_remote or placement.size == 1 or placement.may_use_cards:
        return ""
    if machines > 1:  # the plan of an earlier release has its forecast in a note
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


def _idle_nodes(plan: Json, size: int, machines: int) -> str:
    if size <= plan["nodes"]:
        return ""
    idle = f"a step has work for only {plan['nodes']} of the {size} nodes"
    return idle if machines > 1 else f"{idle}, because {plan['limit']}. Use machines={size}, {_EFFECT}"
