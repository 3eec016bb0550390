"""Compares the prompts that dlnode trains on with those that servers send to its exports.

    pip install gguf
    go build -o bench ..
    python served_prompts.py DLNODE ./bench --llama-cpp SOURCES

prompts   For llama.cpp's templates of the supported architectures, the tokens before each trained answer must equal those of llama-server's
          /apply-template and /tokenize, unless dlnode train has warned of that answer.
answers   Tiny models memorize some answers, and must give them in dlnode generate, llama-server and Ollama, apart from their reasoning.

The models are random, and have the first tokens of a published vocabulary. llama-server and ollama must be in PATH. The exit code is 1 if a
server differs.
"""

import argparse
import collections
import contextlib
import functools
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import urllib.error
from typing import Any

import gguf
import numpy as np
from readers import failures, report, run
from servers import post, serve

Message = dict[str, Any]

# The pre-tokenizer, or a form of SentencePiece, and the tokens that begin and end a text, each with the patterns of its templates.
TOKENIZERS = {
    ("qwen2", "<|endoftext|>", "<|im_end|>"): ["Qwen-*", "MiMo-VL", "openbmb-MiniCPM5-*"],
    ("qwen35", "<|endoftext|>", "<|im_end|>"): ["Qwen3.5-*"],
    ("deepseek-r1-qwen", "<｜begin▁of▁sentence｜>", "<｜end▁of▁sentence｜>"): ["*-R1-Distill-*", "llama-cpp-deepseek-r1"],
    ("llama-bpe", "<|begin_of_text|>", "<|eot_id|>"): ["meta-llama-*", "meetkai-*", "fireworks-*", "NousResearch-*"],
    ("tekken", "<s>", "</s>"): ["*Mistral-Nemo-*", "Mistral-Small-*", "*Devstral-*", "*Apriel-*"],
    ("dbrx", "<|end_of_text|>", "<|end_of_text|>"): ["ibm-granite-*"],
    ("dbrx", "<|endoftext|>", "<sep>"): ["Reka-Edge"],
    ("pieces with spaces", "<s>", "</s>"): ["Bielik-*", "llm-jp-*"],
    ("pieces", "<bos>", "<eos>"): ["google-translategemma-*"],
}
GEMMA = "Gemma 3 of Ollama"  # its file has no template
MEMORIZED = {"deepseek-ai-DeepSeek-R1-Distill-Llama-8B": "qwen2", "deepseek-ai-DeepSeek-R1-Distill-Qwen-32B": "qwen2",
             "Qwen-Qwen3-0.6B": "qwen3", "Qwen3.5-4B": "qwen3", "mistralai-Mistral-Nemo-Instruct-2407": "llama", GEMMA: "gemma3"}
SPECIAL = re.compile(r"<[|｜][\w▁]+[|｜]>|\[/?[A-Z_]{4,}\]|<\w+_of_turn>")
ADDED = ["<think>", "</think>", "<tool_call>", "</tool_call>"]
WIDTH, TOKENS = 64, 2000
FACTS = {"Where is my parcel?": "It is on its way.", "What do you serve?": "We have soup.", "When do you open?": "At nine."}
THOUGHT = "Let me look."
TOOLS = [{"type": "function", "function": {"name": "track", "description": "Finds a parcel.", "parameters": {
    "type": "object", "properties": {"code": {"type": "string", "description": "Its code."}}, "required": ["code"]}}}]


@functools.cache
def vocabulary(sources: pathlib.Path, pieces: bool) -> dict[str, list[Any]]:
    fields = gguf.GGUFReader(sources / "models" / f"ggml-vocab-{'llama-spm' if pieces else 'qwen2'}.gguf").fields
    if not pieces:  # merge n gives token 256 + n
        return {key: fields["tokenizer.ggml." + key].contents(slice(n)) for key, n in [("tokens", TOKENS), ("token_type", TOKENS), ("merges", TOKENS - 256)]}
    lists = {key: fields["tokenizer.ggml." + key].contents() for key in ["tokens", "token_type", "scores"]}
    kept = [i for i, token in enumerate(lists["tokens"]) if i < TOKENS or token == "▁" or len(token) == 1 and token.isascii()]
    return {key: [values[i] for i in kept] for key, values in lists.items()}


