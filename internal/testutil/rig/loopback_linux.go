package rig

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Loopback is a network that needs no privileges. All nodes listen on 127.0.0.1, each behind a proxy whose addresses it
// advertises as its own, and the proxies behave like the links. On a way that is cut, datagrams are lost and the bytes of TCP
// wait, as TCP would send them again. A connection is accepted while its way is cut, but delivers nothing.
type Loopback struct {
	proxies []*proxy
	ctx     context.Context // ends with Close
	stop    context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex
	changed chan struct{} // closed and replaced when a link is set
}

// proxy stands before a node.
type proxy struct {
	*wire
	gossip, grpc       *socket        // of the proxy
	ownGossip, ownGRPC netip.AddrPort // at which the node listens
	pid                atomic.Int64   // of the node's newest process
	busy               time.Time      // until when the link is in use; guarded by Loopback.mu
}

// socket is a port for TCP and UDP.
type socket struct {
	net.Listener
	udp net.PacketConn
}

// listen returns a socket that is closed when the Loopback is.
func (l *Loopback) listen() (s *socket, err error) {
	s = &socket{}
	for range 100 {
		if s.Listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			return nil, err
		}
		if s.udp, err = net.ListenPacket("udp", s.Addr().String()); err == nil {
			l.running.Go(func() {
				<-l.ctx.Done()
				_ = s.Close() // it may be closed
			})
			return s, nil
		}
		err = errors.Join(err, s.Listener.Close())
	}
	return nil, fmt.Errorf("no port is free for TCP and UDP: %w", err)
}

func (s *socket) addr() netip.AddrPort { return netip.MustParseAddrPort(s.Addr().String()) }

func (s *socket) Close() error { return errors.Join(s.Listener.Close(), s.udp.Close()) }

// NewLoopback starts the proxies, with links that have no limits. It ignores cfg.Stretch.
func NewLoopback(cfg NetworkConfig) (*Loopback, error) {
	// A child process that is forked meanwhile would hold the nodes' ports until it executes its program.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	l := &Loopback{changed: make(chan struct{})}
	l.ctx, l.stop = context.WithCancel(context.Background())
	for i := range cfg.Nodes {
		var s [4]*socket
		for k := range s {
			var err error
			if s[k], err = l.listen(); err != nil {
				return nil, errors.Join(err, l.Close())
			}
		}
		defer s[2].Close() // reserves the node's ports until all are chosen
		defer s[3].Close()
		l.proxies = append(l.proxies, &proxy{wire: newWire(cfg.Seed, i), gossip: s[0], grpc: s[1], ownGossip: s[2].addr(), ownGRPC: s[3].addr()})
	}
	for i, p := range l.proxies {
		l.running.Go(func() { l.accept(i, p.gossip, p.ownGossip) })
		l.running.Go(func() { l.accept(i, p.grpc, p.ownGRPC) })
		l.running.Go(func() { l.forwardDatagrams(i) })
	}
	return l, nil
}

// Place returns the place of the i-th node.
func (l *Loopback) Place(i int) Place {
	p := l.proxies[i]
	gossip, server := p.gossip.Addr().String(), p.ownGRPC.String()
	return Place{
		Gossip: gossip, Server: server,
		flags:   []string{"--bind", p.ownGossip.String(), "--grpc", server, "--advertise", gossip, "--advertise-grpc", p.grpc.Addr().String()},
		started: func(pid int) { p.pid.Store(int64(pid)) },
	}
}

// Set changes the link of the i-th node.
func (l *Loopback) Set(i int, link Link) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.proxies[i].set(link)
	close(l.changed)
	l.changed = make(chan struct{})
	return nil
}

// Close resets all connections and stops the proxies.
func (l *Loopback) Close() error {
	l.stop()
	l.running.Wait()
	return nil
}

// isCut reports whether the way from one node to another is cut, and returns a channel that is closed when that may change.
func (l *Loopback) isCut(from, to int) (cut bool, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := l.proxies[from].get()
	return out.Down || slices.Contains(out.Cut, to) || l.proxies[to].get().Down, l.changed
}

// await waits until a way is open. It fails if the Loopback is closed before.
func (l *Loopback) await(from, to int) error {
	for {
		cut, changed := l.isCut(from, to)
		if !cut {
			return nil
		}
		select {
		case <-changed:
		case <-l.ctx.Done():
			return net.ErrClosed
		}
	}
}

