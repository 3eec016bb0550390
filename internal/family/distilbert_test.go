package family

import "testing"

func TestDistilBERT(t *testing.T) {
	t.Parallel()
	checkFamily(t, "distilbert")
	checkRejects(t, "distilbert", ConfigFile, `{"activation": "mish", "n_layers": -1}`)
}
