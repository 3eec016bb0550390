"""The arguments that say where a model trains, and how its batch is divided. All front ends take the same."""

import os
import re
from collections.abc import Sequence
from dataclasses import dataclass, fields
from typing import Any, Protocol

from dlnode._run._process import Placement

_MACHINES = "nodes", "hosts", "kubernetes", "image"  # these name the machines together

# As ParseLink in internal/draft/link.go: a number, the first letter of its prefix, and the unit if that is bytes.
_LINK = re.compile(
    r"(\d+\.?\d*|\.\d+) *(?i:([mg])(?:ega|iga)?)"
    r"(?:(B|(?i:bytes?))(?:/s|ps)|(?:b|(?i:bits?))(?:/s|ps)?|(?i:b?e))?",
    re.ASCII,
)


class Device(Protocol):
    """A `torch.device`, whose text is such as "cuda:0"."""

    @property
    def type(self) -> str: ...


@dataclass
class Options:
    """Where a model trains. By default, one process trains on all cores.

    Args:
        nodes: The number of local processes that train.
        hosts: The machines that train, each as ssh takes it. They need neither Python nor dlnode.
        kubernetes: The number of pods that train, in the current context of kubectl.
        image: For those pods, a container image with this release of dlnode.
        flags: Further flags of `dlnode train`, or with `nodes` of `dlnode launch`. Give files as `pathlib.Path`.
        dir: A directory that keeps the runs, so that a repeated script resumes. Finished fits of Keras stay there,
            and the finished calls of PyTorch until Python exits without an error. `dlnode view` shows the curves.
        same_data: Whether to resume a run in `dir` even if dlnode cannot recognize the fed data as that of the run.
        machines: The number of machines that each take whole batches, whose gradients an update pools. This changes
            the model: the learning rate is scaled, and the gradients are quantized if the link demands that.
        link: The speed of the network between those machines, such as "10Gbit". The default is 1 Gbit/s.
        microbatch: The number of samples in a node's unit of work. This changes the rounding of the gradient. In a
            translated Keras model, batch normalization also computes its statistics over these samples alone.
        device: What the nodes compute on: "cpu", "cuda" (a node for each of a machine's cards), "cuda:N" (one card),
            or "auto" (the cards of each machine that has some, and otherwise its CPU). It may be a `torch.device`.
            All values give the same model. The default is the CPU. With any value, a Keras model is traced.
    """

    nodes: int | None = None
    hosts: str | Sequence[str] | None = None
    kubernetes: int | None = None
    image: str | None = None
    flags: Sequence[str | os.PathLike[str]] = ()
    dir: str | os.PathLike[str] | None = None
    machines: int = 1
    link: str | None = None
    microbatch: int | None = None
    same_data: bool = False
    device: str | Device | None = None

    def __post_init__(self) -> None:
        device = None if self.device is None else str(self.device)
        self.placement = Placement(self.nodes, self.hosts, self.kubernetes, self.image, self.flags, device)
        require_positive(machines=self.machines, microbatch=self.microbatch)
        if self.microbatch and self.machines > 1:
            raise ValueError("microbatch cannot be combined with machines, which gives each machine whole batches")
        if self.link is not None and not 1e6 <= _bits_per_second(self.link) <= 1e12:
            want = 'a speed with its unit, from "1Mbit" to "1000Gbit", such as "100Mbit", "2.5Gbps" or "110MB/s"'
            raise ValueError(f"link={self.link!r} is not allowed (want {want})")
        if self.link and self.machines == 1:
            raise ValueError("link needs machines with a number above 1")

    def updated(self, **given: Any) -> Options:
        """Return these options with some others. Any argument that names machines replaces all that do.

        `machines=1` drops the link of these options, which only several machines use.
        """
        own = {field.name: getattr(self, field.name) for field in fields(Options)}
        if given.keys() & _MACHINES:
            own |= dict.fromkeys(_MACHINES)
        if given.get("machines") == 1:
            own["link"] = None
        return Options(**own | given)


NAMES = frozenset(field.name for field in fields(Options))


def _bits_per_second(link: object) -> float:
    """Return the speed of a link, or 0 if it is invalid."""
    parts = _LINK.fullmatch(link.strip()) if isinstance(link, str) else None
    if not parts:
        return 0
    return float(parts[1]) * (1e9 if parts[2] in "gG" else 1e6) * (8 if parts[3] else 1)


def require_positive(**numbers: int | None) -> None:
    for name, number in numbers.items():
        if number is not None and not (hasattr(number, "__index__") and number > 0):
            raise ValueError(f"{name}={number!r} is not allowed (want a positive integer)")
