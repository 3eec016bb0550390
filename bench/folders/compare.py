"""Trains dlnode and a usual recipe on random splits of a folder of photos or texts, and prints the test accuracies.

    KERAS_BACKEND=torch python compare.py DLNODE photos DIRECTORY [--splits 0 1 2] [--size 64] [--epochs 20]
    python compare.py DLNODE texts DIRECTORY

DIRECTORY has a folder for each of two classes. dlnode gets four fifths of the files in a folder "train", the others in
"test", and the job that `dlnode init` writes for them. --size and --epochs change that job where a machine is too slow
for it.

For photos, Keras gets the same size, filters, share for validation and number of epochs, and keeps the weights of its best
epoch, too. Its recipe is the one for a few thousand photos in Chollet's "Deep Learning with Python" and in the guide
"Image classification from scratch": flips, small rotations and zooms, convolutions with pooling, and dropout.

For texts, scikit-learn trains a logistic regression on tf-idf of words and pairs of words.
"""
import argparse
import json
import pathlib
import random
import re
import shutil
import subprocess
import tempfile

import numpy as np


def split(source, seed, into):
    """Copies the files of the classes into the folders train and test."""
    for folder in sorted(p for p in source.iterdir() if p.is_dir()):
        files = sorted(p for p in folder.iterdir() if p.is_file())
        random.Random(f"{seed} {folder.name}").shuffle(files)
        tested = len(files) // 5
        for part, some in (("test", files[:tested]), ("train", files[tested:])):
            (into / part / folder.name).mkdir(parents=True)
            for file in some:
                shutil.copy(file, into / part / folder.name)


def dlnode(program, work, changes):
    """Returns the test accuracy, and the text of the job."""
    def run(*args):
        return subprocess.run([program, *args], cwd=work, check=True, stdout=subprocess.PIPE, text=True).stdout

    run("init", "data")
    file = work / "job.yaml"
    for pattern, value in changes.items():
        text, n = re.subn(pattern, value, file.read_text(), flags=re.MULTILINE)
        if n != 1:
            raise ValueError(f"the job has {n} lines with {pattern}")
        file.write_text(text)
    run("launch", "-n", "1", "--dir", "run", "job.yaml")
    values = json.loads(run("eval", "--json", "--job", "job.yaml", "run"))["values"]
    return next(v["value"] for v in values if v["name"] == "accuracy"), file.read_text()


def samples(folder, read):
    """Returns read(file) and the class ID of each file, skipping files for which read returns None."""
    x, y = [], []
    for label, name in enumerate(sorted(p.name for p in folder.iterdir())):
        for file in sorted((folder / name).iterdir()):
            if (sample := read(file)) is not None:
                x.append(sample)
                y.append(label)
    return x, np.array(y, "float32")


def keras_on_photos(data, seed, job):
    """Trains the recipe at the size of the job, and returns the test accuracy."""
    import keras
    from keras import layers
    from PIL import Image, ImageOps, UnidentifiedImageError

    def pixels(file):
        try:
            photo = ImageOps.exif_transpose(Image.open(file)).convert("RGB")
        except UnidentifiedImageError:
            return None
        return np.asarray(photo.resize((side, side), Image.Resampling.BILINEAR), "float32")

    keras.utils.set_random_seed(seed)
    side, epochs = (int(re.search(p, job, re.MULTILINE)[1]) for p in (r"size: \[(\d+)", r"^epochs: (\d+)"))
    net = [layers.Input((side, side, 3)), layers.RandomFlip("horizontal"), layers.RandomRotation(0.1), layers.RandomZoom(0.2),
           layers.Rescaling(1 / 255)]
    for n in re.findall(r"filters: (\d+)", job):
        net += [layers.Conv2D(int(n), 3, padding="same", activation="relu"), layers.MaxPooling2D()]
    model = keras.Sequential([*net, layers.Flatten(), layers.Dropout(0.5), layers.Dense(1, activation="sigmoid")])
    model.compile(optimizer="rmsprop", loss="binary_crossentropy", metrics=["accuracy"])

    x, y = samples(data / "train", pixels)
    order = np.random.permutation(len(x))
    best = keras.callbacks.EarlyStopping("val_loss", patience=epochs, restore_best_weights=True)
    model.fit(np.stack(x)[order], y[order], batch_size=32, epochs=epochs, validation_split=0.2, callbacks=[best], verbose=2)
    x, y = samples(data / "test", pixels)
    return model.evaluate(np.stack(x), y, verbose=0)[1]


def scikit_learn_on_texts(data, seed, job):
    from sklearn.feature_extraction.text import TfidfVectorizer
    from sklearn.linear_model import LogisticRegression
    from sklearn.pipeline import make_pipeline

    model = make_pipeline(TfidfVectorizer(ngram_range=(1, 2), min_df=2, sublinear_tf=True), LogisticRegression(C=10, max_iter=1000))
    return model.fit(*samples(data / "train", pathlib.Path.read_text)).score(*samples(data / "test", pathlib.Path.read_text))


def main():
    args = argparse.ArgumentParser()
    args.add_argument("program", type=pathlib.Path)
    args.add_argument("kind", choices=["photos", "texts"])
    args.add_argument("directory", type=pathlib.Path)
    args.add_argument("--splits", type=int, nargs="+")
    args.add_argument("--size", type=int)
    args.add_argument("--epochs", type=int)
    args = args.parse_args()
    changes = {}
    if args.size:
        changes[r"size: \[.*?\]"] = f"size: [{args.size}, {args.size}]"
    if args.epochs:
        changes[r"^epochs: .*"] = f"epochs: {args.epochs}"
    peer, splits = {"photos": (keras_on_photos, range(10)), "texts": (scikit_learn_on_texts, range(10))}[args.kind]
    scores = []
    for seed in args.splits or splits:
        with tempfile.TemporaryDirectory() as work:
            work = pathlib.Path(work)
            split(args.directory, seed, work / "data")
            ours, job = dlnode(args.program.resolve(), work, changes)
            scores.append((ours, peer(work / "data", seed, job)))
        print(f"split {seed}: dlnode {scores[-1][0]:.4f}, {peer.__name__} {scores[-1][1]:.4f}", flush=True)
    for who, all in zip(("dlnode", peer.__name__), zip(*scores)):
        print(f"{who} {np.mean(all):.4f}, standard deviation {np.std(all):.4f}")


if __name__ == "__main__":
    main()
