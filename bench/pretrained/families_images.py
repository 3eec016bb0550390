"""The checks of families.py for image models. They read dogs-vs-cats-2000.tar from the directory $DLNODE_TEST_DATA."""
import io
import os
import pathlib
import shutil
import tarfile

import numpy as np
import timm
import torch
from huggingface_hub import snapshot_download
from PIL import Image
from transformers import AutoImageProcessor, AutoModel, AutoModelForImageClassification

LIMIT = 1e-3
LORA = {"lora": {"rank": 4}, "optimizer": {"adam": {"learning_rate": 0.001}}}
FULL = {"optimizer": {"adam": {"learning_rate": 0.00001}}}


def write_photos():
    """Writes 20 full-size JPEG files, and 6 of them as PNG files in one folder per class. Returns the paths of both."""
    jpegs, pngs = [], []
    with tarfile.open(pathlib.Path(os.environ["DLNODE_TEST_DATA"], "dogs-vs-cats-2000.tar")) as archive:
        for kind in ("cats", "dogs"):
            os.makedirs(f"photos/{kind}")
            for i, member in enumerate([m for m in archive if f"/{kind}/" in m.name and m.isfile()][:10]):
                file = archive.extractfile(member).read()
                jpegs.append(f"{kind}{i}.jpg")
                pathlib.Path(jpegs[-1]).write_bytes(file)
                if i < 3:
                    pngs.append(f"photos/{kind}/{i}.png")
                    Image.open(io.BytesIO(file)).save(pngs[-1])
    return jpegs, pngs


def of_timm(bench, folder):
    """Returns a function from an image to its class probabilities. timm fails if a tensor is missing or unexpected."""
    model = timm.create_model(f"local-dir:{folder}", pretrained=True).eval()
    transform = timm.data.create_transform(**timm.data.resolve_model_data_config(model))
    return lambda image: model(transform(image)[None]).softmax(-1)


def of_transformers(bench, folder):
    """Returns a function from an image to its class probabilities, or to its embedding if the model has no classifier."""
    classifier = "ForImageClassification" in pathlib.Path(folder, "config.json").read_text()
    return with_processor(bench.load(AutoModelForImageClassification if classifier else AutoModel, folder), folder)


def with_processor(model, folder):
    processor = AutoImageProcessor.from_pretrained(folder)

    def outputs(image):
        y = model(**processor(image, return_tensors="pt"))
        return y.logits.softmax(-1) if "logits" in y else y.pooler_output

    return outputs


def apply(model, files):
    return torch.cat([model(Image.open(f).convert("RGB")) for f in files]).numpy()


def fine_tune(bench, name, load, method, pngs):
    """Compares a run with its export, and with its adapter if it has one. Probabilities near 0 and 1 would hide a difference; their logarithms don't."""
    run = bench.train(method | {"pretrained": name, "data": {"image_folder": {"path": "photos"}}, "loss": "sparse_categorical_crossentropy", "batch": 2, "epochs": 1})
    ours, folder = np.log(bench.predict(run, *pngs)), bench.export(run)
    bench.compare("fine-tuned" + (" with LoRA" if method is LORA else ""), ours, np.log(apply(load(bench, folder), pngs)), LIMIT)
    if method is LORA:
        base = AutoModelForImageClassification.from_pretrained(name, num_labels=2, ignore_mismatched_sizes=True)
        bench.compare("adapter", ours, np.log(apply(with_processor(bench.adapt(base, run), name), pngs)), LIMIT)
    shutil.rmtree(run)
    shutil.rmtree(folder)


def check(load, *methods):
    def run(bench, name):
        jpegs, pngs = write_photos()
        model = load(bench, snapshot_download(name, allow_patterns=["*.json", "*.safetensors"]))
        ours, theirs = bench.predict(name, *pngs, *jpegs), apply(model, pngs + jpegs)
        bench.compare("published, PNG", ours[: len(pngs)], theirs[: len(pngs)], LIMIT)
        ours, theirs = ours[len(pngs) :], theirs[len(pngs) :]
        if theirs.min() >= 0:
            bench.report("published, JPEG", f"the top class agrees for {(ours.argmax(1) == theirs.argmax(1)).sum()} of {len(jpegs)}")
        else:
            cosines = (ours * theirs).sum(1) / np.linalg.norm(ours, axis=1) / np.linalg.norm(theirs, axis=1)
            bench.report("published, JPEG", f"the least cosine similarity is {cosines.min():.5f}")
        for method in methods:
            fine_tune(bench, name, load, method, pngs)

    return run


CHECKS = {
    "timm/resnet18.a1_in1k": check(of_timm, FULL),
    "microsoft/resnet-50": check(of_transformers, LORA),
    "google/vit-base-patch16-224": check(of_transformers, LORA),
    "facebook/dinov2-small": check(of_transformers, FULL, LORA),
}
