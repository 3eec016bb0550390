package family

import (
	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/nn"
)

// The defaults of YaRN's beta_slow and beta_fast. llama.cpp reads no others from the files of the supported architectures.
const yarnSlow, yarnFast = 1.0, 32.0

// yarnAttention returns the attention factor that YaRN (Peng et al. 2023) recommends for a scaling factor.
func yarnAttention(factor float64) float64 { return 1 + float64(0.1*fmath.Log(max(factor, 1))) }

// yarnScaling reads the parameters of the rope_type yarn.
func yarnScaling(s *settings) (r nn.RotaryScaling) {
	s.only("truncate", true)
	s.harmless("finetuned", "attn_factor") // DeepSeek-R1-0528-Qwen3 has the latter, which neither transformers nor llama.cpp applies
	r.Factor, r.OriginalLength = s.number("factor", 0, 1, 1e6), s.size("original_max_position_embeddings", 0)
	r.LowFrequencyFactor = s.number("beta_slow", yarnSlow, minEpsilon, maxSize)
	r.HighFrequencyFactor = s.number("beta_fast", yarnFast, r.LowFrequencyFactor, maxSize)
	r.YarnAttention = s.number("attention_factor", yarnAttention(r.Factor), minEpsilon, 100)
	return r
}

// scaleWithYarn describes YaRN to llama.cpp.
func (a *architecture) scaleWithYarn(r nn.RotaryScaling) {
	a.require(r.LowFrequencyFactor == yarnSlow && r.HighFrequencyFactor == yarnFast, "the default beta_slow and beta_fast")
	a.settings["rope.scaling.type"] = "yarn"
	a.settings["rope.scaling.factor"] = r.Factor
	a.settings["rope.scaling.original_context_length"] = r.OriginalLength
	if usual := yarnAttention(r.Factor); r.YarnAttention != usual {
		a.require(a.name != "gemma3", "the default attention_factor") // the key would also scale the blocks with a sliding window
		a.settings["rope.scaling.attn_factor"] = r.YarnAttention / usual
	}
	a.warnings = append(a.warnings, "warning: Ollama 0.24 may omit YaRN's attention factor, which changes some answers (run the file with llama.cpp)")
}

// yarn returns the rope_scaling that llama.cpp applies to a file with YaRN.
func (c *ggufConfig) yarn(factor float64) map[string]any {
	c.only("rope.scaling.yarn_beta_slow", yarnSlow)
	c.only("rope.scaling.yarn_beta_fast", yarnFast)
	c.only("rope.scaling.yarn_ext_factor", 1.0)
	gguf.Get(c.Fields, "rope.scaling.yarn_attn_factor", 1.0) // llama.cpp writes it, but does not apply it
	return map[string]any{
		"rope_type": "yarn", "factor": factor,
		"original_max_position_embeddings": c.sizeOr("rope.scaling.original_context_length", c.size("context_length")),
		"attention_factor":                 yarnAttention(factor) * gguf.Get(c.Fields, "rope.scaling.attn_factor", 1.0),
	}
}
