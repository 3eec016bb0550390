package ledger

import (
	"crypto/sha256"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// FuzzRead takes any bytes for a ledger, with the checksum that fits them.
func FuzzRead(f *testing.F) {
	dir := f.TempDir()
	if err := (&Ledger{Train: []record.Key{1, 2}, HeldOut: []record.Key{3}}).Write(dir); err != nil {
		f.Fatal(err)
	}
	path := filepath.Join(dir, Name)
	seed, err := os.ReadFile(path)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed[:len(seed)-sha256.Size])
	fuzz.Run(f, func(t *testing.T, content []byte) {
		sum := sha256.Sum256(content)
		if err := os.WriteFile(path, slices.Concat(content, sum[:]), 0o644); err != nil {
			t.Fatal(err)
		}
		if l, err := Read(dir); err == nil && len(l.Train)+len(l.HeldOut) > len(content) {
			t.Errorf("%d bytes have %d and %d keys", len(content), len(l.Train), len(l.HeldOut))
		}
	})
}
