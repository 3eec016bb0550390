package family

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/field"
)

// rejectFamily reports a model_type that has no family, with a supported model for the same purpose.
func rejectFamily(c *settings) {
	class := strings.Join(get[[]string](c, "architectures", nil), " ")
	instead := "for texts, sentence-transformers/all-MiniLM-L6-v2 or answerdotai/ModernBERT-base"
	switch kind := get(c, "model_type", ""); {
	case kind == "gemma3":
		instead = "the Gemma 3 models without images, google/gemma-3-270m-it and google/gemma-3-1b-it"
	case strings.Contains(class, "CausalLM") || strings.Contains(class, "LMHead") || strings.Contains(class, "ConditionalGeneration"):
		instead = "for text generation, Qwen/Qwen3-0.6B or HuggingFaceTB/SmolLM2-135M-Instruct"
	case c.has("image_size") || c.has("vision_config") || strings.Contains(class, "Image"):
		instead = "for images, facebook/dinov2-small or timm/resnet18.a1_in1k"
	}
	c.reject("model_type", "%s; try, %s", strings.Join(Types(), ", "), instead)
}

// rejectQuantized reports the weights of bitsandbytes, GPTQ, AWQ, MLX and similar tools.
func rejectQuantized(c *settings) {
	for _, key := range []string{"quantization_config", "quantization"} {
		c.harmless(key)
		if c.has(key) {
			c.dir.fail(fmt.Errorf("%s%s: this is a quantized (4-bit or 8-bit) model, which is not supported: use the model that it was made from, "+
				"whose name usually lacks a suffix such as -bnb-4bit, -GPTQ, -AWQ or -4bit, for example Qwen/Qwen3-0.6B", c.path, key))
		}
	}
}

const decoderEmbedding = "this is an embedding model built on a decoder, which is not supported: for embeddings, use an encoder such as " +
	"sentence-transformers/all-MiniLM-L6-v2, and for text generation a model such as Qwen/Qwen3-0.6B"

// rejectDecoderEmbedding reports a language model whose hidden states sentence-transformers pools, such as Qwen3-Embedding.
func rejectDecoderEmbedding(d *directory) {
	d.absent = nil // few language models have the file, so it may be missing from the cache
	if bytes.Contains(d.read(modulesFile), []byte(".Pooling")) {
		d.fail(fmt.Errorf("%s: %s", modulesFile, decoderEmbedding))
	}
}

// effective lists the keys of a file that transformers applies to every family, and that can change outputs. Its other effective keys are
// those that a family reads. No value of them is supported but the listed one, unless a family knows the key.
var effective = map[string]map[string]any{
	ConfigFile: {
		"auto_map": nil, "configuration_files": nil, "transformers_weights": nil, "per_layer_config": nil, "is_causal": nil,
		"is_encoder_decoder": false, "layer_types": nil, "sliding_window": nil, "attention_chunk_size": nil,
	},
	tokenizerConfigFile: {
		"auto_map": nil, "fast_tokenizer_files": nil, "vocab": nil, "merges": nil, "post_processor": nil, "fix_mistral_regex": false,
		"mistral_format": false, "sanitize_control_tokens": false, "add_bos_token": nil, "add_eos_token": nil,
	},
}

// leftovers lists keys that well-known tools and older versions of transformers have written, and that nothing reads.
var leftovers = strings.Fields(`init_inputs processor_class unsloth_version unsloth_fixed`)

// unread returns the keys of config.json and tokenizer_config.json that no family knows and that are not [effective]. Published
// directories have many that transformers does not read either, so they are reported and not rejected: a later version may read one.
func (d *directory) unread() (keys []string) {
	for _, s := range d.opened {
		file := strings.TrimSuffix(s.path, ": ")
		if s == d.config {
			file = ConfigFile
		}
		if effective[file] == nil {
			continue
		}
		s.harmless(leftovers...)
		for _, key := range slices.Sorted(maps.Keys(s.values)) {
			if allowed, ok := effective[file][key]; ok && !s.known[key] {
				s.only(key, allowed)
			} else if !s.known[key] {
				s.harmless(key)
				keys = append(keys, key+" in "+file)
			}
		}
	}
	return keys
}

// Warnings returns the messages about the settings that are ignored.
func (o *Origin) Warnings() []string {
	if o.Unread == nil {
		return o.Caveats
	}
	return append([]string{"ignored, since transformers 4.57 and 5 do not apply them to this model: " + field.FirstFew(o.Unread)}, o.Caveats...)
}
