package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/draft"
)

// tuneInitFlags are the flags that tune shares with init.
var tuneInitFlags = slices.Concat(
	strings.Fields("from task target ids where periods prompt encoding date-order na-values optimizer output"),
	draft.SettingNames,
)

func (cmd *tuneCommand) addInitFlags(c *cobra.Command) {
	all := &cobra.Command{} // the flags that tune omits keep their defaults
	cmd.init.add(all)
	for _, name := range tuneInitFlags {
		c.Flags().AddFlag(all.Flags().Lookup(name))
	}
	output := c.Flags().Lookup("output")
	cmd.init.output, output.DefValue = "", ""
	output.Usage = "search `file` to write for DATA, which also names the search (default NAME-tune.yaml, after the data)"
}

// searchFile returns the search file for the command's argument. If the argument is data, it first writes that file if necessary.
func (cmd *tuneCommand) searchFile(c *cobra.Command, arg string) (string, error) {
	if arg == "" {
		return "", usage("tune: the argument is empty (want DATA or search.yaml)")
	}
	if draft.IsSearchFile(arg) {
		if i := slices.IndexFunc(tuneInitFlags, c.Flags().Changed); i >= 0 {
			return "", usage("--%s applies only to data, but %s is a search file (edit the file instead)", tuneInitFlags[i], arg)
		}
		return arg, nil
	}
	in := cmd.init
	command := draft.Command{
		Data: arg, JobFile: in.output, Prompt: in.prompt, Flags: in.flags(), Settings: in.settings, RunFlags: givenFlags(c, tuneInitFlags...),
		Say: func(text string) { cmd.stderr.messagef("%s\n", text) },
	}
	return command.SearchFile(func(name, file, override string) (string, error) {
		ctx, stop := interruptible(c.Context())
		defer stop()
		in.Main, in.name, in.output, in.override, in.tested = new(*cmd.Main), name, file, override, true
		in.stdout = cmd.stderr // the notes on the data are no results of the search
		in.notify = func(text string) { cmd.stderr.lines("note: " + text) }
		in.opened = func(dataset.Dataset) {} // the search says how it reads the data
		return in.job(ctx, arg)
	})
}
