package family

import "testing"

func TestBERT(t *testing.T) {
	t.Parallel()
	checkFamily(t, "bert")
	checkFamily(t, "bert-score")
	checkRejects(t, "bert", ConfigFile, `{"position_embedding_type": "relative_key", "is_decoder": true, "hidden_act": "gelu_fast",
		"hidden_size": "8", "num_hidden_layers": 0, "pruned_heads": {"0": [1]}, "auto_map": {"AutoModel": "own.Model"}, "vocab_size": 5}`)
}
