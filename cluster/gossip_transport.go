package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/dlnode/dlnode/internal/net/gate"
)

// transport is memberlist's network transport with some additions: it reports at which address the first other node reaches
// this one, before memberlist starts; Close of the Gossip closes the connections that it opened; Config.Cut can drop what it
// sends; and input from unauthenticated peers is limited.
type transport struct {
	*memberlist.NetTransport
	ctx   context.Context
	cut   func(netip.AddrPort) bool
	bound netip.AddrPort

	// contact is called with this machine's end of a connection that another node opened. memberlist gets the connection
	// if it returns nil.
	contact  func(local net.Addr) error
	streams  chan net.Conn // for memberlist
	started  chan struct{} // closed when memberlist runs
	down     chan struct{} // closed when the listeners have ended
	ended    sync.Once
	relays   sync.WaitGroup
	label    string // of this node
	gate     *gate.Gate
	rejected *gate.Log

	mu    sync.Mutex
	ready map[string]net.Conn // opened before memberlist asks for them, by address
}

// listen opens UDP and TCP on one port. If the port is 0, the system chooses one for TCP; if that is taken for UDP, another one
// is tried.
func listen(ctx context.Context, cfg Config, at netip.AddrPort, log *logBridge, contact func(net.Addr) error) (*transport, error) {
	c := &memberlist.NetTransportConfig{
		BindAddrs: []string{at.Addr().String()},
		BindPort:  int(at.Port()),
		Logger:    log.logger(),
	}
	var err error
	for range 10 {
		var inner *memberlist.NetTransport
		if inner, err = memberlist.NewNetTransport(c); err == nil {
			return &transport{
				NetTransport: inner, ctx: ctx, cut: cfg.Cut, contact: contact,
				bound:   netip.AddrPortFrom(at.Addr(), uint16(inner.GetAutoBindPort())),
				streams: make(chan net.Conn), started: make(chan struct{}), down: make(chan struct{}), ready: map[string]net.Conn{},
				label: wireLabel(cfg.Label), gate: gate.NewGate(), rejected: log.rejected,
			}, nil
		}
		if at.Port() != 0 || !is(err, syscall.EADDRINUSE) {
			break
		}
	}
	return nil, explainListen(at, err)
}

func explainListen(at netip.AddrPort, err error) error {
	switch {
	case is(err, syscall.EADDRINUSE):
		return fmt.Errorf("cluster: gossip port %s is in use by another process: %w", at, err)
	case is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("cluster: gossip can't listen on %s, this machine has no such address: %w", at, err)
	}
	return fmt.Errorf("cluster: gossip can't listen on %s: %w", at, err)
}

// is reports whether the text of err contains a system error: memberlist does not wrap errors.
func is(err error, code syscall.Errno) bool {
	return bytes.Contains([]byte(err.Error()), []byte(code.Error()))
}

// serve begins to pass on what the listeners receive.
func (t *transport) serve() {
	t.relays.Go(t.relayStreams)
	t.relays.Go(t.dropPackets)
}

// StreamCh has the connections that other nodes open.
func (t *transport) StreamCh() <-chan net.Conn { return t.streams }

// relayStreams passes connections to memberlist.
func (t *transport) relayStreams() {
	for {
		t.gate.Pace()
		select {
		case raw := <-t.NetTransport.StreamCh():
			if conn, err := t.gate.Enter(raw); err == nil {
				t.relays.Go(func() { t.receiveFirst(conn) })
			}
		case <-t.down:
			return
		}
	}
}

// receiveFirst passes on a connection once its first byte has arrived. A load balancer's probe or a port scanner sends nothing,
// and does not count as a node.
func (t *transport) receiveFirst(conn *gate.Conn) {
	release := context.AfterFunc(t.ctx, func() { _ = conn.Close() })
	defer release()
	_ = conn.SetReadDeadline(time.Now().Add(firstByteTimeout)) // an error appears in Read
	first := make([]byte, 1)
	if _, err := conn.Read(first); err != nil {
		_ = conn.Close()
		return
	}
	label, err := "", errNotDlnode
	if first[0] == labelled {
		label, err = readLabel(conn)
	}
	switch {
	case err != nil:
		t.rejected.Add("rejected gossip", conn.RemoteAddr().String(), err)
		conn.Fail()
		return
	case label != t.label:
		t.rejected.Add("rejected gossip", conn.RemoteAddr().String(), explainLabel(label))
		conn.Reject(appendLabel(nil, t.label)) // so that the caller can explain it, too
		return
	}
	if t.contact(conn.LocalAddr()) != nil {
		_ = conn.Close()
		return
	}
	t.pass(&labeledStream{Conn: conn, first: appendLabel(nil, label)})
}

