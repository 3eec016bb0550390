"""The supported releases of Keras, and the versions of dlnode's translation."""

import functools
import hashlib
import importlib
import math
import re
from dataclasses import dataclass
from pathlib import Path

import keras

OLDEST_KERAS = 3, 10
NEWEST_KERAS = 3, 16  # that the tests have run with
REFERENCE = "Keras 3.15.1 with JAX"


def keras_release() -> tuple[int, ...]:
    return tuple(map(int, re.findall(r"\d+", getattr(keras, "__version__", "0"))[:2]))


@functools.cache
def converter() -> str:
    """Return a hash of dlnode's source and of the versions of Keras and its backend, which decide a traced step."""
    backend = keras.backend.backend()
    digest = hashlib.sha256(f"{keras.__version__} {backend} {importlib.import_module(backend).__version__}".encode())
    for path in sorted(Path(__file__).parents[1].rglob("*.py")):
        digest.update(path.read_bytes())
    return digest.hexdigest()


def require_keras() -> None:
    if keras_release() < OLDEST_KERAS:
        oldest = ".".join(map(str, OLDEST_KERAS))
        raise ImportError(
            f"dlnode.keras needs Keras {oldest} or newer, but this is {getattr(keras, '__version__', 'older')}. "
            f'Run: pip install --upgrade "keras>={oldest}"'
        )


@dataclass(frozen=True)
class Rules:
    """A version of the translation.

    A run is recognized by the hash of its job, and keeps the rules with which it began. So each change to the job of
    a released program needs a new version, and a property here. Only a translation that was plainly wrong is replaced
    in all versions; it is then named in `Network.corrections`, and its runs start again.
    """

    version: int = 2
    interpolates_once: bool = False  # for several random layers, as in the runs of earlier releases

    @property
    def follows_backend_at_kinks(self) -> bool:
        """Whether activations at exactly 0, and maxima of equal values, have the gradients of the user's backend."""
        return self.version >= 2

    @property
    def augments_as_layers(self) -> bool:
        """Whether random layers blend edges with a constant fill, and draw once for both flips, as in Keras."""
        return self.version >= 2

    @property
    def unmasks_operands(self) -> bool:
        """Whether the products and maxima of keras.ops ignore masks, unlike those of merge layers."""
        return self.version >= 2

    @property
    def compares_frozen_weights(self) -> bool:
        """Whether a call with other frozen weights is another program, which does not resume the run."""
        return self.version >= 2

    @property
    def synchronizes_normalizations(self) -> bool:
        """Whether nodes share a batch with batch normalization by default. Otherwise it is one microbatch."""
        return self.version >= 2

    def microbatch(self, batch_size: int, planned: int) -> int:
        """Return the microbatch, given that of `dlnode job plan`, which halves a batch again and again.

        In the first version, a batch of four microbatches was never halved again into fewer than eight samples.
        """
        size = batch_size
        while size > planned:
            half = math.ceil(size / 2)
            if self.version < 2 and half < 8 and math.ceil(batch_size / size) >= 4:
                break
            size = half
        return size
