package rpc

import (
	"runtime"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/sys/samehost"
)

// across runs an op among nodes that may use unix sockets, and returns the networks of the links.
func across(t *testing.T, addr func(n *node) string) (networks []string) {
	nodes := []*node{newNode(t, 0), newNode(t, 1), newNode(t, 2)}
	for _, n := range nodes {
		l := listen(t)
		n.listener = l
		n.server.Close()
		n.server = Serve(ServerConfig{Listener: l, GroupWait: time.Second})
	}
	for rank, n := range nodes {
		n.start(rank, nodes, func(c *GroupConfig) {
			for i, o := range nodes {
				c.Addrs[i] = addr(o)
			}
		})
	}
	up(t, nodes)
	reduce(t, nodes, 1, 100_000)
	for _, l := range nodes[0].group.links {
		if l != nil && l.conn.Load() != nil {
			networks = append(networks, l.conn.Load().conn.RemoteAddr().Network())
		}
	}
	return networks
}

func anyone(samehost.Peer) bool { return true }

func TestNodesOfOneMachineUseUnixSockets(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("abstract sockets need Linux")
	}
	for _, n := range across(t, func(n *node) string { return n.listener.addr() }) {
		if n != "unix" {
			t.Errorf("a link goes over %s", n)
		}
	}
}

func TestANodeWithoutAUnixSocketIsReachedByTCP(t *testing.T) {
	l := listen(t)
	defer l.Close()
	if conn, err := samehost.Dial(t.Context(), l.addr(), anyone); err == nil {
		t.Fatalf("reached %s", conn.RemoteAddr())
	}
	link := &clientConn{connConfig: connConfig{timeout: time.Second}}
	conn, err := link.dial(t.Context(), l.addr())
	if err != nil || conn.RemoteAddr().Network() != "tcp" {
		t.Fatal(conn, err)
	}
	conn.Close()
}

func TestATakenSocketNameLeavesTCP(t *testing.T) {
	l := listen(t)
	first := samehost.Listen(l)
	if first == nil {
		t.Skip("no abstract sockets")
	}
	defer first.Close()
	s := Serve(ServerConfig{Listener: l})
	defer s.Close()
	c := NewClient(ClientConfig{})
	defer c.Close()
	if _, err := c.Ping(t.Context(), s.Addr(), 0); wire.KindOf(err) != wire.Rejected {
		t.Errorf("over TCP: %v", err)
	}
}
