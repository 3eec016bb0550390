"""Prints blocks.txt: for each quantized format, the SHA-256 of what the package gguf decodes from the blocks of randomBlocks."""

import hashlib

import gguf
import numpy as np

BLOCKS = 512
SCALES = {"Q4_0": [0], "Q4_1": [0, 2], "Q5_0": [0], "Q5_1": [0, 2], "Q8_0": [0], "Q4_K": [0, 2], "Q5_K": [0, 2], "Q6_K": [208],
          "Q3_K": [108], "IQ4_NL": [0], "IQ4_XS": [0]}

for name, scales in SCALES.items():
    kind = gguf.GGMLQuantizationType[name]
    size = gguf.GGML_QUANT_SIZES[kind][1]
    blocks = np.frombuffer(bytearray(hashlib.shake_128(name.encode()).digest(BLOCKS * size)), np.uint8).reshape(BLOCKS, size)
    for at in scales:
        blocks[:, at + 1] &= 0xFB  # finite
    print(name, hashlib.sha256(gguf.dequantize(blocks, kind).astype("<f4").tobytes()).hexdigest())
