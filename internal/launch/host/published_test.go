package host

import (
	"context"
	"crypto/sha256"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/node/swarm"
)

func TestAMachineGivesUpOnAHubThatIsMuchSlowerThanTheClient(t *testing.T) {
	t.Parallel()
	const fromClient = time.Second
	piece := make([]byte, swarm.PieceBytes)
	repeat := func(took time.Duration) []time.Duration { return slices.Repeat([]time.Duration{took}, 100) }
	for name, c := range map[string]struct {
		pieces   []time.Duration
		received int
	}{
		"a little slower":  {repeat(1900 * time.Millisecond), 100},
		"a late beginning": {append([]time.Duration{11 * time.Second}, repeat(fromClient)...), 101},
		"much slower":      {repeat(5 * time.Second), 3},
		"slow at the end":  {append(repeat(0), repeat(5*time.Second)...), 103},
		"a trickle":        {repeat(time.Hour), 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			speed := func() (float64, error) { return swarm.PieceBytes / fromClient.Seconds(), nil }
			wait, received := &patience{clientSpeed: speed, left: mostHubLag}, 0
			ctx, giveUp := context.WithCancel(t.Context())
			defer giveUp()
			for _, took := range c.pieces {
				read := func() ([]byte, error) {
					select {
					case <-time.After(took):
					case <-ctx.Done():
					}
					return piece, ctx.Err()
				}
				if _, err := wait.await(read, giveUp); err != nil {
					break
				}
				received++
			}
			if received != c.received {
				t.Errorf("%s: it has waited for %d pieces, want %d", name, received, c.received)
			}
		})
	}
}

func TestALateDownloadIsEndedWithinAPiece(t *testing.T) {
	for _, name := range []string{"HF_HUB_OFFLINE", "TRANSFORMERS_OFFLINE", "HF_ENDPOINT"} {
		t.Setenv(name, "")
	}
	t.Setenv("HF_HUB_CACHE", t.TempDir())
	t.Setenv("HF_HUB_DISABLE_IMPLICIT_TOKEN", "1")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusPartialContent)
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}))
	defer server.Close()

	base := checkpoint.Tensor{Name: "base", Shape: []int{2}, Data: []float32{0.1, 0.2}}
	index, err := swarm.Of(&checkpoint.Snapshot{Model: []checkpoint.Tensor{base}}).Answer(swarm.IndexName, 0)
	if err != nil {
		t.Fatal(err)
	}
	state, err := swarm.Empty(index, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	sum := sha256.Sum256(base.Values().Bytes())
	piece := hub.Piece{Sum: sum, Offset: 8, Len: 2, Stored: floats.F32, Hashed: floats.F32}
	file := hub.Published{
		Endpoint: server.URL, Model: "acme/tiny", Commit: strings.Repeat("0", 40), File: "model.safetensors",
		Pieces: []hub.Piece{piece},
	}
	wait := &patience{clientSpeed: func() (float64, error) { return 100 * swarm.PieceBytes, nil }}
	if err := copyPublishedFile(t.Context(), state, swarm.Config{}, file, wait); !errors.Is(err, errSlowHub) {
		t.Errorf("the error is %v, want %v", err, errSlowHub)
	}
}
