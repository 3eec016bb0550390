"""Compares named-entity recognition with transformers and seqeval.

    pip install torch transformers seqeval onnxruntime
    python entities.py DLNODE [--step] [--offsets MODEL...] [--run RUN TEST] [--speed MODEL TRAIN]

--step trains the tiny encoders of the tests for one step of SGD, and compares the losses and the gradients.
--offsets gives the tokenizer of each MODEL a small random tagger, and compares the entities in texts with emoji and combining accents.
--run exports a run, and compares its scores on a CoNLL file, its entities in the pipeline, and its outputs as ONNX.
--speed times 20 steps of transformers on one thread, with random batches and with batches sorted by length.
"""
import argparse
import json
import pathlib
import random
import subprocess
import tempfile
import time
from dataclasses import dataclass
from typing import Any

import onnxruntime
import torch
import transformers as hf
from seqeval import metrics

TINY = pathlib.Path(__file__).resolve().parents[2] / "internal/family/testdata"
TAGS = ["O", "B-X", "I-X"]
BATCH = "the O\ngood B-X\nfilms I-X\n\nsoup B-X\n\nbad O\nsoups B-X\n"  # as in cmd/dlnode/testdata/script/entities.txtar
TEXTS = ["😀 Zoe\u0308 met Jose\u0301 in Sa\u0303o Paulo", "👩\u200d🔬 Marie Curie 🇵🇱 left Warsaw", "İstanbul ﬁnally 𝒜 Ångström Москва"]
Sentence = list[list[str]]  # the fields of each line


def parse(conll: str) -> list[Sentence]:
    sentences: list[Sentence] = [[]]
    for line in conll.split("\n"):
        if line.strip():
            sentences[-1].append(line.split())
        else:
            sentences.append([])
    return [s for s in sentences if s]


def labels(tags: list[str]) -> dict[str, Any]:
    return {"id2label": dict(enumerate(tags)), "label2id": {tag: i for i, tag in enumerate(tags)}}


def load(name: pathlib.Path | str, **settings: Any) -> tuple[Any, Any]:
    return hf.AutoModelForTokenClassification.from_pretrained(name, **settings), hf.AutoTokenizer.from_pretrained(name)


def encode(model: Any, tokenizer: Any, batch: list[Sentence]) -> Any:
    """Returns the inputs, with a label for the first token of each word."""
    inputs = tokenizer([[line[0] for line in s] for s in batch], is_split_into_words=True, padding=True, return_tensors="pt")
    inputs["labels"] = torch.full_like(inputs.input_ids, -100)
    for k, sentence in enumerate(batch):
        words = inputs.word_ids(k)
        for word in set(words) - {None}:
            inputs["labels"][k, words.index(word)] = model.config.label2id[sentence[word][-1]]
    return inputs


