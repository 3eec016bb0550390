"""Runs dlnode's GGUF files in llama.cpp and Ollama, and compares their tensors with those of llama.cpp's converter.

    pip install torch transformers sentencepiece
    go build -o bench ..
    python gguf_readers.py DLNODE ./bench --llama-cpp SOURCES --run RUN --tokenizers DIR

RUN is a fine-tuned chat model. DIR has a folder with the published tokenizer files for each of llama2, llama3, qwen2, qwen3, gemma3 and
gpt2, which get a small model with random weights.

llama-server and ollama must be in PATH. With conda, give each its own environment, since Ollama crashes with the ggml of llama.cpp. Both
listen on free loopback ports, and Ollama keeps its models in the working directory. The exit code is 1 if a reader differs.
"""

import argparse
import importlib
import json
import os
import pathlib
import shutil
import struct
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from typing import Any, BinaryIO

import numpy as np
import torch
import transformers as hf
from readers import failures, report, run
from servers import post, serve
from tokenizers import Tokenizer

QUESTIONS = [
    "Where is my parcel?", "My lamp arrived broken.", "How do I return an item?", "Can I pay by invoice?", "Do you ship to Zürich or Malmö?",
    "I forgot my password!", "What's the capital of France?", "I've paid $12.50; where's it?", "Parcel 1234567 hasn't arrived...", "Thank you!",
    "Is it late?\n\n\nAnswer briefly.", "What is 2 + 2?", "Wo ist mein Paket?", "我的包裹在哪里？", "Где моя посылка?", "It's here 🎉🦩, THEY'RE happy",
    "Fix this:\n    if x:\n\t\treturn  1", 'Cancel {"order": [17, 4]}', "Is <b>this</b> in stock?", "Write to a.b@acme.example/help?x=1",
]
TYPES = {"f32": "ALL_F32", "f16": "MOSTLY_F16", "bf16": "MOSTLY_BF16", "q8_0": "MOSTLY_Q8_0"}
SIZES = dict(hidden_size=64, intermediate_size=112, num_hidden_layers=2, num_attention_heads=4, num_key_value_heads=2, max_position_embeddings=16384)
LLAMA3_ROPE = dict(rope_type="llama3", rope_theta=5e5, factor=32.0, low_freq_factor=1.0, high_freq_factor=4.0, original_max_position_embeddings=8192)
CONFIGS = {
    "llama2": hf.LlamaConfig(**SIZES, vocab_size=32000, attention_bias=True, mlp_bias=True, rope_parameters=dict(rope_type="linear", factor=2.0)),
    "llama3": hf.LlamaConfig(**SIZES, vocab_size=128256, eos_token_id=128001, head_dim=64, tie_word_embeddings=True, rope_parameters=LLAMA3_ROPE),
    "qwen2": hf.Qwen2Config(**SIZES, vocab_size=151936),
    "qwen3": hf.Qwen3Config(**SIZES, vocab_size=151936, head_dim=32, tie_word_embeddings=True, rope_theta=1e6),
    "gemma3": hf.Gemma3TextConfig(**SIZES | {"num_hidden_layers": 6}, vocab_size=262144, head_dim=32, query_pre_attn_scalar=32, sliding_window=8),
    "gpt2": hf.GPT2Config(n_embd=64, n_layer=2, n_head=4, n_ctx=1024),
}


@dataclass
class Model:
    """A model with dlnode's results. It is in the directory NAME, and in NAME-TYPE.gguf."""

    name: str
    max_tokens: int
    ids: list[list[int]]
    answers: list[str]

    @property
    def chats(self) -> bool:
        config = json.loads(pathlib.Path(self.name, "tokenizer_config.json").read_text())
        return "chat_template" in config or pathlib.Path(self.name, "chat_template.jinja").exists()


def save_random(name: str, tokenizers: str) -> None:
    """Saves a model whose weights are large enough for each of them to affect the answers."""
    torch.manual_seed(1)
    config = CONFIGS[name]
    config.initializer_range = 0.15
    model = hf.AutoModelForCausalLM.from_config(config, dtype=torch.float32)
    for tensor in model.parameters():
        if tensor.dim() == 1:  # biases and normalizations
            tensor.data += 0.2 * torch.randn_like(tensor)
    tokenizer = Tokenizer.from_file(os.path.join(tokenizers, name, "tokenizer.json"))
    partial = [i for i in range(config.vocab_size) if "\ufffd" in tokenizer.decode([i])]
    model.lm_head.weight.data[partial] *= 0.1  # llama-server fails on an answer that is not UTF-8
    model.save_pretrained(name)
    shutil.copytree(os.path.join(tokenizers, name), name, dirs_exist_ok=True)


def prepare(args: argparse.Namespace, name: str) -> Model:
    if name == "tuned":
        source, max_tokens = args.run, 32
        run(args.dlnode, "export", source, "tuned/")
    else:
        source, max_tokens = name, 8
        save_random(name, args.tokenizers)
    for kind in TYPES:
        run(args.dlnode, "export", source, f"{name}-{kind}.gguf", "--dtype", kind)
    output = subprocess.check_output([args.bench, "answers", f"-max-tokens={max_tokens}", source, name], input=json.dumps(QUESTIONS).encode())
    lines = [json.loads(line) for line in output.splitlines()]
    return Model(name, max_tokens, [line["ids"] for line in lines], [line["answer"].strip() for line in lines])


