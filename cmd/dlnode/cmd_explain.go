package main

import (
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/launch/runlog"
)

func newExplainCommand(m *Main) *cobra.Command {
	return &cobra.Command{
		Use:   "explain RUN",
		Short: "Summarize a run: events, failures and their cost",
		Long: "Summarize a run from the journals of all its nodes: when nodes started, were lost, left or joined;\n" +
			"by how much each failure delayed the run; what each node did. The run may still be in progress.\n\n" +
			runHelp,
		RunE: func(_ *cobra.Command, args []string) error {
			l, err := m.openLog(args[0], runlog.Outline)
			if err != nil {
				return err
			}
			summary, err := runlog.Explain(l)
			if err != nil {
				return exit(codeData, err)
			}
			return summary.Write(m.stdout, filepath.Clean(args[0]))
		},
	}
}
