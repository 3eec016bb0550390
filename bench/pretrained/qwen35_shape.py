"""Saves a model with the shape of Qwen3.5-0.8B and random weights, for chat_speed.py.

    pip install torch transformers
    python qwen35_shape.py DIRECTORY

It has the published layout, with a small vision part, and the vocabulary and the chat template of SmolLM2. It takes 1.5 GB.
"""
import sys

import torch
import transformers

text = transformers.Qwen3_5TextConfig(
    hidden_size=1024, intermediate_size=3584, num_hidden_layers=24, num_attention_heads=8, num_key_value_heads=2, head_dim=256,
    linear_num_key_heads=16, linear_num_value_heads=16, vocab_size=248320, max_position_embeddings=262144, tie_word_embeddings=True, eos_token_id=2,
    rope_parameters={"rope_type": "default", "rope_theta": 1e7, "partial_rotary_factor": 0.25, "mrope_section": [11, 11, 10], "mrope_interleaved": True},
)
vision = {"depth": 1, "hidden_size": 64, "intermediate_size": 64, "num_heads": 1, "out_hidden_size": 1024}
torch.manual_seed(1)
config = transformers.Qwen3_5Config(text_config=text, vision_config=vision, tie_word_embeddings=True)
transformers.AutoModelForImageTextToText.from_config(config, dtype=torch.bfloat16).save_pretrained(sys.argv[1])
transformers.Qwen3_5Tokenizer.from_pretrained("HuggingFaceTB/SmolLM2-135M-Instruct").save_pretrained(sys.argv[1])
