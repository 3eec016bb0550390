package host

import (
	"bytes"
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/dlnode/dlnode/internal/launch/pipe"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestACopyResumesAndIsVerified(t *testing.T) {
	want := make([]byte, 3*partBytes+5)
	rand.NewChaCha8([32]byte{}).Read(want)
	const arrived = partBytes + 7
	flipped := func(i int) []byte { return slices.Concat(want[:i], []byte{^want[i]}, want[i+1:arrived]) }
	for name, c := range map[string]struct {
		partial []byte
		sent    int
	}{
		"intact":          {want[:arrived], len(want) - arrived},
		"corrupt end":     {flipped(arrived - 1), len(want)},
		"corrupt start":   {flipped(0), 2*len(want) - arrived},
		"of another file": {slices.Concat(want, want), len(want)},
	} {
		dir := t.TempDir()
		must(t, os.WriteFile(filepath.Join(dir, "from"), want, 0o600))
		must(t, os.WriteFile(filepath.Join(dir, ".copy-to"), c.partial, 0o600))
		var sent atomic.Int64
		answer := WithSums(func(_ context.Context, r pipe.Request) ([]byte, error) { return AnswerFile(dir, r) })
		peer := func(ctx context.Context, r pipe.Request) ([]byte, error) {
			sent.Add(int64(r.Length))
			return answer(ctx, r)
		}
		for range 2 { // the second copy sends nothing
			must(t, CopyFile(t.Context(), peer, CallFile+"from", filepath.Join(dir, "to"), func(Transfer) {}))
		}
		if got, err := os.ReadFile(filepath.Join(dir, "to")); !bytes.Equal(got, want) || sent.Load() != int64(c.sent+tailBytes) {
			t.Errorf("%s: got %d of %d bytes, and %d were sent: %v", name, len(got), len(want), sent.Load(), err)
		}
	}
}
