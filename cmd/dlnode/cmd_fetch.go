package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/launch/dispatch"
	"github.com/dlnode/dlnode/internal/rundir"
)

func newFetchCommand(m *Main) *cobra.Command {
	return &cobra.Command{
		Use:   "fetch RUN",
		Short: "Copy the newest checkpoint of a run on hosts or pods",
		Long: "Copy the newest checkpoint and the journals of a run with --hosts or --kubernetes into its directory RUN,\n" +
			"for commands such as eval, generate and history. The run continues.",
		RunE: untilCtrlC(func(ctx context.Context, args []string) error {
			fetched, err := dispatch.Fetch(ctx, rundir.Dir(args[0]), dispatch.Options{Release: release()}, m.quietReporter())
			if err == nil {
				m.stdout.printf("%s has %s; the run stays on its machines\n", args[0], fetched.Text)
			}
			return err
		}),
	}
}
