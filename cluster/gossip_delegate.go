package cluster

import (
	"bytes"
	"fmt"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/dlnode/dlnode/internal/net/view"
)

// exitMsg is the first byte of an exit message; the node's last fact follows.
const exitMsg = 1

// delegate has the callbacks of memberlist. They run under its lock or on its receiving goroutine, so they must not block.
type delegate struct{ g *Gossip }

var (
	_ memberlist.Delegate      = delegate{}
	_ memberlist.EventDelegate = delegate{}
)

// NodeMeta returns what to announce.
func (d delegate) NodeMeta(int) []byte { return d.g.newest() }

// NotifyJoin is called for a node that is new or back.
func (d delegate) NotifyJoin(n *memberlist.Node) { d.up(n) }

// NotifyUpdate is called for a node's new fact.
func (d delegate) NotifyUpdate(n *memberlist.Node) { d.up(n) }

func (d delegate) up(n *memberlist.Node) {
	fact, ok := d.parse(n)
	ip, valid := netip.AddrFromSlice(n.Addr)
	if ok && valid {
		d.g.net.gate.Member(ip.Unmap())
	}
	if ok && valid && d.g.mail.put(Up, fact) {
		d.g.peers.up(fact.Node(), netip.AddrPortFrom(ip.Unmap(), n.Port))
		d.g.search.foundBy()
	}
}

// NotifyLeave is called for a node that has failed or left; memberlist does not say which. It has left if it announced that:
// by an exit message, which NotifyMsg has seen, or in its last fact.
func (d delegate) NotifyLeave(n *memberlist.Node) {
	fact, ok := d.parse(n)
	switch {
	case !ok:
	case fact.Leaving:
		d.left(fact)
	case !d.g.mail.put(Failed, fact):
	case d.g.isForeign(fact): // its address is not tried again
		d.g.peers.left(fact.Node())
	default:
		d.g.peers.failed(time.Now(), fact.Node())
	}
}

// NotifyMsg is called for an exit message and for those of Send.
func (d delegate) NotifyMsg(msg []byte) {
	if len(msg) > 0 && msg[0] == callerMsg && d.g.cfg.Receive != nil {
		d.g.cfg.Receive(bytes.Clone(msg[1:]))
	}
	if len(msg) == 0 || msg[0] != exitMsg {
		return
	}
	fact, err := view.ParseFact(msg[1:])
	if err != nil {
		d.g.cfg.Log.Warn("malformed exit message in gossip", "err", err)
		return
	}
	if fact.Node() == d.g.self {
		return
	}
	d.left(fact)
	if d.g.cfg.Exited != nil {
		d.g.cfg.Exited(fact)
	}
}

func (d delegate) left(fact view.Fact) {
	d.g.mail.put(Left, fact)
	d.g.peers.left(fact.Node())
}

// parse returns the fact of another node. It returns false for this node, and for a fact that is malformed.
func (d delegate) parse(n *memberlist.Node) (view.Fact, bool) {
	if n.Name == d.g.self.String() {
		return view.Fact{}, false
	}
	fact, err := view.ParseFact(n.Meta)
	if err == nil && fact.Node().String() != n.Name {
		err = fmt.Errorf("the metadata belongs to a different node, %v", fact.Node())
	}
	if err != nil {
		d.g.cfg.Log.Warn("malformed node metadata in gossip", "node", n.Name, "err", err)
	}
	return fact, err == nil
}

// GetBroadcasts, LocalState and MergeRemoteState could carry more than facts; nothing uses them.
func (d delegate) GetBroadcasts(int, int) [][]byte { return nil }
func (d delegate) LocalState(bool) []byte          { return nil }
func (d delegate) MergeRemoteState([]byte, bool)   {}
