package main

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/sys/interrupt"
	"github.com/dlnode/dlnode/internal/sys/proc"
)

// newHostCommand returns the commands that "dlnode train --hosts" and "--kubernetes" run on each machine.
func newHostCommand(m *Main) *cobra.Command {
	var cfg host.Config
	run := func(do func(context.Context) error) func(*cobra.Command, []string) error {
		return does(func(ctx context.Context, args []string) (err error) {
			f := nodeFlags{Main: m, node: cfg.Node}
			if cfg.Node, err = f.options(); err != nil {
				return err
			}
			cfg.Dir, cfg.Log = host.Dir(args[0]), f.newLog(m.stderr)
			return do(ctx)
		})
	}
	// setChild names the subcommand that this process starts, after the words of a prefix.
	setChild := func(prefix []string, name string) error {
		program, err := os.Executable()
		cfg.Child = func(dir host.Dir) *exec.Cmd {
			words := slices.Concat(prefix, []string{program, "host", name, "--bases", cfg.Bases, "--", string(dir)})
			return exec.Command(words[0], words[1:]...)
		}
		return err
	}
	guard := &cobra.Command{Use: "guard DIR", Short: "Run keep, and restart it if it dies"}
	guard.RunE = run(func(ctx context.Context) error {
		if err := setChild(nil, "keep"); err != nil {
			return err
		}
		return host.Guard(ctx, cfg)
	})
	serve := &cobra.Command{Use: "serve DIR", Short: "Answer a client on standard input and output", RunE: run(func(ctx context.Context) error {
		if connection := strings.Fields(m.getenv("SSH_CONNECTION")); len(connection) == 4 {
			cfg.Reached = connection[2]
		}
		if cfg.Bases != "" { // a pod has a keeper already
			prefix, survives := proc.OutliveLogin(ctx)
			cfg.Mortal = !survives
			if err := setChild(prefix, "guard"); err != nil {
				return err
			}
		}
		interrupt.SurviveBrokenPipes() // Serve has work to complete after its client has died
		return host.Serve(ctx, cfg, m.stdin, m.stdout)
	})}
	keep := &cobra.Command{Use: "keep DIR", Short: "Run the node that a client has ordered", RunE: run(func(ctx context.Context) error {
		ctx, stop := m.untilStopped(ctx, false)
		defer stop()
		return host.Keep(ctx, cfg)
	})}
	keep.Flags().BoolVar(&cfg.Stay, "stay", false, "wait for orders until SIGTERM")
	keep.Flags().StringVar(&cfg.Node.Health, "health", "", "`host:port` for health checks")
	keep.Flags().StringVar(&cfg.Node.Zone, "zone", "", "`name` of this node's rack or region")
	c := group("host", "The part of train --hosts and --kubernetes that runs on each machine", serve, guard, keep)
	c.PersistentFlags().StringVar(&cfg.Bases, "bases", "", "`directory` that keeps published models for later runs")
	c.Hidden = true
	return c
}
