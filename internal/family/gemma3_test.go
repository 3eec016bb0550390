package family

import "testing"

func TestGemma3(t *testing.T) {
	t.Parallel()
	checkFamily(t, "gemma3")
	old := `{"rope_parameters": null, "layer_types": null, "rope_theta": 50, "rope_local_base_freq": 20, "rope_scaling": {"rope_type": "linear", "factor": 2}}`
	checkOutputs(t, changed(t, "gemma3", ConfigFile, old), readJSON[[]recorded](t, "testdata/gemma3/want.json")...)
	checkRejects(t, "gemma3", ConfigFile, `{"final_logit_softcapping": 30, "use_bidirectional_attention": true, "layer_types": ["full_attention"]}`)
}

func TestAContextIsNotLimitedByTheVocabulary(t *testing.T) {
	t.Parallel()
	m, err := FromConfig([]byte(`{"model_type": "gemma3_text", "num_hidden_layers": 1}`), Options{})
	must(t, err)
	if _, err := Build(m.Layers, []int{m.Length}); err != nil || m.Length != 131072 {
		t.Errorf("got a context of %d tokens and the error %v", m.Length, err)
	}
}