def read_header(file: BinaryIO) -> dict[str, tuple[list[int], int, int]]:
    """Returns the shape, type and position of each tensor. gguf.GGUFReader is too slow for large vocabularies."""
    uint32, string, array, uint64 = 4, 8, 9, 10

    def read(kind: int) -> Any:
        if kind == string:
            return file.read(read(uint64)).decode()
        if kind == array:
            element = read(uint32)
            return [read(element) for _ in range(read(uint64))]
        layout = "<" + "BbHhIif?..Q"[kind]
        return struct.unpack(layout, file.read(struct.calcsize(layout)))[0]

    tensors, keys = struct.unpack("<8xQQ", file.read(24))
    for _ in range(keys):
        read(string)
        read(read(uint32))
    entries = [(read(string), [read(uint64) for _ in range(read(uint32))], read(uint32), read(uint64)) for _ in range(tensors)]
    start = file.tell() + -file.tell() % 32
    return {name: (shape[::-1], kind, start + offset) for name, shape, kind, offset in entries}


def check_converter(model: Model) -> None:
    converter = importlib.import_module("convert_hf_to_gguf")
    folder = pathlib.Path(model.name)
    family = converter.get_model_class(json.loads((folder / "config.json").read_text())["architectures"][0])
    for kind, file_type in TYPES.items():
        conversion = family(folder, converter.gguf.LlamaFileType[file_type], folder / "unused.gguf", eager=True)
        conversion.prepare_tensors()
        theirs, equal = conversion.gguf_writer.tensors[0], set()
        with open(f"{model.name}-{kind}.gguf", "rb") as file:
            ours = read_header(file)
            for name in ours.keys() & theirs.keys():
                (shape, code, position), want = ours[name], theirs[name]
                file.seek(position)
                content = file.read(want.nbytes)
                same = content == want.tensor.tobytes()
                if name == "rope_freqs.weight":  # the converter computes it in float32, and dlnode in float64
                    same = np.allclose(np.frombuffer(content, "<f4"), want.tensor, rtol=1e-6)
                if same and shape == list(want.shape) and code == want.dtype:
                    equal.add(name)
        names = sorted(ours.keys() | theirs.keys())
        report(f"{model.name}, converter", f"tensors in {kind}", [name if name in equal else "another tensor" for name in names], names)


def check_llama_cpp(model: Model, kind: str) -> None:
    """The GGUF file alone provides the template, the temperature and the end tokens. Answers from rounded weights are only reported."""
    reader = f"{model.name}, llama.cpp"
    exact = "--cache-type-k f32 --cache-type-v f32 --flash-attn off"
    command = f"llama-server -m {model.name}-{kind}.gguf --host 127.0.0.1 --port {{port}} --ctx-size 512 --parallel 1 --threads 1 {exact}"
    with serve(command, "/health") as address:
        prompts = QUESTIONS
        if model.chats:
            prompts = [post(address, "/apply-template", {"messages": [{"role": "user", "content": q}]})["prompt"] for q in QUESTIONS]
        ids = [post(address, "/tokenize", {"content": p, "add_special": True})["tokens"] for p in prompts]
        answers = [post(address, "/completion", {"prompt": p, "n_predict": model.max_tokens})["content"].strip() for p in prompts]
    report(reader, "token ids", ids, model.ids)
    report(reader, f"answers in {kind}", answers, model.answers, allowed=0 if kind == "f32" else len(answers))


def check_ollama(model: Model) -> None:
    """The answers of random models are only reported: Ollama rounds keys and values to 16 bits, and its sliding window is one token longer."""
    reader, home = f"{model.name}, Ollama", os.path.abspath("ollama")
    with serve("ollama serve", "/api/version", OLLAMA_HOST="127.0.0.1:{port}", OLLAMA_MODELS=home, HOME=home, OLLAMA_NO_CLOUD="1") as address:
        run("ollama", "create", model.name, "-f", f"{model.name}-f32.Modelfile", OLLAMA_HOST=address, HOME=home)
        options = {"num_predict": model.max_tokens, "num_thread": 1}
        replies = [post(address, "/api/generate", {"model": model.name, "prompt": q, "stream": False, "options": options}) for q in QUESTIONS]
    if model.name == "tuned":  # the context is the prompt and the answer, tokenized together, so a random answer can merge with its prompt
        report(reader, "token ids", [r["context"][: r["prompt_eval_count"]] for r in replies], model.ids)
    else:
        report(reader, "numbers of tokens", [r.get("prompt_eval_count") for r in replies], [len(ids) for ids in model.ids])
    report(reader, "answers in f32", [r["response"].strip() for r in replies], model.answers, allowed=0 if model.name == "tuned" else len(replies))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dlnode", type=os.path.abspath)
    parser.add_argument("bench", type=os.path.abspath)
    parser.add_argument("--llama-cpp", type=os.path.abspath, required=True, help="the directory of convert_hf_to_gguf.py")
    parser.add_argument("--run", type=os.path.abspath, required=True)
    parser.add_argument("--tokenizers", type=os.path.abspath, required=True)
    parser.add_argument("--models", nargs="+", choices=["tuned", *CONFIGS], default=["tuned", *CONFIGS])
    parser.add_argument("--dir", help="keep the files in this directory")
    args = parser.parse_args()
    sys.path.append(args.llama_cpp)
    with tempfile.TemporaryDirectory() as temporary:
        os.makedirs(args.dir or temporary, exist_ok=True)
        os.chdir(args.dir or temporary)
        for name in args.models:
            try:
                model = prepare(args, name)
                check_converter(model)
                for kind in TYPES if name == "tuned" else ["f32"]:
                    check_llama_cpp(model, kind)
                check_ollama(model)
            except (OSError, RuntimeError, subprocess.CalledProcessError) as error:
                failures.append(name)
                print(f"{name} FAILED: {error}", flush=True)
    sys.exit(bool(failures))


if __name__ == "__main__":
    main()
