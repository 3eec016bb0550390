"""What surrounds the steps of dlnode.transformers.Trainer: callbacks, subclasses, checkpoints and refusals."""

import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import accelerate
import dlnode.transformers
import numpy as np
import pytest
import torch
import transformers
from dlnode.transformers import Cluster, TranslationError, _private, _support
from loops import assert_same, batches, copied, seed
from loops import compare as compare_loops
from pages import viewed
from trainers import assert_same_logs, compare, logs_of, lora_on_llama, points, regression

pytestmark = [
    pytest.mark.filterwarnings("error::dlnode.transformers.DifferenceWarning"),
    pytest.mark.filterwarnings("error:Detected call of `lr_scheduler.step"),
]

EVENTS = "train_begin epoch_begin step_begin substep_end step_end log evaluate prediction_step save epoch_end".split()


def trained(trainer: Any, **options: Any) -> Any:
    trainer.train(**options)
    return trainer


def test_callbacks_get_the_same_events_and_may_evaluate_save_and_stop_at_any_step(tmp_path: Path) -> None:
    def program(kind: Any, directory: Path) -> Any:
        seen = []

        def handler_of(event: str) -> Any:
            def handle(self: Any, args: Any, state: Any, control: Any, **_: Any) -> None:
                seen.append((event, state.global_step, state.epoch))
                if event == "step_end":
                    control.should_evaluate |= state.global_step == 1
                    control.should_save |= state.global_step == 2
                    control.should_training_stop |= state.global_step == 5

            return handle

        callback = type("Controller", (transformers.TrainerCallback,), {f"on_{x}": handler_of(x) for x in EVENTS})
        settings = {"gradient_accumulation_steps": 2, "num_train_epochs": 3}
        trainer = trained(regression(kind, directory, settings, callbacks=[callback]))
        trainer.seen = seen
        return trainer

    got, wanted = compare(program, tmp_path)
    assert got.seen == wanted.seen
    assert {event for event, _, _ in got.seen} == set(EVENTS)
    saved = [torch.load(tmp_path / name / "checkpoint-2/optimizer.pt")["state"] for name in ("dlnode", "own")]
    assert_same(*saved)


@pytest.mark.long
def test_a_callback_may_read_and_change_the_model_at_each_step(tmp_path: Path) -> None:
    class Shrinker(transformers.TrainerCallback):
        def on_step_end(self, args: Any, state: Any, control: Any, **objects: Any) -> None:
            with torch.no_grad():
                objects["model"].linear.weight.mul_(0.5)

    compare(lambda *given: trained(regression(*given, {"max_steps": 3}, callbacks=[Shrinker])), tmp_path)


@pytest.mark.long
def test_a_subclass_may_override_the_step_read_the_counters_and_log(tmp_path: Path) -> None:
    class Annealing(transformers.Trainer):
        def compute_loss(self, model: Any, inputs: Any, return_outputs: bool = False, **_: Any) -> Any:
            outputs = model(**inputs)
            weight = self.state.global_step / self.state.max_steps + self.state.epoch
            penalty = outputs["logits"].abs().sum() / len(self.train_dataset)
            if self.state.global_step % 2 == 0:
                self.log({"penalty": penalty.item()})
            loss = outputs["loss"] + weight * penalty
            return (loss, outputs) if return_outputs else loss

        def training_step(self, model: Any, inputs: Any, *arguments: Any) -> Any:
            return super().training_step(model, inputs | {"x": 2 * inputs["x"]}, *arguments)

    got, _ = compare(lambda *given: trained(regression(*given, {"num_train_epochs": 2})), tmp_path, Annealing)
    assert sum("penalty" in logs for logs in got.state.log_history) == 6


