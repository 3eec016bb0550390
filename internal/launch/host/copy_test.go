package host

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/node/pull"
)

func TestACopyResumesAfterTheBytesThatHaveArrived(t *testing.T) {
	dir := t.TempDir()
	want := make([]byte, 3*partBytes+5)
	rand.NewChaCha8([32]byte{}).Read(want)
	from, to := filepath.Join(dir, "from"), filepath.Join(dir, "to")
	const arrived = partBytes + 7
	if err := errors.Join(os.WriteFile(from, want, 0o600), os.WriteFile(to, want[:arrived], 0o600)); err != nil {
		t.Fatal(err)
	}
	var sent atomic.Int64
	left, right := net.Pipe()
	defer left.Close()
	pipe.Open(t.Context(), right, right, time.Minute, func(_ context.Context, r pipe.Request) ([]byte, error) {
		sent.Add(int64(r.Length))
		return pull.ReadPart(from, r.Offset, r.Length)
	})
	if err := CopyFile(t.Context(), pipe.Open(t.Context(), left, left, time.Minute, nil), "from", to, func(_, _ int64) {}); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(to); err != nil || !bytes.Equal(got, want) || sent.Load() != int64(len(want)-arrived) {
		t.Errorf("got %d of %d bytes, of which %d were sent: %v", len(got), len(want), sent.Load(), err)
	}
}
