package cluster

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"

	"github.com/hashicorp/memberlist"

	"github.com/dlnode/dlnode/internal/net/view"
)

// callerMsg is the first byte of a message of Send; the caller's bytes follow.
const callerMsg = 2

// Send sends a message to the given nodes, or to all live nodes if none are given, and waits until their hosts have received
// it. They receive it through Config.Receive. It is encrypted like all gossip. The error lists the nodes that could not be
// reached within StreamTimeout, except those that have failed in the meantime.
func (g *Gossip) Send(msg []byte, to ...view.Node) error {
	g.exit.Lock()
	list := g.list.Load()
	if g.closed || list == nil { // without memberlist, no other node is known either
		g.exit.Unlock()
		return nil
	}
	g.tasks.Add(1)
	g.exit.Unlock()
	defer g.tasks.Done()

	live := g.peers.all()
	if len(to) > 0 {
		maps.DeleteFunc(live, func(n view.Node, _ netip.AddrPort) bool { return !slices.Contains(to, n) })
	}
	return sendAll(list, append([]byte{callerMsg}, msg...), live)
}

// sendAll sends a message to some nodes at the same time, and waits until each has received it or failed.
func sendAll(list *memberlist.Memberlist, msg []byte, to map[view.Node]netip.AddrPort) error {
	errs := make([]error, len(to))
	var sending sync.WaitGroup
	for i, n := range slices.Collect(maps.Keys(to)) {
		sending.Go(func() {
			err := list.SendReliable(&memberlist.Node{Name: n.String(), Addr: to[n].Addr().AsSlice(), Port: to[n].Port()}, msg)
			if err != nil {
				errs[i] = fmt.Errorf("cluster: message to %v: %w", n, err)
			}
		})
	}
	sending.Wait()
	return errors.Join(errs...)
}
