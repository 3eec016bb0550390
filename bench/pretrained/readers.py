"""Takes exports to the Python libraries that read them, and compares their token ids and their outputs with dlnode's.

    pip install torch transformers peft sentence-transformers
    pip install --no-deps --target transformers4 'transformers==4.57.*' 'tokenizers==0.22.*' 'huggingface_hub<1'
    python readers.py DLNODE --transformers4 transformers4

The exit code is 1 if a reader differs.
"""

import argparse
import json
import os
import pathlib
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from typing import Any

CHAT_MODEL, ENCODER = "HuggingFaceTB/SmolLM2-135M-Instruct", "sentence-transformers/all-MiniLM-L6-v2"
SYSTEM, MAX_TOKENS = "You track parcels.", 24
TOWNS = "Ulm Graz Lyon Porto Leeds Turin Ghent Brno Malmö Bern".split()
QUESTIONS = [f"Where is my parcel {1000 + 37 * i} to {town}?" for i, town in enumerate([*TOWNS, "Zürich", "St. Ives"])] + [
    "What's the capital of France?", "Name three colors.", "I've paid $12.50; where's it?", "Thank you!",
    "Is it late?\nAnswer briefly.", "Parcel 77 hasn't arrived...", "What is 2 + 2?", "Wo ist mein Paket?",
]
REVIEWS = [(f"The {thing} was {word}.", label) for thing in ("soup", "film", "Café", "room") for word, label in
           (("great", "good"), ("awful", "bad"), ("average", "fair"))]
TEXTS = [text for text, _ in REVIEWS[:6]]
failures: list[str] = []


def run(*command: object, **env: str) -> str:
    """Returns the standard output of a command."""
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, env=os.environ | env)
    if done.returncode != 0:
        raise RuntimeError(f"{command}:\n{done.stderr[-3000:]}")
    return done.stdout


def report(reader: str, what: str, got: Sequence[object], want: Sequence[object], allowed: int = 0) -> None:
    """Prints how many results equal dlnode's, and those that don't."""
    wrong = [(a, b) for a, b in zip(got, want) if a != b]
    ok = len(got) == len(want) and len(wrong) <= allowed
    failures.extend([] if ok else [reader])
    print(f"{reader:28} {what:28} {len(got) - len(wrong)} of {len(want)}{'' if ok else '  FAILED'}", flush=True)
    for a, b in wrong[:2]:
        print(f"    got  {a!r}\n    want {b!r}")


def report_close(reader: str, what: str, got: list[list[float]], want: list[list[float]]) -> None:
    close = [len(x) == len(y) and all(abs(a - b) < 1e-4 for a, b in zip(x, y)) for x, y in zip(got, want)]
    report(reader, what + " within 1e-4", close, [True] * len(want))


def chat(question: str) -> list[dict[str, str]]:
    return [{"role": "system", "content": SYSTEM}, {"role": "user", "content": question}]


def train(dlnode: str, name: str, job: dict[str, Any]) -> None:
    """Trains a job in the directory NAME-run, unless that is finished, and exports it to NAME and NAME-adapter."""
    pathlib.Path(f"{name}.yaml").write_text(json.dumps(job | {"loss": "sparse_categorical_crossentropy", "optimizer": {"adamw": {"lr": 0.002}}, "batch": 4}))
    run(dlnode, "run", "--name", "a", "--dir", f"{name}-run", f"{name}.yaml")
    run(dlnode, "export", f"{name}-run", f"{name}/")
    run(dlnode, "export", f"{name}-run", f"{name}-adapter/", "--adapter")


def prepare(dlnode: str) -> dict[str, Any]:
    """Fine-tunes a chat model, a classifier and an embedding model, and returns dlnode's results."""
    parcels = [(100 + 29 * i, TOWNS[i % len(TOWNS)]) for i in range(24)]
    chats = [chat(f"Where is my parcel {n} to {town}?") + [{"role": "assistant", "content": f"Parcel {n} is on its way to {town}."}] for n, town in parcels]
    pathlib.Path("chats.jsonl").write_text("".join(json.dumps({"messages": c}) + "\n" for c in chats))
    lora = {"r": 8, "target_modules": ["q_proj", "v_proj", "down_proj"], "trainable_token_indices": [1, 2]}
    train(dlnode, "chat", {"pretrained": CHAT_MODEL, "data": {"chats": {"path": "chats.jsonl", "sequence_length": 128}}, "lora": lora})
    pathlib.Path("reviews.csv").write_text("text,label\n" + "".join(f"{text},{label}\n" for text, label in REVIEWS))
    for head in ("classifier", "embedding"):
        data = {"text_csv": {"path": "reviews.csv", "text": "text", "label": "label", "maxlen": 32}}
        train(dlnode, head, {"pretrained": {"from": ENCODER, "head": head}, "data": data, "lora": {"r": 4}})
    files = [f"{i}.txt" for i in range(len(TEXTS))]
    for file, text in zip(files, TEXTS):
        pathlib.Path(file).write_text(text)

    def ids(model: str, text: str) -> list[int]:
        rows = (line.split() for line in run(dlnode, "tokenizer", "show", model, text).splitlines())
        return [int(row[0]) for row in rows if row and row[0].isdigit()]

    def lines(*args: object) -> list[Any]:
        return [json.loads(line) for line in run(dlnode, *args).splitlines()]

    as_json = ("--json",)
    prompt = "<|im_start|>system\n{}<|im_end|>\n<|im_start|>user\n{}<|im_end|>\n<|im_start|>assistant\n"
    return {
        "ids": [ids("chat", prompt.format(SYSTEM, q)) for q in QUESTIONS],
        "answers": [lines("generate", "chat-run", "--system", SYSTEM, "--chat", q, "--temperature", 0, "--max-tokens", MAX_TOKENS, *as_json)[0]["text"].strip()
                    for q in QUESTIONS],
        "text_ids": [ids("classifier", text) for text in TEXTS],
        "probabilities": [line["output"] for line in lines("predict", "classifier-run", *files, *as_json)],
        "embeddings": lines("embed", "embedding", *files),
    }


