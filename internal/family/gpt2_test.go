package family

import "testing"

func TestGPT2(t *testing.T) {
	t.Parallel()
	checkFamily(t, "gpt2")
	checkRejects(t, "gpt2", ConfigFile, `{"activation_function": "gelu_fast", "scale_attn_weights": false, "scale_attn_by_inverse_layer_idx": true,
		"add_cross_attention": true, "n_head": 3, "layer_norm_epsilon": 0}`)
}

// GPT-2's own files have no activation_function, or the default.
func TestGPT2HasItsActivationByDefault(t *testing.T) {
	t.Parallel()
	checkOutputs(t, changed(t, "gpt2", ConfigFile, `{"activation_function": null}`), readJSON[[]recorded](t, "testdata/gpt2/want.json")...)
}
