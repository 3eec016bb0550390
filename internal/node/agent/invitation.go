package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/node/swarm"
)

// Invitation is what a node tells a machine that wants to join its run and has nothing but the secret. It names no file, URL or
// bucket: see startup.JoinedJob.
type Invitation struct {
	Run      [32]byte `json:"Run"`      // run fingerprint
	Job      string   `json:"Job"`      // canonical form
	Forked   bool     `json:"Forked"`   // the initial state is not random, and has to be copied
	Finished bool     `json:"Finished"` // the node has the final state

	Gossip string `json:"Gossip"` // gossip address of the node
	Label  string `json:"Label"`  // of the cluster
	Nodes  int    `json:"Nodes"`  // the expected number of nodes; 0 if unknown

	// Any node may coordinate the first view, so all must know for how many nodes that waits, and for how much longer.
	Expect    int           `json:"Expect"`
	ExpectFor time.Duration `json:"ExpectFor"`

	// As in job.Running.
	EverySteps   int  `json:"EverySteps"`
	EveryMinutes int  `json:"EveryMinutes"`
	Keep         int  `json:"Keep"`
	Replicas     int  `json:"Replicas"`
	MinNodes     int  `json:"MinNodes"`
	SharedBase   bool `json:"SharedBase"`
}

// AskToJoin requests the Invitation of the node whose gRPC server is at addr.
func AskToJoin(ctx context.Context, client *rpc.Client, addr string) (*Invitation, error) {
	text, err := pull.Invitation.Get(ctx, client, addr, 0, 0)
	if err != nil {
		return nil, err
	}
	inv := &Invitation{}
	if err := json.Unmarshal(text, inv); err != nil {
		return nil, fmt.Errorf("the node at %s sent an invalid description of its run: %w", addr, err)
	}
	return inv, nil
}

// encodedInvitation answers AskToJoin.
func (s *server) encodedInvitation() ([]byte, error) {
	status := s.status.Load()
	if status == nil {
		return nil, errStarting
	}
	if status.State == "stopping" {
		return nil, errRunStopped
	}
	inv := s.invitation()
	inv.Finished, inv.Gossip = status.State == "finished", status.Gossip
	nodes, limit := s.agent.expectation()
	if left := limit - time.Since(s.agent.started); left > 0 {
		inv.Expect, inv.ExpectFor = nodes, left
	}
	return json.Marshal(inv)
}

// firstInvitation returns the part of the Invitation that never changes. It is called once.
func (s *server) firstInvitation() Invitation {
	close(s.invited)
	a := s.agent
	inv := Invite(a.task)
	inv.Label, inv.Nodes, inv.MinNodes = a.cfg.Gossip.Label, a.expectedNodes(), cmp.Or(a.cfg.MinNodes, inv.MinNodes)
	return inv
}

// Invite returns the part of an Invitation that follows from the task.
func Invite(t *step.Task) Invitation {
	c := t.Job.Checkpoint
	return Invitation{
		Run: t.Trajectory, Job: string(t.Job.Canonical()), Forked: t.ForkStart() != nil, MinNodes: t.Job.MinNodes,
		EverySteps: c.EverySteps, EveryMinutes: c.EveryMinutes, SharedBase: c.SharedBase, Keep: c.Keep, Replicas: c.Replicas,
	}
}

// Joined describes a node that was started from an Invitation.
type Joined struct {
	Invitation
	// Cache keeps the pretrained weights for later runs. It is optional.
	Cache swarm.Cache
}

// expectation returns Expect and ExpectFor, which a joined node takes from its invitation unless it has its own limit, as after a restart.
func (a *agent) expectation() (nodes int, limit time.Duration) {
	local := 0
	if a.localNodes > 1 {
		local = a.localNodes
	}
	if j := a.cfg.Joined; j != nil && a.cfg.ExpectFor == 0 {
		return max(j.Expect, local), j.ExpectFor
	}
	return max(a.cfg.Expect, local), a.cfg.ExpectFor
}

// expectedNodes returns cluster.Config.Nodes. A joined node has no --expect, and takes the number from its invitation.
func (a *agent) expectedNodes() int {
	nodes := max(a.cfg.Expect, a.cfg.MinNodes, a.localNodes)
	if j := a.cfg.Joined; j != nil {
		nodes = max(nodes, j.Nodes)
	}
	return nodes
}
