"""Writes llama-quantized/model.gguf: a Llama with the tokenizer of llama/ and random weights, whose rows are wide enough for Q4_0."""

import json
import pathlib

import gguf
import numpy as np

WIDTH, HEADS = 32, 2
HERE = pathlib.Path(__file__).parent

tokenizer = json.loads((HERE / "llama/tokenizer.json").read_text(encoding="utf-8"))
special = {token["content"]: token["id"] for token in tokenizer["added_tokens"]}
ids = tokenizer["model"]["vocab"] | special
tokens = sorted(ids, key=lambda token: ids[token])

out = gguf.GGUFWriter(HERE / "llama-quantized/model.gguf", "llama")
out.add_block_count(1)
out.add_context_length(48)
out.add_embedding_length(WIDTH)
out.add_feed_forward_length(WIDTH)
out.add_head_count(HEADS)
out.add_layer_norm_rms_eps(1e-5)
out.add_tokenizer_model("gpt2")
out.add_tokenizer_pre("smollm")
out.add_token_list(tokens)
out.add_token_types([gguf.TokenType.CONTROL if token in special else gguf.TokenType.NORMAL for token in tokens])
out.add_token_merges([" ".join(pair) for pair in tokenizer["model"]["merges"]])
out.add_eos_token_id(0)
out.add_chat_template("{% for m in messages %}{{ m.content + eos_token }}{% endfor %}")

rng, kind = np.random.default_rng(1), gguf.GGMLQuantizationType.Q4_0
for name in ["output_norm", "blk.0.attn_norm", "blk.0.ffn_norm"]:
    out.add_tensor(name + ".weight", np.ones(WIDTH, np.float32))
for name in ["token_embd"] + [f"blk.0.{module}" for module in ["attn_q", "attn_k", "attn_v", "attn_output", "ffn_gate", "ffn_up", "ffn_down"]]:
    weights = rng.normal(0, 0.2, (len(tokens) if name == "token_embd" else WIDTH, WIDTH)).astype(np.float32)
    out.add_tensor(name + ".weight", gguf.quantize(weights, kind), raw_dtype=kind)
out.write_header_to_file()
out.write_kv_data_to_file()
out.write_tensors_to_file()
out.close()
