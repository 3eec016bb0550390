package family

import "testing"

func TestQwen2(t *testing.T) {
	t.Parallel()
	checkFamily(t, "qwen2")
	checkRejects(t, "qwen2", ConfigFile, `{"use_sliding_window": true, "layer_types": ["full_attention", "sliding_attention"], "use_mrope": true}`)
}
