package checkpoint_test

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
)

// The manifest agrees with a sparse file of four terabytes.
func TestAHugeFileIsRejectedBeforeItIsRead(t *testing.T) {
	t.Parallel()
	const size = 4 << 40
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, want := range map[string]string{"job.json": "which is the limit", "model.safetensors": "not enough memory"} {
		store, err := checkpoint.Open(checkpoint.OS(), t.TempDir())
		must(err)
		snap := snapshot(1)
		dir := save(t, store, snap).Path
		if err := os.Truncate(filepath.Join(dir, name), size); err != nil {
			t.Skip("no sparse files: ", err)
		}
		var m checkpoint.Manifest
		text, err := os.ReadFile(filepath.Join(dir, "manifest.json"))
		must(errors.Join(err, json.Unmarshal(text, &m)))
		for i, f := range m.Files {
			if f.Name == name {
				m.Files[i].Size = size
			}
		}
		m.Seal = checkpoint.Hash{}
		m.Seal = sha256.Sum256(m.Encode())
		must(os.WriteFile(filepath.Join(dir, "manifest.json"), m.Encode(), 0o666))

		if _, err := store.Load(dir); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", name, err, want)
		}
		_, _, err = store.Latest(snap.Trajectory)
		if err == nil || errors.Is(err, checkpoint.ErrNone) {
			t.Errorf("%s: a run would resume with %v", name, err) // a limit or a lack of memory must not restart it
		}
	}
}