def add_tokenizer(out: gguf.GGUFWriter, sources: pathlib.Path, template: str, pre: str, bos: str, eos: str) -> int:
    """Returns the number of tokens."""
    pieces = pre.startswith("pieces")
    known = vocabulary(sources, pieces)
    special = sorted({bos, eos, *SPECIAL.findall(template or "<start_of_turn><end_of_turn>")} - set(known["tokens"]))
    tokens = known["tokens"] + special + ADDED
    out.add_tokenizer_model("llama" if pieces else "gpt2")
    out.add_token_list(tokens)
    out.add_token_types(known["token_type"] + [3] * len(special) + [4] * len(ADDED))
    if pieces:
        out.add_token_scores(known["scores"] + [0.0] * len(special + ADDED))
    else:
        out.add_tokenizer_pre(pre)
        out.add_token_merges(known["merges"])
    out.add_bos_token_id(tokens.index(bos))
    out.add_eos_token_id(tokens.index(eos))
    out.add_add_bos_token(not template or "bos_token" in template)
    if template:
        out.add_add_space_prefix(pre == "pieces with spaces")
        out.add_chat_template(template)
    return len(tokens)


def write_base(sources: pathlib.Path, name: str, tokenizer: tuple[str, str, str]) -> str:
    """Writes base.gguf, and returns its template."""
    template = "" if name == GEMMA else (sources / "models" / "templates" / f"{name}.jinja").read_text()
    architecture, rng = MEMORIZED.get(name, "llama"), np.random.default_rng(1)
    out = gguf.GGUFWriter("base.gguf", architecture)
    blocks = 6 if name == GEMMA else 2  # llama.cpp needs a block with full attention
    sizes = {"block_count": blocks, "context_length": 4096, "embedding_length": WIDTH, "feed_forward_length": WIDTH, "attention.head_count": 1}
    for key, size in sizes.items():
        out.add_uint32(f"{architecture}.{key}", size)
    out.add_layer_norm_rms_eps(1e-6)
    norms = ["attn", "ffn"] + ["attn_q", "attn_k"] * (architecture in ("qwen3", "gemma3"))
    if name == GEMMA:
        out.add_sliding_window(512)
        out.add_float32("gemma3.rope.local.freq_base", 1e4)
        norms += ["post_attention", "post_ffw"]
    out.add_tensor("token_embd.weight", rng.normal(0, 0.05, (add_tokenizer(out, sources, template, *tokenizer), WIDTH)).astype(np.float32))
    out.add_tensor("output_norm.weight", np.ones(WIDTH, np.float32))
    for block in range(blocks):
        for norm in norms:
            out.add_tensor(f"blk.{block}.{norm}_norm.weight", np.ones(WIDTH, np.float32))
        for matrix in ["attn_q", "attn_k", "attn_v", "attn_output", "ffn_gate", "ffn_up", "ffn_down"]:
            out.add_tensor(f"blk.{block}.{matrix}.weight", rng.normal(0, 0.05, (WIDTH, WIDTH)).astype(np.float32))
        for part in "qkv" * (architecture == "qwen2"):
            out.add_tensor(f"blk.{block}.attn_{part}.bias", np.zeros(WIDTH, np.float32))
    out.write_header_to_file()
    out.write_kv_data_to_file()
    out.write_tensors_to_file()
    out.close()
    return template


def answer(content: str, thinking: str, **more: object) -> Message:
    return {"role": "assistant", "content": content, **more} | ({"reasoning_content": THOUGHT} if thinking == "on" else {})


def turns(thinking: str) -> list[list[Message]]:
    return [[{"role": "user", "content": question}, answer(content, thinking)] for question, content in FACTS.items()]


