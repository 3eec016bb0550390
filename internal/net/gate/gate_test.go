package gate

import (
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

// caller is a connection from a host.
type caller struct {
	net.Conn
	host   string
	closed bool
}

func (c *caller) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.host), Port: 1} }
func (c *caller) Close() error         { c.closed = true; return nil }

func enter(t *testing.T, g *Gate, host string) (*Conn, *caller) {
	t.Helper()
	raw := &caller{host: host}
	c, err := g.Enter(raw)
	if err != nil {
		t.Fatal(err)
	}
	return c, raw
}

func TestAHostWithManyConnectionsLosesItsOldest(t *testing.T) {
	g := NewGate()
	_, early := enter(t, g, "10.0.0.1")
	member, _ := enter(t, g, "10.0.0.3")
	member.Pass() // does not count any more
	var flood []*caller
	for range 10 * maxPending {
		_, c := enter(t, g, "10.0.0.2")
		flood = append(flood, c)
	}
	_, late := enter(t, g, "10.0.0.1")
	if early.closed || late.closed || member.Conn.(*caller).closed {
		t.Errorf("closed: the first connection of another host %v, a late one %v, one that has passed %v", early.closed, late.closed, member.Conn.(*caller).closed)
	}
	for i, c := range flood {
		if old := i < len(flood)-(maxPending-2); c.closed != old {
			t.Fatalf("connection %d of %d: closed %v", i, len(flood), c.closed)
		}
	}
	if g.pending.conns != maxPending {
		t.Errorf("%d connections are counted, want %d", g.pending.conns, maxPending)
	}
}

func TestAHostThatFailsOftenMustWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGate()
		for range maxFailures {
			c, raw := enter(t, g, "10.0.0.2")
			if c.Fail(); !raw.closed {
				t.Fatal("a connection that failed is open")
			}
		}
		raw := &caller{host: "10.0.0.2"}
		if _, err := g.Enter(raw); err == nil || !raw.closed {
			t.Errorf("after %d failures: %v, closed %v", maxFailures, err, raw.closed)
		}
		enter(t, g, "10.0.0.1")
		time.Sleep(failuresIn)
		enter(t, g, "10.0.0.2")
	})
}

func TestClosingTwiceCountsOnce(t *testing.T) {
	g := NewGate()
	enter(t, g, "fd00::1")
	c, _ := enter(t, g, "fd00::2")
	enter(t, g, "fd00::3")
	c.Close()
	c.Pass()
	c.Close()
	if len(g.networks) != 1 || len(g.hosts) != 2 || g.pending.conns != 2 {
		t.Errorf("%d pending connections of %v in %v", g.pending.conns, g.hosts, g.networks)
	}
}

// The unauthenticated peer and the members share an IPv4 address, behind a router, or an IPv6 network.
func TestFailuresOfOthersDontKeepMembersOut(t *testing.T) {
	for _, c := range []struct{ outsider, member, unknown string }{
		{"10.0.0.2", "10.0.0.2", "10.0.0.3"},
		{"fd00::2", "fd00::1", "fd00::3"},
		{"fd00::2", "fd00::2", "fd00::3"},
	} {
		g := NewGate()
		member, _ := enter(t, g, c.member)
		member.Pass()
		for range 2 * maxFailures {
			if s, err := g.Enter(&caller{host: c.outsider}); err == nil {
				s.Fail()
			}
		}
		enter(t, g, c.member)
		enter(t, g, c.unknown)
	}
}

func TestTheGateForgetsTheMemberThatWasSeenFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGate()
		for i := range maxMembers + 1 {
			g.Member(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}))
			time.Sleep(time.Millisecond)
		}
		if _, first := g.members[netip.MustParseAddr("10.0.0.0")]; first || len(g.members) != maxMembers {
			t.Errorf("%d members are known, the first one among them: %v", len(g.members), first)
		}
	})
}

func TestTheConnectionThatBuffersTheMostIsClosed(t *testing.T) {
	g := NewGate()
	member, raw := enter(t, g, "fd00::1")
	if err := member.Hold(maxHeld / 8); err != nil {
		t.Fatal(err)
	}
	for range 100 { // less on each than the member
		c, _ := enter(t, g, "fd00::2")
		if err := c.Hold(maxHeld / 16); err != nil {
			t.Fatal("the newest of the largest was closed:", err)
		}
		if g.pending.bytes > maxHeld {
			t.Fatalf("%d bytes are held", g.pending.bytes)
		}
	}
	if err := member.Hold(1 << 10); err != nil || raw.closed {
		t.Errorf("the member: %v, closed %v", err, raw.closed)
	}
	greedy, _ := enter(t, g, "fd00::2")
	if err := greedy.Hold(maxHeld); err == nil || !greedy.Conn.(*caller).closed {
		t.Errorf("a connection that holds all: %v", err)
	}
	g.Close()
	if g.pending != (load{}) || len(g.hosts)+len(g.networks) > 0 {
		t.Errorf("without connections, %+v are counted", g.pending)
	}
}

// Members wait as long as the others in the system's queue, and give up after a second.
func TestConnectionsWaitBrieflyDuringAFlood(t *testing.T) {
	for _, perSecond := range []int{500, 1500, 4000, 9000} {
		synctest.Test(t, func(t *testing.T) {
			g := NewGate()
			started, longest, wakeups := time.Now(), time.Duration(0), 0
			for i := range 5 * perSecond {
				g.Pace()
				waited := time.Since(started) - time.Duration(i)*time.Second/time.Duration(perSecond)
				if waited < 0 {
					time.Sleep(-waited)
					wakeups++
				}
				longest = max(longest, waited)
				if c, err := g.Enter(&caller{host: "10.0.0.2"}); err == nil {
					c.Fail()
				}
			}
			if longest > 2*burstEvery {
				t.Errorf("%d connections a second: one waited for %v", perSecond, longest)
			}
			if limit := 5 * 2 * maxFresh * int(time.Second/burstEvery); wakeups > limit {
				t.Errorf("%d connections a second: the server woke up %d times, want %d at most", perSecond, wakeups, limit)
			}
		})
	}
}
