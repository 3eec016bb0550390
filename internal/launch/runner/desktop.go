package runner

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/sys/cores"
	"github.com/dlnode/dlnode/internal/sys/desktop"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// awakeAfter spares short runs the helper processes that prevent sleep.
const awakeAfter = 5 * time.Second

// StayAwake prevents idle sleep until ctx ends.
func StayAwake(ctx context.Context, log *slog.Logger) {
	if !notify.Wait(ctx, nil, awakeAfter) {
		return
	}
	if err := desktop.StayAwake(ctx); err != nil { // usual on servers and in containers, which don't sleep
		log.Debug("a request to prevent sleep has failed", "error", err)
	}
}

// shareComputer keeps the computer awake until the run is finished or stopped and, with --background, tells the node when it is busy.
func (n *node) shareComputer() (stop func()) {
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background()) // outlasts a request to stop, which a checkpoint follows
	n.observe(train.Observer{Line: func(l train.Line) {
		if n.Stay && l.Event != nil && slices.Contains([]report.EventKind{report.EventFinished, report.EventStopped}, l.Event.EventKind()) {
			cancel()
		}
	}})
	running.Go(func() { StayAwake(ctx, n.log) })
	if n.Background {
		var busy atomic.Bool
		n.cfg.Busy = busy.Load
		threads := cmp.Or(n.Threads, cores.Threads())
		running.Go(func() {
			defer busy.Store(false)
			if err := desktop.WatchLoad(ctx, threads, busy.Store); err != nil {
				n.log.Warn("cannot measure the load; this node trains even while the computer is busy", "error", err)
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}
