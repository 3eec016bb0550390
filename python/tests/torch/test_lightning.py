"""Lightning's Trainer gives the same results with dlnode's strategy as with its own."""

import copy
import datetime
import functools
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import lightning
import pytest
import torch
import torchmetrics
from dlnode.lightning import Cluster, Strategy, TranslationError
from lightning.pytorch import callbacks
from lightning_programs import QUIET, Classifier, Plain, Rows, classify, fit, loader, play
from loops import assert_same, seed
from torch.nn import functional
from torchmetrics.functional import accuracy

pytestmark = pytest.mark.filterwarnings("error::dlnode.torch.DifferenceWarning")  # as when Python repeats steps


@pytest.fixture
def compare(tmp_path: Path, capsys: Any) -> Callable[..., Any]:
    def run(program: Callable[..., Any], strategy: Strategy | None = None) -> Any:
        strategy = strategy or Strategy()
        wanted, got = program(tmp_path / "own"), program(tmp_path / "dlnode", strategy=strategy)
        assert_same(got, wanted)
        assert strategy.cluster.model_sha256
        assert "on this machine" not in capsys.readouterr().err
        return got

    return run


def test_a_classifier_stops_early_and_keeps_its_best_model(compare: Any) -> None:
    files = compare(classify)["files"]
    assert files["final.ckpt"]["global_step"] == 8  # within the second epoch
    assert files.keys() == {"best-step=2.ckpt", "last.ckpt", "final.ckpt"}


def test_a_gan_with_manual_optimization(compare: Any) -> None:
    files = compare(play)["files"]
    assert [files[name]["global_step"] for name in sorted(files)] == [8, 20]


class Averaged(Plain):
    """Its hooks have an average of the weights, a warm-up, and a change of each batch."""

    def __init__(self) -> None:
        super().__init__()
        self.average = copy.deepcopy(self.network).requires_grad_(False)
        self.ignored: list[str] = []  # a setting, although it is empty

    def on_after_batch_transfer(self, batch: Any, dataloader_idx: int) -> Any:
        return batch[0] + self.global_step / 10, batch[1]

    def on_train_batch_start(self, batch: Any, batch_idx: int) -> None:
        self.optimizers().param_groups[0]["lr"] = 0.1 * (self.global_step + 1) / self.trainer.estimated_stepping_batches

    def on_before_optimizer_step(self, optimizer: Any) -> None:
        norms = lightning.pytorch.utilities.grad_norm(self.network, 2)
        self.log_dict({name: norm for name, norm in norms.items() if name not in self.ignored})

    @torch.no_grad()
    def on_train_batch_end(self, outputs: Any, batch: Any, batch_idx: int) -> None:
        for average, weight in zip(self.average.parameters(), self.network.parameters()):
            average.lerp_(weight, 1 / self.global_step)
        if isinstance(self.logger, Rows):
            self.logger.log_metrics({"by hand": outputs["loss"]}, self.global_step)


def test_the_hooks_of_a_module_come_after_the_checkpoint_of_their_batch(compare: Any) -> None:
    def program(directory: Path, **options: Any) -> Any:
        saving = callbacks.ModelCheckpoint(directory, every_n_train_steps=4, save_top_k=-1)
        return fit(Averaged, directory, callbacks=[saving], **options)

    assert len(compare(program)["files"]) == 2


@pytest.mark.long
def test_either_strategy_resumes_from_a_checkpoint_of_the_other(tmp_path: Path) -> None:
    def program(name: str, source: str | None = None, **options: Any) -> Any:
        saving = callbacks.ModelCheckpoint(tmp_path / name, "{step}", every_n_train_steps=4, save_top_k=-1)
        data, path = (loader(48), loader(20)), source and tmp_path / source / "step=4.ckpt"
        return fit(Classifier, tmp_path / name, *data, callbacks=[saving], max_epochs=2, ckpt_path=path, **options)

    program("own"), program("dlnode", strategy=Strategy())
    wanted = program("own from own", "own")
    assert_same(program("own from dlnode", "dlnode"), wanted)
    assert_same(program("dlnode from own", "own", strategy=Strategy()), wanted)


class WarmUp(lightning.Callback):
    def on_train_batch_start(self, trainer: Any, *_: Any) -> None:
        trainer.optimizers[0].param_groups[0]["lr"] = 0.02 * min(4, trainer.global_step + 1)


