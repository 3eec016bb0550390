"""Writes the tiny language models. See record.py."""

import transformers as hf

from record import fresh, record, scatter

texts = [{"text": t} for t in ["the", "good food", "the bad soup, the good soup, the fine film"]]
tokens = ["<|endoftext|>", *"Ġabdefghilmnopstuw,", "oo", "th"]
vocabulary, merges = {token: i for i, token in enumerate(tokens)}, [("o", "o"), ("t", "h")]
common = dict(vocab_size=len(tokens) + 2, bos_token_id=0, eos_token_id=0)
sizes = dict(hidden_size=8, num_hidden_layers=2, num_attention_heads=2, intermediate_size=12, max_position_embeddings=48, **common)


def decoder(name, config, tokenizer=hf.GPT2Tokenizer, published=hf.AutoModelForCausalLM):
    folder = fresh(name)
    scatter(published.from_config(config)).save_pretrained(folder)
    tokenizer(vocabulary, merges).save_pretrained(folder)
    model, tokenizer = hf.AutoModelForCausalLM.from_pretrained(folder), hf.AutoTokenizer.from_pretrained(folder)
    record(folder, texts, lambda x: model(tokenizer(x["text"], return_tensors="pt").input_ids).logits[0, -1].softmax(-1))


decoder("gpt2", hf.GPT2Config(n_embd=8, n_layer=2, n_head=2, n_inner=12, n_positions=48, **common))
scaled = dict(rope_type="llama3", rope_theta=100.0, factor=4.0, low_freq_factor=1.0, high_freq_factor=4.0, original_max_position_embeddings=32)
decoder("llama", hf.LlamaConfig(**sizes, num_key_value_heads=1, head_dim=8, tie_word_embeddings=True, rope_parameters=scaled))
linear = dict(rope_type="linear", rope_theta=50.0, factor=2.0)
decoder("llama-biases", hf.LlamaConfig(**sizes | dict(num_hidden_layers=1), attention_bias=True, mlp_bias=True, hidden_act="gelu", rope_parameters=linear))
decoder("qwen2", hf.Qwen2Config(**sizes, num_key_value_heads=1, rms_norm_eps=0.01), hf.Qwen2Tokenizer)
ropes = {"full_attention": linear, "sliding_attention": dict(rope_type="default", rope_theta=20.0)}
gemma = dict(num_key_value_heads=1, head_dim=6, query_pre_attn_scalar=3, sliding_window=4, sliding_window_pattern=2, rope_parameters=ropes)
decoder("gemma3", hf.Gemma3TextConfig(**sizes, **gemma))
decoder("qwen3", hf.Qwen3Config(**sizes, num_key_value_heads=1, head_dim=6, attention_bias=True, tie_word_embeddings=True), hf.Qwen2Tokenizer)
yarn = dict(rope_type="yarn", rope_theta=30.0, factor=4.0, original_max_position_embeddings=512)
long = sizes | dict(num_hidden_layers=1, max_position_embeddings=2048)
decoder("qwen3-yarn", hf.Qwen3Config(**long, num_key_value_heads=1, head_dim=16, rope_parameters=yarn), hf.Qwen2Tokenizer)
decoder("mistral", hf.MistralConfig(**sizes, num_key_value_heads=1, head_dim=8, sliding_window=4))
granite = dict(num_key_value_heads=1, embedding_multiplier=3.0, attention_multiplier=0.2, residual_multiplier=0.6, logits_scaling=1.5)
decoder("granite", hf.GraniteConfig(**sizes, **granite, attention_bias=True))
dense = dict(num_local_experts=0, layer_types=["attention"] * 2, position_embedding_type="rope", shared_intermediate_size=10, mamba_n_heads=2)
decoder("granite-hybrid", hf.GraniteMoeHybridConfig(**sizes, **granite, **dense, tie_word_embeddings=True))
rope = dict(rope_type="default", rope_theta=50.0, partial_rotary_factor=0.5, mrope_section=[1, 1, 0], mrope_interleaved=True)
delta = dict(linear_num_key_heads=2, linear_num_value_heads=4, linear_key_head_dim=3, linear_value_head_dim=3, linear_conv_kernel_dim=3)
qwen35 = hf.Qwen3_5TextConfig(**sizes, **delta, num_key_value_heads=1, head_dim=8, full_attention_interval=2, rope_parameters=rope, tie_word_embeddings=True)
vision = dict(depth=1, hidden_size=4, intermediate_size=4, num_heads=1, out_hidden_size=8, patch_size=1, num_position_embeddings=4)
decoder("qwen3_5", hf.Qwen3_5Config(text_config=qwen35, vision_config=vision, tie_word_embeddings=True), hf.Qwen3_5Tokenizer, hf.AutoModelForImageTextToText)
