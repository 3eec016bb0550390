package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/cmd/dlnode/internal/frames"
)

// newFramesCommand returns the command that the Python package dlnode.sklearn keeps running.
func newFramesCommand(m *Main) *cobra.Command {
	return withThreads(&cobra.Command{
		Use:    "frames",
		Short:  "Answer the requests of dlnode.sklearn on standard input and output",
		Hidden: true,
		RunE: does(func(ctx context.Context, _ []string) error {
			return frames.Answer(ctx, m.loader(), m.stdin, m.stdout)
		}),
	})
}
