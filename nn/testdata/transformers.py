# /// script
# requires-python = ">=3.11"
# dependencies = ["keras==3.16.0", "torch==2.16.0", "numpy==2.4.6"]
# ///
"""Records what the layers of Keras Hub compute, for the tests of package nn.

    python3 -m venv venv && venv/bin/pip install keras==3.16.0 torch==2.16.0 absl-py regex
    venv/bin/pip install --no-deps keras-hub==0.32.0     # its layers work without TensorFlow
    venv/bin/python nn/testdata/transformers.py

writes transformers.json, in the form of layers.json: inputs, labels and parameters are float32 numbers, Keras computes in float64
from them, and gradients are those of the sum of the losses. Parameters are in the order in which samples pass them.
"""

import json
import os
import pathlib
import zlib

os.environ["KERAS_BACKEND"] = "torch"

import keras
import keras.src.backend as backend
import torch
from keras.src.backend.common import dtypes, masking

backend.get_keras_mask, backend.set_keras_mask = masking.get_keras_mask, masking.set_keras_mask  # where keras-hub 0.32 looks for them

import keras_hub
from keras import layers as K
from keras_hub import layers as H

keras.config.set_floatx("float64")
dtypes.BIT64_TO_BIT32_DTYPE["float64"] = "float64"  # without this Keras multiplies float64 matrices in float32
keras.config.set_epsilon(1e-15)
keras.config.disable_flash_attention()

SPARSE, MSE = "sparse_categorical_crossentropy", "mean_squared_error"


def float32(t):
    return t.detach().to(torch.float32).double()


def numbers(t, digits=11):
    return [float(f"{v:.{digits}g}") for v in t.detach().flatten().tolist()]


def L(kind, /, **arg):
    return {kind: arg}


def in_order(block, first):
    """The weights of a transformer block as a sample passes them. first: normalizations come before what they are for."""
    parts = {}
    for w in block.weights:
        if "seed" not in w.path:
            parts.setdefault(w.path.split("/")[-2] if w.name in ("gamma", "beta") else w.path.split("/")[1], []).append(w)
    order = []
    for part in ("self_attention", "cross_attention", "feedforward"):
        norm = [k for k in parts if k == part + "_layer_norm"]
        rest = [k for k in parts if k.startswith(part) and k not in norm]
        order += norm + rest if first else rest + norm
    return [w for k in order for w in parts[k]]


def case(name, steps, specs, build, vocabulary, classes, sequence, padded=True):
    """build returns the output for the ids x, and the weights."""
    torch.manual_seed(zlib.crc32(name.encode()))
    n = 4
    x = torch.randint(1, vocabulary, (n, steps))
    for i in range(1, n):
        x[i, steps - i:] = 0
    ids = keras.Input((steps,), dtype="int64")
    out, weights = build(ids)
    model = keras.Model(ids, out)
    for w in weights:
        fan = w.shape[0] if len(w.shape) > 1 else 1
        w.assign(float32(torch.rand(w.shape) + 0.5 if w.name in ("gamma", "scale") else torch.randn(w.shape) / fan**0.5))
    out = model(x)
    y = torch.randint(0, classes, (n, steps if sequence else 1))
    losses = -torch.log(torch.gather(out if sequence else out[:, None], 2, y[:, :, None]))[:, :, 0]
    hits = (out.argmax(-1).reshape(y.shape) == y).double()
    if sequence:
        there = (x != 0).double() if padded else torch.ones(n, steps)
        losses, hits = (losses * there).sum(1) / there.sum(1), (hits * there).sum(1) / there.sum(1)
    losses.sum().backward()
    return {
        "name": name, "from": f"keras-hub {keras_hub.__version__}, keras {keras.__version__}", "input": [steps], "layers": specs, "loss": SPARSE,
        "classes": classes, "sequence": sequence, "x": numbers(x.double(), 9), "y": numbers(y.double(), 9),
        "params": numbers(torch.cat([w.value.flatten() for w in weights]), 9), "out": numbers(out), "losses": numbers(losses),
        "grads": numbers(torch.cat([w.value.grad.flatten() for w in weights])), "metrics": {"accuracy": numbers(hits)},
    }


def reviews(x):
    e, block, last = K.Embedding(7, 6, mask_zero=True), H.TransformerEncoder(5, 2), K.Dense(3, activation="softmax")
    h = e(x)
    h = K.Add()([h, H.SinePositionEncoding()(h)])
    mask = keras.ops.not_equal(x, 0)  # which the sum of both has lost
    h = block(h, padding_mask=mask)
    return last(K.GlobalAveragePooling1D()(h, mask=mask)), [*e.weights, *in_order(block, False), *last.weights]


def characters(x):
    e = H.TokenAndPositionEmbedding(7, 6, 4)
    blocks = [H.TransformerDecoder(5, 2, activation="gelu", normalize_first=True) for _ in range(2)]
    norm = K.RMSNormalization()
    h = e(x)
    for b in blocks:
        h = b(h)
    out = K.Softmax()(e.token_embedding(norm(h), reverse=True))
    return out, [*e.weights, *in_order(blocks[0], True), *in_order(blocks[1], True), *norm.weights]


