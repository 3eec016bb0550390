"""Compares the predictions of published networks with ONNX Runtime; ../training compares their training.

    pip install torch torchvision onnx onnxruntime numpy
    python speed.py DLNODE [--rounds 3] [--networks resnet18 mobilenetv3]

torchvision makes the networks, with random weights, and `dlnode import` turns them into jobs. ResNet-18 has 32×32 images, and its
first layer is that for small ones; MobileNetV3 has 224×224. Samples a second; the programs take turns.
"""
import argparse
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time

import numpy as np

if sys.argv[1:2] != ["--onnx"]:  # predictions with ONNX Runtime don't need them, and loading them takes seconds
    import torch
    import torchvision

BATCH = 32


def resnet18():
    net = torchvision.models.resnet18(num_classes=10)
    net.conv1, net.maxpool = torch.nn.Conv2d(3, 64, 3, 1, 1, bias=False), torch.nn.Identity()
    return net, 32


def mobilenetv3():
    return torchvision.models.mobilenet_v3_large(num_classes=10, dropout=0.0), 224


NETWORKS = {"resnet18": resnet18, "mobilenetv3": mobilenetv3}


def write_job(program, name):
    """Imports a network, and gives it samples that need no reading."""
    net, size = NETWORKS[name]()
    torch.onnx.export(net.eval(), torch.zeros(1, 3, size, size), name + ".onnx", dynamo=False, training=torch.onnx.TrainingMode.PRESERVE, do_constant_folding=False)
    subprocess.run([program, "import", name + ".onnx"], check=True, stdout=subprocess.DEVNULL)
    file = pathlib.Path(name, "job.yaml")
    text = file.read_text()
    random = np.random.default_rng(1)
    np.savez(name + ".npz", x_train=random.normal(size=(4 * BATCH, size, size, 3)).astype(np.float32), y_train=random.integers(10, size=4 * BATCH))
    for pattern, value in {
        r"^data: .*$": f"data: {{npz: {{path: {name}.npz}}}}",
        r"^batch: .*$": f"batch: {{global: {BATCH}, microbatch: {BATCH // 2}}}",
        r"^validation: .*$": "",
    }.items():
        text, n = re.subn(pattern, value, text, flags=re.MULTILINE)
        if n != 1:
            raise ValueError(f"the job has {n} lines with {pattern}")
    file.write_text(text)
    return file, size


def predict(program, job, name, size, count):
    """Returns the samples a second of dlnode predict and of ONNX Runtime, whole processes on all cores."""
    run = name + "-run"
    if not pathlib.Path(run).exists():
        text = re.sub(r"^epochs: .*$", "epochs: 1", job.read_text(), flags=re.MULTILINE)
        short = job.with_name("short.yaml")
        short.write_text(text)
        subprocess.run([program, "launch", "-n", "1", "--dir", run, str(short)], check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        subprocess.run([program, "export", "--shape", f"{size},{size},3", run, name + "-out.onnx"], check=True, stdout=subprocess.DEVNULL)
        np.save(name + ".npy", np.random.default_rng(1).normal(size=(count, size, size, 3)).astype(np.float32))
    started = time.perf_counter()
    subprocess.run([program, "predict", run, name + ".npy"], check=True, stdout=subprocess.DEVNULL)
    ours = count / (time.perf_counter() - started)
    started = time.perf_counter()
    subprocess.run([sys.executable, __file__, "--onnx", name], check=True, stdout=subprocess.DEVNULL)
    return ours, count / (time.perf_counter() - started)


def onnx_part(name):
    import onnxruntime

    session = onnxruntime.InferenceSession(name + "-out.onnx")
    x = np.load(name + ".npy", mmap_mode="r")
    key = session.get_inputs()[0].name
    for i in range(0, len(x), BATCH):
        for p in session.run(None, {key: np.asarray(x[i : i + BATCH])})[0]:
            print(p.argmax(), p.max())


def main():
    if sys.argv[1:2] == ["--onnx"]:
        return onnx_part(sys.argv[2])
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dlnode", type=os.path.abspath)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--networks", nargs="*", default=list(NETWORKS))
    parser.add_argument("--predictions", type=int, default=10_000, help="for 32×32 images; a tenth for larger ones")
    args = parser.parse_args()
    os.chdir(tempfile.mkdtemp())
    for name in args.networks:
        job, size = write_job(args.dlnode, name)
        count = args.predictions if size == 32 else args.predictions // 10
        pairs = [predict(args.dlnode, job, name, size, count) for _ in range(args.rounds)]
        ours, theirs = (np.median(p) for p in zip(*pairs))
        ratio = np.median([a / b for a, b in pairs])
        print(f"{name}, {count} predictions: dlnode {ours:.1f}/s, ONNX Runtime {theirs:.1f}/s, median ratio {ratio:.2f}", flush=True)


if __name__ == "__main__":
    main()
