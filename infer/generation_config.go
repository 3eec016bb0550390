package infer

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// neutralSettings holds generation settings of Transformers that are not implemented, with the values at which they have no effect.
var neutralSettings = map[string]any{
	"repetition_penalty": 1.0, "length_penalty": 1.0, "typical_p": 1.0, "num_beams": 1.0, "num_return_sequences": 1.0,
	"no_repeat_ngram_size": 0.0, "min_length": 0.0, "min_p": 0.0,
}

// knownSettings are applied, or have no effect on the text.
var knownSettings = []string{
	"do_sample", "temperature", "top_k", "top_p", "max_new_tokens", "eos_token_id",
	"bos_token_id", "pad_token_id", "transformers_version", "use_cache", "cache_implementation", "output_attentions", "output_hidden_states",
}

// DefaultSampling returns the settings in the generation_config.json of a pretrained language model, with the defaults of Transformers,
// and a warning for each setting that is not applied. MaxTokens is 0 unless the file sets max_new_tokens. For any other model, it
// returns the temperature 1.
func (m *Model) DefaultSampling() (s Sampling, warnings []string) {
	w := m.preprocess().Windows
	if w == nil || w.Model == nil {
		return Sampling{Temperature: 1}, nil
	}
	config := w.Model.Generation
	number := func(key string, fallback float64) float64 {
		if v, ok := config[key].(float64); ok {
			return v
		}
		return fallback
	}
	if s.MaxTokens = int(number("max_new_tokens", 0)); config["do_sample"] == true {
		s.Temperature, s.TopK, s.TopP = number("temperature", 1), int(number("top_k", 50)), number("top_p", 1)
	}
	for _, key := range slices.Sorted(maps.Keys(config)) {
		if v := config[key]; v != nil && v != neutralSettings[key] && !slices.Contains(knownSettings, key) && !strings.HasPrefix(key, "_") {
			warnings = append(warnings, fmt.Sprintf("generation_config.json: %s (%v) is not supported and is not applied", key, v))
		}
	}
	return s, warnings
}
