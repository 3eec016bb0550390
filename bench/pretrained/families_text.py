"""The checks of families.py for text encoders."""
import csv
import json
import pathlib

import torch
from sentence_transformers import SentenceTransformer
from transformers import AutoModel, AutoModelForSequenceClassification, AutoTokenizer

TEXTS = [
    "A warm, funny film that never wastes a minute.", "Dull. I left after an hour.", "The Café in München opens at nine.",
    "Это лучший фильм года!", "这部电影太长了。", "How many people live in Berlin?", "Berlin has 3,520,031 inhabitants. 🙂", "Bad plot. " * 60,
]
PAIRS = list(zip(TEXTS, TEXTS[1:] + TEXTS[:1]))


def write_samples(labels):
    """Writes the texts as lines, and as a table with a second text and a label."""
    pathlib.Path("texts.txt").write_text("\n".join(t.strip() for t in TEXTS) + "\n")
    with open("table.csv", "w", newline="") as f:
        csv.writer(f).writerows([("text", "pair", "label")] + [(*pair, labels[i % len(labels)]) for i, pair in enumerate(PAIRS)])


def job(pretrained, data, loss="sparse_categorical_crossentropy", **more):
    return {"pretrained": pretrained, "data": data, "loss": loss, "optimizer": {"sgd": {"learning_rate": 0.001}}, "batch": 4} | more


def embed(bench, model):
    return [json.loads(line) for line in bench.dlnode("embed", model, "texts.txt").splitlines()]


def encode(model):
    return SentenceTransformer(model, device="cpu").encode([t.strip() for t in TEXTS], batch_size=1)


def outputs(model, folder, pairs):
    """Returns the class probabilities, or the scores of a model with one output."""
    tokenizer = AutoTokenizer.from_pretrained(folder)
    logits = torch.cat([model(**tokenizer(a, b if pairs else None, truncation=True, return_tensors="pt")).logits for a, b in PAIRS])
    return logits if logits.shape[1] == 1 else logits.softmax(-1)


def round_trip(bench, trained, pairs=False):
    run = bench.train(trained)
    folder = bench.export(run)
    ours = bench.predict(run, "table.csv")
    bench.compare("fine-tuned", ours, outputs(bench.load(AutoModelForSequenceClassification, folder), folder, pairs))
    if "lora" in trained:
        base = AutoModelForSequenceClassification.from_pretrained(trained["pretrained"], num_labels=ours.shape[1])
        bench.compare("adapter", ours, outputs(bench.adapt(base, run), folder, pairs))


SINGLE = {"text_csv": {"path": "table.csv", "maxlen": 32}}
PAIRED = {"csv": {"path": "table.csv", "texts": ["text", "pair"], "target": "label", "text_options": {"maxlen": 32}}}


def embeddings(bench, name):
    """An embedding model, fine-tuned as one."""
    write_samples(["a", "b"])
    bench.compare("published", embed(bench, name), encode(name))
    folder = bench.export(bench.train(job({"from": name, "head": "embedding"}, SINGLE)))
    bench.load(AutoModel, folder)
    bench.compare("fine-tuned", embed(bench, folder), encode(folder))


def backbone(bench, name):
    """A model without a classifier, fine-tuned on pairs with LoRA and a new head."""
    write_samples(["a", "b", "c"])
    bench.compare("published", embed(bench, name), encode(name))
    round_trip(bench, job(name, PAIRED, lora={"rank": 4}), pairs=True)


def sentiment(bench, name):
    """A classifier, fine-tuned with its own head."""
    write_samples(["POSITIVE", "NEGATIVE"])
    bench.compare("published", bench.predict(name, "table.csv"), outputs(AutoModelForSequenceClassification.from_pretrained(name), name, False))
    round_trip(bench, job(name, SINGLE))


def reranker(bench, name):
    """A cross-encoder, fine-tuned on scores."""
    write_samples([-8.5, 3, 0.25])
    model = AutoModelForSequenceClassification.from_pretrained(name)
    bench.compare("published", bench.predict(name, "--pair", "text,pair", "table.csv"), outputs(model, name, True))
    round_trip(bench, job(name, PAIRED, "mean_squared_error"), pairs=True)


CHECKS = {
    "sentence-transformers/all-mpnet-base-v2": embeddings,
    "answerdotai/ModernBERT-base": backbone,
    "sentence-transformers/all-MiniLM-L6-v2": embeddings,
    "sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2": embeddings,
    "cross-encoder/ms-marco-MiniLM-L6-v2": reranker,
    "distilbert/distilbert-base-uncased-finetuned-sst-2-english": sentiment,
    "FacebookAI/roberta-base": backbone,
    "FacebookAI/xlm-roberta-base": backbone,
}
