"""dlnode.transformers.Trainer gives the result of Transformers' own."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import dlnode.transformers
import peft
import pytest
import trainers
from dlnode.torch._trace._recording import Recording
from loops import seed
from trainers import compare

pytestmark = [
    pytest.mark.filterwarnings("error::dlnode.transformers.DifferenceWarning"),
    pytest.mark.filterwarnings("error:Detected call of `lr_scheduler.step"),
]


@pytest.fixture(autouse=True)
def evaluates_on_the_nodes(capsys: Any) -> Iterator[None]:
    yield
    assert "evaluates on this machine" not in capsys.readouterr().err


def files(directory: Path) -> list[Path]:
    return sorted(path.relative_to(directory) for path in directory.rglob("*"))


def test_lora_on_a_llama_with_uneven_lengths(tmp_path: Path) -> None:
    got, _ = compare(trainers.lora_on_llama, tmp_path)
    assert all(logs["grad_norm"] > got.args.max_grad_norm for logs in got.state.log_history if "loss" in logs)
    assert got.state.total_flos and got.state.num_input_tokens_seen
    assert Path("checkpoint-4/adapter_model.safetensors") in files(tmp_path / "dlnode")
    assert files(tmp_path / "dlnode") == files(tmp_path / "own")


@pytest.mark.long
def test_each_length_is_traced_once_and_a_later_call_traces_one(tmp_path: Path, monkeypatch: Any) -> None:
    """The second length comes twice, since the first two traces of the optimizer differ and cannot be compared."""
    traced, run = [], Recording.run

    def noting(recording: Recording) -> None:
        run(recording)
        traced.extend(recording.batch.tensors[0].shape[1:] if recording.optimizers.stepped else ())

    monkeypatch.setattr(Recording, "run", noting)
    seed()
    lengths = [16, 16, 32, 16, 32, 16, 48, 32] + [32, 16, 48, 16, 32, 48, 16, 32]
    samples = [{"input_ids": trainers.texts(1, (length, length + 1))[0]} for length in lengths for _ in range(2)]
    settings = {"per_device_train_batch_size": 2, "eval_strategy": "steps", "eval_steps": 8}
    saving = {"save_strategy": "steps", "save_steps": 8}
    args = trainers.arguments(tmp_path, train_sampling_strategy="sequential", **settings, **saving)
    model = peft.get_peft_model(trainers.llama().eval(), trainers.lora())
    dlnode.transformers.Trainer(model, args, trainers.collate_texts, samples, samples[:2]).train()
    assert traced == [16, 16, 32, 16, 48] + [32]


@pytest.mark.long
def test_sft_trainer_of_trl(tmp_path: Path) -> None:
    import trl

    got, _ = compare(trainers.supervised_fine_tuning, tmp_path, trl.SFTTrainer)
    assert {"entropy", "num_tokens", "eval_mean_token_accuracy"} <= set().union(*got.state.log_history)


@pytest.mark.long
def test_distilbert_with_metrics_stops_early_and_loads_the_best_model(tmp_path: Path) -> None:
    got, _ = compare(trainers.classification, tmp_path)
    assert got.state.best_global_step < got.state.global_step < got.state.max_steps
    assert "eval_accuracy" in set().union(*got.state.log_history)