@pytest.mark.long
def test_a_stream_that_ends_within_an_update_and_a_scheduler_that_follows_the_metric(tmp_path: Path) -> None:
    class Stream(torch.utils.data.IterableDataset):
        def __init__(self) -> None:
            self.samples = points(12)

        def __iter__(self) -> Iterator[Any]:
            return iter(self.samples)

    settings = {
        "max_steps": 4,
        "gradient_accumulation_steps": 2,
        "max_grad_norm": 0,
        "eval_strategy": "epoch",
        "lr_scheduler_type": "reduce_lr_on_plateau",
        "lr_scheduler_kwargs": {"patience": 0, "threshold": 1, "mode": "min"},
    }
    if _support.is_older_than(_private.FINISHES_STREAMS):
        with pytest.raises(TranslationError, match="gradient_accumulation_steps: a dataset without a length"):
            regression(dlnode.transformers.Trainer, tmp_path, settings, train_dataset=Stream()).train()
        settings["gradient_accumulation_steps"] = 1
    got, _ = compare(lambda *given: trained(regression(*given, settings, train_dataset=Stream())), tmp_path)
    assert len({logs["learning_rate"] for logs in got.state.log_history if "loss" in logs}) > 1


def test_each_of_the_two_trainers_resumes_from_a_checkpoint_of_the_other(tmp_path: Path) -> None:
    settings = {"num_train_epochs": 2, "save_strategy": "steps", "save_steps": 4, "warmup_steps": 3}
    whole = compare(lambda *given: trained(regression(*given, settings)), tmp_path)
    for kind, source, wanted in (transformers.Trainer, "dlnode", whole[1]), (type(whole[0]), "own", whole[0]):
        shutil.copytree(tmp_path / source / "checkpoint-4", tmp_path / "resumed" / source / "checkpoint-4")
        seed()
        resumed = trained(regression(kind, tmp_path / "resumed" / source, settings), resume_from_checkpoint=True)
        assert_same(resumed.model.state_dict(), wanted.model.state_dict())
        assert_same_logs(logs_of(resumed)[:-1], logs_of(wanted)[:-1])  # the last one sums up only its own steps


@pytest.mark.parametrize("by_batch", [False, True])
def test_evaluate_and_predict_give_the_metrics_all_their_inputs(tmp_path: Path, capsys: Any, by_batch: bool) -> None:
    def program(kind: Any) -> Any:
        seen = []

        def compute_metrics(prediction: Any, compute_result: bool = True) -> dict[str, float]:
            seen.append([*map(torch.as_tensor, (prediction.predictions, prediction.label_ids, prediction.losses))])
            seen.append(compute_result)
            return {"count": len(seen)}

        seed()
        options = {"compute_metrics": compute_metrics, "preprocess_logits_for_metrics": lambda x, labels: x - labels}
        settings = {"batch_eval_metrics": by_batch, "include_for_metrics": ["loss"]}
        trainer = regression(kind, tmp_path, settings, **options)
        metrics = trainer.evaluate({"first": points(9), "second": points(4)})
        trainer.preprocess_logits_for_metrics = None
        predictions = trainer.predict([{"x": x} for x in torch.randn(5, 3)]).predictions
        assert isinstance(predictions, np.ndarray)
        return seen, metrics["eval_first_loss"], metrics["eval_second_count"], predictions

    assert_same(program(dlnode.transformers.Trainer), program(transformers.Trainer))
    assert "evaluates on this machine" not in capsys.readouterr().err


@pytest.mark.long
def test_transformers_evaluates_what_the_nodes_cannot(tmp_path: Path, capsys: Any) -> None:
    def program(kind: Any) -> Any:
        seed()
        options = {"preprocess_logits_for_metrics": lambda x, _: torch.from_numpy(np.sort(x.numpy()))}
        return regression(kind, tmp_path, **options).predict(points(6))[:2]

    assert_same(program(dlnode.transformers.Trainer), program(transformers.Trainer))
    assert capsys.readouterr().err.count("evaluates on this machine, since the nodes cannot: ") == 1


@pytest.mark.long
def test_an_error_of_the_loader_comes_at_its_step(tmp_path: Path) -> None:
    def program(kind: Any) -> Any:
        calls = iter(range(4))

        def collate(samples: Any) -> Any:
            if next(calls, None) is None:
                raise OSError("the disk has failed")
            return transformers.default_data_collator(samples)

        seed()
        trainer = regression(kind, tmp_path, data_collator=collate)
        with pytest.raises(OSError, match="the disk has failed"):
            trainer.train()
        return trainer.state.global_step, trainer.model.state_dict()

    assert_same(program(dlnode.transformers.Trainer), program(transformers.Trainer))


