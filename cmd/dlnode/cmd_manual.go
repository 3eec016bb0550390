package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// newManualCommand returns the command that makes the manual pages of packages. They say what --help says.
func newManualCommand(m *Main) *cobra.Command {
	return &cobra.Command{
		Use:    "manual DIR",
		Short:  "Write a manual page for each command",
		Long:   "Write a manual page for each command into a directory: dlnode.1, dlnode-run.1, and so on.",
		Hidden: true, // packages have the pages
		RunE: func(c *cobra.Command, args []string) error {
			if err := os.MkdirAll(args[0], 0o777); err != nil {
				return err
			}
			return writeManual(c.Root(), args[0])
		},
	}
}

// writeManual writes the pages of a command and of all below it.
func writeManual(c *cobra.Command, dir string) error {
	if err := os.WriteFile(filepath.Join(dir, pageName(c)+".1"), []byte(manualPage(c)), 0o666); err != nil {
		return err
	}
	for _, sub := range listed(c) {
		if err := writeManual(sub, dir); err != nil {
			return err
		}
	}
	return nil
}

func pageName(c *cobra.Command) string { return strings.ReplaceAll(c.CommandPath(), " ", "-") }

// manualPage returns the page of a command in the language of man(7).
func manualPage(c *cobra.Command) string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line(`.TH "%s" "1" "" "dlnode %s" "dlnode"`, roff(strings.ToUpper(pageName(c))), roff(release()))
	line(".SH NAME\n%s \\- %s", roff(pageName(c)), roff(lowerFirst(c.Short)))
	line(".SH SYNOPSIS\n.nf\n%s\n.fi", roff(strings.Join(usageLines(c), "\n")))
	line(".SH DESCRIPTION")
	b.WriteString(paragraphs(cmp.Or(c.Long, c.Short+".")))
	if subs := listed(c); len(subs) > 0 {
		line(".SH COMMANDS")
		for _, sub := range subs {
			line(".TP\n.BR %s (1)\n%s", roff(pageName(sub)), roff(sub.Short))
		}
	}
	for _, section := range flagSections(c) {
		if section.title == usualTitle {
			line(".SH OPTIONS")
		} else {
			line(".SS %s", roff(section.title))
		}
		for _, f := range section.flags {
			b.WriteString(option(f))
		}
	}
	if footer := c.Annotations[footerKey]; footer != "" {
		b.WriteString(".SH NOTES\n" + paragraphs(footer))
	}
	if c.Example != "" {
		line(".SH EXAMPLES\n.nf\n%s\n.fi", roff(c.Example))
	}
	if c.HasParent() {
		line(".SH SEE ALSO\n.BR %s (1)", roff(pageName(c.Parent())))
	}
	return b.String()
}

// option returns the entry of a flag.
func option(f *pflag.Flag) string {
	value, text := describeFlag(f)
	name := `\fB` + roff("--"+f.Name) + `\fR`
	if f.Shorthand != "" {
		name = `\fB` + roff("-"+f.Shorthand) + `\fR, ` + name
	}
	if value != "" {
		name += ` \fI` + roff(value) + `\fR`
	}
	return ".TP\n" + name + "\n" + roff(text) + "\n"
}

// describeFlag returns the name of a flag's value, and its description with its default. The default that is this
// machine's name must not get into a page for all machines.
func describeFlag(f *pflag.Flag) (value, text string) {
	value, text = pflag.UnquoteUsage(f)
	host, _ := os.Hostname()
	switch {
	case slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue):
	case f.DefValue == host && f.Name == "name":
		text += " (default the host name)"
	default:
		text += " (default " + strings.Trim(f.DefValue, "[]") + ")"
	}
	return value, text
}

// paragraphs returns a text of --help: lines that begin with a space are kept as they are, others fill the page's width.
func paragraphs(text string) string {
	var b strings.Builder
	kept, fresh := false, false // whether the line before was kept as it is; whether a paragraph begins
	for l := range strings.Lines(text + "\n") {
		l = strings.TrimRight(l, "\n")
		if l == "" {
			fresh = true
			continue
		}
		keep := strings.HasPrefix(l, " ")
		if kept && !keep {
			b.WriteString(".fi\n")
		}
		if fresh || kept && !keep {
			b.WriteString(".PP\n")
		}
		if keep && !kept {
			b.WriteString(".nf\n")
		}
		b.WriteString(roff(l) + "\n")
		kept, fresh = keep, false
	}
	if kept {
		b.WriteString(".fi\n")
	}
	return b.String()
}

// roff escapes what would be a command or another character in a manual page.
func roff(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "^", `\(ha`, "~", `\(ti`).Replace(text)
	return strings.ReplaceAll("\n"+text, "\n.", "\n\\&.")[1:] // a dot at the start of a line
}

func lowerFirst(s string) string {
	if s == "" {
		return s
	}
	return strings.ToLower(s[:1]) + s[1:]
}
