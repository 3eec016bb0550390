package family

import "testing"

func TestGranite(t *testing.T) {
	t.Parallel()
	checkFamily(t, "granite")
	checkRejects(t, "granite", ConfigFile, `{"mlp_bias": true, "logits_scaling": 0}`)
	checkFamily(t, "granite-hybrid")
	checkRejects(t, "granite-hybrid", ConfigFile, `{"num_local_experts": 4, "layer_types": ["attention", "mamba"], "position_embedding_type": "nope"}`)
}
