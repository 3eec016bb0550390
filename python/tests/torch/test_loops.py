"""What the loop, its source and the code between two calls do to the model is followed or refused."""

import contextlib
import copy
import io
import itertools
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import numpy as np
import pytest
import torch
from dlnode.torch import Cluster, DifferenceWarning, TranslationError
from loops import Trainer, assert_same, batches, compare, seed, trainer
from torch import nn, optim


def test_nodes_stay_up_between_calls(tmp_path: Path) -> None:
    def program(cluster: Any) -> Any:
        own, seen, jobs = trainer(optim.Adam, lr=0.01), [], set()
        scheduler, criterion = optim.lr_scheduler.StepLR(own.optimizer, 1, 0.5), nn.CrossEntropyLoss(torch.rand(3))
        for _ in range(3):
            own.model.train()
            seen += cluster.train(own.step, batches())
            own.model.eval()
            seen += cluster.evaluate(own.count_correct, batches(2, 50))
            seen += cluster.evaluate(lambda batch: criterion(own.model(batch[0]), batch[1]), batches(2))
            scheduler.step()
            jobs |= {path.stat().st_mtime_ns for path in tmp_path.glob("fit-*/job.yaml")}
        assert len(jobs) == isinstance(cluster, Cluster)
        return seen, own.state

    compare(program, dir=tmp_path)
    assert not list(tmp_path.glob("fit-*"))


def test_changes_between_calls() -> None:
    def program(cluster: Any) -> Any:
        own = trainer()
        seen = list(cluster.evaluate(lambda batch: own.model[0](batch[0]), batches(2)))
        seen += cluster.train(own.step, batches())
        own.model[3].weight.data.mul_(0.5)
        seen += cluster.train(own.step, batches())
        own.model[0].requires_grad_(False)
        seen += cluster.train(own.step, batches())
        return [*seen, *map(own.step, batches(1))], own.state

    compare(program)


def test_a_call_ends_with_its_last_result() -> None:
    def program(cluster: Any) -> Any:
        own = trainer()
        results = cluster.train(own.step, batches(3))
        return [next(results) for _ in range(3)], own.state, list(cluster.train(own.step, []))

    compare(program)


@pytest.mark.filterwarnings("ignore:the loop uses the model")
@pytest.mark.parametrize("way", ["break", "raise", "keep"])
def test_a_loop_that_is_left_has_the_state_of_its_last_result(way: str) -> None:
    def program(cluster: Any) -> Any:
        own = trainer()
        scheduler = optim.lr_scheduler.ExponentialLR(own.optimizer, 0.9)

        def results() -> Any:
            return cluster.train(lambda batch: (own.step(batch), scheduler.step()), batches(40))

        if way == "keep":
            kept = results()
            list(itertools.islice(kept, 7))
        with contextlib.suppress(LookupError):
            for index, _ in enumerate(() if way == "keep" else results()):
                if index == 6 and way == "raise":
                    raise LookupError
                if index == 6:
                    break
        return own.state, scheduler.last_epoch, list(cluster.train(own.step, batches(2))), own.state

    compare(program)


def test_an_error_of_the_source_follows_the_results_before_it() -> None:
    def source() -> Any:
        yield from batches(4)
        raise OSError("unreadable")

    def program(cluster: Any) -> Any:
        own, losses = trainer(), []
        with pytest.raises(OSError, match="unreadable"):
            losses.extend(cluster.train(own.step, source()))
        return losses, own.state

    compare(program)


def test_the_body_sees_the_model_of_its_batch() -> None:
    def program(cluster: Any) -> Any:
        own, seen = trainer(), []
        earlier = own.model.state_dict()
        for index, _ in enumerate(cluster.train(own.step, batches(24))):
            if index == 2:
                seen.append(own.model.eval()(batches(1)[0][0]))
                own.model.train()
            elif index == 5:
                seen.append(copy.deepcopy(own.model).state_dict())
            elif index == 9:
                torch.save(own.optimizer.state_dict()["state"], file := io.BytesIO())
                seen.append(torch.load(io.BytesIO(file.getvalue())))
            elif index == 20:
                seen.append(earlier["3.weight"].sum())
        return seen, own.state

    with pytest.warns(DifferenceWarning, match="repeats the steps"):
        compare(program)


