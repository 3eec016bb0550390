package agent

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/dlnode/dlnode/internal/net/view"
)

// NameTakenError reports that a live node already has this node's name.
type NameTakenError struct {
	Name string
	Addr string // of the other node's gRPC server
}

func (e *NameTakenError) Error() string {
	return fmt.Sprintf("the node at %s is also named %s: give each node a unique --name", e.Addr, e.Name)
}

// nameTimeout is how long a node with the same name may take to answer. One that doesn't answer is a dead or hung earlier process of this
// node, and never blocks this one.
const nameTimeout = 2 * time.Second

// checkName claims the name of this node, or returns an error if another node has it. If two nodes check at the same time, the one with the
// smaller incarnation wins. Nodes of other runs count only for a new node that was told to join others.
func (a *agent) checkName(isNew bool) error {
	joins := isNew && !a.isFounder()
	for _, other := range a.peers.training() {
		if other.ID != a.cfg.Gossip.Name || other.Trajectory != a.task.Trajectory && !joins {
			continue
		}
		ctx, cancel := context.WithTimeout(a.ctx, nameTimeout)
		answer, err := a.client.Ping(ctx, other.Addr, other.Incarnation)
		cancel()
		var p view.Pong
		if err != nil || json.Unmarshal(answer, &p) != nil || p.Fact.Leaving {
			continue
		}
		if p.Named || other.Incarnation < a.cfg.Gossip.Incarnation {
			return &NameTakenError{other.ID, other.Addr}
		}
	}
	a.named.Store(true)
	return nil
}
