"""Shows the progress of a run with Keras' bar, which works in terminals, notebooks and logs."""

from __future__ import annotations

import sys
from typing import Any

import keras

from dlnode._program import say
from dlnode.keras._arguments import Epochs


class Progress:
    """Epochs count from 1, as in the job."""

    def __init__(self, epochs: Epochs, verbose: int) -> None:
        self.numbers, self.verbose = epochs.numbers, verbose
        self.ends = [0, *epochs.ends()]
        self.epoch = 0  # the latest one that was shown
        self.bar: Any = None  # of that epoch, until it ends
        self.is_in_line = False

    def begin(self, epoch: int) -> None:
        if self.verbose and epoch > self.epoch:
            self.end_line()
            if self.numbers.stop > 1:
                print(f"Epoch {self.numbers[epoch - 1] + 1}/{self.numbers.stop}", flush=True)
            self.epoch = epoch
            self.bar = keras.utils.Progbar(self.ends[epoch] - self.ends[epoch - 1], verbose=self.verbose)

    def update(self, epoch: int, step: int, logs: dict[str, float]) -> None:
        if step > self.ends[epoch - 1]:
            self._show(epoch, min(step, self.ends[epoch]), logs, is_final=False)

    def end(self, epoch: int, logs: dict[str, float]) -> None:
        self._show(epoch, self.ends[epoch], logs, is_final=True)

    def _show(self, epoch: int, step: int, logs: dict[str, float], is_final: bool) -> None:
        self.begin(epoch)
        if self.bar and epoch == self.epoch:
            self.bar.stateful_metrics.update(logs)  # they are means already
            self.bar.update(step - self.ends[epoch - 1], list(logs.items()), finalize=is_final)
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
