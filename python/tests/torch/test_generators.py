"""The nodes draw other numbers than PyTorch, but two draws are equal on them exactly if they are in the eager loop."""

import copy
from collections.abc import Callable
from typing import Any

import pytest
import torch
from dlnode.torch import Cluster, TranslationError
from loops import compare, seed
from torch.nn import functional

BATCHES = 6


def noise(generator: torch.Generator | None = None) -> torch.Tensor:
    return torch.rand(4, generator=generator)


def compare_repetitions(program: Callable[[Any], list[Any]]) -> None:
    """A program returns several draws for each batch. Each is replaced by the position of the first equal one."""

    def repetitions(cluster: Any) -> list[int]:
        draws = [draw.tolist() for result in program(cluster) for draw in result]
        return list(map(draws.index, draws))

    compare(repetitions)


def test_each_generator_follows_its_own_seed() -> None:
    def program(cluster: Any) -> list[Any]:
        first, second, results = torch.Generator(), torch.Generator(), []

        def step(_: Any) -> Any:
            gamma = torch.ops.aten._standard_gamma(torch.ones(4), second)
            return noise(), noise(first), noise(first), gamma

        for seeds in (5, 7, 8), (6, 7, 9), (5, 10, 8), ():
            for generator, number in zip((torch.default_generator, first, second), seeds):
                generator.manual_seed(number)
            results += cluster.evaluate(step, range(3))
        return results

    compare_repetitions(program)


def test_generators_with_one_seed_draw_equal_numbers() -> None:
    def program(cluster: Any) -> list[Any]:
        first, second = (torch.Generator().manual_seed(3) for _ in range(2))

        def step(_: Any) -> Any:
            copied = copy.deepcopy(first), first.clone_state()
            return noise(), *map(noise, (first, second, *copied))

        return list(cluster.train(step, range(BATCHES)))

    compare_repetitions(program)


def test_a_step_that_seeds_one_generator_leaves_the_others_random() -> None:
    def program(cluster: Any) -> list[Any]:
        torch.manual_seed(42)
        kept, state, lazy = torch.Generator(), torch.Generator().manual_seed(4).get_state(), {}

        def step(_: Any) -> Any:
            if not lazy:
                lazy["generator"] = torch.Generator().manual_seed(9)
            fixed = torch.randn(4, generator=torch.Generator().manual_seed(42))
            with torch.random.fork_rng([]):
                torch.manual_seed(8)
                forked = noise()
            others = torch.Generator(), kept.set_state(state), lazy["generator"]
            return fixed, forked, functional.dropout(torch.ones(40)), *map(noise, others)

        return list(cluster.train(step, range(BATCHES)))

    compare_repetitions(program)


@pytest.mark.parametrize("way", ["seeds", "forks"])
def test_a_step_may_leave_the_generator_in_one_state(way: str) -> None:
    def step(_: Any) -> Any:
        with torch.random.fork_rng([], enabled=way == "forks"):
            before = noise()
            torch.manual_seed(5)
            return before, noise()

    compare_repetitions(lambda cluster: [*cluster.train(step, range(BATCHES)), [torch.rand(2)]])


def test_the_source_may_seed_and_replace_generators() -> None:
    def program(cluster: Any) -> list[Any]:
        own = [torch.Generator(), torch.Generator()]

        def source() -> Any:
            for number in range(8):
                if number % 2 == 0:
                    torch.manual_seed(number % 3)
                own[0].manual_seed(10 + number % 3)
                own[1] = torch.Generator().manual_seed(20 + number % 5)
                yield number

        return list(cluster.train(lambda _: (noise(), noise(own[0]), noise(own[1])), source()))

    compare_repetitions(program)


@pytest.mark.parametrize("own", [torch, torch.Generator()], ids=["global", "own"])
def test_a_seed_that_changes_is_refused(own: Any) -> None:
    def step(number: int) -> torch.Tensor:
        own.manual_seed(number)
        return noise()

    seed()
    with pytest.raises(TranslationError, match=r"`own.manual_seed\(number\)`.*number that"), Cluster() as cluster:
        list(cluster.train(step, range(20)))


def test_the_body_may_not_seed_a_generator_of_the_step() -> None:
    seed()
    generator = torch.Generator()
    with pytest.raises(TranslationError, match="test_generators.py.*body of the loop seeds"), Cluster() as cluster:
        for _ in cluster.train(lambda _: noise(generator), range(BATCHES)):
            generator.manual_seed(3)