@pytest.mark.filterwarnings("ignore:the loop uses the model", "ignore:To copy construct")
def test_the_body_gets_no_outdated_value_by_a_use_that_pytorch_does_not_report() -> None:
    def assigned(weight: torch.Tensor) -> torch.Tensor:
        other = torch.zeros(1)
        other.data = weight
        return other + 1

    def program(cluster: Any) -> Any:
        own, seen = trainer(), []
        weight = own.model[3].weight
        for index, _ in enumerate(cluster.train(own.step, batches(6))):
            for use in (torch.tensor, assigned) if index == 2 and isinstance(cluster, Cluster) else ():
                with pytest.raises(RuntimeError, match=r"write p\.detach\(\)\.clone\(\)"):
                    use(weight)
            if index == 3:
                seen += weight.detach().clone(), torch.tensor(weight)
        return seen, torch.tensor(weight), own.state

    compare(program)


CHANGES = {
    "param_groups": lambda own: own.optimizer.param_groups[0].update(lr=0.5),
    "training": lambda own: own.model.eval(),
    "3.weight": lambda own: own.model[3].weight.data.zero_(),
    "3.bias": lambda own: own.model[3].bias.requires_grad_(False),
    "_forward_hooks": lambda own: own.model.register_forward_hook(lambda *_: None),
    "gradient of": lambda own: own.model[3].weight.grad,
    "gradient of.*3.bias": lambda own: own.model[3].bias.norm() + own.model[3].bias.grad.norm(),
    "0.weight": lambda own: own.model[0].weight.register_hook(torch.neg),
}


@pytest.mark.filterwarnings("ignore:the loop uses the model")
@pytest.mark.parametrize("changed", CHANGES)
def test_a_change_by_the_body_is_refused(changed: str) -> None:
    seed()
    plain = trainer()
    list(map(plain.step, batches(3)))
    CHANGES[changed](plain)
    seed()
    own = trainer()
    with pytest.raises(TranslationError, match=f"test_loops.py:.*{changed}"), Cluster() as cluster:
        for index, _ in enumerate(cluster.train(own.step, batches(20))):
            if index == 2:
                CHANGES[changed](own)
    assert_same(own.state, plain.state)


def test_the_body_may_change_what_the_step_does_not_read() -> None:
    def program(cluster: Any) -> Any:
        own = trainer()
        own.history = []
        for loss in cluster.train(own.step, batches(20)):
            own.history.append(loss.item() + own.model[0].weight.numel())
            own.latest = len(own.history)
        return own.history, own.latest, own.state

    compare(program)


def test_the_source_may_use_only_what_the_nodes_keep_unchanged() -> None:
    seed()
    own, teacher = trainer(), nn.Linear(6, 6).requires_grad_(False)

    def step(batch: Any) -> Any:
        return own.step((teacher(batch[0]), batch[1]))

    with Cluster() as cluster:
        list(cluster.train(step, ((teacher(x), y) for x, y in batches())))
        before = own.state
        with pytest.raises(TranslationError, match="test_loops.py:.*source of the batches uses own.model"):
            list(cluster.train(step, ((x, own.model[0](x).argmax(1) % 3) for x, _ in batches())))
        with pytest.raises(TranslationError, match="source of the batches changes teacher.bias"):
            list(cluster.train(step, ((x + teacher.bias.add_(1), y) for x, y in batches())))
    assert_same(own.state, before, tolerance=0)


def test_evaluate_refuses_a_step_that_changes_something() -> None:
    seed()
    own = trainer()
    before = own.state
    with pytest.raises(TranslationError, match=r"changes self.model.1.*model.eval\(\)"), Cluster() as cluster:
        list(cluster.evaluate(own.count_correct, batches()))
    assert_same(own.state, before, tolerance=0)


