// Package advice builds what messages tell the user to type: commands, flags to add to a command, and edits of a job.
//
// A suggestion is a value, and becomes text only when it is printed. It is then quoted for the user's shell or for
// YAML, so it can be pasted whatever names it contains:
//
//	advice.Dlnode("stop", dir)                       dlnode stop 'runs/first try'
//	advice.Dlnode("run").Flag("dir", dir).Arg(file)  dlnode run --dir 'runs/first try' job.yaml
//	advice.Flag("fork", dir)                         --fork 'runs/first try'
//	advice.Set("ignore", columns)                    ignore: [id, "Price [EUR]"]
//
// Give the names of commands, flags and fields as string literals. Tests find them in the source, and check them
// against the real commands and the schema of a job.
//
// A caller of the Python package has no command line and no job. [Python] rewords whole messages for that reader.
package advice

import (
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/sys/shell"
)

// A Command is a command line, or some flags to add to one. Its methods return a copy. The zero value has no words.
type Command struct {
	words  []string
	output string   // the file that receives the standard output; may be empty
	reader *Command // the command that reads the standard output; may be nil
}

// Dlnode returns a command of this program, such as "eval" or "runs remove", with its first arguments.
func Dlnode(name string, args ...string) Command {
	return Program("dlnode").With(strings.Fields(name)...).Arg(args...)
}

// Program returns a command of any program, whose words are taken as they are.
func Program(name string, words ...string) Command { return Command{}.With(name).With(words...) }

// Flag returns a flag with its value, for the user to add to a command. The name has no dashes.
func Flag(name, value string) Command { return Command{}.Flag(name, value) }

// Arg appends positional arguments. A path that starts with a dash gets the prefix ./, so that it is not read as a
// flag.
func (c Command) Arg(args ...string) Command {
	for _, arg := range args {
		if strings.HasPrefix(arg, "-") && arg != "-" {
			arg = "./" + arg
		}
		c = c.With(arg)
	}
	return c
}

// Flag appends a flag with its value. The name has no dashes.
func (c Command) Flag(name, value string) Command { return c.With("--"+name, value) }

// Switch appends a flag that takes no value. The name has no dashes.
func (c Command) Switch(name string) Command { return c.With("--" + name) }

// With appends words as they are. It is meant for words that the user has given, such as the flags of this process.
func (c Command) With(words ...string) Command {
	c.words = slices.Concat(c.words, words)
	return c
}

// Into redirects the standard output to a file.
func (c Command) Into(file string) Command {
	c.output = file
	return c
}

// PipedTo sends the standard output to another command.
func (c Command) PipedTo(reader Command) Command {
	c.reader = &reader
	return c
}

// IsZero reports whether c has no words, which stands for "no advice".
func (c Command) IsZero() bool { return len(c.words) == 0 }

// Words returns the unquoted words, beginning with the program's name, and without a redirection or a pipe.
func (c Command) Words() []string { return slices.Clone(c.words) }

// String returns the command for the user's shell.
func (c Command) String() string { return c.For(shell.Local()) }

// For returns the command for a certain shell. Files store commands for [shell.POSIX] on every system.
func (c Command) For(s shell.Shell) string {
	text := s.Join(c.words)
	if c.output != "" {
		text += " > " + s.Join([]string{c.output})
	}
	if c.reader != nil {
		text += " | " + c.reader.For(s)
	}
	return text
}

// To returns a purpose, such as "To resume", followed by commands on lines of their own, where they are easy to copy.
func To(purpose string, commands ...Command) string {
	text := purpose + ":"
	for _, c := range commands {
		text += "\n  " + c.String()
	}
	return text
}
