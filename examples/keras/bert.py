"""Fine-tunes KerasHub's BERT classifier on IMDB reviews. The task calls `fit` itself, and dlnode trains it.

    python bert.py aclImdb [HOST ...]

The directory is the extracted Large Movie Review Dataset. KerasHub downloads a small pretrained BERT, for which it
needs the package huggingface_hub. Without hosts, this machine trains.
"""

import sys
from pathlib import Path

import dlnode.keras
import keras
import keras_hub

keras.utils.set_random_seed(1)
training, validation = keras.utils.text_dataset_from_directory(
    Path(sys.argv[1]) / "train", class_names=["neg", "pos"], validation_split=0.1, subset="both", seed=1
)
preset = "hf://sentence-transformers/all-MiniLM-L6-v2"
classifier = keras_hub.models.BertTextClassifier.from_preset(preset, num_classes=2)
classifier.preprocessor.sequence_length = 128

with dlnode.keras.Cluster(hosts=sys.argv[2:] or None):
    classifier.fit(training, validation_data=validation, epochs=2)

print(classifier.predict(["A wonderful film.", "Two wasted hours."], verbose=0).argmax(axis=1))
