"""Shows the progress of a run with Keras' bar, which works in terminals, notebooks and logs."""

import sys
from typing import Any

import keras

from dlnode._messages import say
from dlnode.keras._arguments import Epochs


class Progress:
    """Epochs count from 1, as in the job."""

    def __init__(self, epochs: Epochs, verbose: int) -> None:
        self.numbers, self.verbose = epochs.numbers, verbose
        self.ends = dict(enumerate([0] if epochs.is_fed else [0, *epochs.ends()]))  # the steps after each, if known
        self.length = epochs.steps  # that an epoch of a feed is expected to have
        self.epoch = 0  # the latest one that was shown
        self.bar: Any = None  # of that epoch, until it ends
        self.is_in_line = False
        self.world = 0  # the latest number of nodes that was shown

    def show_nodes(self, world: int, started: int) -> None:
        """Say how many nodes train, if that has changed. Between two views, `world` is 0."""
        if self.verbose and world not in (0, self.world):
            self.world = world
            self.say(f"{world} of {max(world, started)} nodes are active")

    def begin(self, epoch: int) -> None:
        if self.verbose and epoch > self.epoch:
            self.end_line()
            if self.numbers.stop > 1:
                print(f"Epoch {self.numbers[epoch - 1] + 1}/{self.numbers.stop}", flush=True)
            self.epoch = epoch
            self.bar = keras.utils.Progbar(self._length(epoch), verbose=self.verbose)

    def _length(self, epoch: int) -> int | None:
        is_known = epoch in self.ends and epoch - 1 in self.ends
        return self.ends[epoch] - self.ends[epoch - 1] if is_known else self.length

    def record(self, epoch: int, step: int) -> None:
        """Note the number of steps at the end of an epoch."""
        self.ends[epoch] = step
        self.length = self._length(epoch)

    def update(self, epoch: int, step: int, logs: dict[str, float]) -> None:
        if step > self.ends.get(epoch - 1, step):
            self._show(epoch, min(step, self.ends.get(epoch, step)), logs, is_final=False)

    def end(self, epoch: int, logs: dict[str, float]) -> None:
        if epoch in self.ends and epoch - 1 in self.ends:
            self._show(epoch, self.ends[epoch], logs, is_final=True)

    def _show(self, epoch: int, step: int, logs: dict[str, float], is_final: bool) -> None:
        self.begin(epoch)
        if self.bar and epoch == self.epoch:
            self.bar.stateful_metrics.update(logs)  # they are means already
            done = step - self.ends[epoch - 1]
            if is_final or self.bar.target and done > self.bar.target:  # an epoch of a feed may have any length
                self.bar.target = done if is_final else None
            numbers = [(key, value) for key, value in logs.items() if isinstance(value, float)]  # others are arrays
            self.bar.update(done, numbers, finalize=is_final)
            self.is_in_line = self.verbose == 1 and not is_final
            if is_final:
                self.bar = None

    def say(self, text: str) -> None:
        self.end_line()
        say(text)

    def end_line(self) -> None:
        if self.is_in_line:
            print(file=sys.stdout, flush=True)
            self.is_in_line = False