def test_a_call_whose_results_are_not_read_is_reported() -> None:
    with pytest.warns(RuntimeWarning, match="compute nothing until"), Cluster() as cluster:
        cluster.train(trainer().step, batches())


def test_machines_pool_whole_batches_as_ddp_does(capsys: Any) -> None:
    """The reference has the rules of the manual: the rate grows to three times its value during 250 updates."""
    seed()
    model, data = nn.Sequential(nn.Linear(6, 8), nn.Tanh(), nn.Linear(8, 3)), batches(8)
    own = Trainer(copy.deepcopy(model), None)
    own.optimizer, optimizer = (optim.SGD(each.parameters(), lr=0.3, momentum=0.9) for each in (own.model, model))
    wanted, done = [], 0
    for first in [0, 3, 6] * 2:
        optimizer.zero_grad()
        losses = [nn.functional.cross_entropy(model(x), y) for x, y in data[first : first + 3]]
        (sum(losses) / 3).backward()
        norm = nn.utils.clip_grad_norm_(model.parameters(), 0.2)
        optimizer.param_groups[0]["lr"] = 0.3 * (1 + 2 * ((done + (len(losses) - 1) / 2) / 3 + 0.5) / 250)
        optimizer.step()
        wanted, done = wanted + [(loss, norm) for loss in losses], done + len(losses)

    def step(batch: Any) -> Any:
        own.optimizer.zero_grad()
        loss = nn.functional.cross_entropy(own.model(batch[0]), batch[1])
        loss.backward()
        norm = nn.utils.clip_grad_norm_(own.model.parameters(), 0.2)
        own.optimizer.step()
        return loss, norm

    with Cluster(machines=3, link="100Gbit") as cluster:
        got = [result for _ in range(2) for result in cluster.train(step, data)]
        counts = list(cluster.evaluate(own.count_correct, data))
    assert_same([got, own.model.state_dict()], [wanted, model.state_dict()])
    assert counts == list(map(own.count_correct, data))
    assert own.optimizer.param_groups[0]["lr"] == 0.3
    assert "each update pools the gradients of 3 batches of 8 samples" in capsys.readouterr().err


@pytest.mark.parametrize(("beta_2", "pooled"), [(0.99, 0.99**3), (0.97, 0.95), (0.9, 0.9)])
@pytest.mark.parametrize("is_cycled", [False, True], ids=["constant", "cycled"])
def test_with_machines_adam_forgets_as_much_for_each_sample(beta_2: float, pooled: float, is_cycled: bool) -> None:
    seed()
    model, data = nn.Linear(6, 3), batches(3)
    optimizer = optim.AdamW(model.parameters(), betas=(0.8, beta_2))
    scheduler = optim.lr_scheduler.OneCycleLR(optimizer, 0.1, total_steps=20) if is_cycled else None
    loss = sum(nn.functional.cross_entropy(model(x), y) for x, y in data) / 3
    [gradient] = torch.autograd.grad(loss, model.weight)

    def step(batch: Any) -> None:
        optimizer.zero_grad()
        (nn.functional.cross_entropy(model(batch[0]), batch[1]) * batch[2]).backward()
        optimizer.step()
        if scheduler:
            scheduler.step()

    with Cluster(machines=3, link="100Gbit") as cluster:
        list(cluster.train(step, [(*batch, weight) for weight in (1.0, 0.0) for batch in data]))
    corrected = optimizer.state[model.weight]["exp_avg_sq"] / (1 - beta_2**2)  # the second update has no gradient
    torch.testing.assert_close(corrected, gradient**2 * pooled / (1 + pooled), rtol=1e-3, atol=1e-8)
    assert optimizer.param_groups[0]["betas"][1] == beta_2


