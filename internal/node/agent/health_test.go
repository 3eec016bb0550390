package agent

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

func serveHealth(t *testing.T) *Health {
	t.Helper()
	h := must(ServeHealth("127.0.0.1:0", slog.New(slog.DiscardHandler)))(t)
	t.Cleanup(h.Close)
	return h
}

// A node is live from its start on, and ready while it trains.
func TestANodeIsReadyWhileItTrains(t *testing.T) {
	t.Parallel()
	j, train, test, err := testjobs.Stopping()
	if err != nil {
		t.Fatal(err)
	}
	j.Epochs, j.EarlyStopping = 1_000_000, nil // until it is stopped
	h := serveHealth(t)
	f := newCluster(t, nil)
	c := f.config("a", "", 0)
	c.Health = h
	c.FromPeers = &FromPeers{Job: j, Kept: true, Open: func(context.Context, dataset.Source) (*step.Task, error) {
		if !h.Live() || h.Ready() {
			t.Errorf("while the data are opened: live %v, ready %v", h.Live(), h.Ready())
		}
		return step.NewTask(j, train, test)
	}}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	f.start(ctx, c)
	f.awaitSeed()
	f.until("the node to be ready", h.Ready)
	cancel()
	f.wg.Wait()
	if !h.Live() || h.Ready() {
		t.Errorf("when the node has left: live %v, ready %v", h.Live(), h.Ready())
	}
}

func TestANodeWhoseLoopIsStuckIsNotLive(t *testing.T) {
	t.Parallel()
	h := serveHealth(t)
	h.member.Store(true)
	for _, c := range []struct {
		ago  time.Duration
		want bool
	}{{StuckLimit / 2, true}, {StuckLimit, false}} {
		h.began = time.Now().Add(-time.Hour)
		h.turned.Store(int64(time.Hour - c.ago))
		if h.Live() != c.want || h.Ready() != c.want {
			t.Errorf("%s after the last turn: live %v, ready %v; want %v", c.ago, h.Live(), h.Ready(), c.want)
		}
	}
}

func TestAnAddressForHealthChecksNeedsAPort(t *testing.T) {
	t.Parallel()
	if _, err := ServeHealth("127.0.0.1", nil); !errors.As(err, new(*run.ConfigError)) {
		t.Errorf("%v", err)
	}
}
