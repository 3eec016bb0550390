package weights

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// writeIndex writes an index next to the shards a (float32) and b (bfloat16), each of which has all tensors.
func writeIndex(t *testing.T, weightMap string) string {
	t.Helper()
	dir := t.TempDir()
	for name, content := range map[string][]byte{
		"a": readSeed(t, "float32.safetensors"), "b": readSeed(t, "bfloat16.safetensors"),
		"model.safetensors.index.json": []byte(`{"metadata": {"total_size": 1}, "weight_map": ` + weightMap + `}`),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "model.safetensors.index.json")
}

func TestEachTensorComesFromTheShardInTheIndex(t *testing.T) {
	t.Parallel()
	f, err := Open(writeIndex(t, `{"conv1.weight": "b", "fc.weight": "a", "fc.bias": "b"}`))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if len(f.Tensors()) != len(written) {
		t.Errorf("got %d tensors, want %d", len(f.Tensors()), len(written))
	}
	for i, kind := range []string{"bfloat16", "float32", "bfloat16"} {
		checkTensor(t, f, written[i], kind)
	}
}

func TestAnInvalidIndexIsRejected(t *testing.T) {
	t.Parallel()
	for weightMap, want := range map[string]string{
		`{}`:                                "lists no tensors",
		`[]`:                                "cannot unmarshal",
		`{"fc.bias": "../a"}`:               `the shard "../a" is outside the model's directory`,
		`{"fc.bias": "a", "x": "c"}`:        "no such file",
		`{"fc.bias": "a", "fc2.bias": "b"}`: "tensor fc2.bias is missing from its shard b",
	} {
		if _, err := Open(writeIndex(t, weightMap)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", weightMap, err, want)
		}
	}
}
