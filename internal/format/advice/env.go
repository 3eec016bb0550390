package advice

import (
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/sys/shell"
)

// Env sets an environment variable for the command.
func (c Command) Env(name, value string) Command {
	c.env = append(slices.Clone(c.env), name+"="+value)
	return c
}

// Environment returns the variables that Env has set, as NAME=value.
func (c Command) Environment() []string { return slices.Clone(c.env) }

// assignments returns what precedes the command to set its variables. The shells of Windows have no common syntax for
// that, so the text is for PowerShell.
func (c Command) assignments(s shell.Shell) (text string) {
	for _, variable := range c.env {
		name, value, _ := strings.Cut(variable, "=")
		if s == shell.Windows {
			text += "$env:" + name + "='" + strings.ReplaceAll(value, "'", "''") + "'; "
		} else {
			text += name + "=" + s.Join([]string{value}) + " "
		}
	}
	return text
}
