"""The checks of families.py for language models. They also need Go, since dlnode predict prints no probabilities of tokens."""
import json
import pathlib
import shutil
import subprocess

import numpy as np
import torch
import transformers
from transformers import AutoModelForCausalLM, AutoTokenizer

PROMPT = "The Café in München opens at 9:30. Это"
CHATS = [{"prompt": f"Where is parcel {i}?", "completion": f"It arrives in {i} days." + " Sorry!" * i} for i in range(4)]
SMOLLM2 = "HuggingFaceTB/SmolLM2-135M-Instruct"


def probabilities(model, ids):
    """Returns dlnode's probabilities after each token, in one row."""
    program = pathlib.Path("probabilities").resolve()
    if not program.exists():
        subprocess.run(["go", "build", "-ldflags=-s -w", "-o", program, "."], cwd=pathlib.Path(__file__).parent.parent, check=True)
    command = [program, "probabilities", "-ids", ",".join(map(str, ids)), model]
    return np.frombuffer(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout, "<f4")[None]


def compare(bench, what, ours, model, tokenizer, prompt):
    """Compares the probabilities after each token of the prompt, and the text that greedy decoding appends to it."""
    ids = tokenizer(prompt, return_tensors="pt").input_ids
    theirs = model(ids).logits.softmax(-1).reshape(1, -1)
    bench.compare(what, probabilities(ours, ids[0].tolist()), theirs)
    want = tokenizer.decode(model.generate(ids, do_sample=False, max_new_tokens=8)[0], skip_special_tokens=True)
    text = bench.dlnode("generate", ours, "--prompt", prompt, "--temperature", 0, "--max-tokens", 8).rstrip("\n")
    same = text == want.rstrip("\n")
    bench.report(what + ", text", "the same" if same else f"{text!r}, want {want!r}", same)
    return theirs


def language(bench, name, prompt=PROMPT):
    """A model as it is, fine-tuned with LoRA and merged, and as an adapter."""
    base, tokenizer = AutoModelForCausalLM.from_pretrained(name, dtype=torch.float32), AutoTokenizer.from_pretrained(name)
    before = compare(bench, "published", name, base, tokenizer, prompt)
    pathlib.Path("chats.jsonl").write_text("".join(json.dumps(c) + "\n" for c in CHATS))
    run = bench.train({
        "pretrained": name, "data": {"chats": {"path": "chats.jsonl", "sequence_length": 64}}, "loss": "sparse_categorical_crossentropy",
        "lora": {"rank": 4, "alpha": 8, "layers": ["query", "value", "attention_output", "feedforward_*"]},
        "optimizer": {"adam": {"learning_rate": 0.001}}, "batch": 2,
    })
    folder = bench.export(run)
    after = compare(bench, "fine-tuned", run, bench.load(AutoModelForCausalLM, folder), AutoTokenizer.from_pretrained(folder), prompt)
    change = (after - before).abs().max() / before.max()
    bench.report("change by training", f"{change:.1e}", change > 1e-3)
    compare(bench, "adapter", run, bench.adapt(base, run), tokenizer, prompt)


def training(bench, name, rate=0.05):
    """Three steps of gradient descent on all weights, for one chat."""
    model, tokenizer = AutoModelForCausalLM.from_pretrained(name, dtype=torch.float32), AutoTokenizer.from_pretrained(name)
    messages = [{"role": "user", "content": CHATS[2]["prompt"]}, {"role": "assistant", "content": CHATS[2]["completion"]}]
    pathlib.Path("chat.jsonl").write_text(json.dumps({"messages": messages}) + "\n")
    shutil.rmtree("run")
    shutil.rmtree("tuned")
    run = bench.train({
        "pretrained": name, "data": {"chats": {"path": "chat.jsonl", "sequence_length": 64}}, "loss": "sparse_categorical_crossentropy",
        "optimizer": {"sgd": {"learning_rate": rate}}, "batch": 1, "epochs": 3,
    })
    ours = bench.load(AutoModelForCausalLM, bench.export(run))

    prompt = tokenizer.apply_chat_template(messages[:1], add_generation_prompt=True)["input_ids"]
    ids = torch.tensor([prompt + tokenizer(messages[1]["content"] + tokenizer.eos_token).input_ids])
    labels = ids.masked_fill(torch.arange(ids.shape[1]) < len(prompt), -100)
    before, optimizer = [p.clone() for p in model.parameters()], torch.optim.SGD(model.parameters(), lr=rate)
    with torch.enable_grad():
        for _ in range(3):
            optimizer.zero_grad()
            model(ids, labels=labels).loss.backward()
            optimizer.step()
    changes = [torch.cat([(p - b).flatten() for p, b in zip(m.parameters(), before)]) for m in (ours, model)]
    bench.compare("change of the weights", *changes)


def granite(bench, name):
    language(bench, name)
    training(bench, name, 0.002)


def save_random(config, shard="10MB"):
    """Saves a model with random weights in the directory random."""
    torch.manual_seed(1)
    model = AutoModelForCausalLM.from_config(config, dtype=torch.float32)
    for tensor in model.parameters():
        if tensor.dim() == 1:  # biases and normalizations
            tensor += 0.3 * torch.randn_like(tensor)
    model.to(torch.bfloat16).save_pretrained("random", max_shard_size=shard)


def randomized(config):
    """Returns the check of a model with random weights and the tokenizer of SmolLM2."""

    def check(bench, _):
        save_random(config)
        transformers.Qwen2Tokenizer.from_pretrained(SMOLLM2).save_pretrained("random")
        language(bench, "random")
        training(bench, "random")

    return check


def unweighted(bench, folder):
    """The published settings and tokenizer in a folder, with random weights, for a prompt that is longer than the sliding window."""
    config = transformers.AutoConfig.from_pretrained(folder)
    save_random(config, "5GB")
    shutil.copytree(folder, "random", dirs_exist_ok=True)
    prompt, tokenizer = PROMPT, AutoTokenizer.from_pretrained(folder)
    while (length := len(tokenizer(prompt).input_ids)) < 1.1 * (getattr(config, "sliding_window", 0) or 0):
        prompt += f" {length}. {PROMPT}"
    bench.report("prompt", f"{length} tokens")
    language(bench, "random", prompt)


SIZES = dict(hidden_size=128, intermediate_size=256, num_hidden_layers=3, num_attention_heads=4, num_key_value_heads=2, vocab_size=49200,
             initializer_range=0.1, eos_token_id=2)
CHECKS = {
    SMOLLM2: language,
    "distilbert/distilgpt2": language,
    "random Qwen 2": randomized(transformers.Qwen2Config(**SIZES)),
    "random Qwen3": randomized(transformers.Qwen3Config(**SIZES, head_dim=64, tie_word_embeddings=True, rope_theta=1e6)),
    "ibm-granite/granite-4.0-350m": granite,
    "random Mistral": randomized(transformers.MistralConfig(**SIZES, sliding_window=16)),
    "random Qwen3.5": randomized(transformers.Qwen3_5TextConfig(**SIZES | {"num_hidden_layers": 4}, linear_num_key_heads=2, linear_num_value_heads=4)),
    "random Gemma 3": randomized(transformers.Gemma3TextConfig(**SIZES, head_dim=256, sliding_window=16, sliding_window_pattern=2)),
}
