package runner

import (
	"context"

	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/swarm"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/job"
)

// A Guest is a node that has only an invitation to its run. It gets the data and the weights from other nodes. The
// function fields are optional.
type Guest struct {
	agent.Invitation
	Parent rundir.Dir    // parent of its default run directory
	Bases  swarm.Cache   // caches pretrained weights for later runs; by default with the limit of the data cache
	Memory view.Memory   // from the node's previous process
	Probes *agent.Health // answers health checks between runs too; may be nil

	Examples bool // it records example predictions, for a live page on another machine

	Claimed  func(dir string)  // receives its run directory
	Met      func(agent.Peers) // as in agent.Hooks
	Discover func() []string   // returns more seed addresses for each attempt to join; may be nil

	// Unjournaled is as in agent.Hooks. A caller that sets it also keeps Result.Unsaved, so the node does not wait
	// for its disk.
	Unjournaled func(text []byte)
}

// RunGuest is like [Run]. j must be startup.JoinedJob of the invitation. The caller deletes the copy of the data once
// the run is finished.
func RunGuest(ctx context.Context, j *job.Job, o Options, g Guest, r Reporter) (Result, error) {
	o.Label, o.Data.From = g.Label, Peers
	n := newNode(Request{Options: o, Job: j}, r)
	n.guest = g
	n.cfg.Joined = &agent.Joined{Invitation: g.Invitation, Cache: g.Bases}
	n.cfg.Earlier.Memory, n.cfg.Met = g.Memory, g.Met
	n.cfg.Health = g.Probes
	n.cfg.Unjournaled = g.Unjournaled
	return n.run(ctx)
}
