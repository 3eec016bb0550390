package family

import (
	"strings"
	"testing"
)

func TestLlama(t *testing.T) {
	t.Parallel()
	checkFamily(t, "llama")
	checkFamily(t, "llama-biases")
	checkRejects(t, "llama", ConfigFile, `{"mlp_bias": true, "rope_interleaved": true, "sliding_window": 16, "num_key_value_heads": 3, "head_dim": 3,
		"partial_rotary_factor": 0.5, "rope_theta": 0, "quantization_config": {"bits": 4}}`)
}

func TestYarn(t *testing.T) {
	t.Parallel()
	checkFamily(t, "qwen3-yarn")
}

func TestRotarySettingsOfTransformers4(t *testing.T) {
	t.Parallel()
	old := changed(t, "llama-biases", ConfigFile, `{"rope_parameters": null, "rope_theta": 50, "rope_scaling": {"type": "linear", "factor": 2}}`)
	checkOutputs(t, old, readJSON[[]recorded](t, "testdata/llama-biases/want.json")...)
}

func TestUnsupportedRotaryScalingIsRejectedOnce(t *testing.T) {
	t.Parallel()
	for object, want := range map[string]string{
		`{"rope_parameters": {"rope_type": "longrope", "factor": 4, "long_factor": [1]}}`: `rope_parameters.rope_type: "longrope" is not supported (want default, linear, llama3, yarn)`,
		`{"rope_parameters": null, "rope_scaling": {"type": "dynamic", "factor": 2}}`:     `rope_scaling.type: "dynamic" is not supported (want default, linear, llama3, yarn)`,
		`{"rope_parameters": {"rope_type": "linear"}}`:                                    `rope_parameters.factor: missing (want a number from 1 to 1e+06)`,
		`{"rope_parameters": {"rope_type": "default", "mrope_section": [1]}}`:             `rope_parameters.mrope_section: unknown setting`,
	} {
		if _, err := Open(changed(t, "llama", ConfigFile, object), Options{}); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: got %v, want only %s", object, err, want)
		}
	}
}