class Norms(lightning.Callback):
    def on_after_backward(self, trainer: Any, module: Any) -> None:
        self.log("norm", module.network[0].weight.grad.norm())


@pytest.mark.long
def test_callbacks_that_use_the_weights_are_traced(compare: Any) -> None:
    warm_up = WarmUp()

    def program(directory: Path, **options: Any) -> Any:
        averaging = [callbacks.EMAWeightAveraging(decay=0.5)] if hasattr(callbacks, "EMAWeightAveraging") else []
        schedule = callbacks.GradientAccumulationScheduler({1: 4})
        return fit(Plain, directory, callbacks=[warm_up, Norms(), schedule, *averaging], max_epochs=2, **options)

    compare(program, Strategy(traced=[warm_up]))


class Stop(lightning.Callback):
    def on_train_batch_end(self, trainer: Any, *_: Any) -> None:
        trainer.should_stop = trainer.global_step == 3


class Stream(torch.utils.data.IterableDataset):
    def __iter__(self) -> Any:
        return iter(loader(56))


@pytest.mark.long
def test_a_callback_stops_within_a_call(tmp_path: Path) -> None:
    def program(name: str, **options: Any) -> Any:
        return fit(Classifier, tmp_path / name, loader(48), loader(20), callbacks=[Stop()], **options)

    assert_same(got := program("dlnode", strategy=Strategy()), program("own"))
    assert got["files"]["final.ckpt"]["global_step"] == 3


class OnPlateaus(Classifier):
    def configure_optimizers(self) -> Any:
        optimizer = torch.optim.SGD(self.parameters(), 0.1)
        scheduler = torch.optim.lr_scheduler.ReduceLROnPlateau(optimizer, patience=0)
        return [optimizer], [{"scheduler": scheduler, "monitor": "val_loss"}]


@pytest.mark.long
def test_a_stream_without_a_length_and_a_scheduler_that_follows_a_metric(compare: Any) -> None:
    def program(directory: Path, **options: Any) -> Any:
        data = torch.utils.data.DataLoader(Stream(), batch_size=None), loader(20, shift=1)
        return fit(OnPlateaus, directory, *data, max_epochs=3, accumulate_grad_batches=3, **options)

    assert compare(program)["files"]["final.ckpt"]["rates"] < [0.1]


class Tested(Plain):
    __test__ = False

    def __init__(self) -> None:
        super().__init__()
        self.outputs: list[torch.Tensor] = []

    def on_test_epoch_start(self) -> None:
        self.outputs = []

    def on_test_epoch_end(self) -> None:
        self.log("outputs", float(len(self.outputs)))

    def test_step(self, batch: Any, batch_idx: int, dataloader_idx: int) -> None:
        self.outputs.append(logits := self.network(batch[0]))
        self.log("accuracy", accuracy(logits, batch[1], "multiclass", num_classes=3))
        self.log("loss", functional.cross_entropy(logits, batch[1]) + dataloader_idx)


class Listing(Tested):
    def test_step(self, batch: Any, batch_idx: int, dataloader_idx: int) -> None:
        super().test_step(batch, batch_idx, dataloader_idx)
        if batch_idx == 19:  # after the batches that are traced in advance
            self.log("classes", float(len(self.network(batch[0]).argmax(1).unique())))


@pytest.mark.parametrize("kind", [Tested, Listing])
def test_a_test_runs_on_the_nodes_if_they_can_compute_it(kind: Any, capsys: Any) -> None:
    seed()
    module, data = kind(), [loader(16), loader(168)]
    trainers = (lightning.Trainer(logger=False, strategy=each, **QUIET) for each in ("auto", Strategy()))
    wanted, got = (trainer.test(module, data, verbose=False) for trainer in trainers)
    assert_same(got, wanted)
    assert ("Lightning computes test_step on this machine" in capsys.readouterr().err) == (kind is Listing)


class Largest(torchmetrics.MaxMetric):
    """Its count is no registered state."""

    def __init__(self) -> None:
        super().__init__()
        self.count = 0

    def update(self, value: Any) -> None:
        super().update(value)
        self.count += 1


