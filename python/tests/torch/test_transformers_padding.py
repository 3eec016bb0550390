"""dlnode.transformers pads a batch only where that changes no result."""

from pathlib import Path
from typing import Any

import dlnode.transformers
import pytest
import torch
import transformers
from dlnode.transformers import _padding
from loops import assert_same, seed
from trainers import PAD, WORDS, arguments, collate_texts, llama, texts

SIZES = {
    **dict.fromkeys(("hidden_size", "embedding_size", "d_model", "head_dim", "d_kv"), 16),
    **dict.fromkeys(("intermediate_size", "hidden_dim", "d_ff", "encoder_ffn_dim", "decoder_ffn_dim"), 16),
    **dict.fromkeys(("num_attention_heads", "num_key_value_heads", "decoder_attention_heads"), 1),
    **dict.fromkeys(("num_hidden_layers", "decoder_layers", "num_decoder_layers"), 2),
    "vocab_size": WORDS,
    "pad_token_id": PAD,
    "initializer_range": 0.3,
}
HEADS = {
    "ForSequenceClassification": [*_padding.ENCODERS, *_padding.DECODERS],
    "ForTokenClassification": [*_padding.ENCODERS, *_padding.DECODERS],
    "ForMaskedLM": _padding.ENCODERS,
    "ForCausalLM": _padding.DECODERS,
    "ForSeq2SeqLM": _padding.TRANSLATORS,
}


def padding_of(model: Any, directory: Path, kind: Any = transformers.Trainer, **settings: Any) -> _padding.Padding:
    trainer = kind(model, arguments(directory, **settings))
    return _padding.Padding(trainer, trainer.training_step)


def batch() -> dict[str, torch.Tensor]:
    return collate_texts([{"input_ids": text} for text in texts(3, (3, 9))])


def test_a_doubling_has_four_lengths() -> None:
    lengths = sorted({_padding.padded_length(length) for length in range(1, 513)})
    assert lengths == [16, 32, 48, 64, 80, 96, 112, 128, 160, 192, 224, 256, 320, 384, 448, 512]
    assert all(_padding.padded_length(length) == length for length in lengths)


@pytest.mark.long
@pytest.mark.parametrize("name", [*_padding.ENCODERS, *_padding.DECODERS, *_padding.TRANSLATORS])
def test_each_listed_model_ignores_the_padding(tmp_path: Path, name: str) -> None:
    compared = 0
    for head in (head for head, names in HEADS.items() if name in names):
        seed()
        usual, factory = transformers.AutoConfig.for_model(name), getattr(transformers, f"AutoModel{head}")
        if type(usual) not in factory._model_mapping:
            continue
        sizes = {key: size for key, size in SIZES.items() if hasattr(usual, key)}
        config = transformers.AutoConfig.for_model(name, decoder_start_token_id=PAD, **sizes)
        model, inputs = factory.from_config(config).eval(), batch()
        if head.endswith("Classification"):
            labels = inputs["labels"]
            inputs["labels"] = labels[:, 0] % 2 if "Sequence" in head else torch.where(labels < 0, labels, labels % 2)
        padding = padding_of(model, tmp_path)
        padded = padding(inputs)
        assert padded["input_ids"].shape == (3, 16)
        got, wanted = model(**padded), model(**inputs)
        assert_same(got.loss, wanted.loss)
        assert_same(model(**padding.for_loss(inputs)).loss, wanted.loss)
        if padding.is_reversible:
            assert_same(padding.cut(got.logits, inputs), wanted.logits)
        compared += 1
    assert compared


def test_the_padding_after_a_text_has_equal_activations_unless_a_label_needs_it(tmp_path: Path) -> None:
    """The texts are padded on the right, on the left, and on the right with labels that count."""
    seed()
    model, tokens = llama(), torch.tensor([[5, 6, 7, 3, 3, 3], [3, 3, 5, 6, 7, 8], [5, 6, 3, 3, 3, 3]])
    labels = torch.where(tokens == 3, torch.tensor([[-100], [-100], [3]]), tokens)
    inputs = {"input_ids": tokens, "attention_mask": (tokens != 3).long(), "labels": labels}
    got = model(**padding_of(model, tmp_path).for_loss(inputs))
    assert_same(got.loss, model(**inputs).loss)
    for logits, end in zip(got.logits, (3, 6, 5)):
        assert_same(logits[end:], logits[end].expand(16 - end, -1))


def test_what_may_notice_the_padding_gets_none(tmp_path: Path) -> None:
    class OwnLoss(transformers.Trainer):
        def compute_loss(self, model: Any, inputs: Any, **_: Any) -> Any:
            return model(**inputs).logits.mean()

    class OwnModel(transformers.LlamaForCausalLM):
        pass

    model, inputs = llama(), batch()
    assert padding_of(model, tmp_path)(inputs) is not inputs
    for padding in (
        padding_of(model, tmp_path, OwnLoss),
        padding_of(model, tmp_path, neftune_noise_alpha=5),
        padding_of(OwnModel(model.config), tmp_path),
        padding_of(transformers.LlamaForQuestionAnswering(model.config), tmp_path),
    ):
        assert padding(inputs) is inputs
    packed = inputs | {"position_ids": torch.zeros_like(inputs["labels"])}
    assert padding_of(model, tmp_path)(packed) is packed


@pytest.mark.long
def test_predictions_for_each_token_have_the_length_of_their_batch(tmp_path: Path, capsys: Any) -> None:
    seed()
    model, data = llama(), [{"input_ids": text} for text in texts(4)]
    kinds = dlnode.transformers.Trainer, transformers.Trainer
    got, wanted = (kind(model, arguments(tmp_path), collate_texts).predict(data) for kind in kinds)
    assert_same([*got[:2], got.metrics["test_loss"]], [*wanted[:2], wanted.metrics["test_loss"]])
    assert "evaluates on this machine" not in capsys.readouterr().err
