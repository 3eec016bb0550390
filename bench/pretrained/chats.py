"""Fine-tunes SmolLM2-135M on short chats with the job of dlnode init, and prints the share of answers that are right and that end.

    pip install torch transformers
    python chats.py DLNODE [--models base instruct] [--chats 60 1000] [--seed 1] [--edit PATTERN REPLACEMENT]

A chat is "six lamps broke", answered by "Ann sends six.": the model must memorize who is in charge of each of 12 products, and copy the
number. The 40 test questions are not in the training data. Transformers answers them greedily from the export, with at most 12 tokens.
"base" is the base model with the tokenizer configuration of the Instruct model, which has the chat template. --edit changes the job.
"""
import argparse
import itertools
import json
import pathlib
import random
import re
import resource
import shutil
import subprocess
import tempfile

import torch
from huggingface_hub import snapshot_download
from transformers import AutoModelForCausalLM, AutoTokenizer

BASE, INSTRUCT = "HuggingFaceTB/SmolLM2-135M", "HuggingFaceTB/SmolLM2-135M-Instruct"
SYSTEM, END, QUESTIONS, LIMIT = "Support", "<|im_end|>", 40, 12
PRODUCTS = "lamps chairs tables beds clocks phones cups doors fans bikes pens shoes".split()
STAFF = dict(zip(PRODUCTS, itertools.cycle(["Ann", "Bob", "Tom", "Mary"])))
NUMBERS = "two three four five six seven eight nine ten twelve".split()
FAULTS = "broke failed cracked vanished burned fell melted bent split disappeared".split()

Chat = list[dict[str, str]]


def chats(seed: int) -> list[Chat]:
    """Returns all 1,200 chats in a random order."""
    orders = list(itertools.product(NUMBERS, PRODUCTS, FAULTS))
    random.Random(seed).shuffle(orders)
    return [[{"role": "system", "content": SYSTEM}, {"role": "user", "content": f"{number} {product} {fault}"},
             {"role": "assistant", "content": f"{STAFF[product]} sends {number}."}] for number, product, fault in orders]


def published(model: str, work: pathlib.Path) -> pathlib.Path:
    """Returns the directory of a model."""
    base, instruct = (pathlib.Path(snapshot_download(name, allow_patterns=["*.json", "*.safetensors"])) for name in (BASE, INSTRUCT))
    if model == "instruct":
        return instruct
    into = work / "base"
    into.mkdir()
    for file in base.iterdir():
        source = instruct if file.name in ("tokenizer_config.json", "special_tokens_map.json") else base
        (into / file.name).symlink_to(source / file.name)
    return into


def train(dlnode: str, model: pathlib.Path, data: list[Chat], edits: list[list[str]], work: pathlib.Path) -> float:
    """Trains, exports to work/tuned, and returns the CPU time of training in seconds."""
    def run(*args: str) -> None:
        with open(work / "log", "a") as log:
            if subprocess.run([dlnode, *args], cwd=work, stdout=log, stderr=log).returncode:
                raise SystemExit((work / "log").read_text())

    (work / "chats.jsonl").write_text("".join(json.dumps({"messages": chat}) + "\n" for chat in data))
    run("init", "chats.jsonl", "--from", str(model), "--optimizer", "adamw")
    job = work / "job.yaml"
    for pattern, replacement in edits:
        job.write_text(re.sub(pattern, replacement, job.read_text()))
    before = resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime
    run("run", "--threads", "1", "--dir", "run", "job.yaml")
    took = resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime - before
    run("export", "run", "tuned/")
    return took


def answers(tuned: pathlib.Path, test: list[Chat]) -> list[str]:
    """Returns the model's answers, including the end token if it was generated."""
    tokenizer = AutoTokenizer.from_pretrained(tuned, padding_side="left")
    model = AutoModelForCausalLM.from_pretrained(tuned, dtype=torch.float32)
    prompts = tokenizer.apply_chat_template([chat[:-1] for chat in test], add_generation_prompt=True, padding=True, return_tensors="pt", return_dict=True)
    end = tokenizer.convert_tokens_to_ids(END)
    ids = model.generate(**prompts, do_sample=False, max_new_tokens=LIMIT, eos_token_id=end, pad_token_id=end)
    return list(tokenizer.batch_decode(ids[:, prompts["input_ids"].shape[1]:]))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dlnode")
    parser.add_argument("--models", nargs="+", choices=["base", "instruct"], default=["base", "instruct"])
    parser.add_argument("--chats", nargs="+", type=int, default=[60, 1000])
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--edit", nargs=2, action="append", default=[], metavar=("PATTERN", "REPLACEMENT"))
    parser.add_argument("--keep", type=pathlib.Path, help="directory for the jobs and logs")
    args = parser.parse_args()
    everything = chats(args.seed)
    test = everything[-QUESTIONS:]
    print("| model | chats | right | end | right and end | CPU time |\n|---|--:|--:|--:|--:|--:|")
    for count, model in itertools.product(args.chats, args.models):
        with tempfile.TemporaryDirectory() as name:
            work = pathlib.Path(name)
            took = train(str(pathlib.Path(args.dlnode).resolve()), published(model, work), everything[:count], args.edit, work)
            got = list(zip(answers(work / "tuned", test), (chat[-1]["content"] for chat in test)))
            if args.keep:
                for file in "job.yaml", "log":
                    shutil.copy(work / file, args.keep / f"{model}-{count}-{file}")
        shares = (sum(text.startswith(want) for text, want in got), sum(END in text for text, _ in got), sum(text.startswith(want + END) for text, want in got))
        print(f"| {model} | {count} |", " | ".join(f"{100 * n / QUESTIONS:.0f} %" for n in shares), f"| {took:.0f} s |", flush=True)


if __name__ == "__main__":
    main()
