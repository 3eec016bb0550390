package main

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/samples"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
)

// flagValues returns the values of the flags that have only a few. A key is a flag of any command, or a command
// followed by its flag.
func flagValues() map[string][]string {
	return map[string][]string{
		"--after-end":  {afterExit, afterStay},
		"--all-reduce": {"auto", "ring", "direct", "exchange", "binomial", "two-level"},
		"--date-order": {"day", "month"},
		"--decimal":    {"auto", "point", "comma"},
		"--dtype":      {"auto", "float32", "bfloat16", "float16", "q8_0"},
		"--kinds":      {"train", "bare", "tcp", "unix"},
		"--link":       {"100Mbit", "1Gbit", "10Gbit"},
		"--log-format": {"text", "json"},
		"--log-level":  {"debug", "info", "warn", "error"},
		"--missing":    {"error", "median"},
		"--optimizer":  {recipe.AdamW, recipe.WhitenedMuon},
		"--split":      run.Splits,
		"--task":       recipe.Tasks(),
		"--transport":  {"memory", "unix", "tcp"},
		"--type":       {"bpe", "wordpiece"},

		"bench allreduce --all-reduce": {"auto", "ring", "direct", "exchange", "binomial"}, // it has no zones
		"embed --as":                   {"query", "document"},
		"predict --as":                 samples.Kinds,
	}
}

// runFlags are the flags whose value is usually an existing run.
var runFlags = []string{"against", "checkpoint", "fork", "run"}

// addCompletion tells cobra what a shell should offer for the arguments and flags of all commands.
func addCompletion(root *cobra.Command) (err error) {
	values := flagValues()
	eachCommand(root, func(c *cobra.Command) {
		c.ValidArgsFunction = completeArgument
		c.Flags().VisitAll(func(f *pflag.Flag) {
			err = errors.Join(err, c.RegisterFlagCompletionFunc(f.Name, flagCompletion(c, f, values)))
		})
	})
	return err
}

// flagCompletion returns the completion of a flag's value. For most flags, it follows from what the help calls that
// value.
func flagCompletion(c *cobra.Command, f *pflag.Flag, values map[string][]string) cobra.CompletionFunc {
	for _, key := range []string{pathOf(c) + " --" + f.Name, "--" + f.Name} {
		if choices, ok := values[key]; ok {
			return cobra.FixedCompletions(choices, cobra.ShellCompDirectiveNoFileComp)
		}
	}
	if slices.Contains(runFlags, f.Name) {
		return completeRun
	}
	switch placeholder, _ := pflag.UnquoteUsage(f); placeholder {
	case "directory":
		return cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs)
	case "file", "path", "model", "data", "source":
		return cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault)
	}
	return cobra.NoFileCompletions
}

// completeArgument completes the next argument of a command, by what its usage line calls that argument.
func completeArgument(c *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	name := argumentName(c, len(args))
	if path := pathOf(c); name == "DIR" && (path == "checkpoint ls" || path == "checkpoint verify") {
		name = "RUN"
	}
	switch name {
	case "RUN", "CHECKPOINT", "MODEL":
		return completeRun(c, args, typed)
	case "NAME":
		var names []string
		for _, e := range dataset.List() {
			names = append(names, e.Name)
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	case "", "ADDRESS", "ID", "TEXT":
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return nil, cobra.ShellCompDirectiveDefault
}

// argumentName returns what the usage line calls the argument with an index, or "" if the command takes fewer. Of
// alternatives such as RUN|ADDRESS, it returns the first.
func argumentName(c *cobra.Command, index int) string {
	words := strings.Fields(c.Use)[1:]
	for len(words) > 0 && strings.HasPrefix(words[0], "--") { // a required flag and its value
		words = words[2:]
	}
	if strings.HasSuffix(c.Use, "...") {
		index = min(index, len(words)-1)
	}
	if index >= len(words) {
		return ""
	}
	first, _, _ := strings.Cut(strings.Trim(words[index], "[]."), "|")
	return first
}

// completeRun offers the local runs that begin with what was typed. If there are none, the shell offers files.
func completeRun(_ *cobra.Command, _ []string, typed string) (offers []string, _ cobra.ShellCompDirective) {
	dirs, _ := locate.RunsIn(rundir.Parent) // a completion has no place for errors
	for _, dir := range dirs {
		if path := filepath.ToSlash(string(dir)); strings.HasPrefix(path, typed) {
			offers = append(offers, path)
		}
	}
	return offers, cobra.ShellCompDirectiveDefault
}
