package family

import "testing"

func TestMPNet(t *testing.T) {
	t.Parallel()
	checkFamily(t, "mpnet")
	checkRejects(t, "mpnet", ConfigFile, `{"relative_attention_num_buckets": 64}`)
	m, err := Open("testdata/mpnet", Options{Dropout: 0.1})
	must(t, err)
	_, err = Build(m.Layers, m.Preprocessing.Input)
	must(t, err)
}
