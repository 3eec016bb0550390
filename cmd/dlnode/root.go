package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/launch/ui"
)

// newRootCommand returns the tree of commands. Each command has a file of its own, cmd_NAME.go.
func (m *Main) newRootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "dlnode",
		Short: "Train neural networks on machines that may fail",
		Long: "dlnode trains a neural network on several machines. Machines may fail, join and leave\n" +
			"at any time; the final model is byte for byte the one that a single machine makes.\n\n" +
			"Environment:\n" +
			"  DLNODE_DATA    directory of fetched data sets\n" +
			"  DLNODE_SECRET  secret of the cluster, unless --secret-file names a file\n" +
			"  DLNODE_CPU     kernels: avx512, avx2 or generic (default the fastest; all give the same bits)\n\n" +
			"Exit codes:\n" +
			"  0  done, or the node left when it was asked to\n" +
			"  1  a failure that may pass: try again; or a check has found a difference\n" +
			"  2  a wrong flag, argument or job file\n" +
			"  3  data or a checkpoint are missing or damaged\n" +
			"  4  another job, other data or another secret than the cluster or directory has\n" +
			"  5  the run failed on all nodes\n" +
			"  6  the other nodes have proved that this machine computes wrongly",
		SilenceErrors: true, // Run prints them
		SilenceUsage:  true,
	}
	root.SetIn(m.Stdin)
	root.SetOut(m.Stdout)
	root.SetErr(m.Stderr)
	root.SetUsageTemplate(strings.ReplaceAll(root.UsageTemplate(), "Flags.FlagUsages ", "Flags.FlagUsagesWrapped 110 "))
	root.CompletionOptions.HiddenDefaultCmd = true
	root.AddCommand(
		m.newInitCommand(),
		m.newJobCommand(),
		m.newDataCommand(),
		m.newCheckpointCommand(),
		m.newWeightsCommand(),
		m.newTokenizerCommand(),
		m.newEvalCommand(),
		m.newPredictCommand(),
		m.newEmbedCommand(),
		m.newGenerateCommand(),
		m.newExportCommand(),
		m.newImportCommand(),
		m.newRunCommand(),
		m.newDemoCommand(),
		m.newLaunchCommand(),
		m.newTuneCommand(),
		m.newStatusCommand(),
		m.newSecretCommand(),
		m.newVersionCommand(),
		m.newServiceCommand(),
		m.newManualCommand(),
		m.newPlotCommand(),
		m.newHistoryCommand(),
		m.newViewCommand(),
		m.newReplayCommand(),
		m.newAuditCommand(),
		m.newExplainCommand(),
		m.newBenchCommand(),
	)
	return root
}

// group returns a command that only has subcommands.
func group(use, short string, below ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, DisableFlagsInUseLine: true, RunE: func(c *cobra.Command, args []string) error {
		var names []string
		for _, sub := range c.Commands() {
			names = append(names, sub.Name())
		}
		slices.Sort(names)
		allowed := strings.Join(names, ", ")
		if len(args) > 0 {
			return usage("%s: unknown command %q (want %s)", pathOf(c), args[0], allowed)
		}
		return usage("%s: the command is missing (want %s)", pathOf(c), allowed)
	}}
	c.AddCommand(below...)
	return c
}

// takes checks the number of arguments. names are those of the usage line; the last one may be
// repeated if it ends in "...".
func takes(names ...string) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		wanted := strings.Join(names, " ")
		if len(args) == len(names) || len(args) > len(names) && strings.HasSuffix(wanted, "...") {
			return nil
		}
		if wanted == "" {
			wanted = "none"
		}
		return fmt.Errorf("%s: got %s (want %s)", pathOf(c), ui.Plural(len(args), "argument"), wanted)
	}
}

// pathOf returns the names of a command and of those above it, without the program's.
func pathOf(c *cobra.Command) string { return strings.TrimPrefix(c.CommandPath(), "dlnode ") }
