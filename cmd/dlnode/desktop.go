package main

import (
	"context"
	"log/slog"
	"sync"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/sys/desktop"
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

// awakeThroughout also prevents sleep before and after the node of a command runs, as during a download.
func awakeThroughout(c *cobra.Command) *cobra.Command {
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(c.Context())
		defer cancel()
		running.Go(func() { runner.StayAwake(ctx, slog.New(slog.DiscardHandler)) }) // the node logs the same failure
		return run(c, args)
	}
	return c
}
