"""Small programs for Transformers' Trainer, with tiny random models, and their comparison with its own result."""

import math
from collections.abc import Callable
from pathlib import Path
from typing import Any

import dlnode.transformers
import huggingface_hub.constants
import peft
import pytest
import torch
import transformers
from loops import SEED, assert_same, seed

huggingface_hub.constants.HF_HUB_DISABLE_TELEMETRY = True  # each trainer of TRL would report itself

WORDS, PAD = 32, 0
_TIMES = "runtime", "per_second", "preparation_time"

Program = Callable[..., Any]  # takes the class of a trainer, a directory and the cluster, and returns the trainer


def arguments(directory: Path, kind: Any = transformers.TrainingArguments, **changes: Any) -> Any:
    usual = {
        "use_cpu": True,
        "report_to": "none",
        "disable_tqdm": True,
        "dataloader_pin_memory": False,
        "seed": SEED,
        "per_device_train_batch_size": 4,
        "per_device_eval_batch_size": 4,
        "learning_rate": 0.01,
        "adam_epsilon": 1e-4,  # so that the rounding of a gradient near zero does not decide the direction of a step
        "num_train_epochs": 1,
        "logging_steps": 1,
        "save_strategy": "no",
    }
    return kind(str(directory), **usual | changes)


def texts(count: int, lengths: tuple[int, int] = (3, 6)) -> list[list[int]]:
    """Each length in a range is equally likely."""
    return [torch.randint(1, WORDS, (int(torch.randint(*lengths, ())),)).tolist() for _ in range(count)]


def padded(rows: list[list[int]], filler: int) -> torch.Tensor:
    return torch.nn.utils.rnn.pad_sequence(list(map(torch.tensor, rows)), batch_first=True, padding_value=filler)


def collate_texts(samples: list[dict[str, Any]]) -> dict[str, torch.Tensor]:
    rows = [sample["input_ids"] for sample in samples]
    tokens = padded(rows, PAD)
    labels = torch.tensor([sample["label"] for sample in samples]) if "label" in samples[0] else padded(rows, -100)
    return {"input_ids": tokens, "attention_mask": (tokens != PAD).long(), "labels": labels}


def llama() -> Any:
    sizes = {"hidden_size": 8, "intermediate_size": 16, "num_attention_heads": 2, "num_key_value_heads": 1}
    config = transformers.LlamaConfig(vocab_size=WORDS, num_hidden_layers=1, initializer_range=0.3, **sizes)
    return transformers.LlamaForCausalLM(config)


def lora(dropout: float = 0.0) -> Any:
    return peft.LoraConfig(r=2, target_modules=["q_proj", "v_proj"], lora_dropout=dropout, task_type="CAUSAL_LM")


class Regression(torch.nn.Module):
    """It is much cheaper to trace than a transformer."""

    def __init__(self) -> None:
        super().__init__()
        self.linear = torch.nn.Linear(3, 1)

    def forward(self, x: torch.Tensor, labels: torch.Tensor | None = None) -> dict[str, torch.Tensor]:
        logits = self.linear(x).squeeze(1)
        return {"logits": logits} if labels is None else {"loss": (logits - labels).square().mean(), "logits": logits}


def points(count: int) -> list[dict[str, torch.Tensor]]:
    return [{"x": x, "labels": x.sum()} for x in torch.randn(count, 3)]


def regression(kind: Any, directory: Path, settings: dict[str, Any] | None = None, **options: Any) -> Any:
    """Return a trainer that has not trained yet."""
    model, data = Regression(), {"train_dataset": points(24), "eval_dataset": points(6)}
    return kind(model, arguments(directory, **settings or {}), **data | options)


def logs_of(trainer: Any) -> list[dict[str, Any]]:
    history = trainer.state.log_history
    return [{key: x for key, x in logs.items() if not key.endswith(_TIMES)} for logs in history]


def assert_same_logs(got: list[dict[str, Any]], wanted: list[dict[str, Any]]) -> None:
    assert list(map(set, got)) == list(map(set, wanted))
    for own, other in zip(got, wanted):
        assert all(math.isfinite(value) for value in other.values())
        assert own == pytest.approx(other, rel=2e-4, abs=2e-6), f"{own} should be {other}"


def assert_same_training(got: Any, wanted: Any) -> None:
    assert_same_logs(logs_of(got), logs_of(wanted))
    assert_same(got.model.state_dict(), wanted.model.state_dict())
    assert_same(got.optimizer.state_dict()["state"], wanted.optimizer.state_dict()["state"])
    assert got.lr_scheduler.state_dict().keys() == wanted.lr_scheduler.state_dict().keys()
    for name in "global_step", "epoch", "total_flos", "num_input_tokens_seen", "best_global_step":
        assert getattr(got.state, name) == getattr(wanted.state, name), name


