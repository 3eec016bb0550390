"""Translates random image layers and ImageDataGenerator to the job's `augment` section."""

from typing import Any

import numpy as np
from keras import layers

from dlnode._json import Json
from dlnode._refusals import require
from dlnode.keras._objects import require_defaults
from dlnode.keras._versions import Rules

# The arguments that are translated, as in the table of the other layers.
RANDOM_LAYERS = {
    layers.RandomFlip: "mode",
    layers.RandomRotation: "factor fill_mode fill_value",
    layers.RandomTranslation: "height_factor width_factor fill_mode fill_value",
    layers.RandomZoom: "height_factor width_factor fill_mode fill_value",
}


def add_layer(augment: Json, layer: Any, rules: Rules) -> None:
    """Add the transformation of a random layer to an `augment` section."""
    require_defaults(layer, RANDOM_LAYERS[type(layer)].split())
    fields = _layer_fields(layer)
    require(not fields.keys() & augment.keys(), "repeating a random transformation is not supported")
    is_second = "fill_mode" in augment and type(layer) is not layers.RandomFlip
    require(not is_second or rules.interpolates_once, "a second random layer that interpolates is not supported")
    augment |= fields
    if type(layer) is layers.RandomFlip and len(fields) == 2 and rules.augments_as_layers:
        augment["flips_together"] = True
    if type(layer) is not layers.RandomFlip:
        for name, value in ("fill_mode", layer.fill_mode), ("cval", layer.fill_value):
            require(augment.setdefault(name, value) == value, "all random layers must fill in the same way")
        if layer.fill_mode == "constant" and rules.augments_as_layers:
            augment["blend_edges"] = True


def _layer_fields(layer: Any) -> Json:
    if type(layer) is layers.RandomFlip:
        return {f"{direction}_flip": True for direction in layer.mode.split("_and_")}
    if type(layer) is layers.RandomRotation:
        return {"rotation_range": 360 * _symmetric(*layer.factor)}
    height = layer.height_lower, layer.height_upper
    width = height if layer.width_factor is None else (layer.width_lower, layer.width_upper)
    if type(layer) is layers.RandomTranslation:
        require(max(*height, *width) < 1, "the factors must be less than 1")
        return {"height_shift_range": _symmetric(*height), "width_shift_range": _symmetric(*width)}
    require(height == width, "different ranges for height and width are not supported")
    return {"zoom_range": [1 + bound for bound in height], "zoom_keeps_aspect_ratio": layer.width_factor is None}


def _symmetric(lower: float, upper: float) -> float:
    require(lower == -upper, f"the range ({lower}, {upper}) is not supported (want a symmetric one)")
    return upper


def of_generator(generator: Any, height: int, width: int) -> Json:
    """Return the `augment` section for an ImageDataGenerator, with pixel values from 0 to 255. It may be empty."""
    require(not generator.channel_shift_range, "channel_shift_range is not supported")
    fields = {name: getattr(generator, name) for name in ("rotation_range", "shear_range")}
    fields |= {name: bool(getattr(generator, name)) for name in ("horizontal_flip", "vertical_flip")}
    # Keras shifts the columns by height_shift_range, and the rows by width_shift_range.
    fields["width_shift_range"] = _shift(generator.height_shift_range, height, width)
    fields["height_shift_range"] = _shift(generator.width_shift_range, width, height)
    if list(generator.zoom_range) != [1, 1]:
        fields["zoom_range"] = sorted(generator.zoom_range)
    if generator.brightness_range is not None:
        fields["brightness_range"] = sorted(generator.brightness_range)
    fields = {name: value for name, value in fields.items() if value}
    if fields:
        require(generator.interpolation_order == 1, "interpolation_order is not supported")
        fields["fill_mode"] = generator.fill_mode
        if generator.fill_mode == "constant":
            fields["cval"] = generator.cval
    return fields


def _shift(limit: Any, measured: int, shifted: int) -> float:
    """Convert a range in pixels, or as a fraction of one side, to the job's range for the other side."""
    is_continuous = isinstance(limit, (float, np.floating)) or np.all(np.equal(limit, 0))
    require(is_continuous, f"the shift range {limit} is not supported (want a float)")
    pixels = float(np.max(limit) * (measured if np.max(limit) < 1 else 1))
    return pixels / shifted if pixels < shifted else pixels
