package family

import "testing"

// The models have 19 position embeddings, so that the two unused ones can't be told from the size.
func TestRoBERTa(t *testing.T) {
	t.Parallel()
	checkFamily(t, "roberta")
	checkFamily(t, "xlm-roberta")
	checkRejects(t, "roberta", ConfigFile, `{"max_position_embeddings": 2}`)
	checkRejects(t, "xlm-roberta", tokenizerConfigFile, `{"add_prefix_space": false}`)
}
