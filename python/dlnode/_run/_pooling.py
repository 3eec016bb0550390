"""What `machines=` changes in a program: each update pools the gradients of several of its batches, as DDP does.

Fewer updates then see the same samples. So the learning rate rises, and all that decays with each update decays faster.
All front ends follow these rules for their optimizers. The nodes have those for the other variables of a traced step.
"""

import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

from dlnode._json import Json

# The updates during which the factor of the rate grows from 1. SGD's larger factor needs longer.
_WARMUP = 50
_WARMUP_OF_SGD = 250

# Adam is unstable if its second moment forgets about as fast as its first.
_LEAST_BETA_2 = 0.95


@dataclass(frozen=True)
class Pooling:
    batches: int  # of a full update
    is_guessing: bool = False  # whether it serves a stored run of numerics 14, whose nodes keep no average's pace

    def rate_factor(self, is_sgd: bool) -> float:
        """The mean gradient has less noise, by which an adaptive optimizer already takes larger steps."""
        return self.batches if is_sgd else math.sqrt(self.batches)

    def warmup(self, is_sgd: bool) -> int:
        return _WARMUP_OF_SGD if is_sgd else _WARMUP

    def warmed_factor(self, updates: Any, is_sgd: bool, minimum: Callable[..., Any]) -> Any:
        """Return the factor of the rate after some updates. `minimum` is that of the front end's traced numbers."""
        progress = minimum(updates / self.warmup(is_sgd), 1)
        return 1 + (self.rate_factor(is_sgd) - 1) * progress

    def weight_decay(self, decay: float, is_sgd: bool) -> float:
        """Return the value with which the weights decay as much for each sample, if the rate multiplies it."""
        return decay * self.batches / self.rate_factor(is_sgd)

    def momentum(self, momentum: float) -> float:
        """Return the value with which a moving average forgets as much for each sample."""
        return momentum**self.batches

    def beta_2(self, beta: Any, maximum: Callable[..., Any] = max, minimum: Callable[..., Any] = min) -> Any:
        """Return the decay of Adam's second moment, which would otherwise remember the first large gradients longer."""
        return maximum(self.momentum(beta), minimum(beta, _LEAST_BETA_2))

    @staticmethod
    def moment_share(beta: Any, steps: Any) -> Any:
        """Return the share of its corrected value that a moment has reached, if it has begun at 0."""
        return 1 - beta**steps

    def describe(self, plan: Json, are_sgd: Iterable[bool]) -> str:
        """Say what a plan changes in a program with some optimizers.

        The text must also hold for a stored run of numerics 14, whose factor stays even if the steps overshoot.
        """
        size, sync = plan["batch"]["global"], plan.get("sync", {})
        steps, bits = sync.get("local_steps", 0), sync.get("bits", 4)
        if steps > 1:
            text = f"{self.batches} workers take up to {steps} steps each on their own batches of {size} samples"
            return (
                f"with machines=, {text}, because the link is too slow to pool each step. Their changes are then "
                f"rounded to {bits} bits, averaged, and applied with a momentum that replaces Adam's beta_1"
            )
        factors = dict.fromkeys(
            f"at most {self.rate_factor(is_sgd):.3g} times the program's "
            f"after its optimizer's warm-up of {self.warmup(is_sgd)} updates"
            for is_sgd in are_sgd
        )
        sentences = [
            f"with machines=, each update pools the gradients of {self.batches} batches of {size} samples",
            f"The learning rate is {' or '.join(factors)}",
            "Schedules, weight decay, moving averages and, with Adam, the second moment keep their pace in samples",
        ]
        if steps:
            sentences.append(f"Gradients are rounded to {bits} bits to suit link= (1Gbit if you give none)")
        return ". ".join(sentences)
