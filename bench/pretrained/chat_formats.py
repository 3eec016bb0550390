"""Compares how dlnode reads chats with apply_chat_template of Transformers and with tokenizers.

    pip install torch transformers pyyaml
    python chat_formats.py DLNODE SOURCES [--only TEXT]

SOURCES is a directory with clones of these repositories on GitHub: hiyouga/LLaMA-Factory, axolotl-ai-cloud/axolotl, huggingface/trl,
ml-explore/mlx-examples, microsoft-foundry/fine-tuning, openai/grade-school-math and deepset-ai/COVID-QA.

1. Templates. Each published template renders every prefix of some chats, with and without the generation prompt. A test of
   internal/data/chat compares the texts, so this part needs Go. Files SOURCES/*.jinja are compared too.
2. Data sets. dlnode init writes a job for each published file and a tiny random model with the tokenizer of SmolLM2. The job trains
   for two steps. The tokens and labels of all samples are compared with those that this script derives from the file.

The exit code is 1 if anything differs.
"""
import argparse
import csv
import datetime
import json
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

import jinja2
import numpy as np
import tokenizers
import transformers
import transformers.utils.chat_template_utils
import yaml  # type: ignore[import-untyped, unused-ignore]
from huggingface_hub import hf_hub_download

Record = dict[str, Any]

SMOLLM2 = "HuggingFaceTB/SmolLM2-135M-Instruct"
TEMPLATES = [
    "trl/trl/chat_templates/llama3*.jinja", "trl/trl/chat_templates/qwen2_5.jinja", "trl/trl/chat_templates/qwen3.jinja",
    "trl/trl/chat_templates/qwen3_instruct_2507.jinja", "trl/trl/chat_templates/gemma3.jinja",
    "axolotl/src/axolotl/utils/chat_templates/templates/mistral_*.jinja", "*.jinja",
]

# For each template: the text that precedes an answer, the token that ends it, and its other special tokens.
CHATML = ("<|im_start|>assistant\n", "<|im_end|>", ["<|im_start|>"])
MARKUP = {
    "smollm2": CHATML, "qwen2_5": CHATML, "qwen3": CHATML,
    "llama3_2": ("<|start_header_id|>assistant<|end_header_id|>\n\n", "<|eot_id|>", ["<|start_header_id|>", "<|end_header_id|>"]),
    "gemma3": ("<start_of_turn>model\n", "<end_of_turn>", ["<start_of_turn>"]),
}
FOUNDRY = "fine-tuning/Sample_Datasets/Supervised_Fine_Tuning"
DATA = [  # path, form, template
    ("LLaMA-Factory/data/alpaca_en_demo.json", "Alpaca", "smollm2"),
    ("LLaMA-Factory/data/alpaca_zh_demo.json", "Alpaca", "qwen2_5"),
    ("LLaMA-Factory/data/glaive_toolcall_en_demo.json", "ShareGPT with tools", "qwen2_5"),
    ("LLaMA-Factory/data/kto_en_demo.json", "messages with labels", "qwen3"),
    ("LLaMA-Factory/data/reason_tool_use_demo_50.jsonl", "parts, reasoning, tools", "qwen3"),
    ("LLaMA-Factory/data/v1_sft_demo.jsonl", "parts with weights", "gemma3"),
    ("axolotl/tests/fixtures/conversation.json", "ShareGPT", "llama3_2"),
    ("mlx-examples/wwdc25/data", "folder of prompts", "smollm2"),
    (f"{FOUNDRY}/Text-GSM8K/chat_train.jsonl", "messages", "gemma3"),
    (f"{FOUNDRY}/Tool-Calling/stock_toolcall_training.jsonl", "messages with tools", "llama3_2"),
    ("grade-school-math/grade_school_math/data/train.jsonl", "question and answer", "smollm2"),
    ("COVID-QA/data/faqs/faq_covidbert.csv", "CSV", "llama3_2"),
]


class FixedClock:
    """Gives strftime_now of Transformers the date that it has in dlnode."""

    @staticmethod
    def now() -> datetime.datetime:
        return datetime.datetime(2024, 7, 26)


def message(role: str, content: str, **more: Any) -> Record:
    return {"role": role, "content": content, **more}


def call(function: Record, **more: Any) -> Record:
    return {**more, "type": "function", "function": function}


