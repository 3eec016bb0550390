"""Plans how the nodes divide the batch of a traced step, for all front ends."""

import re
from collections.abc import Iterable, Mapping
from pathlib import Path

from dlnode._json import Json
from dlnode._refusals import TranslationError
from dlnode._run._pooling import Pooling
from dlnode._run._probe import plan_step

_NAME = re.compile(r"\w+/\d+")  # of a variable in a program


class UnpoolableError(Exception):
    """A step changes some variables in a way that `machines=` cannot pool. A front end adds where it does so."""

    def __init__(self, text: str, names: list[str]) -> None:
        super().__init__(text)
        self.names = names  # in the program


def link_flag(link: str | None) -> str:
    return f"--link={link or '1Gbit'}"


def with_microbatch(plan: Json, batch: Json, wanted: int | None) -> Json:
    """Return a plan for the section `batch` of a job. It keeps its own microbatch unless the user wants another."""
    microbatch = min(wanted or plan["batch"]["microbatch"], batch["global"])
    limit = "of its microbatch" if wanted else plan["limit"]
    nodes = -(-batch["global"] // microbatch)
    return plan | {"batch": batch | {"microbatch": microbatch}, "nodes": nodes, "limit": limit}


def pooled_plan(
    directory: Path, file: bytes, pooling: Pooling, link: str | None, are_sgd: Iterable[bool], labels: Mapping[str, str]
) -> Json:
    """Return the plan for `machines=`, or raise UnpoolableError. `labels` has the user's name for each variable."""
    try:
        plan = plan_step(directory, file, f"--machines={pooling.batches}", link_flag(link))
    except TranslationError as error:
        cause = error.parts[0].rpartition(": ")[2]
        names = [name for name in _NAME.findall(cause) if name in labels]
        cause = _NAME.sub(lambda name: labels.get(name[0], name[0]), cause)
        raise UnpoolableError(f"{cause}. Remove machines=", names) from None
    return plan | {"notes": [pooling.describe(plan, are_sgd), *plan["notes"]]}