def test_machines_refuse_accumulation() -> None:
    seed()
    own = trainer()

    def step(batch: Any) -> None:
        nn.functional.cross_entropy(own.model(batch[0]), batch[1]).backward()
        if batch[2]:
            own.optimizer.step()
            own.optimizer.zero_grad()

    with pytest.raises(TranslationError, match="Remove the accumulation"), Cluster(machines=2) as cluster:
        list(cluster.train(step, [(*batch, index % 2 == 1) for index, batch in enumerate(batches())]))


class Settings(torch.utils.data.Dataset):
    """A dataset with a number that a step reads."""

    def __init__(self) -> None:
        self.scale = 1.0

    def factor(self, parts: Any) -> Any:
        return self.scale * parts.function(1) * parts.array[0] * parts.tensor * (1 in parts.members)


HIDDEN_CHANGES = {
    "scale": lambda settings, parts: setattr(settings, "scale", 2.0),
    "function": lambda settings, parts: setattr(parts, "function", lambda x: 2 * x),
    "array": lambda settings, parts: parts.array.fill(2),
    "tensor": lambda settings, parts: parts.alias.fill(2),
    "members": lambda settings, parts: parts.members.symmetric_difference_update({1, 2}),
}


@pytest.mark.parametrize("changed", HIDDEN_CHANGES)
def test_a_change_beside_the_model_is_refused(changed: str) -> None:
    seed()
    own, settings, tensor = trainer(), Settings(), torch.ones(1)
    parts = SimpleNamespace(function=lambda x: x, array=np.ones(9000), tensor=tensor, alias=tensor.numpy(), members={1})

    def step(batch: Any) -> Any:
        return own.step((batch[0] * settings.factor(parts), batch[1]))

    with pytest.raises(TranslationError, match=changed), Cluster() as cluster:
        for index, _ in enumerate(cluster.train(step, batches(6))):
            if index == 2:
                HIDDEN_CHANGES[changed](settings, parts)


@dataclass(slots=True)
class Counter:
    count: int = 0


def test_counters_in_slots_and_in_attributes_of_functions() -> None:
    def program(cluster: Any) -> Any:
        own, counter = trainer(), Counter()

        def step(batch: Any) -> Any:
            counter.count += 1
            step.count += 2
            return own.step((batch[0] * (1 + (counter.count % 7 == 0) + (step.count > 18)), batch[1]))

        step.count = 0
        return list(cluster.train(step, batches(12))), own.state, counter.count, step.count

    compare(program)


def test_a_gradient_stays_for_an_optimizer_that_steps_between_calls() -> None:
    def program(cluster: Any) -> Any:
        own = trainer()

        def step(batch: Any) -> None:
            own.optimizer.zero_grad()
            nn.functional.cross_entropy(own.model(batch[0]), batch[1]).backward()

        for batch in batches(3):
            list(cluster.train(step, [batch]))
            own.optimizer.step()
        return own.state

    compare(program)


@pytest.mark.filterwarnings("ignore:the loop uses the model", "ignore:the loop was left early")
def test_an_alias_that_the_body_makes_and_a_scheduler_that_the_source_steps() -> None:
    def program(cluster: Any) -> Any:
        own = trainer()
        scheduler = optim.lr_scheduler.ExponentialLR(own.optimizer, 0.9)

        def source() -> Any:
            for batch in batches(30):
                yield batch
                scheduler.step()

        for index, _ in enumerate(cluster.train(own.step, source())):
            if index == 0:
                weights = own.model.state_dict()
            if index == 6:
                seen = weights["3.bias"].clone()
            if index == 8:
                break
        return seen, own.state, scheduler.last_epoch

    compare(program)


def test_evaluate_refuses_to_write_a_buffer() -> None:
    layer = nn.BatchNorm1d(6).eval()
    with pytest.raises(TranslationError, match="changes layer.running_var"), Cluster() as cluster:
        next(cluster.evaluate(lambda batch: layer.running_var.copy_(batch[0][0]).sum(), batches()))