def compare(program: Program, directory: Path, base: Any = transformers.Trainer, **options: Any) -> tuple[Any, Any]:
    """Run a program with dlnode and with a class of Transformers or TRL. Return both trainers in that order."""
    seed()
    wanted = program(base, directory / "own")
    seed()
    got = program(mixed(base), directory / "dlnode", **options)
    assert got.cluster.model_sha256 or got.state.global_step < got.state.max_steps
    assert_same_training(got, wanted)
    return got, wanted


def mixed(base: Any) -> Any:
    own = dlnode.transformers.Trainer
    return own if base is transformers.Trainer else type(base.__name__, (own, base), {})


# The programs that the documentation promises


def lora_on_llama(kind: Any, directory: Path, dropout: float = 0.0, callbacks: Any = None, **options: Any) -> Any:
    """The last update of an epoch has one short microbatch, and the clipping is active."""
    settings = {
        "gradient_accumulation_steps": 2,
        "num_train_epochs": 2,
        "max_grad_norm": 0.1,
        "weight_decay": 0.1,
        "lr_scheduler_type": "cosine",
        "warmup_steps": 2,
        "include_num_input_tokens_seen": "non_padding",
        "eval_strategy": "steps",
        "eval_steps": 4,
        "save_strategy": "steps",
        "save_steps": 4,
    }
    model = peft.get_peft_model(llama(), lora(dropout))
    training, validation = ([{"input_ids": text} for text in texts(count, (3, 19))] for count in (18, 6))
    args = arguments(directory, **settings)
    trainer = kind(model, args, collate_texts, training, validation, callbacks=callbacks, **options)
    trainer.train()
    return trainer


def supervised_fine_tuning(kind: Any, directory: Path, dropout: float = 0.0, **options: Any) -> Any:
    import datasets
    import tokenizers
    import trl

    vocabulary = tokenizers.models.WordLevel({str(word): word for word in range(WORDS)}, unk_token="1")
    tokenizer = transformers.PreTrainedTokenizerFast(
        tokenizer_object=tokenizers.Tokenizer(vocabulary), pad_token=str(PAD), eos_token="2", bos_token="1"
    )
    training, validation = (datasets.Dataset.from_dict({"input_ids": texts(count, (4, 6))}) for count in (24, 6))
    settings = {"bf16": False, "gradient_accumulation_steps": 2, "logging_steps": 2, "eval_strategy": "epoch"}
    args = arguments(directory, trl.SFTConfig, num_train_epochs=2, **settings)
    data = {"train_dataset": training, "eval_dataset": validation, "processing_class": tokenizer}
    trainer = kind(llama(), args, peft_config=lora(dropout), **data, **options)
    trainer.train()
    return trainer


def classification(kind: Any, directory: Path, dropout: float = 0.0, callbacks: Any = (), **options: Any) -> Any:
    """The labels of the validation data are inverted, so an early model is the best one."""

    def samples(count: int, is_inverted: bool) -> list[dict[str, Any]]:
        return [{"input_ids": text, "label": int((len(text) > 1) != is_inverted)} for text in texts(count, (4, 6))]

    def compute_metrics(prediction: Any) -> dict[str, float]:
        logits, labels = prediction
        return {"accuracy": (logits.argmax(1) == labels).mean(), "margin": (logits[:, 1] - logits[:, 0]).mean()}

    dropouts = dict.fromkeys(("dropout", "attention_dropout", "seq_classif_dropout"), dropout)
    sizes = {"dim": 8, "hidden_dim": 16, "n_layers": 1, "n_heads": 2, "max_position_embeddings": 12}
    model = transformers.DistilBertForSequenceClassification(
        transformers.DistilBertConfig(vocab_size=WORDS, initializer_range=0.3, **sizes, **dropouts)
    )
    settings = {"eval_strategy": "epoch", "save_strategy": "epoch", "load_best_model_at_end": True}
    args = arguments(directory, num_train_epochs=9, metric_for_best_model="loss", **settings)
    callbacks = [transformers.EarlyStoppingCallback(2), *callbacks]
    data = collate_texts, samples(12, False), samples(6, True)
    trainer = kind(model, args, *data, compute_metrics=compute_metrics, callbacks=callbacks, **options)
    trainer.train()
    return trainer