class UsesStates(Plain):
    def __init__(self) -> None:
        super().__init__()
        self.total, self.largest = torchmetrics.SumMetric(), Largest()
        kinds = torchmetrics.Precision, torchmetrics.Recall  # they share their states
        self.scores = torchmetrics.MetricCollection([kind("multiclass", num_classes=3) for kind in kinds])

    def training_step(self, batch: Any, batch_idx: int) -> Any:
        loss = super().training_step(batch, batch_idx)
        self.log("before", 1 * self.total.sum_value)
        self.total.update(loss.detach())
        self.largest.update(loss.detach())
        self.scores.update(batch[0][:, 1:4], batch[1])
        self.log_dict({"after": self.total.metric_state["sum_value"], "count": self.largest.count})
        self.log("hits", self.scores["MulticlassRecall"].tp.sum() / self.total.update_count)
        return loss


class WritesState(UsesStates):
    def training_step(self, batch: Any, batch_idx: int) -> Any:
        self.total.sum_value = self.total.sum_value / 2
        return super().training_step(batch, batch_idx)


@pytest.mark.parametrize("kind", [UsesStates, pytest.param(WritesState, marks=pytest.mark.long)])
def test_a_step_logs_the_states_that_its_metrics_have_at_that_point(compare: Any, kind: Any) -> None:
    compare(functools.partial(fit, kind))


class ReadsLogs(Plain):
    def training_step(self, batch: Any, batch_idx: int) -> Any:
        return super().training_step(batch, batch_idx) * self.trainer.callback_metrics.get("loss", 1)


class TrainsOnMetric(Plain):
    def __init__(self) -> None:
        super().__init__()
        self.error = torchmetrics.MeanSquaredError()

    def training_step(self, batch: Any, batch_idx: int) -> Any:
        return self.error(self.network(batch[0]), batch[0][:, :3])


class TakesIterator(Plain):
    def training_step(self, dataloader_iter: Any) -> Any:
        return super().training_step(*next(dataloader_iter)[:2])


class EndsEpoch(Plain):
    def on_train_batch_start(self, batch: Any, batch_idx: int) -> int | None:
        return -1 if batch_idx == 2 else None


class TrainsOnState(Plain):
    def __init__(self) -> None:
        super().__init__()
        self.mean = torchmetrics.MeanMetric()

    def training_step(self, batch: Any, batch_idx: int) -> Any:
        self.mean.update(loss := super().training_step(batch, batch_idx))
        return loss / (1 + self.mean.weight)


def at_batch_start(change: Callable[[Any, Any], Any]) -> dict[str, Any]:
    hook = callbacks.LambdaCallback(on_train_batch_start=lambda trainer, _, batch, __: change(trainer, batch))
    return {"callbacks": [hook]}


@pytest.mark.parametrize(
    ("kind", "options", "message"),
    [
        (ReadsLogs, {}, r"test_lightning.py:\d+ .*uses callback_metrics of the trainer"),
        (TrainsOnMetric, {}, "needs a value of self.error"),
        (TakesIterator, {}, "takes dataloader_iter"),
        (EndsEpoch, {}, "on_train_batch_start ends the epoch"),
        (TrainsOnState, {}, "needs a value of self.mean"),
        (Plain, at_batch_start(lambda _, batch: batch[0].mul_(2)), "a hook changes its batch"),
        (Plain, at_batch_start(lambda trainer, _: setattr(trainer, "gradient_clip_val", 1)), "trainer.gradient_clip"),
        (Plain, {"detect_anomaly": True}, "lack detect_anomaly"),
        (Plain, {"callbacks": [callbacks.ModelCheckpoint(train_time_interval=datetime.timedelta(1))]}, "the clock"),
    ],
)
def test_what_cannot_work_is_refused_before_training(kind: Any, options: Any, message: str, tmp_path: Path) -> None:
    module = kind()
    before = copy.deepcopy(module.state_dict())
    with pytest.raises(TranslationError, match=message):
        fit(lambda: module, tmp_path, strategy=Strategy(), **options)
    assert_same(module.state_dict(), before, 0)
    assert type(module.trainer) is lightning.Trainer


class Scaling(lightning.Callback):
    scale = 1.0

    def collate(self, samples: Any) -> Any:
        x, y = torch.utils.data.default_collate(samples)
        return x * self.scale, y

    def on_train_batch_end(self, *_: Any) -> None:
        self.scale *= 2


