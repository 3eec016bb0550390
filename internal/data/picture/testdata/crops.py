"""Records what timm and Transformers make of small images, for the tests of package picture.

    python3 -m venv venv && venv/bin/pip install timm transformers
    venv/bin/python internal/data/picture/testdata/crops.py > internal/data/picture/testdata/crops.json

Each case has the size of an image, which the test generates as image() does, the steps, and the SHA-256 of the resulting bytes.
"""

import hashlib
import json

import numpy as np
from PIL import Image
from timm.data import create_transform
from transformers import ConvNextImageProcessor, ViTImageProcessor

RESAMPLE = {"bilinear": 2, "bicubic": 3}
SIDE = 32


def image(w, h):
    noise = np.arange(w * h * 3, dtype=np.uint32) ** 2 * np.uint32(2654435761) >> 24
    return Image.fromarray(noise.astype(np.uint8).reshape(h, w, 3))


def transformers(processor, img):
    return processor(img, do_rescale=False, do_normalize=False, return_tensors="pt").pixel_values[0]


cases = []
for w, h in [(100, 75), (61, 83), (90, 87), (20, 27), (36, 50), (301, 150)]:
    img = image(w, h)
    for name, resample in RESAMPLE.items():
        for crop_pct, rounding, pixels in [
            (0.95, "", create_transform(SIDE, interpolation=name, crop_pct=0.95, normalize=False)(img)),
            (0.875, "transformers", transformers(ConvNextImageProcessor(size=SIDE, resample=resample), img)),
            (0, "transformers", transformers(ViTImageProcessor(size=SIDE, resample=resample), img)),
        ]:
            digest = hashlib.sha256(pixels.byte().permute(1, 2, 0).numpy().tobytes()).hexdigest()
            cases.append({"w": w, "h": h, "filter": name, "crop_pct": crop_pct, "rounding": rounding, "want": digest[:16]})
print("[\n" + ",\n".join(map(json.dumps, cases)) + "\n]")