def translation(x):
    e, places = K.Embedding(7, 4, mask_zero=True), H.PositionEmbedding(8)
    encoder, decoder = H.TransformerEncoder(5, 2, normalize_first=True), H.TransformerDecoder(5, 2)
    last = K.Dense(4, activation="softmax")
    h = e(x)
    there, mask = K.Add()([h, places(h)]), keras.ops.not_equal(x, 0)
    source = encoder(there, padding_mask=mask)
    return last(decoder(there, source, decoder_padding_mask=mask, encoder_padding_mask=mask)), [*e.weights, *places.weights, *in_order(encoder, True), *in_order(decoder, False), *last.weights]


def composed(x):
    """Causal attention with normalized queries and keys, and one key-value head."""
    e, last = K.Embedding(7, 6), K.Dense(7, activation="softmax")
    query, key, value = (K.EinsumDense("btf,fhd->bthd", (None, heads, 4), bias_axes="hd") for heads in (2, 1, 1))
    output, norms = K.EinsumDense("bthd,hdf->btf", (None, 6), bias_axes="f"), [K.RMSNormalization() for _ in range(2)]
    h = e(x)
    q, k = (H.RotaryEmbedding(100)(norm(p(h))) for norm, p in zip(norms, (query, key)))

    def attend(qkv):  # keras.ops.dot_product_attention computes in float32
        return torch.nn.functional.scaled_dot_product_attention(*(t.transpose(1, 2) for t in qkv), is_causal=True, enable_gqa=True).transpose(1, 2)

    out = last(h + output(K.Lambda(attend, output_shape=q.shape[1:])([q, k, value(h)])))
    return out, [w for layer in (e, query, norms[0], key, norms[1], value, output, last) for w in layer.weights]


def biased(x):
    """Attention in a window, with a position bias for 8 buckets and a maximum distance of 4."""
    e, table, last = K.Embedding(7, 6), K.Embedding(8, 2), K.Dense(7, activation="softmax")
    heads = K.EinsumDense("btf,fhd->bthd", (None, 2, 4), bias_axes="hd")
    distance = torch.arange(6)[None] - torch.arange(6)[:, None]
    buckets = keras.ops.expand_dims(x, -1) * 0 + distance.abs().clamp(max=3) + 4 * (distance > 0)

    def attend(inputs):
        h, bias = inputs[0].transpose(1, 2), inputs[1].permute(0, 3, 1, 2).masked_fill(distance.abs() >= 5, -torch.inf)
        return torch.nn.functional.scaled_dot_product_attention(h, h, h, bias).transpose(1, 2).flatten(2)

    out = last(K.Lambda(attend, output_shape=(6, 8))([heads(e(x)), table(buckets)]))
    return out, [w for layer in (e, heads, table, last) for w in layer.weights]


def main():
    heads = [layer for name, n in (("q", 2), ("k", 1)) for layer in (
        L("projection", output_shape=[n, 4], inputs="input"), L("rms_normalization"), L("rotary_embedding", max_wavelength=100, name=name))]
    primitives = [*heads, L("projection", output_shape=[1, 4], inputs="input", name="v"), L("dot_product_attention", use_causal_mask=True, inputs="q, k, v"),
                  L("projection", output_shape=[6], name="output"), L("add", inputs="input, output")]
    block = L("transformer_decoder", intermediate_dim=5, num_heads=2, activation="gelu", normalize_first=True)
    cases = [
        case("transformer_encoder of padded sequences", 5,
             [L("embedding", input_dim=7, output_dim=6, mask_zero=True), L("sine_position_encoding"), L("transformer_encoder", intermediate_dim=5, num_heads=2),
              L("global_average_pooling1d"), L("dense", units=3, activation="softmax")], reviews, 7, 3, False),
        case("transformer_decoder and tied embeddings", 5,
             [L("token_and_position_embedding", vocabulary_size=7, sequence_length=6, embedding_dim=4, name="words"), block, block, L("rms_normalization"),
              L("shared", layer="words", reverse=True), L("activation", kind="softmax")], characters, 7, 7, True, padded=False),
        case("transformer_decoder with an encoder", 5,
             [L("embedding", input_dim=7, output_dim=4, mask_zero=True), L("position_embedding", sequence_length=8, name="text"),
              L("transformer_encoder", intermediate_dim=5, num_heads=2, normalize_first=True, name="source"),
              L("transformer_decoder", intermediate_dim=5, num_heads=2, inputs="text, source"), L("dense", units=4, activation="softmax")],
             translation, 7, 4, True),
        case("a block of primitive layers", 5,
             [L("embedding", input_dim=7, output_dim=6), L("block", layers=primitives), L("dense", units=7, activation="softmax")],
             composed, 7, 7, True, padded=False),
        case("a window and a position bias", 6,
             [L("embedding", input_dim=7, output_dim=6), L("projection", output_shape=[2, 4], name="h"),
              L("relative_position_bias", num_heads=2, num_buckets=8, max_distance=4, name="bias"), L("dot_product_attention", window=5, inputs="h, h, h, bias"),
              L("reshape", target_shape=[6, 8]), L("dense", units=7, activation="softmax")], biased, 7, 7, True, padded=False),
    ]
    lines = [json.dumps(c, separators=(",", ":")) for c in cases]
    pathlib.Path(__file__).with_suffix(".json").write_text('{"cases":[\n' + ",\n".join(lines) + "\n]}\n")


main()