def sample_chats() -> list[Record]:
    """Returns every prefix of chats with a system prompt, reasoning and tools."""
    turns = [
        message("user", " Où est \"it\"?\n"), message("assistant", "<think>\nHm.\n</think>\n\nHere. "), message("user", "日本語 <b>"),
        message("assistant", "Yes", reasoning_content="Sure."), message("user", ""), message("assistant", ""),
    ]
    find = {"name": "find", "arguments": {"z": "it's é", "a": [1234567.5, 1.0, None, True, {}]}}
    calls = [
        turns[0], message("assistant", "", tool_calls=[call(find, id="abcdefghi")]), message("tool", '{"at": 4}', tool_call_id="abcdefghi"),
        turns[1], turns[2], message("assistant", "Two.", tool_calls=[call(find, id="abcdefghi")] * 2),
        message("tool", "", tool_call_id="abcdefghi"), message("tool", "b", tool_call_id="abcdefghi"), turns[3],
    ]
    parameters = {"type": "object", "properties": {"z": {"type": "string", "description": "What"}, "a": {"type": "array", "description": "More"}}}
    tools = [call({"name": "find", "description": "Finds <it>", "parameters": parameters})]
    chats = [(start + rest, given) for start in ([], [message("system", "Be brief. ")]) for rest, given in ((turns, None), (calls, tools))]
    return [{"messages": messages[:n], "tools": given} for messages, given in chats for n in range(1, len(messages) + 1)]


def compare_templates(templates: dict[str, str], tokenizer: Any) -> bool:
    """Records the text of each chat, or null if the template rejects it, and lets the Go test compare them."""
    chats, cases = sample_chats(), []
    for name, template in templates.items():
        for i, chat in enumerate(chats):
            for prompt in (False, True):
                try:
                    text = tokenizer.apply_chat_template(
                        chat["messages"], tools=chat["tools"], chat_template=template, add_generation_prompt=prompt, tokenize=False,
                        bos_token="<s>", eos_token="<end>")
                except (jinja2.TemplateError, TypeError):
                    text = None
                cases.append({"template": name, "chat": i, "prompt": prompt, "text": text})
    recorded = Path("recorded.json").resolve()
    recorded.write_text(json.dumps({"templates": templates, "chats": [{k: v for k, v in c.items() if v} for c in chats], "cases": cases}))
    test = ["go", "test", "-count=1", "-run=EqualThoseOfTransformers", "./internal/data/chat", "-args", f"-recorded={recorded}"]
    same = subprocess.run(test, cwd=Path(__file__).resolve().parents[2], check=False).returncode == 0
    print(f"{len(templates)} templates, {len(cases)} texts ({sum(c['text'] is None for c in cases)} rejected): {'equal' if same else 'DIFFERENT'}")
    return same


def records(path: Path) -> list[Record]:
    """Returns the records of a data set in the order of their sample IDs."""
    if path.is_dir():
        return records(path / "train.jsonl") + records(path / "valid.jsonl")
    with path.open(encoding="utf-8", newline="") as file:
        if path.suffix == ".csv":
            return [{key: value.replace("\r\n", "\n") for key, value in row.items()} for row in csv.DictReader(file)]
        found = json.load(file) if path.suffix == ".json" else [json.loads(line) for line in file if line.strip()]
    return found if isinstance(found, list) else [found]


def converted(turn: Record) -> Record:
    """Returns a message in the form of Transformers."""
    if "from" in turn:
        if turn["from"] == "function_call":
            return message("assistant", "", tool_calls=[call(json.loads(turn["value"]))])
        return message({"human": "user", "gpt": "assistant", "observation": "tool"}[turn["from"]], turn["value"])
    if "tool_calls" in turn:
        functions = [c["function"] for c in turn["tool_calls"]]
        return message("assistant", "", tool_calls=[call(f | {"arguments": json.loads(f["arguments"])}) for f in functions])
    if isinstance(turn["content"], str):
        return turn
    parts = {kind: [p["value"] for p in turn["content"] if p["type"] == kind] for kind in ("text", "reasoning", "tool_call")}
    more = {"reasoning_content": "".join(parts["reasoning"]), "tool_calls": [call(json.loads(c)) for c in parts["tool_call"]]}
    return message(turn["role"], "\n".join(parts["text"]), **{key: value for key, value in more.items() if value})


def chat_of(record: Record) -> tuple[list[Record], list[Record] | None]:
    """Returns the messages and the tools of a record."""
    if turns := record.get("messages") or record.get("conversations"):
        tools = record.get("tools") or []
        tools = json.loads(tools) if isinstance(tools, str) else tools
        return [converted(t) for t in turns], [t if "function" in t else call(t) for t in tools] or None
    prompt = "\n\n".join(record[key] for key in ("instruction", "input", "prompt", "question") if record.get(key))
    return [message("user", prompt), message("assistant", next(record[k] for k in ("output", "completion", "answer") if k in record))], None