def chats(thinking: str, tools: bool) -> dict[str, Message]:
    first, second, _ = turns(thinking)
    found: dict[str, Message] = {"one turn": {"messages": first}, "two turns": {"messages": first + second}}
    if tools:
        call = {"id": "call12345", "type": "function", "function": {"name": "track", "arguments": '{"code": "A7"}'}}
        called = [first[0], answer("", thinking, tool_calls=[call])]
        found["call"] = {"tools": TOOLS, "messages": called}
        found["result"] = {"tools": TOOLS, "messages": [*called, {"role": "tool", "tool_call_id": call["id"], "content": "in Ulm"}, first[1]]}
    system = {"role": "system", "content": "You track parcels."}
    return found | {name + " with system": chat | {"messages": [system, *chat["messages"]]} for name, chat in found.items()}


def write_job(records: list[Message], thinking: str, epochs: int = 1) -> None:
    pathlib.Path("chats.jsonl").write_text("".join(json.dumps(record) + "\n" for record in records))
    pathlib.Path("job.yaml").write_text(json.dumps({
        "pretrained": {"from": "./base.gguf"},
        "data": {"chats": {"path": "chats.jsonl", "sequence_length": 4096 if epochs == 1 else 128, "thinking": thinking}},
        "loss": "sparse_categorical_crossentropy", "optimizer": {"adam": {"learning_rate": 0.003}}, "batch": len(records), "epochs": epochs}))


def tune(dlnode: str) -> str:
    """Trains the job, exports it as tuned.gguf, and returns what the training has printed."""
    with tempfile.TemporaryDirectory() as folder:
        done = subprocess.run([dlnode, "train", "job.yaml", "--dir", folder, "--threads", "1"], capture_output=True, text=True)
        if done.returncode != 0:
            raise RuntimeError(done.stderr)
        run(dlnode, "export", folder, "tuned.gguf")
    return done.stdout + done.stderr


def llama_server() -> contextlib.AbstractContextManager[str]:
    return serve("llama-server -m tuned.gguf --host 127.0.0.1 --port {port} --ctx-size 512 --parallel 1 --threads 1", "/health")


def compare(address: str, chat: Message, trained: list[list[int]], warnings: list[str]) -> list[str]:
    """Returns the outcome for each trained answer of a chat, given the tokens before it. A warning of earlier answers does not cover the last."""
    places = [i for i, message in enumerate(chat["messages"]) if message["role"] == "assistant"]
    try:
        texts = [post(address, "/apply-template", chat | {"messages": chat["messages"][:i]})["prompt"] for i in places]
    except urllib.error.HTTPError as error:
        print("    llama-server:", error.read().decode()[:200])
        return ["rejected by llama-server"] * len(trained)
    outcomes = []
    for ids, text in zip(trained, texts[-len(trained):]):  # a call that the template drops is not trained on
        if ids == post(address, "/tokenize", {"content": text, "add_special": True})["tokens"]:
            outcomes.append("equal")
        elif any(ids is not trained[-1] or "whose answers are trained" in warning for warning in warnings):
            outcomes.append("last answer, warned" if ids is trained[-1] else "earlier answer, warned")
        else:
            outcomes.append("DIFFERENT")
            own = post(address, "/detokenize", {"tokens": ids})["content"]
            start = max(0, len(os.path.commonprefix([own, text])) - 40)
            print(f"    trained {own[start:][:200]!r}\n    served  {text[start:][:200]!r}")
    return outcomes


def check_prompts(args: argparse.Namespace, thinking: str, tools: bool) -> collections.Counter[str]:
    counts: collections.Counter[str] = collections.Counter()
    samples = []
    for name, chat in chats(thinking, tools).items():
        write_job([chat], thinking)
        try:
            samples.append((chat, json.loads(run(args.bench, "sample", "job.yaml"))))
        except RuntimeError as error:
            print(f"    {name}: {str(error).splitlines()[-1][-200:]}")
            counts["chats rejected by dlnode"] += 1
    if samples:
        write_job([chat for chat, _ in samples], thinking)
        printed = tune(args.dlnode)
        with llama_server() as address:
            for chat, sample in samples:
                warnings = [note for note in sample["notes"] if "than servers send" in note and note[:40] in printed]
                counts.update(compare(address, chat, [turn["Prompt"] for turn in sample["turns"]], warnings))
    return counts


