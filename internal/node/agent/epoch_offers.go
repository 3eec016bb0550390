package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/node/outbox"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/train/report"
)

// epochOfferer returns replica.HostConfig.OfferEpoch.
func (a *agent) epochOfferer() replica.EpochOfferer {
	if !a.task.Job.Checkpoint.EpochStates {
		return nil
	}
	return func(s *checkpoint.Snapshot, written, taken func()) func() {
		ctx, cancel := context.WithCancel(a.ctx)
		a.calls.Go(func() {
			defer cancel()
			a.offers.Add(1)
			defer a.offers.Add(-1)
			path := a.writeOffer(ctx, s)
			a.queue.post(written)
			if path != "" && awaitRemoval(ctx, path) {
				a.queue.post(taken)
			}
		})
		return cancel
	}
}

// offering returns replica.Signs.Doing during an offer, and otherwise "".
func (a *agent) offering() string {
	if a.offers.Load() == 0 {
		return ""
	}
	return "it is handing over the state of an epoch"
}

// writeOffer tries to write an offer until ctx ends, and returns its path or "".
func (a *agent) writeOffer(ctx context.Context, s *checkpoint.Snapshot) (path string) {
	abandoned := new(atomic.Bool)
	defer context.AfterFunc(ctx, func() { abandoned.Store(true) })()
	for pause := time.Second; ; pause = min(2*pause, time.Minute) {
		offers, err := outbox.OpenOffers(a.checkpointFS(abandoned), a.cfg.Checkpoints)
		if err == nil {
			path, err = offers.Put(s)
		}
		if err == nil || ctx.Err() != nil {
			return path
		}
		const text = "the state of epoch %d could not be written: %v; training waits, and tries again in %s"
		e := report.Event{Time: time.Now(), Kind: string(report.EventCheckpointFailed), Step: s.Step}
		e.Text = fmt.Sprintf(text, s.Epoch, err, pause)
		a.queue.post(func() { a.Report(e) })
		if !notify.Wait(ctx, nil, pause) {
			return ""
		}
	}
}

// awaitRemoval reports whether a path is gone before ctx ends. Its polling adds about a tenth to a short wait.
func awaitRemoval(ctx context.Context, path string) bool {
	const shortest, longest = time.Millisecond, 50 * time.Millisecond
	for began := time.Now(); notify.Wait(ctx, nil, min(shortest+time.Since(began)/10, longest)); {
		if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
			return true
		}
	}
	return false
}
