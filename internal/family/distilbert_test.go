package family

import "testing"

func TestDistilBERT(t *testing.T) {
	t.Parallel()
	checkFamily(t, "distilbert")
	checkRejects(t, "distilbert", ConfigFile, `{"sinusoidal_pos_embds": true, "activation": "mish", "n_layers": -1}`)
}
