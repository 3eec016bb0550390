"""Classifies the IMDb reviews of Maas et al. (2011) with an LSTM.

    python imdb_lstm.py [aclImdb_v1.tar.gz]

Without a file, Keras downloads it.
"""

import collections
import re
import sys
import tarfile
from typing import Any

import dlnode.keras
import keras
import numpy as np
from keras import layers

URL = "https://ai.stanford.edu/~amaas/data/sentiment/aclImdb_v1.tar.gz"
WORDS, LENGTH = 10_000, 100

reviews = collections.defaultdict(list)
with tarfile.open(sys.argv[1] if len(sys.argv) > 1 else keras.utils.get_file(origin=URL)) as archive:
    for member in archive:
        if (name := re.search(r"(train|test)/(pos|neg)/", member.name)) and (file := archive.extractfile(member)):
            reviews[name[1]].append((re.findall(rb"[a-z']+", file.read().lower()), name[2] == "pos"))
counts = collections.Counter(word for words, _ in reviews["train"] for word in words)
index = {word: i for i, (word, _) in enumerate(counts.most_common(WORDS - 2), 2)}  # 0 pads, and 1 is unknown


def arrays(part: str) -> tuple[Any, Any]:
    tokens = [[index.get(word, 1) for word in words[-LENGTH:]] for words, _ in reviews[part]]
    return keras.utils.pad_sequences(tokens, LENGTH), np.array([label for _, label in reviews[part]], "float32")


keras.utils.set_random_seed(1)
model = keras.Sequential([layers.Embedding(WORDS, 32), layers.LSTM(32), layers.Dense(1, activation="sigmoid")])
model.compile("adam", "binary_crossentropy", metrics=["accuracy"])

dlnode.keras.fit(model, *arrays("train"), epochs=2)
print(f"test accuracy {model.evaluate(*arrays('test'), batch_size=256, verbose=0)[1]:.4f}")
