package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const (
	referencePage = "docs/reference/commands.md"
	referenceMark = "<!-- The rest is generated: go test ./cmd/dlnode -run CommandReference -update -->\n"
)

func TestTheCommandReferenceIsCurrent(t *testing.T) {
	page := readCheckout(t, referencePage) // not in parallel, since other tests read what -update writes
	introduction, _, _ := strings.Cut(page, referenceMark)
	want := introduction + referenceMark + joinFunc(withListed(newRootCommand(quietMain())), "", reference{}.entry)
	if *update {
		check(t, os.WriteFile(filepath.Join(checkout, referencePage), []byte(want), 0o644))
	} else if page != want {
		t.Errorf("%s differs from the commands: run this test with -update", referencePage)
	}
}

// A reference describes each flag once. It maps the row of a flag to the first command that has it.
type reference map[string]*cobra.Command

// entry returns the help of a command in Markdown.
func (r reference) entry(c *cobra.Command) string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("\n%s %s", strings.Repeat("#", max(2, len(strings.Fields(c.CommandPath())))), c.CommandPath())
	line("\n```sh\n%s\n```", strings.Join(examplesOf(c), "\n"))
	line("\nUsage: `%s`", strings.Join(usageLines(c), "` or `"))
	b.WriteString(markdownText(cmp.Or(c.Long, c.Short+".")))
	for _, section := range commandSections(c) {
		line("\n| %s | |\n|---|---|", section.title)
		for _, sub := range section.commands {
			line("| [`%s`](#%s) | %s |", sub.Name(), pageName(sub), sub.Short)
		}
	}
	for _, section := range flagSections(c) {
		line("\n| %s | |\n|---|---|", section.title)
		b.WriteString(r.rows(c, section.flags))
	}
	b.WriteString(markdownText(c.Annotations[footerKey]))
	return b.String()
}

// rows describes the flags that are new, and then refers to earlier commands for the others.
func (r reference) rows(c *cobra.Command, flags []*pflag.Flag) string {
	var b strings.Builder
	var earlier []*cobra.Command
	shared := map[*cobra.Command][]string{}
	for _, f := range flags {
		value, text := describeFlag(f)
		name := "--" + f.Name
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		usage := strings.TrimSpace(name + " " + strings.ToUpper(value))
		row := fmt.Sprintf("| `%s` | %s |\n", usage, strings.ReplaceAll(markCode(text), "|", `\|`))
		first := r[row]
		if first == nil {
			r[row] = c
			b.WriteString(row)
			continue
		}
		if shared[first] == nil {
			earlier = append(earlier, first)
		}
		shared[first] = append(shared[first], "`"+name+"`")
	}
	for _, first := range earlier {
		name := strings.TrimPrefix(first.CommandPath(), "dlnode ")
		fmt.Fprintf(&b, "| %s | as for [`%s`](#%s) |\n", strings.Join(shared[first], ", "), name, pageName(first))
	}
	return b.String()
}

var (
	// textBlock matches consecutive indented lines, or the lines of a paragraph.
	textBlock = regexp.MustCompile(`(?m)(^ .*\n)+|(^\S.*\n)+`)
	// codeInText matches a quotation, a flag or a special token, and the character before it.
	codeInText = regexp.MustCompile(`(^|[\s(])(?:'([^']+)'|(--[a-z][a-z-]*|<\S+>))`)
)

// markdownText converts the description of a command. Indented lines keep their layout.
func markdownText(text string) string {
	return joinFunc(textBlock.FindAllString(text+"\n", -1), "", func(block string) string {
		if strings.HasPrefix(block, " ") {
			return "\n```text\n" + fill(block, maxHelpWidth) + "```\n"
		}
		return "\n" + fill(markCode(block), 120)
	})
}

func markCode(text string) string { return codeInText.ReplaceAllString(text, "$1`$2$3`") }
