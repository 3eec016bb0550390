package agent

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/dlnode/dlnode/cluster/view"
)

// NameTakenError ends a node whose name another one has that was first and answers.
type NameTakenError struct {
	Name string
	Addr string // of the other node's gRPC server
}

func (e *NameTakenError) Error() string {
	return fmt.Sprintf("the node at %s is called %s, too: give each node a --name of its own", e.Addr, e.Name)
}

// nameTimeout is how long a node with the same name may take to answer. One that doesn't is an earlier process of this node
// that died or hangs, and never keeps this one out.
const nameTimeout = 2 * time.Second

// checkName returns an error if the name of this node belongs to another one. From then on it belongs to this one. Of two nodes
// that check at the same time, that with the smaller incarnation gets the name.
func (a *agent) checkName() error {
	for _, other := range a.peers.training() {
		if other.ID != a.cfg.Gossip.Name {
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
