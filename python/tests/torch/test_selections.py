"""`x[mask]`, lists of numbers, and the other parts of a step that PyTorch computes without the dispatcher."""

import itertools
import math
from collections.abc import Callable
from typing import Any

import pytest
import torch
from dlnode.torch import Cluster, ProgramError, TranslationError
from loops import compare, seed
from torch import Tensor, nn
from torch.nn import functional

ROWS, CLASSES = 12, 3


def masked_batches(count: int = 5) -> list[tuple[Tensor, Tensor]]:
    """A label of -1 marks a row that does not count. Each batch has at least three others."""
    labels = torch.randint(-1, CLASSES, (count, ROWS))
    labels[:, :CLASSES] = torch.arange(CLASSES)
    return list(zip(torch.randn(count, ROWS, CLASSES), labels))


def copies(x: Tensor, labels: Tensor, mask: Tensor) -> Any:
    ids, y = labels.clone(), x.clone()
    old_ids, old_rows, elements = ids[mask], y[mask.clone()], y.detach().masked_select(y > 0)
    ids[mask] = 0
    y.mul_(3)
    mask.fill_(False)
    return functional.cross_entropy(old_rows, old_ids), elements.sum()


def reductions(x: Tensor, labels: Tensor, mask: Tensor) -> Any:
    y = x[mask]
    spreads = y.var(), y.std(0), y.var(dim=0, unbiased=False), y.norm(), y.norm(dim=0), y.median(), y.tanh().prod()
    extremes = y.max(), y.amin(0), y.logsumexp(0), labels[mask].min(), y.max(1).values.mean(), (y > -1).all(0)
    return *spreads, *extremes, y.sum(0, keepdim=True), y.mean(0), torch.mean(y, dim=(0, 1)), y.sum() / y.numel()


def rows(x: Tensor, labels: Tensor, mask: Tensor) -> Any:
    y, classes = x[mask], labels[mask]
    return (
        functional.linear(functional.layer_norm(y, [CLASSES]), x[:2], x[0, :2]).relu().sum(),
        (functional.gelu(y @ x[:CLASSES]) * functional.one_hot(classes, CLASSES).to(y.dtype)).mean(),
        y.log_softmax(-1).gather(1, classes.unsqueeze(1)).squeeze(1).mean(),
        (functional.embedding(classes, x) - x[classes] * torch.where(y > 0, y, 0.5)).square().sum(),
        torch.maximum(y[:, 0], x[mask, 1]).sum() + torch.stack([y[..., 2], classes.float()], 1).prod(1).sum(),
        functional.cosine_similarity(y, torch.cat([y[:, 1:], y[:, :1]], 1)).mean(),
        torch.cat([y, x[~mask] * 2, x[:1]]).square().mean(),
        functional.binary_cross_entropy_with_logits(y, (y > 0).float(), pos_weight=torch.arange(1.0, 4)),
        functional.cross_entropy(y, y.detach().softmax(1)) + y[classes > 0].mean(),
        functional.cross_entropy(y, classes.to(torch.uint8)),
    )


def shapes(x: Tensor, labels: Tensor, mask: Tensor) -> Any:
    y, first = x[mask], labels.argsort(stable=True).argsort() < 4
    return (
        functional.cross_entropy(x.masked_select(mask[:, None]).view(-1, CLASSES), labels[mask].view(-1)),
        (y.flatten() * x.flip(0)[mask.flip(0)].reshape(-1)).sum(),
        y.view(y.size(0), -1, 1).exp().sum() / y.shape[0],
        x[first].reshape(2, -1, CLASSES),
    )


def writes(x: Tensor, labels: Tensor, mask: Tensor) -> Any:
    first, second, third, y = x.clone(), x.clone(), x.clone(), x[mask]
    first[mask] = first[mask].sin()
    first[mask, 1] += 2
    second[mask.flip(0)] = y * 2
    third[labels.argsort(stable=True).argsort() < 2] = x[-2:] * 3
    same = y
    y += 1
    y.clamp_(max=1.5)
    return first, second, third, same.sum()