def check_answers(args: argparse.Namespace, name: str, thinking: str) -> None:
    system = [{"role": "system", "content": "Be brief."}]
    write_job([{"messages": system + turn} for turn in turns(thinking)], thinking, epochs=300)
    tune(args.dlnode)
    asked = [turn[:1] for turn in turns(thinking)]
    want = [(THOUGHT * (thinking == "on"), content) for content in FACTS.values()]
    texts = [run(args.dlnode, "generate", "tuned.gguf", "--chat", question, "--threads", 1).rpartition("</think>") for question in FACTS]
    report(name, "generate", [(thought.removeprefix("<think>").strip(), content.strip()) for thought, _, content in texts], want)
    with llama_server() as address:
        theirs = [post(address, "/v1/chat/completions", {"messages": chat, "max_tokens": 40}) for chat in asked]
    messages = [reply["choices"][0]["message"] for reply in theirs]
    end = "<｜end▁of▁sentence｜>"  # b9222 prints it with its own template of the Qwen distill, also if that is unchanged
    report(name, "llama-server", [(m.get("reasoning_content", "").strip(), m["content"].removesuffix(end).strip()) for m in messages], want)
    home = os.path.abspath("ollama")
    with serve("ollama serve", "/api/version", OLLAMA_HOST="127.0.0.1:{port}", OLLAMA_MODELS=home, HOME=home, OLLAMA_NO_CLOUD="1") as address:
        run("ollama", "create", "tuned", "-f", "tuned.Modelfile", OLLAMA_HOST=address, HOME=home)
        options = {"num_predict": 40, "num_thread": 1}
        replies = [post(address, "/api/chat", {"model": "tuned", "messages": chat, "stream": False, "options": options}) for chat in asked]
    report(name, "Ollama", [(r["message"].get("thinking", "").strip(), r["message"]["content"].strip()) for r in replies], want)
    report(name, "Ollama's numbers of tokens", [r["prompt_eval_count"] for r in replies], [r["usage"]["prompt_tokens"] for r in theirs])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dlnode", type=os.path.abspath)
    parser.add_argument("bench", type=os.path.abspath)
    parser.add_argument("--llama-cpp", type=lambda path: pathlib.Path(path).absolute(), required=True, help="the directory that has models/templates")
    parser.add_argument("--checks", nargs="+", choices=["prompts", "answers"], default=["prompts", "answers"])
    parser.add_argument("--only", default="", help="a regular expression for the names of templates")
    args = parser.parse_args()
    templates = {path.stem: tokenizer for tokenizer, patterns in TOKENIZERS.items() for pattern in patterns
                 for path in sorted(args.llama_cpp.glob(f"models/templates/{pattern}.jinja"))} | {GEMMA: ("pieces", "<bos>", "<eos>")}
    names = [name for name in templates if re.search(args.only, name)]
    total: collections.Counter[str] = collections.Counter()
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        os.environ["DLNODE_DATA"] = os.path.abspath("cache")
        for name in names:
            template = write_base(args.llama_cpp, name, templates[name])
            for thinking in ["off", "on"] if re.search("think>|thinking|reasoning_", template) else ["off"]:
                label = f"{name}, thinking {thinking}"
                if "prompts" in args.checks:
                    counts = check_prompts(args, thinking, "tool" in template)
                    print(f"{label}: {dict(counts)}", flush=True)
                    total += counts
                if "answers" in args.checks and name in MEMORIZED:
                    check_answers(args, label, thinking)
    print(f"{len(names)} templates: {dict(total)}")
    sys.exit(bool(failures or total["DIFFERENT"]))


if __name__ == "__main__":
    main()
