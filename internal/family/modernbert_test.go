package family

import "testing"

func TestModernBERT(t *testing.T) {
	t.Parallel()
	checkFamily(t, "modernbert")
	checkRejects(t, "modernbert", ConfigFile, `{"rope_scaling": {"rope_type": "yarn"}, "classifier_pooling": "max", "num_attention_heads": 3}`)
}
