"""Writes transparent.json: a black square on transparency, in each format that has transparency."""

import base64
import io
import json
from pathlib import Path

from PIL import Image

SIDE = 16
SQUARE = (4, 4, 12, 12)


def drawing(box: tuple[int, int, int, int] = SQUARE) -> Image.Image:
    image = Image.new("RGBA", (SIDE, SIDE))
    image.paste((0, 0, 0, 255), box)
    return image


def indexed(mode: str) -> Image.Image:
    """Returns the square with the value 1 on the value 0."""
    image = Image.new(mode, (SIDE, SIDE))
    image.paste(1, SQUARE)
    if mode == "P":
        image.putpalette([0, 0, 0, 1, 1, 1])
    return image


def encode(image: Image.Image, kind: str, **options: object) -> str:
    file = io.BytesIO()
    image.save(file, kind, **options)
    return base64.b64encode(file.getvalue()).decode()


second_frame = [drawing((0, 0, 3, 3))]
files = {
    "png": encode(drawing(), "PNG"),
    "png gray with alpha": encode(drawing().convert("LA"), "PNG"),
    "png gray with a transparent level": encode(indexed("L"), "PNG", transparency=0),
    "png palette": encode(indexed("P"), "PNG", transparency=0),
    "gif": encode(indexed("P"), "GIF", transparency=0),
    "tiff": encode(drawing(), "TIFF", compression="tiff_deflate"),
    "webp lossless": encode(drawing(), "WEBP", lossless=True),
    "webp lossy": encode(drawing(), "WEBP"),
    "webp lossless animation": encode(drawing(), "WEBP", lossless=True, save_all=True, append_images=second_frame),
    "webp lossy animation": encode(drawing(), "WEBP", save_all=True, append_images=second_frame),
}
Path(__file__).with_suffix(".json").write_text(json.dumps(files, indent=0) + "\n")