@pytest.mark.long
def test_machines_pools_the_batches_as_for_a_step_function(tmp_path: Path) -> None:
    seed()
    settings = {"train_sampling_strategy": "sequential", "optim": "sgd", "lr_scheduler_type": "constant"}
    with Cluster(machines=2) as cluster:
        trainer = regression(dlnode.transformers.Trainer, tmp_path, settings, cluster=cluster)
        model = type(trainer.model)()
        model.load_state_dict(trainer.model.state_dict())
        optimizer = torch.optim.SGD(model.parameters(), trainer.args.learning_rate)

        def step(batch: Any) -> float:
            optimizer.zero_grad()
            (loss := model(**batch)["loss"]).backward()
            torch.nn.utils.clip_grad_norm_(model.parameters(), 1)
            optimizer.step()
            return loss.item()

        losses = list(cluster.train(step, torch.utils.data.DataLoader(trainer.train_dataset, 4)))
        trainer.train()
    assert_same([logs["loss"] for logs in trainer.state.log_history[:-1]], losses)
    assert_same(trainer.model.state_dict(), model.state_dict())


# Refusals


def test_all_known_obstacles_are_named_at_once(tmp_path: Path) -> None:
    class Peeker(transformers.TrainerCallback):
        def on_pre_optimizer_step(self, *_: Any, **__: Any) -> None:
            pass

    class OwnLoop(dlnode.transformers.Trainer):
        def _inner_training_loop(self, *_: Any, **__: Any) -> None:
            raise AssertionError("it has begun to train")

    settings = {"gradient_accumulation_steps": 2, "use_liger_kernel": True}
    trainer = regression(OwnLoop, tmp_path, settings, callbacks=[Peeker], cluster=Cluster(machines=2))
    with pytest.raises(TranslationError) as caught:
        trainer.train()
    names = "machines=", "use_liger_kernel", "Peeker.on_pre_optimizer_step", "OwnLoop._inner_training_loop"
    assert len(caught.value.parts) == len(names)
    assert all(map(str.startswith, caught.value.parts, names))


@pytest.mark.parametrize(
    ("act", "cause"),
    [
        (lambda trainer: len(trainer.state.log_history), "reads state.log_history"),
        (lambda trainer: trainer.control.should_log, "reads control.should_log"),
        (lambda trainer: setattr(trainer.control, "should_save", True), "changes control.should_save"),
        (lambda trainer: setattr(trainer.data_collator, "scale", 2), "changes data_collator.scale"),
        (lambda trainer: trainer.train_dataset.pop(), "calls train_dataset.pop"),
    ],
)
def test_a_step_cannot_use_what_belongs_to_the_loop(tmp_path: Path, act: Any, cause: str) -> None:
    class Meddling(dlnode.transformers.Trainer):
        def compute_loss(self, model: Any, inputs: Any, **_: Any) -> Any:
            act(self)
            return model(**inputs)["loss"]

    trainer = regression(Meddling, tmp_path)
    before = copied(trainer.model.state_dict())
    with pytest.raises(TranslationError, match=rf"test_transformers_loops.py:\d+ .*: the step {cause}"):
        trainer.train()
    assert_same(trainer.model.state_dict(), before, tolerance=0)


@pytest.mark.long
def test_a_dataset_sees_the_counters_of_its_update(tmp_path: Path) -> None:
    class Curriculum(torch.utils.data.Dataset):
        def __init__(self, trainer: Any) -> None:
            self.trainer, self.samples = trainer, trainer.train_dataset

        def __len__(self) -> int:
            return len(self.samples)

        def __getitem__(self, index: int) -> Any:
            sample, state = self.samples[index], self.trainer.state
            return sample | {"labels": sample["labels"] + state.epoch - state.global_step / 4}

    def program(kind: Any, directory: Path) -> Any:
        trainer = regression(kind, directory, {"num_train_epochs": 2, "gradient_accumulation_steps": 2})
        trainer.train_dataset = Curriculum(trainer)
        return trained(trainer)

    compare(program, tmp_path)


