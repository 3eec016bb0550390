"""Tasks of KerasHub, tiny and randomly initialized. `make keras-hub` installs that package, and runs these."""

import runpy
import sys
from pathlib import Path
from typing import Any

import keras
import numpy as np
import pytest
from common import fit, flat, floats, hash_of

keras_hub = pytest.importorskip("keras_hub")
models = keras_hub.models

pytestmark = pytest.mark.traced

WORDS = "a", "bad", "film", "good", "very"
TEXTS = ["a good film", "a very bad film", "very very good", "bad"] * 3


def bert() -> tuple[Any, dict[str, Any]]:
    tokenizer = models.BertTokenizer(["[PAD]", "[UNK]", "[CLS]", "[SEP]", "[MASK]", *WORDS], lowercase=True)
    backbone = models.BertBackbone(10, num_layers=1, num_heads=2, hidden_dim=8, intermediate_dim=8, dropout=0)
    preprocessor = models.BertTextClassifierPreprocessor(tokenizer, sequence_length=8)
    model = models.BertTextClassifier(backbone, num_classes=2, preprocessor=preprocessor, dropout=0)
    model.compile(keras.optimizers.SGD(0.5))
    labels = np.array(["good" in text for text in TEXTS], "int32")
    return model, {"x": TEXTS, "y": labels, "validation_data": (TEXTS[:8], labels[:8])}


def gemma_with_lora() -> tuple[Any, dict[str, Any]]:
    backbone = models.GemmaBackbone(
        30, num_layers=1, num_query_heads=2, num_key_value_heads=1, hidden_dim=8, intermediate_dim=8, head_dim=4
    )
    backbone.enable_lora(2)
    model = models.GemmaCausalLM(backbone, preprocessor=None)
    model.compile(keras.optimizers.SGD(1.0))
    tokens, mask = np.random.randint(1, 30, (12, 9), "int32"), np.arange(8) < np.random.randint(4, 9, (12, 1))
    return model, {"x": {"token_ids": tokens[:, :-1], "padding_mask": mask}, "y": tokens[:, 1:], "sample_weight": mask}


def resnet() -> tuple[Any, dict[str, Any]]:
    backbone = models.ResNetBackbone([64], [3], [64, 8], [1, 1], [1, 2], "basic_block", image_shape=(16, 16, 3))
    converter = keras_hub.layers.ResNetImageConverter(image_size=(16, 16), scale=0.5)
    model = models.ResNetImageClassifier(backbone, 3, preprocessor=models.ResNetImageClassifierPreprocessor(converter))
    model.compile(keras.optimizers.SGD(0.05))
    return model, {"x": floats(12, 20, 20, 3), "y": np.arange(12) % 3}


@pytest.mark.parametrize("program", [bert, gemma_with_lora, resnet])
def test_a_task_trains_as_in_keras(program: Any) -> None:
    results = []
    for function in fit, lambda model, **arguments: model.fit(**arguments):
        keras.utils.set_random_seed(1)
        model, arguments = program()
        start = flat(model.weights)
        history = function(model, **arguments, batch_size=4, epochs=2, verbose=0)
        results.append((history, flat(model.weights) - start))
    (got, moved), (wanted, wanted_move) = results
    assert hash_of(got)
    assert got.history == {key: pytest.approx(values, rel=1e-3) for key, values in wanted.history.items()}
    assert np.linalg.norm(moved - wanted_move) < 2e-3 * np.linalg.norm(wanted_move)


def test_the_example_runs_with_a_tiny_model(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for number, text in enumerate(TEXTS):
        folder = tmp_path / "train" / ("pos" if "good" in text else "neg")
        folder.mkdir(parents=True, exist_ok=True)
        (folder / f"{number}.txt").write_text(text)
    monkeypatch.setattr(models.BertTextClassifier, "from_preset", lambda *args, **kwargs: bert()[0])
    monkeypatch.setattr(sys, "argv", ["bert.py", str(tmp_path)])
    example = runpy.run_path(str(Path(__file__).parents[2] / "examples/keras/bert.py"))
    assert hash_of(example["classifier"].history)
