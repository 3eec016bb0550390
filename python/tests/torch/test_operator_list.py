"""The manual's list of operators comes from the tables of rules."""

import textwrap
from collections.abc import Iterable
from pathlib import Path

import pytest
from dlnode.torch._rules import _remedies
from dlnode.torch._rules._table import NOISE, RULES
from dlnode.torch._rules._views import VIEWS

PAGE = Path(__file__).parents[3] / "docs/reference/pytorch.md"


def listed(keys: Iterable[str]) -> str:
    """Omit the overloads, and the operators that only PyTorch itself calls."""
    names = {key.partition(".")[0] for key in keys}
    public = (name for name in names if not name.startswith("_") and "backward" not in name)
    return textwrap.fill(", ".join(f"`{name}`" for name in sorted(public)) + ".", 120)


def page() -> str:
    return f"""<!-- Written by pytest python/tests/torch/test_operator_list.py --update. -->
# Operators of PyTorch

[`dlnode.torch`](../guides/coming-from-pytorch.md) has rules for these operators of ATen, and for their gradients.
It also takes each function that PyTorch decomposes into them, which covers most others.

{listed(filter(RULES.get, RULES))}

## Views

{listed(VIEWS)}

## Random numbers

{listed(filter(NOISE.get, NOISE))}

## Refused

These are known to lack a rule, as are the singular value decomposition and the gradients of gamma and Dirichlet draws.
The error names a remedy.

{listed(_remedies._BY_NAME)}
"""


def test_the_manual_lists_the_operators(request: pytest.FixtureRequest) -> None:
    if request.config.getoption("update"):
        PAGE.write_text(page())
    assert PAGE.read_text() == page()
