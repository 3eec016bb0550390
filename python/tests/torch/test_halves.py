"""Tensors of bfloat16 and float16 keep their types. Arithmetic is in float32, and each write rounds."""

import gc
import math
from pathlib import Path
from typing import Any

import pytest
import torch
from dlnode._patching import without_collections
from dlnode.torch import Cluster
from dlnode.torch._trace import _halves
from loops import Eager, assert_same, batches, seed
from safetensors import safe_open
from test_frozen import Adapted, texts
from torch import nn

pytestmark = pytest.mark.filterwarnings("ignore::dlnode.torch.DifferenceWarning")

HALVES = [torch.bfloat16, torch.float16]


@pytest.mark.parametrize("dtype", HALVES)
def test_a_write_rounds_as_pytorch_does(dtype: torch.dtype) -> None:
    """The numbers are all those of the type, and the halfway points between them with their neighbors."""
    exact = torch.arange(-(2**15), 2**15).to(torch.int16).view(dtype).float()
    ties = (exact[:-1].double() / 2 + exact[1:].double() / 2).float()
    limits = torch.tensor([65519.996, 65520, 1e30, 3.4e38, 1e-45, -1e-45])
    numbers = torch.cat([exact, ties, ties.nextafter(ties * 2), ties.nextafter(ties * 0), limits])
    stored = torch.zeros(len(numbers), dtype=dtype)

    def step(batch: torch.Tensor) -> None:
        stored.copy_(batch[0])

    with Cluster() as cluster:
        list(cluster.train(step, [torch.ones(1, len(numbers)), numbers[None]]))
    wanted = numbers.to(dtype)
    assert torch.equal(stored.isnan(), wanted.isnan())
    assert torch.equal(*(x.nan_to_num(0, math.inf, -math.inf).view(torch.int16) for x in (stored, wanted)))


def test_a_frozen_base_gives_the_bits_of_its_values_in_float32(tmp_path: Path) -> None:
    def program(cluster: Any, dtype: torch.dtype) -> Any:
        seed()
        model = Adapted()
        model.base.bfloat16().to(dtype)
        losses = [*cluster.train(model.step, texts()), *cluster.evaluate(model, texts(1))]
        assert model.base.weight.dtype == dtype
        return losses, model.adapter.state_dict()

    with Cluster() as cluster:
        wanted = program(cluster, torch.float32)
    with Cluster(dir=tmp_path) as cluster:
        assert_same(program(cluster, torch.bfloat16), wanted, tolerance=0)
        with safe_open(next(tmp_path.glob("fit-*/start.safetensors")), "pt") as file:
            assert [file.get_slice(name).get_dtype() for name in file.keys()].count("BF16") == 1
    assert_same(program(Eager(), torch.float32), wanted)


def test_a_trace_frees_the_copy_of_a_weight_after_its_operation() -> None:
    """The copies of a large base in float32 would need four times its memory."""
    weight = torch.ones(7, 11, dtype=torch.bfloat16)
    with without_collections():
        with _halves.as_storage():
            assert (torch.ones(2, 7) @ weight).dtype == torch.float32
        alive = [x.dtype for x in gc.get_objects() if type(x) is torch.Tensor and x.shape == weight.shape]
    assert alive == [torch.bfloat16]


@pytest.mark.parametrize("dtype", HALVES)
def test_trained_weights_keep_their_type(dtype: torch.dtype, tmp_path: Path) -> None:
    seed()
    model = nn.Sequential(nn.Linear(6, 8, bias=False), nn.BatchNorm1d(8), nn.Linear(8, 3)).to(dtype)
    optimizer = torch.optim.SGD(model.parameters(), 0.1, momentum=0.9)

    # PyTorch itself computes the reference in float32, and rounds each write.
    wide = nn.Sequential(nn.Linear(6, 8, bias=False), nn.BatchNorm1d(8), nn.Linear(8, 3))
    wide.load_state_dict(model.state_dict())
    momenta = [torch.zeros_like(weight) for weight in wide.parameters()]
    for x, labels in batches(3) * 2:
        wide.zero_grad()
        nn.functional.cross_entropy(wide(x), labels).backward()
        with torch.no_grad():
            for weight, momentum in zip(wide.parameters(), momenta):
                momentum.copy_(((momentum * 0.9).to(dtype).float() + weight.grad.to(dtype).float()).to(dtype))
                weight.copy_((weight - 0.1 * momentum).to(dtype))
            for statistic in wide[1].running_mean, wide[1].running_var:
                statistic.copy_(statistic.to(dtype))

    def step(batch: Any) -> None:
        optimizer.zero_grad()
        nn.functional.cross_entropy(model(batch[0].to(dtype)), batch[1]).backward()
        optimizer.step()

    with Cluster(dir=tmp_path) as cluster:
        list(cluster.train(step, batches(3)))
        runs = list(tmp_path.glob("fit-*"))
        list(cluster.train(step, batches(3)))
        assert list(tmp_path.glob("fit-*")) == runs
    wanted = wide.to(dtype).state_dict()
    torch.testing.assert_close(model.state_dict(), wanted, rtol=2 * torch.finfo(dtype).eps, atol=1e-4)
    assert {state["momentum_buffer"].dtype for state in optimizer.state.values()} == {dtype}


@pytest.mark.parametrize("dtype", [*HALVES, torch.bool, torch.int64, torch.float64])
def test_a_variable_takes_only_its_own_bytes(dtype: torch.dtype, tmp_path: Path) -> None:
    """The step has no weight of float32, and an odd number of elements."""
    first = torch.arange(10001).remainder(3).to(dtype)
    stored = first.clone()

    def step(_: torch.Tensor) -> None:
        stored.copy_(stored.roll(1))

    with Cluster(dir=tmp_path) as cluster:
        list(cluster.train(step, torch.zeros(2, 1)))
        with safe_open(next(tmp_path.glob("fit-*/start.safetensors")), "pt") as file:
            assert sum(file.get_tensor(name).nbytes for name in file.keys()) == -(-first.nbytes // 4) * 4
    assert stored.dtype == dtype and torch.equal(stored, first.roll(2))


def test_adamw_on_bfloat16_follows_pytorch() -> None:
    """The gradient is exact in bfloat16. PyTorch also rounds within the update, so a few last bits may differ."""

    def program(cluster: Any) -> Any:
        seed()
        weight = nn.Parameter(torch.randn(4, 50).bfloat16() / 8)
        optimizer, first = torch.optim.AdamW([weight], 0.05, weight_decay=0.5), weight.detach().clone()

        def step(x: torch.Tensor) -> None:
            optimizer.zero_grad()
            (weight * x).sum().backward()
            optimizer.step()

        list(cluster.train(step, torch.randn(6, 4, 50).bfloat16().float()))
        return {"change": weight.detach() - first, **optimizer.state[weight]}

    with Cluster() as cluster:
        got = program(cluster)
    for name, wanted in program(Eager()).items():
        assert got[name].dtype == wanted.dtype == (torch.float32 if name == "step" else torch.bfloat16)
        assert (got[name] - wanted).float().norm() <= torch.finfo(torch.bfloat16).eps * wanted.float().norm(), name
