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
)

const (
	referencePage = "docs/reference/commands.md"
	referenceMark = "<!-- The rest is generated: go test ./cmd/dlnode -run CommandReference -update -->\n"
)

func TestTheCommandReferenceIsCurrent(t *testing.T) {
	page := readCheckout(t, referencePage) // not in parallel, since other tests read what -update writes
	introduction, _, _ := strings.Cut(page, referenceMark)
	want := introduction + referenceMark + joinFunc(withListed(newRootCommand(quietMain())), "", referenceEntry)
	if *update {
		check(t, os.WriteFile(filepath.Join(checkout, referencePage), []byte(want), 0o644))
	} else if page != want {
		t.Errorf("%s differs from the commands: run this test with -update", referencePage)
	}
}

// referenceEntry returns the help of a command in Markdown.
func referenceEntry(c *cobra.Command) string {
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
		for _, f := range section.flags {
			value, text := describeFlag(f)
			name := strings.TrimSpace("--" + f.Name + " " + strings.ToUpper(value))
			if f.Shorthand != "" {
				name = "-" + f.Shorthand + ", " + name
			}
			line("| `%s` | %s |", name, strings.ReplaceAll(markCode(text), "|", `\|`))
		}
	}
	b.WriteString(markdownText(c.Annotations[footerKey]))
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
