package gate

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// Limits of a Gate.
const (
	maxPending  = 256      // unauthenticated connections
	maxHeld     = 64 << 20 // bytes that they hold
	maxFailures = 20       // of an address in failuresIn
	failuresIn  = time.Second
	maxFailed   = 1024 // addresses whose failures are counted
	maxMembers  = 4096 // member addresses that are remembered

	manyDropped = 100 // connections in failuresIn, after which new ones are accepted in bursts
	burstEvery  = 40 * time.Millisecond
	maxBurst    = 4096                   // the listen backlog of most systems
	maxFresh    = 8                      // connections of a burst that had not waited; more than one, as a busy machine looks like that, too
	fresh       = 100 * time.Microsecond // accepting a connection from the backlog takes less than this
)

// Gate limits the number of unauthenticated connections and the bytes that they make the server buffer. Above a limit it closes
// a connection from the address that uses the most. An address that fails repeatedly is blocked for a while, unless a member
// uses it too. So no host can lock out hosts with other addresses, however many connections it opens.
type Gate struct {
	limit int // of unauthenticated connections

	mu       sync.Mutex
	closed   bool
	conns    []*Conn                  // unauthenticated, oldest first
	pending  load                     // of all these connections
	hosts    map[netip.Addr]*load     // by address
	networks map[netip.Addr]*load     // by network
	failures map[netip.Addr]int       // in the current interval
	members  map[netip.Addr]time.Time // when a member last connected from the address
	interval time.Time                // when it began
	dropped  int                      // connections in the interval

	// Only Pace uses these.
	taken int       // connections of the current burst
	fresh int       // those that had not waited
	paced time.Time // when it returned last
}

// load is what pending connections cost.
type load struct{ conns, bytes int }

// NewGate returns a Gate without connections.
func NewGate() *Gate {
	return &Gate{
		limit: maxPending, hosts: map[netip.Addr]*load{}, networks: map[netip.Addr]*load{},
		failures: map[netip.Addr]int{}, members: map[netip.Addr]time.Time{},
	}
}

// Conn is a connection that a Gate counts until Pass, Fail or Close.
type Conn struct {
	net.Conn
	gate *Gate
	addr netip.Addr // of the caller

	// The gate's mutex guards these.
	counted       bool
	bytes         int   // held
	host, network *load // this connection is a part of them
}

// Pass stops counting the connection: the peer has authenticated.
func (c *Conn) Pass() {
	c.gate.Member(c.addr)
	c.leave()
}

// Fail closes the connection: authentication has failed.
func (c *Conn) Fail() {
	g := c.gate
	g.mu.Lock()
	if g.failed(c.addr, time.Now()) > 0 || len(g.failures) < maxFailed {
		g.failures[c.addr]++
	}
	g.dropped++
	g.mu.Unlock()
	c.leave()
	drop(c.Conn)
}

// Reject sends a final response and calls Fail.
func (c *Conn) Reject(answer []byte) {
	if _, err := c.Write(answer); err == nil && c.SetReadDeadline(time.Now().Add(200*time.Millisecond)) == nil {
		_, _ = io.CopyN(io.Discard, c, 4<<10) // otherwise the kernel may discard the response
	}
	c.Fail()
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.leave()
	return c.Conn.Close()
}

func (c *Conn) leave() {
	c.gate.mu.Lock()
	defer c.gate.mu.Unlock()
	c.gate.remove(c)
}

// Hold counts bytes of the caller that stay in memory until the connection is closed. It returns ErrClosed if the gate has closed
// the connection, which happens to the one that holds the most.
func (c *Conn) Hold(n int) error {
	g := c.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	if c.counted {
		for _, l := range []*load{&g.pending, c.network, c.host} {
			l.bytes += n
		}
		c.bytes += n
	}
	for g.pending.bytes > maxHeld {
		g.evict(func(c *Conn) [3]int { return [3]int{c.network.bytes, c.host.bytes, c.bytes} })
	}
	if !c.counted {
		return ErrClosed
	}
	return nil
}

// ErrClosed means that the gate has closed a connection.
var ErrClosed = errors.New("unauthenticated connection closed")

// Member records the address of a cluster member. Its connections are accepted, however often others fail from there.
func (g *Gate) Member(addr netip.Addr) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.members[addr] = time.Now()
	if len(g.members) <= maxMembers {
		return
	}
	for other, at := range g.members {
		if at.Before(g.members[addr]) {
			addr = other
		}
	}
	delete(g.members, addr)
}

