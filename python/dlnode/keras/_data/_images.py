"""Stores the images of an ImageDataGenerator, so that the nodes augment them."""

import copy
import math
from collections.abc import Iterator
from typing import Any

import numpy as np

from dlnode._refusals import NeedsFeed, TranslationError, require
from dlnode.keras import _private
from dlnode.keras._data._batches import FIRST_SAMPLES, Batch, are_equal, to_batch
from dlnode.keras._data._source import Reading, Source
from dlnode.keras._private import legacy_image as image
from dlnode.keras._table import _augment

_ITERATORS = (image.DataFrameIterator, image.DirectoryIterator, image.NumpyArrayIterator)


def is_image_iterator(x: Any) -> bool:
    """Report whether data is the result of an ImageDataGenerator's flow, without code of the user."""
    return type(x) in _ITERATORS and type(x.image_data_generator) is image.ImageDataGenerator


def open_images(iterator: Any, reading: Reading) -> Source:
    """Read the images of an ImageDataGenerator without its random transformations, which the job applies."""
    require(iterator.n, "the generator has found no images")
    try:
        return _without_transformations(iterator, reading)
    except TranslationError as error:  # Keras can apply all options itself
        raise NeedsFeed(error.parts[0], reading.is_validation) from None


def _without_transformations(iterator: Any, reading: Reading) -> Source:
    generator = iterator.image_data_generator
    require(generator.data_format == "channels_last", "channels_first is not supported")
    require(not iterator.save_to_dir, "save_to_dir is not supported")
    raw = copy.copy(iterator)
    raw.image_data_generator = _plain_generator()
    standardized = copy.copy(iterator)
    standardized.image_data_generator = _plain_generator()
    standardized.image_data_generator.standardize = generator.standardize
    order = np.random.RandomState(0).permutation(iterator.n) if iterator.shuffle else np.arange(iterator.n)

    def read(images: Any) -> Iterator[Batch]:
        for start in range(0, iterator.n, iterator.batch_size):
            yield to_batch(_private.read_images(images, order[start : start + iterator.batch_size]))

    first = to_batch(_private.read_images(standardized, order[:FIRST_SAMPLES]))
    pixels = to_batch(_private.read_images(raw, order[:FIRST_SAMPLES])).x
    require(isinstance(pixels, np.ndarray), "a generator with several inputs is not supported")
    source = Source(lambda _: read(standardized), first, iterator.batch_size, bool(reading.shuffle or iterator.shuffle))
    source.may_mix = reading.may_mix
    source.parts = lambda: _parts(iterator)
    source.is_stream = generator.preprocessing_function is not None  # which may draw random numbers
    if source.is_stream:
        again = to_batch(_private.read_images(standardized, order[:FIRST_SAMPLES]))
        require(are_equal(first, again), "its preprocessing_function is random")
    augment = _augment.of_generator(generator, *pixels.shape[1:3])
    if reading.is_validation:
        require(not augment or reading.may_freeze, "it augments its images")
        if augment:
            source.differences.append(
                "the generator of validation_data augments its images, "
                "but this run of an earlier release validates on the original ones"
            )
        return source

    if pixels.shape[1] != pixels.shape[2] and augment.keys() & {"rotation_range", "shear_range", "zoom_range"}:
        require(reading.is_inexact, "it rotates, shears or zooms images that are not square")
        source.differences.append(
            "ImageDataGenerator rotates, shears and zooms an image that is not square around a point beside its "
            "center, but this run of an earlier release around the center"
        )
    is_autoencoder = getattr(iterator, "class_mode", None) == "input"
    require(not (augment and is_autoencoder), 'augmentation is not supported with class_mode="input"')
    factor = generator.rescale or 1
    only_rescales = not source.is_stream and np.allclose(first.x, pixels * factor)
    if "brightness_range" in augment:
        require(only_rescales and math.isclose(factor, 1 / 255), "brightness_range needs rescale=1/255, and only that")
    if augment and not only_rescales:
        _require_order_is_irrelevant(generator, pixels[0])
    if "cval" in augment:
        require(only_rescales, 'fill_mode="constant" supports no preprocessing other than rescale')
        augment["cval"] *= factor
    if only_rescales and not is_autoencoder and type(iterator) is not image.NumpyArrayIterator and pixels.max() < 256:
        source.scale = 1 / factor
        source.read = lambda _: (batch._replace(x=_bytes(batch.x)) for batch in read(raw))
    source.augment = augment
    return source


def _plain_generator() -> Any:
    """Return an ImageDataGenerator that changes no image, and draws nothing from NumPy's global generator."""
    generator = image.ImageDataGenerator()
    generator.get_random_transform = lambda shape: {}
    return generator


def _bytes(pixels: Any) -> Any:
    require(pixels.max() < 256, "images with 8 bits and images with 16 bits cannot be mixed")
    return pixels.astype("uint8")


def _require_order_is_irrelevant(generator: Any, pixels: Any) -> None:
    """Keras standardizes an image after its random transformation, and dlnode before it."""

    def transform(x: Any) -> Any:  # moves, repeats and interpolates pixels
        return 0.75 * x[::-1, ::-1] + 0.25 * x[:1]

    after, before = generator.standardize(transform(pixels)), transform(generator.standardize(pixels.copy()))
    is_same = np.allclose(after, before, atol=1e-4 * np.abs(after).max())
    require(is_same, "with augmentation, its preprocessing must scale and shift all pixels of all images alike")


def _parts(iterator: Any) -> list[Any]:
    """Return the settings and the arrays of an iterator, without those that reading it changes."""
    names = "batch_size", "x", "y", "sample_weight", "filenames", "classes"
    return [*vars(iterator.image_data_generator).values(), *(getattr(iterator, name, None) for name in names)]