def expected(record: Record, template: str, tokenizer: Any, length: int) -> tuple[list[int], list[int]] | None:
    """Returns the inputs and labels of a record without padding, or None if it has nothing to learn."""
    messages, tools = chat_of(record)
    text = tokenizer.apply_chat_template(messages, tools=tools, tokenize=False)
    tokens = tokenizer.backend_tokenizer.encode(text, add_special_tokens=False)
    start, end, _ = MARKUP[template]
    spans = [m.span(1) for m in re.finditer(f"{re.escape(start)}(.*?{re.escape(end)})", text, re.DOTALL)]
    answers = [m for m in messages if m["role"] == "assistant"]
    assert len(spans) == len(answers)
    spans = [s for s, m in zip(spans, answers) if record.get("label", True) and (m["content"].strip() or "tool_calls" in m)]
    ids = tokens.ids[:length]
    labels = [i if any(lo < stop <= hi for lo, hi in spans) else -1 for i, (_, stop) in zip(ids, tokens.offsets)][1:]
    while labels and labels[-1] < 0:
        labels.pop()
    return (ids[:len(labels)], labels) if labels else None


def packed(folder: Path, length: int) -> dict[int, tuple[list[int], list[int]]]:
    """Returns the inputs and labels of each sample of a packed data set, by ID."""
    layout = np.dtype([("id", "<u8"), ("y", "<f4", length), ("x", "<f4", length)])
    samples = {}
    for shard in folder.glob("*/*.shard"):
        for sample in np.fromfile(shard, layout, offset=64):
            used = sample["x"] >= 0
            samples[int(sample["id"])] = (sample["x"][used].astype(int).tolist(), sample["y"][used].astype(int).tolist())
    return samples


def new_tokenizer(template: str, special: list[str]) -> Any:
    backend = tokenizers.Tokenizer.from_file(hf_hub_download(SMOLLM2, "tokenizer.json"))
    backend.add_special_tokens(special)
    return transformers.PreTrainedTokenizerFast(tokenizer_object=backend, bos_token="<|endoftext|>", eos_token=special[0], chat_template=template)


def compare_data(program: str, path: Path, form: str, name: str, template: str) -> bool:
    def dlnode(*args: str) -> str:
        env = os.environ | {"DLNODE_DATA": os.path.abspath("cache")}
        return subprocess.run([program, *args], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=env, check=True).stdout

    os.chdir(tempfile.mkdtemp(dir="."))
    tokenizer = new_tokenizer(template, [MARKUP[name][1], *MARKUP[name][2]])
    tokenizer.save_pretrained("model")
    transformers.set_seed(0)
    transformers.LlamaForCausalLM(transformers.LlamaConfig(
        vocab_size=len(tokenizer), hidden_size=8, intermediate_size=8, num_hidden_layers=1, num_attention_heads=1, tie_word_embeddings=True,
        eos_token_id=tokenizer.eos_token_id)).save_pretrained("model")
    told = dlnode("init", str(path), "--from", "./model", "-o", "job.yaml")
    job = yaml.safe_load(Path("job.yaml").read_text())
    short = {key: value for key, value in job.items() if key not in ("validation", "early_stopping")} | {"epochs": 1, "steps_per_epoch": 2}
    Path("short.yaml").write_text(json.dumps(short))
    dlnode("run", "--name", "a", "--threads", "1", "--dir", "run", "short.yaml")
    dlnode("data", "pack", "job.yaml", "packed")
    length = job["data"]["chats"]["sequence_length"]
    ours, all_records = packed(Path("packed"), length), records(path)
    different = [i for i, record in enumerate(all_records) if ours.get(i) != expected(record, name, tokenizer, length)]
    print(f"{path.name}, {form}, {name}: {len(all_records)} records, {len(ours)} samples, {len(different)} differ {different[:5] or ''}")
    print("".join(f"    {line}\n" for line in told.splitlines() if "warning:" in line), end="", flush=True)
    os.chdir("..")
    return not different


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dlnode", type=os.path.abspath)
    parser.add_argument("sources", type=lambda path: Path(path).resolve())
    parser.add_argument("--only", default="", help='"templates", or a part of the path of a data set')
    args = parser.parse_args()
    vars(transformers.utils.chat_template_utils)["datetime"] = FixedClock
    transformers.logging.disable_progress_bar()
    templates = {path.stem: path.read_text() for pattern in TEMPLATES for path in sorted(args.sources.glob(pattern))}
    templates["smollm2"] = json.loads(Path(hf_hub_download(SMOLLM2, "tokenizer_config.json")).read_text())["chat_template"]
    with tempfile.TemporaryDirectory() as scratch:
        os.chdir(scratch)
        results = [compare_templates(templates, new_tokenizer("", ["<end>"]))] if args.only in "templates" else []
        results += [compare_data(args.dlnode, args.sources / path, form, name, templates[name]) for path, form, name in DATA if args.only in path]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
