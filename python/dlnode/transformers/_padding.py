"""Pads batches of texts to a few lengths, since each length needs a trace and a program of its own.

It does so only where that is known to change no result: with the framework's own loss, and a model that ignores masked
tokens at the end of a text. Trainer's loop keeps the batch as it was, and counts its tokens and FLOPs from that.
"""

import copy
from collections.abc import MutableMapping
from typing import Any

import torch

from dlnode.torch._nests import map_leaves
from dlnode.transformers import _private

# The tests compare each head of each of these models with and without padding.
ENCODERS = "albert bert camembert distilbert electra modernbert roberta xlm-roberta".split()
DECODERS = "gemma gemma2 gemma3_text gpt2 gpt_neox granite llama mistral olmo2 phi phi3 qwen2 qwen3 smollm3".split()
TRANSLATORS = "bart mt5 t5".split()
OF_NEXT_TOKENS = "ForCausalLM", "LMHeadModel"
OF_TOKENS = *OF_NEXT_TOKENS, "ForMaskedLM", "ForTokenClassification"  # heads with a label for each token
OF_TEXTS = "ForSequenceClassification"
OF_TRANSLATORS = "ForConditionalGeneration"

_IGNORED_LABEL = -100
_MASKS = "attention_mask", "decoder_attention_mask", "token_type_ids"
_KNOWN_TRAINERS = "transformers.trainer", "transformers.trainer_seq2seq", "trl.trainer.sft_trainer"
_ROPES_BY_LENGTH = "dynamic", "longrope"  # their frequencies depend on the length of the batch
_FINEST, _PER_DOUBLING = 16, 4  # of the padded lengths


def padded_length(length: int) -> int:
    unit = max(_FINEST, (1 << (length - 1).bit_length()) // (2 * _PER_DOUBLING))
    return -(-length // unit) * unit


class Padding:
    """That of the batches for a trainer's `training_step` or `prediction_step`."""

    def __init__(self, trainer: Any, step: Any) -> None:
        model: Any = _plain_model(trainer) if _has_known_loss(trainer, step) else None
        self._fillers = _fillers_for(model) if model else {}
        self._config: Any = model and model.config
        self._is_causal = type(model).__name__.endswith(OF_NEXT_TOKENS) and model.config.model_type in DECODERS

    @property
    def has_token_labels(self) -> bool:
        return "labels" in self._fillers

    @property
    def is_reversible(self) -> bool:
        """Whether `cut` can restore the outputs of the model, and not only its loss."""
        more = "is_encoder_decoder", "output_hidden_states", "output_attentions"
        return not any(getattr(self._config, name, False) for name in more)

    def __call__(self, inputs: Any) -> Any:
        """Return a padded copy of a batch, or else the batch itself."""
        if not self._fillers or not isinstance(inputs, MutableMapping) or not self._understands(inputs):
            return inputs
        padded, most = copy.copy(inputs), getattr(self._config, "max_position_embeddings", None)
        for name in (name for name in inputs if name in self._fillers):
            length = inputs[name].shape[1]
            wanted = min(padded_length(length), max(length, most or padded_length(length)))
            padded[name] = torch.nn.functional.pad(inputs[name], (0, wanted - length), value=self._fillers[name])
        return padded

    def for_loss(self, inputs: Any) -> Any:
        """Like a call, for a step whose logits nobody gets.

        In a causal model, all padding after a text gets the same token and the same position. It then has the same
        activations in each layer, which the nodes compute only once.
        """
        padded = self(inputs)
        if padded is inputs or not self._is_causal or "labels" not in padded:
            return padded
        if len({padded[name].shape for name in ("input_ids", "attention_mask", "labels")}) > 1:
            return padded
        matters = padded["attention_mask"] != 0
        matters[:, :-1] |= padded["labels"][:, 1:] != _IGNORED_LABEL
        positions = torch.arange(matters.shape[1], device=matters.device)
        ends = (matters * (positions + 1)).amax(1, keepdim=True)
        padded["position_ids"] = positions.minimum(ends)
        padded["input_ids"] = padded["input_ids"].gather(1, padded["position_ids"])
        return padded

    def cut(self, outputs: Any, inputs: Any) -> Any:
        """Return the loss, the logits and the labels of a padded batch as they would be for the batch itself."""
        if not self.has_token_labels or not isinstance(inputs, MutableMapping) or not self._understands(inputs):
            return outputs
        length = inputs["input_ids"].shape[1]
        return map_leaves(lambda x: x[:, :length] if isinstance(x, torch.Tensor) and x.ndim > 1 else x, outputs)

    def _understands(self, inputs: MutableMapping[str, Any]) -> bool:
        texts = [x for name, x in inputs.items() if name in self._fillers]
        has_known_names = {"input_ids", "attention_mask"} <= inputs.keys() <= self._fillers.keys() | {"labels"}
        return has_known_names and all(isinstance(x, torch.Tensor) and x.ndim == 2 for x in texts)


def _has_known_loss(trainer: Any, step: Any) -> bool:
    """The noise of NEFTune depends on the length."""
    methods = step, trainer.compute_loss, _private.preparation_of(trainer)
    is_own = all(getattr(method, "__module__", "") in _KNOWN_TRAINERS for method in methods)
    return is_own and not trainer.compute_loss_func and not trainer.neftune_noise_alpha


def _plain_model(trainer: Any) -> Any:
    """Return the model within any adapters, if it is one of Transformers' own."""
    model = trainer.model
    if type(model).__module__.startswith("peft.") and not model.active_peft_config.is_prompt_learning:
        model = model.get_base_model()
    return model if type(model).__module__.startswith("transformers.models.") else None


def _fillers_for(model: Any) -> dict[str, int]:
    """Return the value with which each input is padded, or nothing if the model would notice that."""
    config, head = model.config, type(model).__name__
    rope = str(getattr(config, "rope_parameters", ""))
    if any(kind in rope for kind in _ROPES_BY_LENGTH):
        return {}
    pad: Any = getattr(config, "pad_token_id", None)
    has_pad = pad is not None and 0 <= pad < config.vocab_size
    fillers = dict.fromkeys(_MASKS, 0) | dict.fromkeys(("input_ids", "decoder_input_ids"), pad if has_pad else 0)
    if config.model_type in TRANSLATORS:
        return fillers | {"labels": _IGNORED_LABEL} if head.endswith(OF_TRANSLATORS) else {}
    if config.model_type not in (*ENCODERS, *DECODERS):
        return {}
    if head.endswith(OF_TOKENS):
        return fillers | {"labels": _IGNORED_LABEL}
    return fillers if head.endswith(OF_TEXTS) and has_pad else {}  # a decoder finds the end of a text by that token
