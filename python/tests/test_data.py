import json
import warnings

import keras
import numpy as np
import pandas as pd
import pytest
import tensorflow as tf
from common import assert_same_training, fit, flat, floats, hash_of, regression, stack
from dlnode.keras import DifferenceWarning, TranslationError
from dlnode.keras._data._batches import Batch, from_arrays, split
from keras import layers
from keras.src.legacy.preprocessing.image import ImageDataGenerator
from PIL import Image
from scipy import sparse

slices = tf.data.Dataset.from_tensor_slices


class Batches(keras.utils.PyDataset):
    def __init__(self, x, y):
        super().__init__()
        self.x, self.y = x, y

    def __len__(self):
        return 3

    def __getitem__(self, index):
        return self.x[16 * index :][:16], self.y[16 * index :][:16]


def field(directory, name):
    (line,) = (line for line in (directory / "fit-1/job.yaml").read_text().splitlines() if line.startswith(f"{name}:"))
    return json.loads(line.partition(":")[2])


def test_each_form_of_the_same_data_gives_the_same_model():
    _, x, y = regression()
    forms = [
        (x, y),
        (np.asfortranarray(x, "float64"), y.ravel().astype(">f4")),
        (pd.DataFrame(x, index=range(50, 10, -1)), pd.Series(y.ravel())),
        (keras.ops.convert_to_tensor(x), tf.constant(y)),
        (slices((x, y)).batch(16),),
        (Batches(x, y),),
    ]
    assert len({hash_of(fit(regression()[0], *form, batch_size=16, shuffle=False)) for form in forms}) == 1


@pytest.mark.parametrize("form", "bsr coo csc csr dia dok lil".split())
@pytest.mark.parametrize("kind", [sparse.coo_matrix, sparse.coo_array])
def test_each_sparse_format_of_scipy_has_rows(kind, form):
    _, x, y = regression()
    _, held_out = split(Batch(kind(x).asformat(form), y, None), 0.25)
    np.testing.assert_array_equal(from_arrays(held_out).x, x[30:].astype("float32"))


@pytest.mark.long
def test_a_sparse_matrix_without_an_index_of_rows_gives_the_model_of_its_array():
    _, x, y = regression()
    matrix = sparse.coo_matrix(x)
    got, wanted = (fit(regression()[0], each, y, validation_data=(each, y)) for each in (matrix, x))
    assert hash_of(got) == hash_of(wanted)


def test_datasets_with_weights_and_validation_steps():
    def program():
        model, x, y = regression()
        data = slices((x, y, np.abs(floats(40)))).batch(16)
        validation = slices((x, -y)).batch(8)
        return model, {"x": data, "validation_data": validation, "validation_steps": 2, "validation_freq": 2}

    assert_same_training(program)


def test_the_order_of_a_shuffled_dataset_does_not_change_the_model(tmp_path):
    _, x, y = regression()
    hashes = {
        hash_of(fit(regression()[0], slices((x, y)).shuffle(40, seed).batch(16), dir=tmp_path)) for seed in (1, 2)
    }
    assert len(hashes) == 1
    assert field(tmp_path, "shuffle") == "global"
    stored = np.hstack([np.load(tmp_path / f"data-1/training/{name}.npy") for name in ("x1", "y1")])
    assert sorted(stored.tolist()) == sorted(np.hstack([x, y]).tolist())


def test_machines_keeps_the_batches_of_a_dataset(tmp_path):
    model, x, y = regression()
    fit(model, slices((x, y)).shuffle(12).batch(6, drop_remainder=True), machines=2, dir=tmp_path)
    assert field(tmp_path, "feed")["training"]
    assert flat([model.optimizer.iterations]) == 6


def classifier(*first, size=(6, 8)):
    return stack((*size, 3), *first, layers.Flatten(), layers.Dense(1, "sigmoid"), loss="binary_crossentropy")


@pytest.fixture
def flow(tmp_path):
    for index in range(12):
        folder = tmp_path / "photos" / "ab"[index % 2]
        folder.mkdir(parents=True, exist_ok=True)
        Image.fromarray(np.random.randint(256, size=(9, 9, 3), dtype="uint8")).save(folder / f"{index}.png")
    return lambda size=(6, 8), **settings: ImageDataGenerator(**settings).flow_from_directory(
        tmp_path / "photos", size, class_mode="binary", batch_size=5, shuffle=False
    )


def test_image_generators_train_as_in_keras(flow):
    assert_same_training(lambda: (classifier(), {"x": flow(rescale=1 / 255), "validation_data": flow(rescale=0.002)}))


