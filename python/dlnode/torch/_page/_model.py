"""Describes the modules and the optimizers of a step, with the fields of a legend."""

import inspect
import math
from collections.abc import Iterator
from typing import Any

import torch

from dlnode._json import Json
from dlnode.torch._trace._reach import Snapshot

_MOST_LAYERS = 5000


def layers_of(snapshot: Snapshot) -> list[Json]:
    """Return a row for each module that has parameters of its own or no children. Only shapes are read."""
    modules = snapshot.all(torch.nn.Module)
    inner = {id(child) for module in modules for child in module.children()}
    models = [module for module in modules if id(module) not in inner and any(True for _ in module.parameters())]
    rows, seen, counted = [], set[torch.nn.Module](), set[int]()
    for model in models:
        prefix = snapshot.path_of(model) if len(models) > 1 else ""
        for name, module in model.named_modules(seen, prefix):
            own = [x for x in module.parameters(recurse=False) if not torch.nn.parameter.is_lazy(x)]
            if own or not any(True for _ in module.children()):
                size = sum(math.prod(parameter.shape) for parameter in own if id(parameter) not in counted)
                counted.update(map(id, own))  # tied weights count once
                is_frozen = bool(own) and not any(parameter.requires_grad for parameter in own)
                rows.append({"name": name, "kind": type(module).__name__, "parameters": size, "frozen": is_frozen})
    return rows[:_MOST_LAYERS]


def settings_of(optimizers: list[Any], snapshot: Snapshot) -> Json:
    """Return the settings of the first group of each optimizer that are not its defaults."""
    settings: Json = {}
    for number, optimizer in enumerate(optimizers, 1):
        name = "optimizer" if number == 1 else f"optimizer_{number}"
        settings[name] = type(optimizer).__name__.lower()
        settings |= {f"{name}.{key}": value for key, value in _arguments(optimizer)}
        schedulers = snapshot.all(torch.optim.lr_scheduler.LRScheduler)
        if own := [type(each).__name__ for each in schedulers if getattr(each, "optimizer", None) is optimizer]:
            settings[f"{name}.scheduler"] = ", ".join(own)
    return settings


def _arguments(optimizer: Any) -> Iterator[tuple[str, Any]]:
    group = optimizer.param_groups[0]
    if _is_plain(rate := group.get("initial_lr", group.get("lr"))):
        yield "learning_rate", rate
    for name, parameter in inspect.signature(type(optimizer)).parameters.items():
        if name not in ("lr", "params") and _is_plain(value := group.get(name)) and value != parameter.default:
            yield name, value


def _is_plain(value: Any) -> bool:
    """Report whether JSON can hold a setting. To read a tensor would count as a use of the model."""
    if isinstance(value, (tuple, list)):
        return all(map(_is_plain, value))
    return isinstance(value, (int, str)) or isinstance(value, float) and math.isfinite(value)


def rate_of(optimizers: list[Any]) -> float | None:
    """Return the present learning rate of the first group of the first optimizer, unless that is a tensor."""
    rate = optimizers[0].param_groups[0].get("lr") if optimizers else None
    return float(rate) if isinstance(rate, (int, float)) else None