@pytest.mark.parametrize("reader", ["step", "collator"])
def test_a_callback_cannot_change_unseen_what_is_used_ahead(tmp_path: Path, reader: str) -> None:
    class Difficulty(transformers.TrainerCallback):
        def __init__(self) -> None:
            self.level = 1.0

        def on_step_end(self, *_: Any, **__: Any) -> None:
            self.level += 1

    def collate(samples: Any) -> Any:
        return transformers.default_data_collator([x | {"x": x["x"] * difficulty.level} for x in samples])

    def loss_of(outputs: Any, labels: Any, **_: Any) -> Any:
        return (outputs["logits"] - labels).square().mean() * difficulty.level

    difficulty = Difficulty()
    options = {"compute_loss_func": loss_of} if reader == "step" else {"data_collator": collate}
    with pytest.raises(TranslationError, match=r"difficulty\.level"):
        regression(dlnode.transformers.Trainer, tmp_path, callbacks=[difficulty], **options).train()


# The cluster


def test_the_live_page_has_the_results_that_trainer_logs(tmp_path: Path) -> None:
    seed()
    settings = {"gradient_accumulation_steps": 2, "eval_strategy": "epoch", "per_device_eval_batch_size": 3}
    with Cluster(dir=tmp_path / "runs", flags=["--http=off"]) as cluster:
        trainer = trained(regression(dlnode.transformers.Trainer, tmp_path, settings, cluster=cluster))
    *logs, evaluation, _ = logs_of(trainer)
    run = viewed(tmp_path / "runs")
    assert run["scalars"] == ["loss", "grad_norm"]
    assert np.reshape(run["steps"]["loss"], (-1, 2)).mean(1) == pytest.approx([each["loss"] for each in logs])
    assert run["epochs"][-1]["values"]["val_loss"] == pytest.approx(evaluation["eval_loss"])


@pytest.mark.long
def test_an_emulated_card_gives_the_bits_of_the_cpu(tmp_path: Path, monkeypatch: Any, capsys: Any) -> None:
    def train(device: str) -> tuple[str, list[dict[str, Any]]]:
        seed()
        with Cluster(device=device) as cluster:
            trainer = lora_on_llama(dlnode.transformers.Trainer, tmp_path / device, 0.1, cluster=cluster)
        said = capsys.readouterr().err
        assert ("cuda:0" in said) == (device == "cuda")
        assert "evaluates on this machine" not in said
        return cluster.model_sha256, logs_of(trainer)

    monkeypatch.setenv("DLNODE_EMULATED_GPUS", "ok")
    assert train("cuda") == train("cpu")


# accelerate


@pytest.mark.long
def test_a_loop_of_accelerate_with_accumulation_needs_only_a_step_function() -> None:
    """The last update of each epoch has one batch in place of three."""

    def program(cluster: Any) -> Any:
        accelerator = accelerate.Accelerator(cpu=True, gradient_accumulation_steps=3)
        model = torch.nn.Linear(6, 3)
        optimizer = torch.optim.AdamW(model.parameters(), 0.05)
        scheduler = transformers.get_linear_schedule_with_warmup(optimizer, 2, 8)
        loader = torch.utils.data.DataLoader([pair for x, y in batches(7) for pair in zip(x, y)], 8)
        model, optimizer, loader, scheduler = accelerator.prepare(model, optimizer, loader, scheduler)

        def step(batch: Any) -> torch.Tensor:
            with accelerator.accumulate(model):
                loss = torch.nn.functional.cross_entropy(model(batch[0]), batch[1])
                accelerator.backward(loss)
                if accelerator.sync_gradients:
                    accelerator.clip_grad_norm_(model.parameters(), 0.5)
                optimizer.step()
                scheduler.step()
                optimizer.zero_grad()
            return loss

        seen = []
        for _ in range(2):
            for loss in cluster.train(step, loader):
                seen.append((loss.item(), accelerator.sync_gradients, scheduler.get_last_lr()))
        assert sum(is_update for _, is_update, _ in seen) == 6
        return seen, model.state_dict()

    compare_loops(program)