def test_the_augmentation_of_a_generator_becomes_the_job(flow, tmp_path):
    images = flow(rescale=1 / 255, width_shift_range=0.25, horizontal_flip=True)
    fit(classifier(), images, validation_data=images, shuffle=False, dir=tmp_path)
    assert field(tmp_path, "feed") | {"largest_batch": 0} == {"training": False, "validation": True, "largest_batch": 0}
    wanted = {"horizontal_flip": True, "height_shift_range": 2 / 6, "fill_mode": "nearest"}
    assert field(tmp_path, "augment") == wanted
    assert np.array_equal(np.load(tmp_path / "data-1/training/x1.npy")[:5], flow()[0][0])
    fed = {"random": lambda x: x * np.random.rand() / 255, "of all pixels": np.sqrt}
    for name, function in fed.items():
        fit(classifier(), flow(preprocessing_function=function, vertical_flip=True), machines=2, dir=tmp_path / name)
        assert field(tmp_path / name, "feed")["training"]


def test_the_job_rotates_only_square_images_of_a_generator(flow, tmp_path):
    fit(classifier(size=(6, 6)), flow((6, 6), rotation_range=20), shuffle=False, dir=tmp_path / "square")
    assert field(tmp_path / "square", "augment") == {"rotation_range": 20, "fill_mode": "nearest"}
    fit(classifier(), flow(rotation_range=20), shuffle=False, dir=tmp_path)
    assert field(tmp_path, "feed")["training"]


def test_random_layers_become_the_job(tmp_path):
    model = classifier(layers.Rescaling(0.5), layers.RandomFlip("vertical"), layers.RandomZoom(0.25))
    fit(model, floats(8, 6, 8, 3), np.arange(8) % 2, dir=tmp_path)
    zoom = {"zoom_range": [0.75, 1.25], "zoom_keeps_aspect_ratio": True}
    assert field(tmp_path, "augment") == {"vertical_flip": True, **zoom, "fill_mode": "reflect", "cval": 0}


def test_keras_computes_several_random_layers_that_interpolate(tmp_path):
    model = classifier(layers.RandomTranslation(0.1, 0.1), layers.RandomZoom(0.25))
    fit(model, floats(8, 6, 8, 3), np.arange(8) % 2, dir=tmp_path)
    assert field(tmp_path, "feed")["training"]
    assert "augment" not in (tmp_path / "fit-1/job.yaml").read_text()


def test_a_number_of_steps_sets_the_batch_size():
    def program():
        model, x, y = regression()
        return model, {"x": x, "y": y, "steps_per_epoch": 7, "validation_data": (x, -y), "validation_steps": 1}

    assert_same_training(program)


def test_an_empty_epoch_of_keras_is_named():
    model, x, y = regression()
    unknown = slices((x, y)).filter(lambda x, y: True).batch(20)
    with pytest.warns(DifferenceWarning, match="would take no step"):
        fit(model, unknown, steps_per_epoch=2, epochs=2)
    with warnings.catch_warnings():
        warnings.simplefilter("error", DifferenceWarning)
        fit(model, unknown.apply(tf.data.experimental.assert_cardinality(2)), steps_per_epoch=2, epochs=2)


def test_fractional_indices_are_truncated():
    def program(mask_zero=False):
        model = stack((4,), layers.Embedding(9, 2, mask_zero=mask_zero), layers.GlobalAveragePooling1D())
        return model, {"x": np.abs(floats(40, 4)), "y": floats(40, 2)}

    assert_same_training(program)
    model, arguments = program(mask_zero=True)
    with pytest.raises(TranslationError, match="fractions"):
        fit(model, **arguments)


def test_a_rate_of_zero_changes_no_weight():
    model, x, y = regression(keras.optimizers.Adam(0.0))
    start = flat(model.weights)
    fit(model, x, y, epochs=2)
    assert np.array_equal(flat(model.weights), start)


@pytest.mark.skipif(not hasattr(keras.config, "set_max_epochs"), reason="this Keras has no such limits")
@pytest.mark.filterwarnings("ignore:.*[Ll]imit")
def test_the_limits_of_keras_config():
    def program():
        model, x, y = regression()
        return model, {"x": x, "y": y, "batch_size": 4, "epochs": 9, "validation_data": (x, -y)}

    keras.config.set_max_epochs(2)
    keras.config.set_max_steps_per_epoch(3)
    try:
        assert_same_training(program)
    finally:
        keras.config.set_max_epochs(None)
        keras.config.set_max_steps_per_epoch(None)