// appendLabel appends the header with which a stream of memberlist begins.
func appendLabel(dst []byte, label string) []byte {
	return append(append(dst, labelled, byte(len(label))), label...)
}

// readLabel reads the rest of that header after its first byte.
func readLabel(r io.Reader) (string, error) {
	size := make([]byte, 1)
	if _, err := io.ReadFull(r, size); err != nil {
		return "", errNotDlnode
	}
	label := make([]byte, size[0])
	if _, err := io.ReadFull(r, label); err != nil {
		return "", errNotDlnode
	}
	return string(label), nil
}

// labelled is the first byte of each stream of memberlist that has a label, as all of ours.
const labelled = 244

// firstByteTimeout is how long a new connection may be silent.
const firstByteTimeout = 5 * time.Second

func (t *transport) pass(conn net.Conn) {
	select {
	case t.streams <- conn:
	case <-t.down:
		_ = conn.Close()
	}
}

// dropPackets drops datagrams until memberlist reads them. They are for a former process at this address.
func (t *transport) dropPackets() {
	for {
		select {
		case <-t.PacketCh():
		case <-t.started:
			return
		case <-t.down:
			return
		}
	}
}

// Shutdown stops listening. The relays end soon after.
func (t *transport) Shutdown() error {
	err := t.NetTransport.Shutdown()
	t.ended.Do(func() { close(t.down) })
	return err
}

// lost reports whether everything sent to addr is to be dropped.
func (t *transport) lost(addr string) bool {
	to, err := netip.ParseAddrPort(addr)
	return err == nil && t.cut(to)
}

// WriteTo and WriteToAddress send a datagram.
func (t *transport) WriteTo(b []byte, addr string) (time.Time, error) {
	return t.WriteToAddress(b, memberlist.Address{Addr: addr})
}

func (t *transport) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	if t.lost(to.Addr) {
		return time.Now(), nil
	}
	return t.NetTransport.WriteToAddress(b, to)
}

// DialTimeout and DialAddressTimeout open a connection that ends with the Gossip.
func (t *transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

func (t *transport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if conn := t.take(to.Addr); conn != nil {
		return conn, nil
	}
	if t.lost(to.Addr) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ETIMEDOUT}
	}
	d := net.Dialer{Timeout: timeout}
	conn, err := d.DialContext(t.ctx, "tcp", to.Addr)
	if err != nil {
		return nil, err
	}
	return &stream{Conn: conn, release: context.AfterFunc(t.ctx, func() { _ = conn.Close() })}, nil
}

// keep stores a connection for the next DialAddressTimeout.
func (t *transport) keep(addr string, conn net.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ready[addr] = conn
}

func (t *transport) take(addr string) net.Conn {
	t.mu.Lock()
	defer t.mu.Unlock()
	conn := t.ready[addr]
	delete(t.ready, addr)
	return conn
}

// stream is a connection that ends with a context.
type stream struct {
	net.Conn
	release  func() bool
	answered bool // something was read
}

// Read implements net.Conn. A node that rejects this node's label responds with its own.
func (s *stream) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	if s.answered || n == 0 {
		return n, err
	}
	s.answered = true
	if b[0] != labelled {
		return n, err
	}
	label, err := readLabel(io.MultiReader(bytes.NewReader(b[1:n]), s.Conn))
	if err == nil {
		err = explainLabel(label)
	}
	return 0, err
}

// Close closes the connection and forgets the context.
func (s *stream) Close() error {
	s.release()
	return s.Conn.Close()
}

// labeledStream is a connection whose label has been read. memberlist keeps what it receives until a message is complete, and only then
// sees whether its sender has the secret.
type labeledStream struct {
	*gate.Conn
	first []byte
}

var errOverloaded = errors.New("too many concurrent incoming gossip messages")

// Read implements net.Conn.
func (s *labeledStream) Read(b []byte) (int, error) {
	if len(s.first) > 0 {
		n := copy(b, s.first)
		s.first = s.first[n:]
		return n, nil
	}
	n, err := s.Conn.Read(b)
	if s.Hold(n) != nil {
		return 0, errOverloaded
	}
	return n, err
}
