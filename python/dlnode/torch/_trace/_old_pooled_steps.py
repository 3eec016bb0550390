"""The rules of `machines=` for optimizers in release 785c273. Only an interrupted call of that release follows them."""

import contextlib
import functools
from collections.abc import Iterable, Iterator
from typing import Any

import torch

from dlnode._graph._arrays import Array
from dlnode.torch._trace import _numbers
from dlnode.torch._trace._numbers import Number
from dlnode.torch._trace._pooled_steps import POOLED_BATCHES, PooledSteps, summed


class OldPooledSteps(PooledSteps):
    @contextlib.contextmanager
    def stepping(self, optimizer: Any) -> Iterator[None]:
        changes = [(group, self._settings(optimizer, group)) for group in optimizer.param_groups]
        before = [(group, {name: group[name] for name in settings}) for group, settings in changes]
        for group, settings in changes:
            group.update(settings)
        try:
            yield
        finally:
            for group, settings in before:
                group.update(settings)

    def repeat_changes(self, weights: Iterable[torch.Tensor] | None = None) -> None:
        """That release made a change outside of an optimizer once for each update."""

    def _settings(self, optimizer: Any, group: dict[str, Any]) -> dict[str, Any]:
        pooling, is_sgd = self.pooling, isinstance(optimizer, torch.optim.SGD)
        done = self._old_mean(group[POOLED_BATCHES]) / pooling.batches
        group[POOLED_BATCHES] += 1
        settings = {name: self._old_mean(x) for name, x in group.items() if name not in ("params", POOLED_BATCHES)}
        settings = {name: x for name, x in settings.items() if x is not group[name]}
        factor = self._rate_factor(done, is_sgd)
        if group.get("decoupled_weight_decay", isinstance(optimizer, torch.optim.AdamW)) and group["weight_decay"]:
            decay = settings.get("weight_decay", group["weight_decay"])
            settings["weight_decay"] = pooling.weight_decay(decay, is_sgd)
        if isinstance(optimizer, torch.optim.Adam):  # as AdamW is
            beta_1, beta_2 = settings.get("betas", group["betas"])
            traced = (functools.partial(_numbers.compute, choice) for choice in (torch.maximum, torch.minimum))
            settings["betas"] = beta_1, pooling.beta_2(beta_2, *(traced if torch.is_tensor(beta_2) else ()))
        return settings | {"lr": settings.get("lr", group["lr"]) * factor}

    def _old_mean(self, setting: Any) -> Any:
        if isinstance(setting, tuple) and any(isinstance(part, Number) for part in setting):
            return tuple(map(self._old_mean, setting))
        if not isinstance(setting, Number):
            return setting
        with self.recorder.paused():
            x, real = self.recorder.value(setting).astype("float64"), float(torch.Tensor.item(setting))
            mean = self._total(x) / self._total(x.constant(1))
        return self._number(mean, real)

    def _total(self, x: Array) -> Array:
        return summed(self.recorder, x.astype("float32")).astype(x.dtype)
