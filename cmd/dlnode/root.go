package main

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dlnode/dlnode/internal/launch/ui"
)

// newRootCommand returns the tree of commands. Each command has a file of its own, cmd_NAME.go.
func (m *Main) newRootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "dlnode",
		Short: "Fault-tolerant, data-parallel, reproducible deep learning on CPUs",
		Long: "dlnode: fault-tolerant, data-parallel, reproducible deep learning on CPUs.\n\n" +
			"It trains a neural network on one machine or many. Nodes may fail, join and leave at any time;\n" +
			"the final model is bit-identical to the one that a single node trains.\n\n" +
			"Environment:\n" +
			"  DLNODE_DATA    cache directory for downloaded datasets\n" +
			"  DLNODE_SECRET  cluster secret, unless --secret-file is given\n" +
			"  DLNODE_CPU     kernels: avx512, avx2, neon or generic (default the fastest; all are bit-identical)\n" +
			"  NO_COLOR       disables color on terminals\n\n" +
			"Exit codes:\n" +
			"  0  success, or the node stopped on request\n" +
			"  1  transient failure (try again), or a check found a difference\n" +
			"  2  invalid flag, argument or job file\n" +
			"  3  the data or a checkpoint is missing or corrupt\n" +
			"  4  the job, data or secret does not match that of the cluster or directory\n" +
			"  5  the run failed on all nodes\n" +
			"  6  the other nodes found that this machine computes incorrect results\n\n" +
			"A crash or a failed allocation ends the process by SIGABRT (134 in a shell).",
		SilenceErrors: true, // Run prints them
		SilenceUsage:  true,
	}
	root.SetIn(m.Stdin)
	root.SetOut(m.Stdout)
	root.SetErr(m.Stderr)
	m.wrapHelp(root)
	root.CompletionOptions.HiddenDefaultCmd = true
	section := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, c := range commands {
			c.GroupID = title
			root.AddCommand(c)
		}
	}
	section("Get started", m.newDemoCommand(), m.newInitCommand(), m.newImportCommand())
	section("Prepare data and jobs", m.newDataCommand(), m.newJobCommand(), m.newTokenizerCommand(), m.newWeightsCommand())
	section("Train", m.newLaunchCommand(), m.newRunCommand(), m.newJoinCommand(), m.newTuneCommand())
	section("Monitor runs", m.newStatusCommand(), m.newViewCommand(), m.newPlotCommand(), m.newHistoryCommand(), m.newExplainCommand())
	section("Evaluate and run inference",
		m.newEvalCommand(), m.newPredictCommand(), m.newGenerateCommand(), m.newEmbedCommand(), m.newExportCommand())
	section("Verify runs", m.newCheckpointCommand(), m.newReplayCommand(), m.newAuditCommand())
	section("Operate a cluster", m.newSecretCommand(), m.newServiceCommand(), m.newBenchCommand())
	root.AddCommand(m.newVersionCommand(), m.newManualCommand())
	return root
}

// softBreak matches a line break within a paragraph of a help text.
var softBreak = regexp.MustCompile(`(\S)\n(\S)`)

// wrapHelp fits the help of all commands to the width of the terminal, up to 110 columns.
func (m *Main) wrapHelp(root *cobra.Command) {
	width, help := min(cmp.Or(m.style(m.Stdout).Width, 110), 110), root.HelpFunc()
	root.SetUsageTemplate(strings.ReplaceAll(root.UsageTemplate(), "Flags.FlagUsages ", fmt.Sprintf("Flags.FlagUsagesWrapped %d ", width)))
	root.SetHelpFunc(func(c *cobra.Command, args []string) {
		c.Long = ui.Style{Width: width}.Format(softBreak.ReplaceAllString(c.Long, "$1 $2"))
		help(c, args)
	})
}

// alias keeps old working as another name of a flag, and mentions it in the flag's help.
func alias(fl *pflag.FlagSet, name, old string) {
	fl.Lookup(name).Usage += "\n--" + old + " is an alias"
	next := fl.GetNormalizeFunc()
	fl.SetNormalizeFunc(func(fl *pflag.FlagSet, given string) pflag.NormalizedName {
		if given == old {
			given = name
		}
		return next(fl, given)
	})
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
		return usage("%s: missing command (want %s)", pathOf(c), allowed)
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