def counts(x: Tensor, labels: Tensor, mask: Tensor) -> Any:
    pairs = labels[mask].to(torch.int64) * CLASSES + x.argmax(1)[mask]
    return x.sum(), pairs.bincount(minlength=9), torch.bincount(labels[mask], x.detach()[:, 0][mask], minlength=4)


def texts(x: Tensor, labels: Tensor, mask: Tensor) -> Any:
    scores = torch.cat([x, x * 2, -x]).view(-1, 3, CLASSES).log_softmax(2)
    is_label, durations = labels.view(3, 4) > 0, torch.tensor([12, 11, 12])
    joined = labels.view(3, 4).masked_select(is_label), labels[labels > 0]
    return [functional.ctc_loss(scores, each, durations, is_label.sum(1), reduction="sum") for each in joined]


def test_selections_give_the_values_and_gradients_of_pytorch() -> None:
    uses = copies, reductions, rows, shapes, writes, counts, texts

    def program(cluster: Any) -> Any:
        offset = torch.zeros(ROWS, CLASSES, requires_grad=True)

        def with_gradient(use: Callable[..., Any], x: Tensor, labels: Tensor) -> Any:
            results = use(x + offset, labels, labels >= 0)
            total = sum((y * y).sum() * weight for weight, y in enumerate(results, 1) if y.requires_grad)
            return [y.detach() for y in results], torch.autograd.grad(total, offset)[0]

        return list(cluster.train(lambda batch: [with_gradient(use, *batch) for use in uses], masked_batches()))

    compare(program, tolerance=2e-4)


@pytest.mark.parametrize(
    ("use", "cause"),
    [
        (lambda y: len(y), "Use mask.sum"),
        (lambda y: y.cumsum(0), "depends on the data"),
        (lambda y: y[0], "depends on the data"),
        (lambda y: y.max(0), "depends on the data"),
        (lambda y: functional.dropout(y).sum(), "depends on the data"),
        (lambda y: y[:, 0].add_(1), "depends on the data"),
        (lambda y: y.argmax(1).bincount(), "minlength"),
    ],
)
def test_any_other_use_is_refused(use: Callable[[Any], Any], cause: str) -> None:
    seed()
    with pytest.raises(TranslationError, match=rf"test_selections.py.*`\)?: .*{cause}"), Cluster() as cluster:
        next(cluster.evaluate(lambda batch: use(batch[0][batch[1] >= 0]), masked_batches()))


def test_a_selection_in_a_fixed_shape_must_keep_its_length() -> None:
    batches = [torch.tensor([1.0, 0, 2, last]) for last in (0, 0, 0, 3)]
    with pytest.raises(ProgramError, match="another length"), Cluster() as cluster:
        list(cluster.evaluate(lambda x: x[x > 0].view(1, -1), batches))


def test_numbers_in_lists_and_beside_tensors_keep_their_meaning() -> None:
    """They change only after the batches that are traced."""
    table = torch.arange(12.0).view(3, 4)

    def step(batch: Any) -> Any:
        (i, j), rate, x = batch
        y, ids = x * table, torch.tensor([[0], [2], [1]])
        y[[i, 0], [j, j]] = -1
        y[y > 7] = rate
        indexed = table[[i, j]], table[range(2), [i, j]], table[[[i, 0], [1, j]]], table[..., [j]]
        made = x.new([i, rate]), torch.asarray([[i], [j]]), torch.tensor([rate], dtype=torch.float64), torch.Tensor([i])
        limited = x.clamp(0.5, j), ids.clamp(0.5, j), ids.clamp(0, rate), x.clamp(min=rate, max=1)
        return y, *indexed, *made, *limited, x.scatter(1, ids, rate), x.max(i % 2).values, x.lerp(table, j)

    def program(cluster: Any) -> Any:
        numbers = [((2, 1), 0.1)] * 4 + [((1, 0), 0.7), ((2, 2), 0.3)]
        return list(cluster.evaluate(step, [(*each, torch.randn(3, 4)) for each in numbers]))

    with pytest.warns(UserWarning, match="non-tuple sequence"):
        compare(program)