def check_python(want: dict[str, Any]) -> None:
    """Checks the installed version of transformers, and with version 5 also PEFT and sentence-transformers."""
    import torch
    import transformers as hf

    torch.set_grad_enabled(False)

    def answers(reader: str, model: Any, folder: str, count: int) -> None:
        tokenizer = hf.AutoTokenizer.from_pretrained(folder)
        inputs = [tokenizer.apply_chat_template(chat(q), add_generation_prompt=True, return_dict=True, return_tensors="pt") for q in QUESTIONS]
        report(reader, "token ids", [x["input_ids"][0].tolist() for x in inputs], want["ids"])
        outputs = [model.generate(**x, do_sample=False, max_new_tokens=MAX_TOKENS)[0, x["input_ids"].shape[1]:] for x in inputs[-count:]]
        report(reader, "answers", [tokenizer.decode(y, skip_special_tokens=True).strip() for y in outputs], want["answers"][-count:])

    def classes(reader: str, model: Any, folder: str) -> None:
        tokenizer = hf.AutoTokenizer.from_pretrained(folder)
        report(reader, "token ids of the classifier", tokenizer(TEXTS)["input_ids"], want["text_ids"])
        logits = model.eval()(**tokenizer(TEXTS, padding=True, return_tensors="pt")).logits
        report_close(reader, "probabilities", logits.softmax(-1).tolist(), want["probabilities"])

    name = f"transformers {hf.__version__}"
    answers(name, hf.AutoModelForCausalLM.from_pretrained("chat"), "chat", 4)
    classes(name, hf.AutoModelForSequenceClassification.from_pretrained("classifier"), "classifier")
    if hf.__version__.startswith("4."):
        return
    import peft
    import sentence_transformers as st

    name, labels = f"PEFT {peft.__version__}", json.loads(pathlib.Path("classifier-adapter/labels.json").read_text())
    answers(name, peft.AutoPeftModelForCausalLM.from_pretrained("chat-adapter", dtype=torch.float32), "chat-adapter", 4)
    classes(name, peft.AutoPeftModelForSequenceClassification.from_pretrained("classifier-adapter", **labels), "classifier-adapter")
    name, encoder = f"sentence-transformers {st.__version__}", st.SentenceTransformer("./embedding")
    report(name, "token ids", encoder.tokenizer(TEXTS)["input_ids"], want["text_ids"])
    report_close(name, "embeddings", encoder.encode(TEXTS).tolist(), want["embeddings"])


def main() -> None:
    if sys.argv[1:] == ["--python"]:  # in a process of its own for each version of transformers
        check_python(json.loads(pathlib.Path("want.json").read_text()))
        sys.exit(bool(failures))
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dlnode", type=os.path.abspath)
    parser.add_argument("--transformers4", type=os.path.abspath, required=True, help="a directory with the packages of transformers 4")
    parser.add_argument("--dir", help="keep the files in this directory, and reuse its runs")
    args, script = parser.parse_args(), os.path.abspath(__file__)
    with tempfile.TemporaryDirectory() as temporary:
        os.makedirs(args.dir or temporary, exist_ok=True)
        os.chdir(args.dir or temporary)
        os.environ["DLNODE_DATA"] = os.path.abspath("cache")
        want = prepare(args.dlnode)
        pathlib.Path("want.json").write_text(json.dumps(want))
        for env in ({"PYTHONPATH": args.transformers4}, {}):
            if subprocess.run([sys.executable, script, "--python"], env=os.environ | env).returncode != 0:
                failures.append("Python")
    sys.exit(bool(failures))


if __name__ == "__main__":
    main()
