"""Compares each rule with eager PyTorch, in values and gradients. RULES_SEED selects other shapes and values."""

import functools
import math
import os
from collections.abc import Callable, Iterator
from typing import Any

import numpy as np
import pytest
import torch
from dlnode.torch import TranslationError
from dlnode.torch._rules._table import NOISE, RULES
from dlnode.torch._rules._views import VIEWS
from dlnode.torch._trace._functions import Functions, recording
from dlnode.torch._trace._recorder import Recorder
from rule_examples import (
    TABLE,
    Computed,
    Example,
    Inputs,
    Recorded,
    difference,
    in_program,
    in_pytorch,
    read_table,
    record,
)

SEED = int(os.environ.get("RULES_SEED", "0"))
EXAMPLES = read_table()
SECTIONS = [*dict.fromkeys(example.section for example in EXAMPLES)]
TABLES: list[dict[str, Any]] = [RULES, NOISE, VIEWS]

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning", "ignore::FutureWarning")

used_rules: set[str] = set()


@pytest.fixture(scope="module", autouse=True)
def noting_rules() -> Iterator[None]:
    def noted(name: str, rule: Callable[..., Any], *args: Any, **options: Any) -> Any:
        used_rules.add(name)
        return rule(*args, **options)

    threads = torch.get_num_threads()
    torch.set_num_threads(1)
    with pytest.MonkeyPatch.context() as patch:
        for table in TABLES:
            for name in filter(table.get, table):
                patch.setitem(table, name, functools.partial(noted, name, table[name]))
        yield
    torch.set_num_threads(threads)


def examples_of(section: str) -> list[Example]:
    return [example for example in EXAMPLES if example.section == section]


@functools.cache
def recordings_of(section: str) -> list[Recorded]:
    return [record(example, SEED) for example in examples_of(section)]


def require_none(section: str, fault_of: Callable[[Computed, Any], str], eager: Callable[[Inputs], Any]) -> None:
    given = [Inputs(example, SEED, 1) for example in examples_of(section)]
    wanted = list(map(eager, given))
    faults = map(fault_of, in_program(recordings_of(section), given), wanted)
    lines = [f"{TABLE.name}:{one.example.number}: {fault}" for one, fault in zip(given, faults) if fault]
    assert not lines, "\n".join(lines)


@pytest.fixture(autouse=True)
def printing_seed() -> None:
    print(f"RULES_SEED={SEED}")


@pytest.mark.parametrize("section", [name for name in SECTIONS if name not in ("invalid", "random", "refused")])
def test_values_and_gradients_are_those_of_pytorch(section: str) -> None:
    require_none(section, difference, in_pytorch)


def test_an_assertion_fails_where_pytorch_raises_an_error() -> None:
    def failing_line(inputs: Inputs) -> str:
        with pytest.raises((IndexError, RuntimeError, ValueError)):
            in_pytorch(inputs)
        return f"{TABLE.name}:{inputs.example.number}:"

    def fault_of(computed: Computed, line: str) -> str:
        is_named = any(line in message for message in computed.failures)
        return "" if is_named else f"the failed assertions are {computed.failures}"

    require_none("invalid", fault_of, failing_line)


def test_ids_after_the_last_bag_fail_an_assertion() -> None:
    text = "F.embedding_bag(ids(b, 6), f(b, 3), given([0, 2, 6]) - given([0, 0, 2]) * flag, include_last_offset=True)"
    example = Example("", 1, text)
    inputs = Inputs(example, SEED, 1)
    in_pytorch(inputs)  # which accepts them
    (computed,) = in_program([record(example, SEED)], [inputs])
    assert any("the last offset" in message for message in computed.failures)


def distance(x: Any, y: Any) -> float:
    """Return the statistic of Kolmogorov and Smirnov. Numbers that differ only by rounding count as equal."""
    x, y = (np.sort(np.ravel(sample).astype("float64")) for sample in (x, y))
    points = np.concatenate([x, y])
    points += 1e-6 * np.abs(points)
    shares = [np.searchsorted(sample, points, "right") / sample.size for sample in (x, y)]
    return float(np.abs(shares[0] - shares[1]).max())


def test_random_numbers_have_the_distributions_of_pytorch() -> None:
    def fault_of(computed: Computed, wanted: list[Any]) -> str:
        for number, (got, want) in enumerate(zip(computed.results, wanted)):
            limit = math.sqrt(math.log(2 / 1e-6) / want.size)  # which chance exceeds once in a million times
            if got.shape != want.shape or not np.isfinite(got).all() or distance(got, want) > limit:
                return f"result {number} has the mean {got.mean()}, want {want.mean()}"
        return ", ".join(computed.failures)

    require_none("random", fault_of, in_pytorch)


@pytest.mark.parametrize("example", examples_of("random"), ids=lambda example: str(example.number))
def test_a_recording_draws_the_numbers_of_pytorch(example: Example) -> None:
    """Only then can it be compared with the plain step."""
    recorder = Recorder(lambda tensor: range(tensor.ndim))
    given = Inputs(example, SEED, 0, recorder.paused)
    with recording(Functions(recorder)):
        drawn = given.results()
    torch.testing.assert_close(drawn, Inputs(example, SEED, 0).results())


@pytest.mark.parametrize("example", examples_of("refused"), ids=lambda example: example.text)
def test_a_refusal_names_the_line_and_the_cause(example: Example) -> None:
    with pytest.raises(TranslationError) as caught:
        record(example, SEED)
    message = str(caught.value).replace(example.text, "")
    assert f"{TABLE.name}:{example.number}" in message
    assert example.text.partition("  # ")[2] in message


def test_each_rule_has_an_example() -> None:
    for section in SECTIONS:
        if section != "refused":
            recordings_of(section)
    names = {name for table in TABLES for name in filter(table.get, table)}
    assert not {name for name in names - used_rules if hasattr(torch.ops.aten, name.partition(".")[0])}