def test_cond_takes_the_branch_of_each_batch() -> None:
    """The other branch would give a gradient that is not finite."""

    def program(cluster: Any) -> Any:
        weight = torch.ones(2, requires_grad=True)

        def step(x: Tensor) -> Any:
            y = torch.cond(x.sum() > 0, lambda x: x.sqrt(), lambda x: x * 3, (x * weight,))
            return y.detach(), torch.autograd.grad(y.sum(), weight)[0]

        return list(cluster.train(step, [torch.full([2], x) for x in (4.0, 9.0, 1.0, -1.0, 16.0)]))

    compare(program)


@pytest.mark.parametrize("checks_mask", [True, False])
def test_an_encoder_leaves_out_its_padding_where_pytorch_does(checks_mask: bool) -> None:
    def program(cluster: Any) -> Any:
        layer = nn.TransformerEncoderLayer(4, 2, 8, dropout=0, batch_first=True)
        encoder = nn.TransformerEncoder(layer, 2, nn.LayerNorm(4), mask_check=checks_mask).eval()
        nn.init.normal_(encoder.norm.bias)
        at_end = [torch.arange(5) >= torch.tensor(lengths)[:, None] for lengths in ([5, 2, 3], [1, 4, 5], [5, 5, 2])]
        batches = [(torch.randn(3, 5, 4), padding) for padding in (*at_end, at_end[0].flip(1))]

        def step(batch: Any) -> Any:
            with_gradient = encoder(batch[0], src_key_padding_mask=batch[1])
            with torch.no_grad():
                return encoder(batch[0], src_key_padding_mask=batch[1]), with_gradient.detach()

        return list(cluster.evaluate(step, batches))

    compare(program)


def test_a_step_trains_with_a_complex_buffer_and_a_spectrogram() -> None:
    def program(cluster: Any) -> Any:
        layer, window = nn.Linear(4, 32), torch.hann_window(8)
        layer.register_buffer("turns", torch.polar(torch.ones(16), torch.linspace(0, math.pi, 16)))
        optimizer = torch.optim.SGD(layer.parameters(), 0.1)

        def step(x: Tensor) -> Tensor:
            layer.turns = layer.turns.to(x.device)
            waves = torch.view_as_real(torch.view_as_complex(layer(x).view(-1, 16, 2)) * layer.turns).flatten(1)
            spectra = torch.stft(waves, 8, window=window, return_complex=True)
            loss = (spectra.abs() - 1).square().mean() + torch.istft(spectra * 0.5j, 8, window=window).square().mean()
            optimizer.zero_grad()
            loss.backward()
            optimizer.step()
            return loss

        losses = list(cluster.train(step, torch.randn(4, 6, 4)))
        layer.turns.mul_(2j)
        return losses, list(cluster.train(step, torch.randn(4, 6, 4))), layer.weight

    compare(program, microbatch=2)


@pytest.mark.parametrize("place", ["batch", "parameter", "state", "result"])
def test_a_complex_tensor_may_not_outlast_a_step(place: str) -> None:
    kept = torch.ones(2, dtype=torch.complex64, requires_grad=place == "parameter")

    def step(x: Tensor) -> Tensor:
        y = kept.mul_(x) if place == "state" else kept * x
        return y if place == "result" else y.abs()

    with pytest.raises(TranslationError, match="test_selections.py.*view_as_real"), Cluster() as cluster:
        next(cluster.train(step, itertools.repeat(kept.clone() if place == "batch" else torch.ones(2), 3)))
