package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/format/advice"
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
			if fetched.Vanished {
				return errors.New(vanishedText(args[0], fetched) + ". To use the directory again:\n  " + advice.Dlnode("stop", args[0]).String())
			}
			if err == nil {
				m.stdout.printf("%s has %s; the run stays on its machines\n", args[0], fetched.Text)
			}
			return err
		}),
	}
}

// vanishedText describes the directory of a run that its machines no longer have.
func vanishedText(dir string, f dispatch.Fetched) string {
	return "the run is no longer on its machines, so nothing was fetched; " + dir + " has " + f.Text
}
