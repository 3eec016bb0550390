package main

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/internal/sys/bridge"
	"github.com/dlnode/dlnode/internal/sys/cores"
	"github.com/dlnode/dlnode/internal/sys/desktop"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// withBackground adds --background to a command that runs a node. The priority applies to all of the command, such as decoding data.
func (m *Main) withBackground(c *cobra.Command) *cobra.Command {
	c.Flags().BoolVar(&m.background, "background", false,
		"give way to other programs: run with the lowest priority, and leave training to the other nodes while this computer is busy")
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		if m.background {
			m.restorePriority = sync.OnceFunc(m.lowerPriority())
			defer m.restorePriority()
		}
		return run(c, args)
	}
	return c
}

// lowerPriority only warns of a failure, since the node still gives way by going on standby.
func (m *Main) lowerPriority() (restore func()) {
	undo, err := desktop.LowerPriority()
	if err != nil {
		m.notef("warning: cannot lower the priority: %v", err)
		return func() {}
	}
	return func() {
		if err := undo(); err != nil {
			m.notef("warning: cannot restore the priority: %v", err)
		}
	}
}

// awakeAfter spares short runs the helper processes that prevent sleep.
const awakeAfter = 5 * time.Second

// stayAwake prevents idle sleep until ctx ends.
func stayAwake(ctx context.Context, log *slog.Logger) {
	if !notify.Wait(ctx, nil, awakeAfter) {
		return
	}
	if err := desktop.StayAwake(ctx); err != nil { // usual on servers and in containers, which don't sleep
		log.Debug("a request to prevent sleep has failed", "error", err)
	}
}

// awakeThroughout also prevents sleep before and after the node of a command runs, as during a download.
func awakeThroughout(c *cobra.Command) *cobra.Command {
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(c.Context())
		defer cancel()
		running.Go(func() { stayAwake(ctx, slog.New(slog.DiscardHandler)) }) // the node logs the same failure
		return run(c, args)
	}
	return c
}

// shareComputer keeps the computer awake until the run is finished or stopped and, with --background, tells the node when it is busy.
func (n *node) shareComputer() (stop func()) {
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background()) // outlasts a request to stop, which a checkpoint follows
	n.cfg.Observers = append(n.cfg.Observers, train.Observer{Line: func(l train.Line) {
		if e := l.Event; e != nil && n.cfg.Stay && (e.EventKind() == report.EventFinished || e.EventKind() == report.EventStopped) {
			cancel()
		}
	}})
	running.Go(func() { stayAwake(ctx, n.out.log) })
	if n.background {
		var busy atomic.Bool
		bridge.Of(&n.cfg).Add(func(c *startup.Config) error { c.Busy = busy.Load; return nil })
		threads := cmp.Or(n.threads, cores.Threads())
		running.Go(func() {
			defer busy.Store(false)
			if err := desktop.WatchLoad(ctx, threads, busy.Store); err != nil {
				n.out.log.Warn("cannot measure the load; this node trains even while the computer is busy", "error", err)
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}
