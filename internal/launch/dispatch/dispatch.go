// Package dispatch is the client of "dlnode train --hosts" and "--kubernetes". It trains a run on other machines, which
// it reaches only through the user's ssh or kubectl, and ends with the usual run directory on this machine.
//
//	site      logs in to each machine once, through ssh or kubectl, and starts package host there
//	watcher   keeps a connection to one machine, gives it its orders, and polls its reports
//	client    passes the reports to package steer, keeps the record, and performs the actions
//	source    what is sent, and
//	results   what is fetched; only these two depend on the kind of work
//
// The machines don't need the client once two of them hold the run, that is, its data and its state. A record in the
// run directory lets the next command find the machines.
package dispatch

import (
	"context"

	"github.com/dlnode/dlnode/internal/launch/builds"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// Options describe the machines of a run.
type Options struct {
	Release    string      // of this program
	Hosts      []string    // as ssh takes them
	Programs   []string    // builds of dlnode for hosts with another system or processor
	Kubernetes *Kubernetes // nil if there are Hosts

	Settings host.Settings // of the nodes that [Train] starts

	// Stop is closed to stop the whole run at a checkpoint. Canceling the context only detaches the client, and the run
	// continues.
	Stop <-chan struct{}

	// PrepareHosts sets these.
	finder *builds.Finder
	early  *earlyLogins
}

// DetachedError reports that the command has ended while its run continues on the machines.
type DetachedError struct{ Remains string }

func (e *DetachedError) Error() string { return e.Remains }

// IsDispatched reports whether a run directory has a run on other machines.
func IsDispatched(dir string) bool { return dir != "" && files.Exists(rundir.Dir(dir).Machines()) }

// untilClosed returns a context that also ends when a channel is closed.
func untilClosed(ctx context.Context, closed <-chan struct{}) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		notify.Wait(ctx, closed, 0)
		cancel()
	}()
	return ctx, cancel
}
