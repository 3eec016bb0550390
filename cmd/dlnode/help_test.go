package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/internal/sys/shell"
)

// withListed returns a command and all that the help lists below it, in the order of the help.
func withListed(c *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{c}
	for _, section := range commandSections(c) {
		for _, sub := range section.commands {
			all = append(all, withListed(sub)...)
		}
	}
	return all
}

func TestEveryHelpBeginsWithExamplesThatParse(t *testing.T) {
	t.Parallel()
	for _, c := range withListed(newRootCommand(quietMain())) {
		if _, rest, _ := strings.Cut(helpText(c, 80), "\n\n"); !strings.HasPrefix(rest, "Examples:\n  dlnode ") {
			t.Errorf("%s needs an entry in exampleArguments", c.CommandPath())
		}
		for _, example := range examplesOf(c) {
			command, _, _ := strings.Cut(example, " > ")
			called, args, err := newRootCommand(quietMain()).Find(shell.Split(command)[1:])
			check(t, err)
			if err = called.ParseFlags(args); err == nil {
				err = called.ValidateArgs(called.Flags().Args())
			}
			if err != nil {
				t.Errorf("%s: %v", example, err)
			}
		}
	}
}

func TestFlagsAreInShortGroups(t *testing.T) {
	t.Parallel()
	const longest = 10
	for _, c := range withListed(newRootCommand(quietMain())) {
		for _, section := range flagSections(c) {
			if section.title == ungroupedTitle {
				t.Errorf("%s: add --%s to flagGroups or usualFlags", c.CommandPath(), section.flags[0].Name)
			}
			if n := len(section.flags); n > longest {
				t.Errorf("%s has %d flags under %q: see usualFlags", c.CommandPath(), n, section.title)
			}
		}
	}
}

// Scripts look for a flag in the help to learn whether a release has it.
func TestTheHelpNamesEveryReleasedFlag(t *testing.T) {
	t.Parallel()
	released := readCheckout(t, "cmd/dlnode/testdata/released/flags.list")
	for _, c := range withListed(newRootCommand(quietMain())) {
		_, help, _ := strings.Cut(helpText(c, maxHelpWidth), "\nFlags:")
		for line := range strings.Lines(released) {
			rest, ok := strings.CutPrefix(line, c.CommandPath()+" --")
			name, _, _ := strings.Cut(rest, " ")
			// Only dlnode itself passes these.
			if !ok || name == "inputs" || name == "search-origin" || name == "device-share" {
				continue
			}
			if !regexp.MustCompile(`\n +(-\w, )?--` + name + ` `).MatchString(help) {
				t.Errorf("the help of %s lacks --%s", c.CommandPath(), name)
			}
		}
	}
}

func TestTheTablesNameOnlyWhatExists(t *testing.T) {
	t.Parallel()
	exists := map[string]bool{}
	for _, c := range withListed(newRootCommand(quietMain())) {
		exists[pathOf(c)] = true
		for _, name := range visibleFlags(c) {
			exists["--"+name], exists[pathOf(c)+" --"+name] = true, true
		}
	}
	want := func(prefix string, names ...string) {
		for _, name := range names {
			if !exists[prefix+name] {
				t.Errorf("%s%s does not exist", prefix, name)
			}
		}
	}
	for command := range exampleArguments {
		want("", command)
	}
	for command, flags := range usualFlags {
		want(command+" --", strings.Fields(flags)...)
	}
	for _, g := range flagGroups {
		want("--", strings.Fields(g.flags)...)
	}
	for key := range flagValues() {
		want("", key)
	}
	want("--", runFlags...)
}

// releasedOddities are the released flags that take another kind of value than their namesakes. Do not add to them.
var releasedOddities = []string{
	"bench allreduce --json", "bench link --json", "bench step --json", // a file
	"bench allreduce --nodes", "bench step --nodes", "bench allreduce --all-reduce", // several, to compare them
	"bench allreduce --workers", "bench link --workers", // addresses
	"runs list --kubernetes", "runs adopt --kubernetes", "runs remove --kubernetes", // no number of pods
	"status --events", "demo --keep", "checkpoint tar --run",
}

// flagMeanings has, for some flags, a pattern of the descriptions that only they may have.
var flagMeanings = map[string]*regexp.Regexp{
	"json":    regexp.MustCompile("^print (a|one) JSON|as JSON$|^output `format`"),
	"csv":     regexp.MustCompile("^print comma-separated"),
	"threads": regexp.MustCompile("^`number` of (compute )?threads"),
	"output":  regexp.MustCompile("`file` to write(,| for|$)"),
	"addr":    regexp.MustCompile("^`host:port` of a node's gRPC"),
}

func TestOneThingHasOneNameInAllCommands(t *testing.T) {
	t.Parallel()
	forms, names := map[string]string{}, map[string]string{} // by name, and by description
	for _, c := range withListed(newRootCommand(quietMain())) {
		for _, name := range visibleFlags(c) {
			f, place := c.Flags().Lookup(name), pathOf(c)+" --"+name
			for want, meaning := range flagMeanings {
				if name != want && meaning.MatchString(f.Usage) {
					t.Errorf("%s should be named --%s", place, want)
				}
			}
			if other, ok := names[f.Usage]; ok && other != name {
				t.Errorf("%s is named --%s elsewhere", place, other)
			}
			names[f.Usage] = name
			if slices.Contains(releasedOddities, place) {
				continue
			}
			form := f.Value.Type() + " -" + f.Shorthand
			if other, ok := forms[name]; ok && other != form {
				t.Errorf("%s has the type and short name %q, but elsewhere %q", place, form, other)
			}
			forms[name] = form
		}
		if c.GroupID == "Evaluate and run inference" && c.Flags().Lookup("threads") == nil {
			t.Errorf("%s lacks --threads", c.CommandPath())
		}
	}
}

func TestCompletedValuesAreThoseOfTheHelp(t *testing.T) {
	t.Parallel()
	values := flagValues()
	for _, c := range withListed(newRootCommand(quietMain())) {
		for _, name := range visibleFlags(c) {
			f := c.Flags().Lookup(name)
			offered, _ := flagCompletion(c, f, values)(c, nil, "no run")
			for _, value := range offered {
				if err := f.Value.Set(value); err != nil || !strings.Contains(c.Long+f.Usage, value) {
					t.Errorf("%s --%s %s is not described, or is rejected (%v)", c.CommandPath(), name, value, err)
				}
			}
		}
	}
}