// Enter counts a connection, or closes it and returns ErrClosed: its address has failed too often recently, or the gate is closed.
func (g *Gate) Enter(raw net.Conn) (*Conn, error) {
	c := &Conn{Conn: raw, gate: g, addr: addrOf(raw), counted: true}
	g.mu.Lock()
	defer g.mu.Unlock()
	_, member := g.members[c.addr]
	if g.closed || g.failed(c.addr, time.Now()) >= maxFailures && !member {
		g.dropped++
		drop(raw)
		return nil, ErrClosed
	}
	g.conns = append(g.conns, c)
	g.pending.conns++
	c.host, c.network = join(g.hosts, c.addr), join(g.networks, networkOf(c.addr))
	if g.pending.conns > g.limit {
		g.evict(func(c *Conn) [3]int { return [3]int{c.network.conns, c.host.conns} })
		g.dropped++
	}
	return c, nil
}

// join counts a connection in one of the loads.
func join(loads map[netip.Addr]*load, of netip.Addr) *load {
	l := loads[of]
	if l == nil {
		l = &load{}
		loads[of] = l
	}
	l.conns++
	return l
}

// Close closes all unauthenticated connections, and those that enter later.
func (g *Gate) Close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
	for _, c := range slices.Clone(g.conns) {
		g.remove(c)
		drop(c.Conn)
	}
}

// drop closes a connection with a reset, which is cheaper than a graceful shutdown. Errors mean that it is closed.
func drop(c net.Conn) {
	if t, ok := c.(interface{ SetLinger(sec int) error }); ok {
		_ = t.SetLinger(0)
	}
	_ = c.Close()
}

// Pace must be called before each Accept, by one goroutine. During a connection flood it sleeps whenever the backlog is empty:
// accepting connections in batches takes much less CPU time than waking up for each one.
func (g *Gate) Pace() {
	now := time.Now()
	g.taken++
	if now.Sub(g.paced) >= fresh {
		g.fresh++
	}
	if (g.fresh >= maxFresh || g.taken >= maxBurst) && g.flooded(now) {
		time.Sleep(burstEvery)
		g.taken, g.fresh = 0, 0
	}
	g.paced = time.Now()
}

func (g *Gate) flooded(now time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.renew(now)
	return g.dropped >= manyDropped
}

// addrOf returns the address of a caller, without its port. It is invalid for a unix socket.
func addrOf(c net.Conn) netip.Addr {
	at, err := netip.ParseAddrPort(c.RemoteAddr().String())
	if err != nil {
		return netip.Addr{}
	}
	return at.Addr().Unmap().WithZone("")
}

// networkOf returns the network of an IPv6 address, where a machine may have many, and an IPv4 address itself.
func networkOf(a netip.Addr) netip.Addr {
	if a.Is6() {
		p, _ := a.Prefix(64) // valid
		return p.Addr()
	}
	return a
}

// evict closes the connection that weighs the most, the oldest one of several. The caller holds the mutex.
func (g *Gate) evict(weight func(*Conn) [3]int) {
	worst := slices.MaxFunc(g.conns, func(a, b *Conn) int {
		x, y := weight(a), weight(b)
		return slices.Compare(x[:], y[:])
	})
	g.remove(worst)
	drop(worst.Conn)
}

// remove stops counting a connection. The caller holds the mutex.
func (g *Gate) remove(c *Conn) {
	if !c.counted {
		return
	}
	c.counted = false
	g.conns = slices.DeleteFunc(g.conns, func(o *Conn) bool { return o == c })
	for _, l := range []*load{&g.pending, c.network, c.host} {
		l.conns--
		l.bytes -= c.bytes
	}
	if c.host.conns == 0 {
		delete(g.hosts, c.addr)
	}
	if c.network.conns == 0 {
		delete(g.networks, networkOf(c.addr))
	}
}

// failed returns how often an address has failed in the current interval. The caller holds the mutex.
func (g *Gate) failed(addr netip.Addr, now time.Time) int {
	g.renew(now)
	return g.failures[addr]
}

// renew begins the next interval when it is time. The caller holds the mutex.
func (g *Gate) renew(now time.Time) {
	if now.Sub(g.interval) >= failuresIn {
		g.interval = now
		g.dropped /= 2 // a flood is over after some intervals without one
		clear(g.failures)
	}
}
