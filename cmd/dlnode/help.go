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

// maxHelpWidth is the width of the help on a wide terminal, and in a pipe.
const maxHelpWidth = 110

// footerKey is the annotation of a command with the text that follows its flags.
const footerKey = "footer"

// softBreak matches a line break within a paragraph of a help text.
var softBreak = regexp.MustCompile(`(\S)\n(\S)`)

// helpText returns the help of a command, fitted to a width. It uses none of cobra's templates: package text/template
// calls methods by name, which makes the linker keep all exported methods of the program.
func helpText(c *cobra.Command, width int) string {
	parts := []string{fill(c.CommandPath()+": "+lowerFirst(c.Short), width)}
	add := func(title, body string) {
		if body = strings.TrimRight(body, "\n"); body != "" {
			parts = append(parts, title+body)
		}
	}
	add("Examples:\n", c.Example)
	add("Usage:\n", indented(usageLines(c)))
	add("", fill(c.Long, width))
	for _, section := range commandSections(c) {
		var lines []string
		for _, sub := range section.commands {
			lines = append(lines, fmt.Sprintf("%-*s %s", sub.NamePadding(), sub.Name(), sub.Short))
		}
		add(section.title+":\n", fill(indented(lines), width))
	}
	for _, section := range flagSections(c) {
		add(section.title+":\n", flagTable(section.flags, width))
	}
	add("", fill(c.Annotations[footerKey], width))
	return strings.Join(parts, "\n\n") + "\n"
}

// fill breaks the paragraphs of a help text at a width.
func fill(text string, width int) string {
	return ui.Style{Width: width}.Format(softBreak.ReplaceAllString(text, "$1 $2"))
}

// indented returns lines as the body of a section of the help.
func indented(lines []string) string {
	return joinFunc(lines, "\n", func(line string) string { return "  " + line })
}

// usageLines returns the ways to call a command.
func usageLines(c *cobra.Command) (lines []string) {
	if onlyGroups := c.HasSubCommands() && c.Use == c.Name(); !onlyGroups {
		lines = append(lines, c.UseLine())
	}
	for _, name := range c.Aliases {
		lines = append(lines, strings.Replace(c.UseLine(), c.CommandPath(), c.Parent().CommandPath()+" "+name, 1))
	}
	if c.HasSubCommands() {
		lines = append(lines, c.CommandPath()+" COMMAND")
	}
	return lines
}

// listed returns the subcommands that --help lists.
func listed(c *cobra.Command) []*cobra.Command {
	isHidden := func(sub *cobra.Command) bool { return !sub.IsAvailableCommand() }
	return slices.DeleteFunc(slices.Clone(c.Commands()), isHidden)
}

// A commandSection is a heading of the help with its subcommands.
type commandSection struct {
	title    string
	commands []*cobra.Command
}

// commandSections returns the listed subcommands, by their groups.
func commandSections(c *cobra.Command) (sections []commandSection) {
	for _, g := range slices.Concat(c.Groups(), []*cobra.Group{{}}) {
		members := slices.DeleteFunc(listed(c), func(sub *cobra.Command) bool { return sub.GroupID != g.ID })
		if len(members) > 0 {
			sections = append(sections, commandSection{cmp.Or(g.Title, "Commands"), members})
		}
	}
	return sections
}

// flagTable returns the names and descriptions of flags in two columns.
func flagTable(flags []*pflag.Flag, width int) string {
	set := pflag.NewFlagSet("", pflag.ContinueOnError)
	set.SortFlags = false
	for _, f := range flags {
		shown := *f
		if f.Value.Type() == "bool" {
			shown.Value = struct{ pflag.Value }{f.Value} // or the library would add [=true|false] to its name
		}
		set.AddFlag(&shown)
	}
	return set.FlagUsagesWrapped(width)
}
