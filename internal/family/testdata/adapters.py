"""Writes tiny adapters of the other models in this directory, with peft==0.22.0. See record.py."""

import json
import os

import peft
import torch
import transformers as hf
from record import fresh, here, record

texts = [{"text": t} for t in ["the", "the bad soup, the good soup"]]


def adapter(name, base, auto, task, added=0, labels=None, **settings):
    """Records an adapter with random weights. Its base gets more tokens or another head first."""
    folder, tokenizer = fresh(name), hf.AutoTokenizer.from_pretrained(base)
    model = auto.from_pretrained(base, **(dict(num_labels=labels, ignore_mismatched_sizes=True) if labels else {}))
    if added:
        model.resize_token_embeddings(model.config.vocab_size + added)
    model = peft.get_peft_model(model, peft.LoraConfig(task_type=task, r=2, lora_alpha=3, lora_dropout=0.1, **settings)).eval()
    torch.manual_seed(1)
    for tensor in model.parameters():
        if tensor.requires_grad:
            tensor.data.normal_(std=0.3)
    model.save_pretrained(folder)
    config = json.loads((folder / "adapter_config.json").read_text())
    (folder / "adapter_config.json").write_text(json.dumps(config | {"target_modules": sorted(config["target_modules"])}))
    record(folder, texts, lambda x: model(tokenizer(x["text"], return_tensors="pt").input_ids).logits.flatten(0, -2)[-1].softmax(-1))


os.chdir(here)
language = hf.AutoModelForCausalLM, "CAUSAL_LM"
adapter("peft-scales", "llama", *language, target_modules=["q_proj", "down_proj"], use_rslora=True, rank_pattern={"q_proj": 3},
        alpha_pattern={"1.mlp.down_proj": 7}, trainable_token_indices=[21, 3])
adapter("peft-tokens", "llama", *language, added=2, target_modules=["v_proj"], modules_to_save=["embed_tokens", "lm_head"])
adapter("peft-embeddings", "gpt2", *language, target_modules=["c_attn", "c_fc", "wte"], bias="lora_only")
adapter("peft-classifier", "bert", hf.AutoModelForSequenceClassification, "SEQ_CLS", labels=4, target_modules=["query", "dense"])
