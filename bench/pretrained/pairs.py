"""Does with sentence-transformers what dlnode does with pairs of texts, for comparison.

    pip install sentence-transformers onnxruntime
    python pairs.py score MODEL TEST.csv [--onnx FILE]     scores, such as those of an export, and the CPU time of embedding
    python pairs.py train MODEL TRAIN.csv --test TEST.csv  the same after fine-tuning
    python pairs.py time MODEL TRAIN.csv                   pairs per CPU second, in random batches and in batches sorted by length
    python pairs.py record MODEL OUT.json                  losses and gradients for internal/family/testdata/pairs.json

A table has a query and its document, or two texts and a score. Everything runs on one thread.
"""
import argparse
import csv
import json
import math
import pathlib
import random
import time

import numpy
import onnxruntime
import tokenizers
import torch
from sentence_transformers import SentenceTransformer
from sentence_transformers.sentence_transformer.evaluation import EmbeddingSimilarityEvaluator, InformationRetrievalEvaluator
from sentence_transformers.sentence_transformer.losses import CosineSimilarityLoss, MultipleNegativesRankingLoss

BATCH, RATE, TIMED_STEPS = 32, 1e-4, 20
Row = tuple[list[str], float | None]  # the texts, and their score from 0 to 1


def read(path: pathlib.Path) -> list[Row]:
    with path.open(newline="", encoding="utf-8") as file:
        header, *rows = csv.reader(file)
    if len(header) == 2:
        return [(row, None) for row in rows]
    largest = math.ceil(max(float(row[2]) for row in rows))
    return [(row[:2], float(row[2]) / largest) for row in rows]


def columns(rows: list[Row]) -> list[list[str]]:
    return [list(column) for column in zip(*(texts for texts, _ in rows), strict=True)]


def loss_of(model: SentenceTransformer, batch: list[Row]) -> torch.Tensor:
    features = [model.preprocess(texts) for texts in columns(batch)]
    if batch[0][1] is None:
        return MultipleNegativesRankingLoss(model)(features, None)
    return CosineSimilarityLoss(model)(features, torch.tensor([score for _, score in batch]))


def batches(rows: list[Row]) -> list[list[Row]]:
    return [rows[i:i + BATCH] for i in range(0, len(rows), BATCH)]


def train(model: SentenceTransformer, plan: list[list[Row]], name: str) -> None:
    optimizer = torch.optim.AdamW(model.parameters(), lr=RATE, fused=True)
    schedule = torch.optim.lr_scheduler.LambdaLR(optimizer, lambda s: min((s + 1) / 0.1, (len(plan) - s) / 0.9) / len(plan))
    model.train()
    start = time.process_time()
    for batch in plan:
        loss_of(model, batch).backward()
        optimizer.step()
        schedule.step()
        optimizer.zero_grad()
    print(f"{name}: {sum(map(len, plan)) / (time.process_time() - start):.1f} pairs per CPU second in {len(plan)} steps")


def time_steps(model: SentenceTransformer, rows: list[Row]) -> None:
    train(model, batches(random.sample(rows, BATCH * TIMED_STEPS)), "random batches")
    ordered = batches(sorted(rows, key=lambda row: max(len(model.tokenizer.tokenize(text)) for text in row[0])))
    train(model, [ordered[int((i + 0.5) * len(ordered) / TIMED_STEPS)] for i in range(TIMED_STEPS)], "sorted by length")


def score(model: SentenceTransformer, rows: list[Row]) -> None:
    first, second = columns(rows)
    if rows[0][1] is None:
        right: dict[str, set[str]] = {}
        for query, document in zip(first, second, strict=True):
            right.setdefault(query, set()).add(document)
        scores = InformationRetrievalEvaluator({q: q for q in first}, {d: d for d in second}, right)(model)
    else:
        scores = EmbeddingSimilarityEvaluator(first, second, [score for _, score in rows])(model)
    for name, value in scores.items():
        if name.endswith(("ndcg@10", "mrr@10", "recall@1", "recall@10", "spearman_cosine")):
            print(f"{name} {value:.4f}")
    start = time.process_time()
    model.encode(first)
    print(f"embedded the {len(first)} texts of the first column in {time.process_time() - start:.1f} CPU seconds")


def compare_onnx(model: SentenceTransformer, file: pathlib.Path, texts: list[str]) -> None:
    session = onnxruntime.InferenceSession(file)
    tokenizer = tokenizers.Tokenizer.from_str(session.get_modelmeta().custom_metadata_map["tokenizer"])
    got = session.run(None, {"input": numpy.array([tokenizer.encode(text).ids for text in texts])})[0]
    print(f"ONNX differs by at most {abs(got - model.encode(texts)).max():.1e}")


def record(model: SentenceTransformer, out: pathlib.Path) -> None:
    """Records the gradient of the first normalization, which has passed through all layers."""
    texts = [["good film", "the film was fine", "bad"], ["soup", "the cafe was good, the soup bad", "films"], ["the cafes", "fine soups", "was bad"]]
    cases: dict[str, list[Row]] = {
        "pairs": [(row[:2], None) for row in texts],
        "triplets": [(row, None) for row in texts],
        "scores": [(row[:2], score) for row, score in zip(texts, (1.0, 0.25, 0.0), strict=True)],
    }
    model.eval()
    scale = next(p for name, p in model.named_parameters() if name.endswith("embeddings.LayerNorm.weight"))
    lines = []
    for name, batch in cases.items():
        loss = loss_of(model, batch)
        rows = [dict(zip(("query", "document", "negative"), row, strict=False), score=score) for row, score in batch]
        lines.append(json.dumps({"name": name, "rows": rows, "loss": loss.item(), "gradient": torch.autograd.grad(loss, scale)[0].tolist()}))
    out.write_text("[\n" + ",\n".join(lines) + "\n]\n")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("action", choices=["score", "train", "time", "record"])
    parser.add_argument("model")
    parser.add_argument("file", type=pathlib.Path)
    parser.add_argument("--test", type=pathlib.Path)
    parser.add_argument("--onnx", type=pathlib.Path)
    parser.add_argument("--epochs", type=int, default=2)
    args = parser.parse_args()
    random.seed(1)
    torch.manual_seed(1)
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    model = SentenceTransformer(args.model, device="cpu")
    if args.action == "record":
        record(model, args.file)
        return
    rows = read(args.file)
    if args.action == "time":
        time_steps(model, rows)
        return
    if args.action == "train":
        train(model, [batch for _ in range(args.epochs) for batch in batches(random.sample(rows, len(rows)))], "training")
    score(model, read(args.test or args.file))
    if args.onnx:
        compare_onnx(model, args.onnx, columns(rows[:8])[0])


if __name__ == "__main__":
    main()