def test_a_change_of_what_the_collator_reads_is_refused(tmp_path: Path) -> None:
    scaling = Scaling()
    data = torch.utils.data.DataLoader(loader(48).dataset, 8, collate_fn=scaling.collate)
    with pytest.raises(TranslationError, match="scale has changed between two steps"):
        fit(Plain, tmp_path, data, callbacks=[scaling], strategy=Strategy())


class Curriculum(Plain):
    scale = 1.0

    def on_before_batch_transfer(self, batch: Any, dataloader_idx: int) -> Any:
        return batch[0] * self.scale + self.global_step / 10, batch[1]

    def on_after_batch_transfer(self, batch: Any, dataloader_idx: int) -> Any:
        return batch[0] * self._progress(), batch[1]

    def _progress(self) -> float:
        return (1 + self.trainer.global_step) / (4 + self.current_epoch)


@pytest.mark.long
def test_the_hooks_of_a_transfer_see_the_counters_of_their_batch(compare: Any) -> None:
    compare(functools.partial(fit, Curriculum, max_epochs=2, accumulate_grad_batches=2))


def test_a_change_of_what_a_transfer_reads_beside_the_counters_is_refused(tmp_path: Path) -> None:
    class Scaled(Plain):
        scale, on_before_batch_transfer = 1.0, Curriculum.on_before_batch_transfer

    doubling = callbacks.LambdaCallback(on_train_batch_end=lambda _, own, *__: setattr(own, "scale", 2 * own.scale))
    with pytest.raises(TranslationError, match="scale has changed between two steps"):
        fit(Scaled, tmp_path, callbacks=[doubling], enable_checkpointing=False, strategy=Strategy())


@pytest.mark.long
def test_machines_pool_as_in_a_plain_loop(tmp_path: Path) -> None:
    got = fit(Plain, tmp_path, strategy=Strategy(Cluster(machines=2)))
    seed()
    module = Plain()
    optimizer = module.configure_optimizers()

    def step(batch: Any) -> torch.Tensor:
        optimizer.zero_grad()
        (loss := functional.cross_entropy(module.network(batch[0]), batch[1])).backward()
        optimizer.step()
        return loss

    with Cluster(machines=2) as cluster:
        losses = [loss.item() for loss in cluster.train(step, loader(48))]
    assert_same([row["loss"] for _, row in got["rows"]], losses)
    assert_same(got["files"]["final.ckpt"]["state_dict"], module.state_dict())


def test_the_live_page_gets_the_logs_by_their_names(tmp_path: Path, monkeypatch: Any) -> None:
    shown = []

    def train(step: Any, batches: Any) -> Any:
        for batch in batches:
            shown.append(step.shown_results(result := step(batch)))
            yield result

    monkeypatch.setattr(cluster := Cluster(), "train", train)
    rows = play(tmp_path, strategy=Strategy(cluster), max_steps=2)["rows"]
    assert shown[0]["critic"].item() == rows[0][1]["critic"] != rows[0][1]["generator"] == shown[0]["generator"].item()


SCRIPT = """
import sys, torch, dlnode.lightning
assert not {{"lightning", "pytorch_lightning"}} & sys.modules.keys()
import {imports} as pl

class Line(pl.LightningModule):
    def __init__(self):
        super().__init__()
        self.slope = torch.nn.Parameter(torch.zeros(()))

    def training_step(self, batch):
        self.log("step", trainer.global_step + 0.0)
        return (self.slope - batch.mean() * trainer.global_step) ** 2

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), 0.25)

for strategy in "auto", dlnode.lightning.Strategy():
    trainer = pl.Trainer(strategy=strategy, max_epochs=2, accelerator="cpu")
    trainer.fit(model := Line(), torch.utils.data.DataLoader(torch.arange(20.0), batch_size=4))
    print("slope", round(model.slope.item(), 3), file=sys.stderr)
"""


@pytest.mark.long
@pytest.mark.parametrize("imports", ["pytorch_lightning", "lightning, pytorch_lightning"])
def test_a_script_for_pytorch_lightning_with_a_global_trainer(imports: str, tmp_path: Path) -> None:
    pytest.importorskip("pytorch_lightning")
    (tmp_path / "script.py").write_text(SCRIPT.format(imports=imports))
    run = subprocess.run([sys.executable, "script.py"], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert run.returncode == 0, run.stderr
    wanted, got = (line for line in run.stderr.splitlines() if line.startswith("slope"))
    assert got == wanted
