"""Compares what dlnode makes of a GGUF file with the package gguf, llama.cpp, and transformers with PEFT.

    pip install torch transformers peft gguf
    python gguf_bases.py DLNODE FILE.gguf [weights] [tokens] [gradients]

llama-server must be in PATH. The gradients need a Llama or a Granite. The exit code is 1 if anything differs.
"""

import argparse
import json
import os
import pathlib
import sys
import tempfile
from typing import Any

import gguf
import numpy as np
import peft
import torch
import transformers as hf
from gguf_readers import QUESTIONS
from readers import failures, report, run
from servers import post, serve

CHAT = [{"role": "user", "content": "Where is my parcel?"}, {"role": "assistant", "content": "It left our warehouse today, and arrives on Monday."}]
RANK, RATE = 4, 1.0  # with a small rate, the rounding of the weights would hide their gradients
JOB = """
pretrained: {model}
data: {{chats: {{path: chat.jsonl, sequence_length: 96}}}}
lora: {{rank: {rank}, layers: [query, key, value, attention_output, feedforward_*]}}
loss: sparse_categorical_crossentropy
optimizer: {{sgd: {{learning_rate: {rate}}}}}
batch: 1
epochs: {epochs}
"""


def decoded(path: str) -> dict[str, np.ndarray]:
    """Returns the tensors of a file, and of its other parts if it is the first of several."""
    first = pathlib.Path(path)
    parts = sorted(first.parent.glob(first.name.replace("-00001-of-", "-*-of-")))
    return {t.name: gguf.dequantize(t.data, t.tensor_type) for part in parts for t in gguf.GGUFReader(part).tensors}


def settings() -> pathlib.Path:
    """Returns the directory that dlnode has derived from the file."""
    return next(pathlib.Path("cache").glob("merged/*/config.json")).parent


def check_weights(dlnode: str, model: str) -> None:
    run(dlnode, "export", model, "decoded.gguf", "--dtype", "float32")
    got, want = decoded("decoded.gguf"), decoded(model)
    report("gguf", "tensors with the same bits", [name for name in want if got[name].tobytes() == want[name].tobytes()], list(want))


def check_tokens(dlnode: str, model: str) -> None:
    special = [token["content"] for token in json.loads((settings() / "tokenizer.json").read_bytes())["added_tokens"]][:5]
    texts = QUESTIONS + [f" a{token} b{token}\n" for token in special] + pathlib.Path(__file__).read_text(encoding="utf-8").split("\n\n")
    with serve(f"llama-server -m {model} -c 64 --no-warmup --no-repack --port {{port}}", "/health") as address:
        want = [post(address, "/tokenize", {"content": text, "add_special": True})["tokens"] for text in texts]
    rows = run(dlnode, "tokenizer", "show", "--", settings(), *texts).split("\n")[1:]
    report("llama.cpp", "token ids", [int(row.split()[0]) for row in rows if row], [token for text in want for token in text])


def published_order(name: str, rows: np.ndarray, head: int) -> torch.Tensor:
    if (".attn_q." in name or ".attn_k." in name) and not name.endswith("lora_a"):
        rows = rows.reshape(-1, head // 2, 2, rows.shape[-1]).swapaxes(1, 2).reshape(rows.shape)
    return torch.tensor(rows)


def check_gradients(dlnode: str, model: str) -> None:
    """Compares the second step of SGD, since half of the gradients of the first are zero."""
    pathlib.Path("chat.jsonl").write_text(json.dumps({"messages": CHAT}))
    for epochs in (1, 2):
        pathlib.Path("job.yaml").write_text(JOB.format(model=model, rank=RANK, rate=RATE, epochs=epochs))
        run(dlnode, "run", "job.yaml", "--dir", "run")
        run(dlnode, "export", "run", f"step{epochs}.gguf", "--adapter")
    records = map(json.loads, pathlib.Path("run/journal.jsonl").read_text().splitlines())
    loss = [r["loss"] for r in records if r["t"] == "step" and "loss" in r][-1]

    config, tokenizer = hf.AutoConfig.from_pretrained(settings()), hf.PreTrainedTokenizerFast.from_pretrained(settings())
    names, weights = gguf.get_tensor_name_map(gguf.MODEL_ARCH.LLAMA, config.num_hidden_layers), decoded(model)
    base: Any = hf.AutoModelForCausalLM.from_config(config, dtype=torch.float32)
    for name, parameter in base.named_parameters():
        stored = str(names.get_name(name, try_suffixes=[".weight"]))
        parameter.data = published_order(stored, weights.pop(stored), config.head_dim)
    tuned = peft.get_peft_model(base, peft.LoraConfig(r=RANK, lora_alpha=RANK, target_modules="all-linear"))
    before, after, adapters = decoded("step1.gguf"), decoded("step2.gguf"), []
    for name, parameter in tuned.named_parameters():
        if parameter.requires_grad:
            module, _, factor = name.removeprefix("base_model.model.").partition(".lora_")
            stored = f"{names.get_name(module)}.weight.lora_{factor[0].lower()}"
            parameter.data = published_order(stored, before[stored], config.head_dim)
            adapters.append((parameter, (parameter.data - published_order(stored, after[stored], config.head_dim)) / RATE))

    prompt: Any = tokenizer.apply_chat_template(CHAT[:1], add_generation_prompt=True, return_dict=False)
    answer = tokenizer.encode(f"{CHAT[1]['content']}{tokenizer.eos_token}", add_special_tokens=False)
    want = tuned(input_ids=torch.tensor([prompt + answer]), labels=torch.tensor([[-100] * len(prompt) + answer])).loss
    want.backward()
    error = max(float((got - parameter.grad).norm() / parameter.grad.norm()) for parameter, got in adapters)
    print(f"loss {loss:.6f}, PEFT {want.item():.6f}; largest relative error of {len(adapters)} gradients {error:.1e}")
    report("PEFT", "loss and gradients", [abs(loss - want.item()) < 1e-4, error < 1e-3], [True, True])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dlnode", type=os.path.abspath)
    parser.add_argument("model", type=os.path.abspath)
    parser.add_argument("checks", nargs="*", default=["weights", "tokens", "gradients"])
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        os.chdir(directory)
        os.environ["DLNODE_DATA"] = os.path.abspath("cache")
        run(args.dlnode, "generate", args.model, "--prompt", "a", "--max-tokens", 1)
        if "weights" in args.checks:
            check_weights(args.dlnode, args.model)
        if "tokens" in args.checks:
            check_tokens(args.dlnode, args.model)
        if "gradients" in args.checks:
            check_gradients(args.dlnode, args.model)
    sys.exit(bool(failures))


if __name__ == "__main__":
    main()
