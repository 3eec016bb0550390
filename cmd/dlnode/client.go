package main

import (
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/sys/interrupt"
)

// A client is a front end in the Python package, which has started this command and set DLNODE_CLIENT to its name. The
// command then words its messages for the caller of fit, leaves Ctrl-C to Python, and ends with its standard input.
// A nil client is a person or another program.
type client struct {
	name  string         // "keras", or "python" for a front end that has no terms of its own
	flags *pflag.FlagSet // of the command
}

// newClient returns the client of a command, or nil.
func (m *Main) newClient(fl *pflag.FlagSet) *client {
	if name := m.getenv("DLNODE_CLIENT"); name != "" {
		return &client{name, fl}
	}
	return nil
}

// serveClient sets m.client if the Python package runs this command: to train with --lifeline, or for a query with
// --json. The nodes that it starts inherit the variable, but have neither flag.
func (m *Main) serveClient(fl *pflag.FlagSet) {
	switch c := m.newClient(fl); {
	case c == nil:
	case fl.Changed("lifeline"):
		m.client = c
		interrupt.LeaveToParent()
	case fl.Changed("json"):
		m.client = c
		go func() { // a query has nothing to save, and not all of its work can be canceled
			_, _ = io.Copy(io.Discard, m.stdin) // an error also means that the pipe has ended
			os.Exit(codeFailed)
		}()
	}
}

// reword returns a message for the client's user, or "" if that user has no use for it.
func (c *client) reword(text string) string {
	if c == nil {
		return text
	}
	return advice.Python{Keras: c.name == "keras", TakesFlag: c.takesFlag}.Reword(text)
}

// notForClients are the flags of train and launch that are of no use to fit, which trains one job in its own directory.
var notForClients = slices.Concat(
	trainInitFlags,
	strings.Fields("events lifeline fork listen shared expect expect-for"),
)

// takesFlag reports whether the client's user can add a flag to the command.
func (c *client) takesFlag(name string) bool {
	isRemote := c.flags.Changed("hosts") || c.flags.Changed("kubernetes")
	isRejected := slices.Contains(notForClients, name) || isRemote && slices.Contains(strings.Fields(localFlags), name)
	return c.flags.Lookup(name) != nil && !isRejected
}
