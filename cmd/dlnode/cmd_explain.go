package main

import (
	"bufio"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/launch/runlog"
)

func (m *Main) newExplainCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "explain RUN",
		Short: "Summarize a run: events, failures and their cost",
		Long: "Summarize a run from the journals of all its nodes: when nodes started, were lost, left or joined;\n" +
			"by how much each failure delayed the run; what each node did. The run may still be in progress.\n\n" +
			runHelp,
		Args: takes("RUN"),
		RunE: func(_ *cobra.Command, args []string) error { return m.explain(args[0]) },
	}
}

func (m *Main) explain(dir string) error {
	l, err := m.openLog(dir, runlog.Outline)
	if err != nil {
		return err
	}
	summary, err := runlog.Explain(l)
	if err != nil {
		return exit(codeData, err)
	}
	w := bufio.NewWriter(m.Stdout)
	if err := summary.Write(w, filepath.Clean(dir)); err != nil {
		return err
	}
	return w.Flush()
}
