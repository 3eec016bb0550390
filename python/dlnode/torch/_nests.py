"""Batches and results as nests: tuples, lists, dictionaries and objects, with tensors and other values as leaves."""

import copy
import types
import weakref
from collections.abc import Callable
from typing import Any

import numpy as np
import torch

_WITHOUT_DATA = torch.Tensor, np.ndarray, torch.nn.Module, type, types.FunctionType, types.MethodType, types.ModuleType


def map_leaves(function: Callable[[Any], Any], nest: Any, structure: list[Any] | None = None) -> Any:
    """Return a nest with other leaves. `structure` receives what describes the nest without them.

    A list of texts, as a DataLoader makes of file names, is one leaf.
    """
    return _mapped(function, nest, structure, {})


def _mapped(function: Callable[[Any], Any], nest: Any, structure: list[Any] | None, copies: dict[int, Any]) -> Any:
    """`copies` has those of the objects around a part, by their ids, since that part may refer to them weakly."""

    def inner(part: Any) -> Any:
        return _mapped(function, part, structure, copies)

    if type(nest) is weakref.ref and id(nest()) in copies:
        return weakref.ref(copies[id(nest())])
    is_sequence = isinstance(nest, (tuple, list))
    if isinstance(nest, torch.Size) or is_sequence and nest and all(isinstance(item, str) for item in nest):
        return function(nest)
    members = nest if is_sequence or isinstance(nest, dict) else _attributes(nest)
    if members is None:
        return function(nest)
    if structure is not None:
        structure.append((type(nest), len(members) if is_sequence else tuple(members)))
    if is_sequence:
        items = list(map(inner, nest))
        return type(nest)(*items) if hasattr(nest, "_make") else type(nest)(items)
    rebuilt = copies[id(nest)] = copy.copy(nest)
    for key, part in members.items():
        (rebuilt if members is nest else vars(rebuilt))[key] = inner(part)
    return rebuilt


def _attributes(thing: Any) -> dict[str, Any] | None:
    """Return those of an object that holds data, such as a dataclass or the BatchEncoding of Transformers."""
    if isinstance(thing, _WITHOUT_DATA) or not _has_tensor(thing, depth=3):
        return None
    return dict(vars(thing))


def _has_tensor(thing: Any, depth: int) -> bool:
    if isinstance(thing, (torch.Tensor, np.ndarray)):
        return True
    members = thing if isinstance(thing, (dict, tuple, list)) else getattr(thing, "__dict__", ())
    parts = members.values() if isinstance(members, dict) else members
    return bool(depth) and any(_has_tensor(part, depth - 1) for part in parts)