@dataclass
class Bench:
    program: pathlib.Path
    work: pathlib.Path

    def dlnode(self, *args: pathlib.Path | str, stdin: str = "") -> str:
        done = subprocess.run([self.program, *args], cwd=self.work, input=stdin, capture_output=True, text=True, check=False)
        if done.returncode:
            raise SystemExit(done.stdout + done.stderr)
        return done.stdout

    def entities(self, model: pathlib.Path, texts: list[str]) -> list[list[dict[str, Any]]]:
        lines = self.dlnode("predict", model, "-", "--as", "lines", "--json", stdin="\n".join(texts))
        return [json.loads(line)["entities"] for line in lines.splitlines()]

    def step(self, family: str) -> None:
        base = self.work / family
        model, _ = load(TINY / family, ignore_mismatched_sizes=True, problem_type=None, **labels(TAGS))
        tokenizer = hf.AutoTokenizer.from_pretrained(TINY / family, add_prefix_space=True)
        model.save_pretrained(base)
        tokenizer.save_pretrained(base)
        (self.work / "batch.conll").write_text(BATCH)
        (self.work / "job.yaml").write_text(
            f"name: {family}\npretrained: {base}\ndata: {{tagged: {{path: batch.conll, maxlen: 16}}}}\nloss: sparse_categorical_crossentropy\n"
            "optimizer: {sgd: {learning_rate: 1}}\nbatch: {global: 3, microbatch: 2}\nepochs: 1\n"
        )
        self.dlnode("run", "job.yaml", "--dir", f"{base}-run", "--threads", "1")
        self.dlnode("export", f"{base}-run", f"{base}-tuned/")
        tuned, _ = load(f"{base}-tuned")
        inputs = encode(model, tokenizer, parse(BATCH))
        before = model(**inputs).loss
        before.backward()
        torch.optim.SGD(model.parameters(), lr=1).step()
        error = max((a - b).abs().max().item() for a, b in zip(model.parameters(), tuned.parameters(), strict=True))
        own = json.loads(self.dlnode("eval", base, "--on", "batch.conll", "--json"))["values"][0]["value"]
        print(f"{family}: loss {before.item():.6f}, dlnode {own:.6f}; after the step {model(**inputs).loss.item():.6f}; gradients differ by {error:.1e}")

    def offsets(self, name: str) -> None:
        """Each word becomes an entity, whose probability identifies the token that it was read from."""
        folder, tokenizer = self.work / name, hf.AutoTokenizer.from_pretrained(name)
        sizes = {"hidden_size": 8, "num_hidden_layers": 1, "num_attention_heads": 2, "intermediate_size": 8, "initializer_range": 0.3}
        model = hf.AutoModelForTokenClassification.from_config(hf.AutoConfig.from_pretrained(name, **sizes, **labels(["B-X", "B-Y"]))).eval()
        model.save_pretrained(folder)
        tokenizer.save_pretrained(folder)
        same = []
        for text, found in zip(TEXTS, self.entities(folder, TEXTS), strict=True):
            inputs = tokenizer(text, return_tensors="pt")
            best = model(**inputs).logits[0].softmax(-1).max(-1).values.tolist()
            for e in found:
                first = inputs.char_to_token(e["start"])
                if inputs.tokens()[first - 1] in ("Ġ", "▁"):  # the space before a word belongs to it
                    first -= 1
                same.append(text[e["start"] : e["end"]] == e["text"] and abs(best[first] - e["probability"]) < 1e-5)
        print(f"{name}: {sum(same)} of {len(same)} words have the offset and the probability of transformers")

    def run(self, run: pathlib.Path, test: pathlib.Path) -> None:
        self.dlnode("export", run, "export/")
        self.dlnode("export", run, "model.onnx")
        model, tokenizer = load(self.work / "export")
        sentences = parse(test.read_text())
        expected, given, ordered = [], [], sorted(sentences, key=len)
        for i in range(0, len(ordered), 32):
            inputs = encode(model, tokenizer, ordered[i : i + 32])
            for truth, best in zip(inputs["labels"], model(**inputs).logits.argmax(-1), strict=True):
                expected.append([model.config.id2label[c] for c in truth[truth >= 0].tolist()])
                given.append([model.config.id2label[c] for c in best[truth >= 0].tolist()])
        own = json.loads(self.dlnode("eval", run, "--on", test, "--json"))["scores"]
        for name in ("f1", "precision", "recall"):
            print(f"{name}: seqeval {getattr(metrics, name + '_score')(expected, given):.4f}, dlnode {own['entity_' + name]:.4f}")

        texts = [" ".join(line[0] for line in s) for s in sentences[:100]]
        pipeline = hf.pipeline("token-classification", model=model, tokenizer=tokenizer, aggregation_strategy="first")
        theirs = [[(e["start"], e["end"], e["entity_group"]) for e in found] for found in pipeline(texts)]
        ours = [[(e["start"], e["end"], e["type"]) for e in found] for found in self.entities(run, texts)]
        print(f"the pipeline finds the same entities in {sum(a == b for a, b in zip(theirs, ours, strict=True))} of {len(texts)} texts")

        session = onnxruntime.InferenceSession(self.work / "model.onnx")
        (ids,) = session.get_inputs()
        inputs = tokenizer(texts[:4], padding="max_length", truncation=True, max_length=ids.shape[1], return_tensors="pt")
        error = torch.tensor(session.run(None, {ids.name: inputs.input_ids.numpy()})[0]) - model(**inputs).logits.softmax(-1)
        print(f"ONNX differs by {error[inputs.attention_mask == 1].abs().max():.1e}")


def speed(name: str, train: pathlib.Path) -> None:
    size, steps, sentences = 16, 20, parse(train.read_text())
    model, tokenizer = load(name, **labels(sorted({line[-1] for s in sentences for line in s})))
    optimizer = torch.optim.AdamW(model.train().parameters(), lr=2e-4, fused=True)
    sample = random.sample(sentences, size * steps)
    by_length = sorted(sample, key=lambda s: len(tokenizer.tokenize(" ".join(line[0] for line in s))))
    for order, some in {"warm-up": sample[:size], "random": sample, "sorted": by_length}.items():
        start = time.process_time()
        for i in range(0, len(some), size):
            model(**encode(model, tokenizer, some[i : i + size])).loss.backward()
            torch.nn.utils.clip_grad_norm_(model.parameters(), 1.0)
            optimizer.step()
            optimizer.zero_grad()
        print(f"{order}: {len(some) / (time.process_time() - start):.1f} sentences per CPU second")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dlnode", type=pathlib.Path)
    parser.add_argument("--step", action="store_true")
    parser.add_argument("--offsets", nargs="+", default=[])
    parser.add_argument("--run", nargs=2, type=pathlib.Path)
    parser.add_argument("--speed", nargs=2)
    args = parser.parse_args()
    random.seed(1)
    torch.manual_seed(1)
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    with tempfile.TemporaryDirectory() as work:
        bench = Bench(args.dlnode.resolve(), pathlib.Path(work))
        if args.step:
            for family in ("bert", "distilbert", "roberta", "xlm-roberta", "mpnet", "modernbert"):
                bench.step(family)
        with torch.no_grad():
            for name in args.offsets:
                bench.offsets(name)
            if args.run:
                bench.run(args.run[0].resolve(), args.run[1].resolve())
    if args.speed:
        speed(args.speed[0], pathlib.Path(args.speed[1]))


if __name__ == "__main__":
    main()