// occupy reserves the links of some nodes for a number of bytes, and returns how long it takes until these have passed.
func (l *Loopback) occupy(bytes int, nodes ...int) (takes time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	for _, i := range nodes {
		p := l.proxies[i]
		if rate := p.get().Rate; rate > 0 {
			busy := max(0, p.busy.Sub(now)) + time.Duration(8*float64(bytes)/rate*float64(time.Second))
			p.busy, takes = now.Add(busy), max(takes, busy)
		}
	}
	return takes
}

// forwardDatagrams forwards or loses the gossip for a node, until the Loopback is closed.
func (l *Loopback) forwardDatagrams(to int) {
	p, buffer := l.proxies[to], make([]byte, 64<<10)
	for l.ctx.Err() == nil {
		n, addr, err := p.gossip.udp.ReadFrom(buffer)
		from := slices.IndexFunc(l.proxies, func(q *proxy) bool { return err == nil && q.ownGossip.String() == addr.String() })
		if from < 0 {
			continue // the node's port may be closed, or the sender unknown
		}
		hold, lost := l.proxies[from].pass()
		if cut, _ := l.isCut(from, to); cut || lost {
			continue
		}
		data := slices.Clone(buffer[:n])
		time.AfterFunc(hold, func() { _, _ = p.gossip.udp.WriteTo(data, net.UDPAddrFromAddrPort(p.ownGossip)) }) // a datagram may be lost
	}
}

// accept forwards the connections for a node to one of its addresses, until the Loopback is closed.
func (l *Loopback) accept(to int, listener net.Listener, own netip.AddrPort) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		l.running.Go(func() { l.forward(conn.(*net.TCPConn), to, own) })
	}
}

// forward forwards a connection until both directions have ended, or one has failed.
func (l *Loopback) forward(near *net.TCPConn, to int, own netip.AddrPort) {
	ctx, fail := context.WithCancel(l.ctx)
	defer fail()
	context.AfterFunc(ctx, func() { reset(near) })
	from := l.caller(near.RemoteAddr().(*net.TCPAddr).Port)
	if from < 0 || l.await(from, to) != nil || l.await(to, from) != nil {
		return // the caller has ended, or the Loopback is closed
	}
	far, err := net.DialTCP("tcp", nil, net.TCPAddrFromAddrPort(own))
	if err != nil {
		return // the node doesn't listen
	}
	context.AfterFunc(ctx, func() { reset(far) })
	var both sync.WaitGroup
	both.Go(func() { l.carry(from, to, near, far, fail) })
	both.Go(func() { l.carry(to, from, far, near, fail) })
	both.Wait()
}

// carry forwards one direction of a connection. Its end, like its bytes, arrives only when the way is open.
func (l *Loopback) carry(from, to int, in, out *net.TCPConn, fail func()) {
	pass := func() (time.Duration, bool) {
		hold, lost := l.proxies[from].pass()
		if lost {
			hold += minRTO // TCP sends it again
		}
		return hold, false
	}
	err := delay(in, 64, pass, func(data []byte) error {
		if err := l.await(from, to); err != nil {
			return err
		}
		time.Sleep(l.occupy(len(data), from, to))
		_, err := out.Write(data)
		return err
	})
	if l.await(from, to) != nil || err != io.EOF || out.CloseWrite() != nil {
		fail()
	}
}

// reset resets a connection, as the end of a process with unread bytes does.
func reset(c *net.TCPConn) {
	_ = c.SetLinger(0) // it may be closed
	_ = c.Close()      // likewise
}

// caller returns the node whose process has connected from a local TCP port, or -1.
func (l *Loopback) caller(port int) int {
	table, _ := os.ReadFile("/proc/net/tcp") // without it, no caller is known
	local := fmt.Sprintf("0100007F:%04X", port)
	for line := range strings.Lines(string(table)) {
		if f := strings.Fields(line); len(f) > 9 && f[1] == local && f[9] != "0" {
			return slices.IndexFunc(l.proxies, func(p *proxy) bool { return hasSocket(p.pid.Load(), f[9]) })
		}
	}
	return -1
}

func hasSocket(pid int64, inode string) bool {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // the pattern is valid
	return slices.ContainsFunc(files, func(file string) bool {
		target, err := os.Readlink(file)
		return err == nil && target == "socket:["+inode+"]"
	})
}
