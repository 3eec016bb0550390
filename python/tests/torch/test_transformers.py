"""dlnode.transformers.Trainer gives the result of Transformers' own."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import trainers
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
def test_sft_trainer_of_trl(tmp_path: Path) -> None:
    import trl

    got, _ = compare(trainers.supervised_fine_tuning, tmp_path, trl.SFTTrainer)
    assert {"entropy", "num_tokens", "eval_mean_token_accuracy"} <= set().union(*got.state.log_history)


@pytest.mark.long
def test_distilbert_with_metrics_stops_early_and_loads_the_best_model(tmp_path: Path) -> None:
    got, _ = compare(trainers.classification, tmp_path)
    assert got.state.best_global_step < got.state.global_step < got.state.max_steps
    assert "eval_accuracy" in set().union(*got.state.log_history)
