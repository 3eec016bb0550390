"""Names the values that calls have computed by how they came about, so that no one has to hash them.

The name of a value that only the nodes have stands in for its digest. A restarted script with `dir=` has all digests,
and derives the same names. So it recognizes an interrupted call that has begun with such values.
"""

from collections.abc import Mapping

from dlnode._data._encoding import short_hash
from dlnode.torch._trace._steps import Variable

_PREFIX = "after "


def name_of(trail: str, index: int) -> str:
    """Return that of a variable of an epoch, given a hash of the epoch's start and of its batches."""
    return _PREFIX + short_hash(f"{trail} {index}".encode())


def is_name(digest: str) -> bool:
    return digest.startswith(_PREFIX)


class Lineage:
    """Knows the name of the latest value at each path."""

    def __init__(self) -> None:
        self._latest: dict[str, tuple[str, str]] = {}  # its digest, or else its name, and its name

    def note(self, digests: Mapping[Variable, str], names: Mapping[Variable, str]) -> None:
        self._latest |= {variable.path: (digests[variable], name) for variable, name in names.items()}

    def resolve(self, digests: Mapping[str, str]) -> None:
        """Learn the digests for some names."""
        self._latest = {path: (digests.get(name, digest), name) for path, (digest, name) in self._latest.items()}

    def names_of(self, digests: Mapping[Variable, str]) -> dict[Variable, str]:
        """A value that no call has computed keeps its digest. Among equal values, the path decides."""
        anywhere, names = dict(self._latest.values()), {}
        for variable, digest in digests.items():
            latest, name = self._latest.get(variable.path, ("", ""))
            names[variable] = name if latest == digest else anywhere.get(digest, digest)
        return names
