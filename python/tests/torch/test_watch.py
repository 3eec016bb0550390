"""The quick comparison of a watch notices each assignment to what a step reads."""

from typing import Any

import pytest
import torch
from dlnode.torch._trace._reach import Snapshot
from dlnode.torch._trace._watch import Watch

CHANGES = {
    "a state": lambda optimizer, weight: optimizer.state.update({weight: {}}),
    "a moment": lambda optimizer, weight: optimizer.state[weight].update(exp_avg=torch.zeros(2)),
    "a key": lambda optimizer, weight: optimizer.state.update({weight.clone(): optimizer.state.pop(weight)}),
    "a parameter": lambda optimizer, weight: optimizer.param_groups[0]["params"].reverse(),
    "fewer parameters": lambda optimizer, weight: optimizer.param_groups[0]["params"].pop(),
    "a gradient": lambda optimizer, weight: setattr(weight, "grad", None),
}


@pytest.mark.parametrize("change", CHANGES.values(), ids=CHANGES)
def test_a_change_within_an_optimizer_is_noticed(change: Any) -> None:
    model = torch.nn.Linear(2, 2)
    optimizer = torch.optim.Adam(model.parameters())
    model(torch.ones(2)).sum().backward()
    optimizer.step()
    watch = Watch(Snapshot({"model": model, "optimizer": optimizer}), None, frozenset())
    assert watch.is_current()
    change(optimizer, model.bias)
    assert not watch.is_current()
