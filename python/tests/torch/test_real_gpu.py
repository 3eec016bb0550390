"""A script whose tensors are on a real card. The tests with device="cuda" need dlnode to find that card too."""

from collections.abc import Iterator
from typing import Any

import pytest
import torch
from cuda_scripts import SCRIPTS, Script, assert_equal, cnn, images, run
from dlnode.torch import Cluster, TranslationError
from loops import seed, trainer
from torch import nn
from torch.nn import functional
from torch.utils.data import DataLoader

pytestmark = pytest.mark.skipif(not torch.cuda.is_available(), reason="this machine has no card")


def tensors_of(nest: Any, path: str = "") -> Iterator[tuple[str, torch.Tensor]]:
    if isinstance(nest, torch.Tensor):
        yield path, nest
    elif isinstance(nest, (dict, list, tuple)):
        for key, part in nest.items() if isinstance(nest, dict) else enumerate(nest):
            yield from tensors_of(part, f"{path}/{key}")


def step_of(model: nn.Module, optimizer: torch.optim.Optimizer) -> Any:
    def step(batch: Any) -> torch.Tensor:
        optimizer.zero_grad()
        loss = functional.cross_entropy(model(batch[0].cuda()), batch[1].cuda())
        loss.backward()
        optimizer.step()
        return loss

    return step


@pytest.mark.parametrize("device", ["cpu", "cuda"])
@pytest.mark.parametrize("script", SCRIPTS)
def test_tensors_on_the_card_give_the_bits_of_the_cpu_and_stay_there(script: Script, device: str) -> None:
    got = run(script, "cuda", device=device)
    assert_equal(got, run(script, "cpu", device="cpu"))
    assert [path for path, x in tensors_of(got[1]) if x.is_cuda == ("on the CPU" in path)] == []


@pytest.mark.parametrize("settings", [{}, {"fused": True}, {"capturable": True}])
def test_the_eager_loop_can_precede_and_follow_a_call(settings: dict[str, bool]) -> None:
    seed()
    model, loader = cnn().cuda(), DataLoader(images(), batch_size=8)
    addresses = [parameter.data_ptr() for parameter in model.parameters()]
    optimizer = torch.optim.Adam(model.parameters(), 0.01, **settings)
    step = step_of(model, optimizer)
    with Cluster(device="cpu") as cluster:
        for train in cluster.train, map, cluster.train, map:
            assert all(loss.is_cuda and loss.isfinite() for loss in train(step, loader))
    assert {int(state["step"]) for state in optimizer.state.values()} == {4 * len(loader)}
    assert [parameter.data_ptr() for parameter in model.parameters()] == addresses


def test_a_call_needs_no_memory_of_the_card_for_activations_and_gradients() -> None:
    seed()
    model = nn.Sequential(nn.Linear(6, 1024), nn.ReLU(), nn.Linear(1024, 1024), nn.ReLU(), nn.Linear(1024, 3)).cuda()
    batches = [(torch.randn(1024, 6), torch.randint(3, (1024,)))] * 3
    step = step_of(model, torch.optim.SGD(model.parameters(), 0.01))
    torch.cuda.reset_peak_memory_stats()
    before = torch.cuda.memory_allocated()
    with Cluster(device="cpu") as cluster:
        list(cluster.train(step, batches))
    assert torch.cuda.max_memory_allocated() - before < 1 << 20  # a gradient or an activation has 4 MiB


def test_a_refused_step_leaves_the_model_on_the_card() -> None:
    seed()
    own = trainer()
    own.model.cuda()
    before = own.state

    def step(batch: Any) -> None:
        own.step([tensor.cuda() for tensor in batch]).tolist()

    with Cluster(device="cpu") as cluster, pytest.raises(TranslationError, match="tolist"):
        list(cluster.train(step, [(torch.randn(8, 6), torch.randint(3, (8,)))]))
    torch.testing.assert_close(own.state, before, rtol=0, atol=0)


def test_a_model_on_the_card_needs_the_argument_device() -> None:
    own = trainer()
    own.model.cuda()
    with Cluster() as cluster, pytest.raises(TranslationError, match="pass device= to Cluster"):
        list(cluster.train(own.step, [(torch.randn(8, 6).cuda(), torch.randint(3, (8,)).cuda())]))
