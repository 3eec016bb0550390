"""Scripts as they are written for a card. Each takes the device of its tensors, and returns what it has computed."""

import io
from collections.abc import Callable
from typing import Any

import torch
from dlnode.torch import Cluster
from loops import SEED, seed
from torch import nn
from torch.nn import functional
from torch.utils.checkpoint import checkpoint
from torch.utils.data import DataLoader, TensorDataset


def images(count: int = 20) -> TensorDataset:
    x = torch.randn(count, 1, 6, 6, generator=torch.Generator().manual_seed(SEED))
    return TensorDataset(x, (x.mean((1, 2, 3)) > 0).long())


def cnn() -> nn.Sequential:
    return nn.Sequential(
        nn.Conv2d(1, 4, 3, bias=False), nn.BatchNorm2d(4), nn.ReLU(), nn.MaxPool2d(2),
        nn.Flatten(), nn.Dropout(0.25), nn.Linear(16, 2),
    )


def classifier(cluster: Cluster, device: str) -> dict[str, Any]:
    """The usual script: mixed precision, pinned batches of two shapes, a fused optimizer, and an evaluation."""
    is_cuda = device == "cuda"
    model = cnn().to(device)
    optimizer = torch.optim.AdamW(model.parameters(), 0.01, fused=is_cuda, capturable=is_cuda)
    scaler = torch.amp.GradScaler("cuda", enabled=is_cuda)
    loader = DataLoader(images(), batch_size=8, pin_memory=is_cuda)

    def step(batch: Any) -> torch.Tensor:
        x, y = (tensor.to(device, non_blocking=True) for tensor in batch)
        optimizer.zero_grad()
        with torch.autocast("cuda", dtype=torch.bfloat16, enabled=is_cuda):
            loss = functional.cross_entropy(model(x), y, torch.tensor([1.0, 2.0], device=device))
        scaler.scale(loss).backward()
        scaler.unscale_(optimizer)
        nn.utils.clip_grad_norm_(model.parameters(), 1)
        scaler.step(optimizer)
        scaler.update()
        if is_cuda:
            torch.cuda.synchronize()
        return loss

    @torch.no_grad()
    def predict(batch: Any) -> Any:
        logits = model(batch[0].cuda() if is_cuda else batch[0])
        return {"logits": logits, "classes on the CPU": logits.cpu().argmax(1), "labels on the CPU": batch[1]}

    results: dict[str, Any] = {"losses": [], "predictions": []}
    for _ in range(2):
        model.train()
        results["losses"] += cluster.train(step, loader)
        model.eval()
        results["predictions"] += cluster.evaluate(predict, loader)
    return results | {"model": model.state_dict(), "optimizer": optimizer.state_dict()["state"]}


def accumulation(cluster: Cluster, device: str) -> dict[str, Any]:
    """The batches are on the card already. Gradients outlast steps, and the loop uses the model."""
    recurrent, head = nn.LSTM(6, 3, batch_first=True).to(device), nn.Linear(3, 2).to(device)
    parameters = [*recurrent.parameters(), *head.parameters()]
    optimizer = torch.optim.Adam(parameters, 0.01)
    batches = [(x[:, 0].to(device), y.to(device)) for x, y in DataLoader(images(), batch_size=4)]
    alias, noise = head.weight.detach(), torch.Generator(device).manual_seed(SEED)

    def logits(x: torch.Tensor) -> torch.Tensor:
        return head(x.tanh() * torch.arange(1, 4, device=device))

    def step(item: Any) -> torch.Tensor:
        number, (x, y) = item
        x = x + 0.1 * torch.randn(x.shape, device=device, generator=noise)
        loss = functional.cross_entropy(checkpoint(logits, recurrent(x)[0][:, -1], use_reentrant=False), y)
        loss.backward()
        if number % 2:
            optimizer.step()
            optimizer.zero_grad(set_to_none=False)
        return loss

    total, seen = torch.zeros(1, device=device), []
    for loss in cluster.train(step, enumerate(batches)):
        total += loss
        seen.append(alias.clone())
    state = optimizer.state_dict()["state"]
    counters = [own["step"] for own in state.values()]
    moments = [own["exp_avg"] for own in state.values()]
    gradients = [parameter.grad for parameter in parameters]
    return {"total": total, "seen": seen, "alias": alias, "rest": [moments, gradients], "steps on the CPU": counters}


def reloading(cluster: Cluster, device: str) -> dict[str, Any]:
    """It loads a checkpoint onto the card, and leaves its loop early."""
    file = io.BytesIO()
    torch.save(cnn().state_dict(), file)
    file.seek(0)
    model = cnn()
    model.load_state_dict(torch.load(file, map_location=device), assign=True)
    optimizer = torch.optim.SGD(model.parameters(), 0.1, momentum=0.9)

    def step(batch: Any) -> float:
        optimizer.zero_grad()
        loss = functional.cross_entropy(model(batch[0].to(device)), batch[1].to(device))
        loss.backward()
        optimizer.step()
        return loss.item()

    loader = DataLoader(images(), batch_size=4)
    for number, _ in enumerate(cluster.train(step, loader)):
        if number == 1:
            break
    losses = list(cluster.train(step, loader))
    return {"losses": losses, "model": model.state_dict(), "optimizer": optimizer.state_dict()["state"]}


Script = Callable[[Cluster, str], dict[str, Any]]
SCRIPTS = classifier, accumulation, reloading


def run(script: Script, tensors_on: str, **options: Any) -> tuple[str, dict[str, Any]]:
    """Return the hash and the results of a script."""
    seed()
    with Cluster(**options) as cluster:
        results = script(cluster, tensors_on)
    assert len(cluster.model_sha256) == 64
    return cluster.model_sha256, results


def assert_equal(got: Any, wanted: Any) -> None:
    """Compare two results of `run` bit for bit, wherever their tensors are."""
    torch.testing.assert_close(got[1], wanted[1], rtol=0, atol=0, check_device=False)
    assert got[0] == wanted[0]
