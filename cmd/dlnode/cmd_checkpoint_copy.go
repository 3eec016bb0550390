package main

import (
	"bufio"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/node/pull"
)

func (m *Main) newCheckpointPullCommand() *cobra.Command {
	var from string
	var access accessFlags
	c := &cobra.Command{
		Use:   "pull --from HOST:PORT DIR",
		Short: "Copy the newest checkpoint of a running node",
		Long: "Copy the newest checkpoint of a node to the directory DIR, and verify it. For a finished run that is\n" +
			"the final one, as long as a node is still up (dlnode run --after-end stay). DIR works with 'dlnode\n" +
			"eval' and 'predict', and with --checkpoints and --fork of 'dlnode run'.",
		Args: takes("DIR"),
		RunE: func(c *cobra.Command, args []string) error {
			if from == "" {
				return usage("checkpoint pull: --from is required: the host:port of a node's gRPC server, which it logs at startup")
			}
			ctx, stop := interruptible(c.Context())
			defer stop()
			return m.pull(ctx, from, access, args[0])
		},
	}
	c.Flags().StringVar(&from, "from", "", "`host:port` of a node's gRPC server, which it logs at startup")
	access.add(c)
	return c
}

func (m *Main) pull(ctx context.Context, addr string, access accessFlags, dir string) error {
	config, err := m.clientConfig(access)
	if err != nil {
		return err
	}
	ask, err := m.statusCaller(access)
	if err != nil {
		return err
	}
	s, err := ask(ctx, addr)
	if err != nil {
		return err
	}
	run, err := hex.DecodeString(s.Trajectory)
	if err != nil || len(run) != 32 {
		return fmt.Errorf("%s has not started a run yet", s.Node)
	}
	client := rpc.NewClient(config)
	defer client.Close()
	snap, skipped, err := pull.Newest(ctx, client, addr, [32]byte(run))
	for _, k := range skipped {
		m.notef("skipped a corrupt checkpoint of %s: %s: %s", s.Node, k.Path, k.Reason)
	}
	switch {
	case ctx.Err() != nil:
		return errInterrupted
	case errors.Is(err, checkpoint.ErrNone):
		return fmt.Errorf("%s has no checkpoint yet: during training, only the lowest-ranked nodes write checkpoints (see checkpoint.replicas in the job)", s.Node)
	case err != nil:
		return err
	}
	store, err := checkpoint.Open(checkpoint.OS(), dir)
	if err != nil {
		return err
	}
	saved, err := store.Save(snap)
	if err != nil {
		return err
	}
	fmt.Fprintf(m.Stdout, "%s: step %d of %d, model SHA-256 %x\n", saved.Path, snap.Step, s.Progress.Steps, saved.ModelDigest)
	return nil
}

func (m *Main) newCheckpointTarCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "tar [CHECKPOINT]",
		Short: "Write a checkpoint to standard output as a tar archive",
		Long: "Verify a checkpoint and write it to standard output as a tar archive. Use it to copy a model out of a\n" +
			"container that has no other tools:\n\n" +
			"  kubectl exec dlnode-0 -- /dlnode checkpoint tar /data/run | tar x\n\n" +
			checkpointHelp + "\n\nWithout it, the newest checkpoint in the directory " + runsDir + " is used.",
		Args: cobra.MaximumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error { return m.writeTar(strings.Join(args, "")) },
	}
}

func (m *Main) writeTar(path string) error {
	if isTerminal(m.Stdout) {
		return usage("checkpoint tar: standard output is a terminal: redirect it to a file (> model.tar) or extract it (| tar x)")
	}
	if path == "" {
		var err error
		if path, err = newestRun(runsDir); err != nil {
			return err
		}
	}
	snap, _, err := m.loadCheckpoint(path)
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(m.Stdout, 1<<20)
	if err := checkpoint.WriteTar(w, snap, time.Now()); err != nil {
		return fmt.Errorf("standard output: %w", err)
	}
	return w.Flush()
}

// newestRun returns the run directory below dir in which a checkpoint was written last: that of a launch, or that of a node.
func newestRun(dir string) (newest string, err error) {
	var at time.Time
	for _, pattern := range []string{"*/checkpoints/*", "*/*/checkpoints/*"} { // of one run, changed when a checkpoint comes
		found, err := filepath.Glob(filepath.Join(dir, pattern))
		if err != nil {
			return "", err
		}
		for _, path := range found {
			if info, err := os.Stat(path); err == nil && info.ModTime().After(at) {
				newest, at = path, info.ModTime()
			}
		}
	}
	if newest == "" {
		return "", exit(codeData, fmt.Errorf("no checkpoints under the directory %s: specify a run directory", dir))
	}
	return newest, nil
}
