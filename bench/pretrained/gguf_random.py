"""Writes a GGUF file with the shapes and types of Llama 3.1 8B in Q4_K_M, and with random blocks, to measure memory and speed.

    gguf_random.py TOKENIZER.gguf OUT.gguf

The tokenizer and the chat template are those of another GGUF file with byte-level BPE.
"""

import sys

import gguf
import numpy as np

BLOCKS, WIDTH, UNITS, HEADS, KEY_HEADS, VOCABULARY = 32, 4096, 14336, 32, 8, 128256
Q4, Q6, F32 = gguf.GGMLQuantizationType.Q4_K, gguf.GGMLQuantizationType.Q6_K, gguf.GGMLQuantizationType.F32


def tensors() -> dict[str, tuple[tuple[int, ...], gguf.GGMLQuantizationType]]:
    keys = WIDTH // HEADS * KEY_HEADS
    found: dict[str, tuple[tuple[int, ...], gguf.GGMLQuantizationType]] = {
        "token_embd": ((VOCABULARY, WIDTH), Q4),
        "output": ((VOCABULARY, WIDTH), Q6),
        "output_norm": ((WIDTH,), F32),
    }
    for i in range(BLOCKS):
        finer = Q6 if i % 2 == 0 else Q4  # llama-quantize gives half of these tensors more bits
        for name, shape, kind in [
            ("attn_norm", (WIDTH,), F32),
            ("ffn_norm", (WIDTH,), F32),
            ("attn_q", (WIDTH, WIDTH), Q4),
            ("attn_k", (keys, WIDTH), Q4),
            ("attn_v", (keys, WIDTH), finer),
            ("attn_output", (WIDTH, WIDTH), Q4),
            ("ffn_gate", (UNITS, WIDTH), Q4),
            ("ffn_up", (UNITS, WIDTH), Q4),
            ("ffn_down", (WIDTH, UNITS), finer),
        ]:
            found[f"blk.{i}.{name}"] = (shape, kind)
    return found


def random_bytes(shape: tuple[int, ...], kind: gguf.GGMLQuantizationType, rng: np.random.Generator) -> np.ndarray:
    """Returns blocks whose weights have a mean near 0 and a standard deviation near 0.02, or ones for a norm."""
    if kind == F32:
        return np.ones(shape, np.float32)
    length, size = gguf.GGML_QUANT_SIZES[kind]
    blocks = np.frombuffer(bytearray(rng.bytes(int(np.prod(shape)) // length * size)), np.uint8).reshape(-1, size)
    if kind == Q4:
        blocks[:, :4] = np.array([8e-5, 6e-4], np.float16).view(np.uint8)
    else:
        blocks[:, -2:] = np.array([1.5e-5], np.float16).view(np.uint8)
    return blocks


def main(tokenizer: str, path: str) -> None:
    out = gguf.GGUFWriter(path, "llama")
    out.add_block_count(BLOCKS)
    out.add_context_length(131072)
    out.add_embedding_length(WIDTH)
    out.add_feed_forward_length(UNITS)
    out.add_head_count(HEADS)
    out.add_head_count_kv(KEY_HEADS)
    out.add_layer_norm_rms_eps(1e-5)
    out.add_rope_freq_base(5e5)
    for key, field in gguf.GGUFReader(tokenizer).fields.items():
        if key.startswith("tokenizer."):
            value = field.contents()
            if key.endswith(".tokens"):
                value += [f"filler{i}" for i in range(len(value), VOCABULARY)]
            elif key.endswith(".token_type"):
                value += [int(gguf.TokenType.NORMAL)] * (VOCABULARY - len(value))
            out.add_key_value(key, value, field.types[0], field.types[1] if len(field.types) > 1 else None)
    for name, (shape, kind) in tensors().items():
        length, size = gguf.GGML_QUANT_SIZES[kind]
        out.add_tensor_info(name + ".weight", shape, np.dtype(np.float32), int(np.prod(shape)) // length * size, kind)
    out.write_header_to_file()
    out.write_kv_data_to_file()
    out.write_ti_data_to_file()
    rng = np.random.default_rng(1)
    for shape, kind in tensors().values():
        out.write_tensor_data(random_bytes(shape, kind, rng))
    out.close()


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2])
