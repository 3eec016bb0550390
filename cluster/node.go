package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// A Node takes part in gossip, and keeps the list of the live nodes. It is safe for concurrent use.
type Node struct {
	gossip *Gossip
	self   view.Fact

	mu      sync.Mutex
	others  []view.Fact // the live nodes, in the order in which they were found
	changed notify.Broadcast
}

// Join starts gossip, and begins to look for the seeds in cfg.Join. The other nodes learn this node's name, and
// serverAddr, which is usually the address of its gRPC server. Join chooses cfg.Incarnation if that is 0, and fails as
// [Start] does.
func Join(cfg Config, serverAddr string) (*Node, error) {
	const mostBytes = 255 // which leaves room for the other fields of a fact
	if size := len(cfg.Name) + len(serverAddr); size > mostBytes {
		const text = "cluster: the name and the server address are too long: %d bytes, of at most %d"
		return nil, fmt.Errorf(text, size, mostBytes)
	}
	cfg.Incarnation = cmp.Or(cfg.Incarnation, NewIncarnation())
	n := &Node{self: view.Fact{ID: cfg.Name, Incarnation: cfg.Incarnation, Addr: serverAddr}}
	var err error
	if n.gossip, err = Start(cfg, n.self, n.record); err != nil {
		return nil, err
	}
	return n, nil
}

// record applies an event to the list.
func (n *Node) record(e Event) {
	n.mu.Lock()
	defer n.mu.Unlock()
	at := slices.IndexFunc(n.others, func(f view.Fact) bool { return f.Node() == e.Fact.Node() })
	switch isLive := e.Kind == Up || e.Kind == Update; {
	case isLive && at < 0:
		n.others = append(n.others, e.Fact)
	case isLive:
		n.others[at] = e.Fact
	case at >= 0:
		n.others = slices.Delete(n.others, at, at+1)
	}
	n.changed.Send()
}

// Addr returns the gossip address of this node, which other nodes can use as a seed.
func (n *Node) Addr() string { return n.gossip.Addr() }

// Members returns the server address of each live node by its name, this node included. changed is closed when the
// result may be out of date.
//
// Nodes may disagree about the members for a moment. With the default intervals, a node that has crashed stays in the
// list for 3 to 5 s.
func (n *Node) Members() (members map[string]string, changed <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	members = map[string]string{}
	for _, f := range n.others { // a node that has restarted replaces its earlier process
		members[f.ID] = f.Addr
	}
	members[n.self.ID] = n.self.Addr
	return members, n.changed.Next()
}

// Await waits until there are at least so many members.
func (n *Node) Await(ctx context.Context, atLeast int) error {
	for {
		members, changed := n.Members()
		if len(members) >= atLeast {
			return nil
		}
		if !notify.Wait(ctx, changed, 0) {
			return fmt.Errorf("cluster: found %d of %d nodes: %w", len(members), atLeast, context.Cause(ctx))
		}
	}
}

// Leave tells the other nodes that this node exits, so that they remove it at once. Call Close afterwards.
// An error means only that no node has confirmed the exit, as when all nodes leave at the same time.
func (n *Node) Leave(ctx context.Context) error { return n.gossip.Leave(ctx) }

// Close ends gossip. Without an earlier Leave, the other nodes take that for a crash. Close is idempotent.
func (n *Node) Close() { n.gossip.Close() }
