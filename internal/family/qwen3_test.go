package family

import "testing"

func TestQwen3(t *testing.T) {
	t.Parallel()
	checkFamily(t, "qwen3")
	checkRejects(t, "qwen3", ConfigFile, `{"use_sliding_window": true, "layer_types": ["full_attention", "sliding_attention"], "head_dim": 3}`)
}
