package main

import (
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/spf13/pflag"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/sys/interrupt"
	"github.com/dlnode/dlnode/job"
)

// A client is the Python package, which has started this command and set DLNODE_CLIENT. The command then words its
// messages for the caller of fit, leaves Ctrl-C to Python, and ends with its standard input. A nil client is a person
// or another program.
type client struct {
	flags       *pflag.FlagSet // of the command
	isEstimator atomic.Bool    // known once the job is read; only dlnode.keras asks queries
}

func (m *Main) hasClient() bool { return m.getenv("DLNODE_CLIENT") == "python" }

// serveClient sets m.client if the Python package runs this command: to train with --lifeline, or for a query with
// --json. The nodes that it starts inherit the variable, but have neither flag.
func (m *Main) serveClient(fl *pflag.FlagSet) {
	switch {
	case !m.hasClient():
	case fl.Changed("lifeline"):
		m.client = &client{flags: fl}
		interrupt.LeaveToParent()
	case fl.Changed("json"):
		m.client = &client{flags: fl}
		go func() { // a query has nothing to save, and not all of its work can be canceled
			_, _ = io.Copy(io.Discard, m.stdin) // an error also means that the pipe has ended
			os.Exit(codeFailed)
		}()
	}
}

// trains tells the client's kind by its job.
func (c *client) trains(j *job.Job) {
	if c != nil {
		c.isEstimator.Store(j.Definitions != job.KerasDefinitions)
	}
}

// reword returns a message for the client's user, or "" if that user has no use for it.
func (c *client) reword(text string) string {
	if c == nil {
		return text
	}
	return advice.Python{Keras: !c.isEstimator.Load(), TakesFlag: c.takesFlag}.Reword(text)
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
