package pull

import (
	"os"
	"path/filepath"
	"testing"
)

// The outbox writes a checksum beside each large file of a state.
func TestTheListingOfACheckpointHasOnlyFilesThatAreServed(t *testing.T) {
	const checkpoint = "0123456789abcdef/000000000004/"
	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, checkpoint), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"meta.json", "model.safetensors", "model.safetensors.xxh64", ".DS_Store"} {
		if err := os.WriteFile(filepath.Join(dir, checkpoint, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const want = "meta.json\nmodel.safetensors\n"
	if got, err := Answer(dir, checkpoint, 0, 0); err != nil || string(got) != want {
		t.Errorf("the listing is %q (%v), want %q", got, err, want)
	}
}
