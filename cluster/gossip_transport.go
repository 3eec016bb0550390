package cluster

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/dlnode/dlnode/internal/net/gate"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// transport is the network of memberlist. Unlike memberlist's own, it reports at which address the first other node reaches
// this one, before memberlist starts; Close of the Gossip closes the connections that it opened; Config.Cut can drop what it
// sends; input from unauthenticated peers is limited; and a packet does not allocate 64 KiB.
type transport struct {
	sockets
	ctx context.Context
	cut func(netip.AddrPort) bool
	log *slog.Logger

	// contact is called with this machine's end of a connection that another node opened. memberlist gets the connection
	// if it returns nil.
	contact  func(local net.Addr) error
	streams  chan net.Conn           // for memberlist
	packets  chan *memberlist.Packet // likewise
	started  chan struct{}           // closed when memberlist runs
	down     chan struct{}           // closed when the listeners have ended
	relays   sync.WaitGroup
	label    string // of this node
	gate     *gate.Gate
	rejected *gate.Log
	exiting  atomic.Bool // the exit messages are being sent
}

// listen opens the sockets.
func listen(ctx context.Context, cfg Config, at netip.AddrPort, log *logBridge, contact func(net.Addr) error) (*transport, error) {
	s, err := openSockets(at)
	if err != nil {
		return nil, err
	}
	return &transport{
		sockets: s, ctx: ctx, cut: cfg.Cut, log: cfg.Log, contact: contact,
		streams: make(chan net.Conn), packets: make(chan *memberlist.Packet), started: make(chan struct{}), down: make(chan struct{}),
		label: wireLabel(cfg.Label), gate: gate.NewGate(), rejected: log.rejected,
	}, nil
}

// serve begins to pass on what the sockets receive.
func (t *transport) serve() {
	t.relays.Go(t.relayStreams)
	t.relays.Go(t.relayPackets)
}

// StreamCh has the connections that other nodes open.
func (t *transport) StreamCh() <-chan net.Conn { return t.streams }

// PacketCh has the datagrams that other nodes send.
func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// FinalAdvertiseAddr returns the address of memberlist's configuration, which Gossip always sets.
func (t *transport) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	addr, err := netip.ParseAddr(ip)
	return addr.Unmap().AsSlice(), port, err
}

// relayStreams passes connections to memberlist.
func (t *transport) relayStreams() {
	for {
		t.gate.Pace()
		if raw, err := t.tcp.Accept(); err != nil {
			if !t.recovers(err) {
				return
			}
		} else if conn, err := t.gate.Enter(raw); err == nil {
			t.relays.Go(func() { t.receiveFirst(conn) })
		}
	}
}

// relayPackets passes datagrams to memberlist. Those that arrive before it runs are for a former process at this address.
func (t *transport) relayPackets() {
	buf := make([]byte, 64<<10)
	for {
		n, from, err := t.udp.ReadFrom(buf)
		if err != nil && !t.recovers(err) {
			return
		}
		select {
		case <-t.started:
		default:
			continue
		}
		if n > 0 {
			select {
			case t.packets <- &memberlist.Packet{Buf: bytes.Clone(buf[:n]), From: from, Timestamp: time.Now()}:
			case <-t.down:
			}
		}
	}
}

// recovers reports whether a socket can be used again after an error, such as a lack of file descriptors, and pauses if so.
func (t *transport) recovers(err error) bool {
	if errors.Is(err, net.ErrClosed) {
		return false
	}
	t.log.Warn("gossip: receiving failed", "err", err)
	return notify.Wait(t.ctx, nil, time.Second)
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

// Shutdown is called at the end of an instance of memberlist. The sockets stay open for the next one.
func (t *transport) Shutdown() error { return nil }

// stop stops listening. It is called once, and the relays end soon after.
func (t *transport) stop() error {
	close(t.down)
	return t.close()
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
	addr, err := net.ResolveUDPAddr("udp", to.Addr)
	if err == nil {
		_, err = t.udp.WriteTo(b, addr)
	}
	return time.Now(), err
}

// DialTimeout and DialAddressTimeout open a connection that ends with the Gossip.
func (t *transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

func (t *transport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if t.lost(to.Addr) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}
	}
	d := net.Dialer{Timeout: timeout}
	conn, err := d.DialContext(t.ctx, "tcp", to.Addr)
	if err != nil {
		return nil, err
	}
	return &stream{Conn: conn, confirms: t.exiting.Load(), release: context.AfterFunc(t.ctx, func() { _ = conn.Close() })}, nil
}

// stream is a connection that ends with a context.
type stream struct {
	net.Conn
	release  func() bool
	answered bool // something was read
	confirms bool // Close waits until the other node has handled a message that gets no answer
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
	if s.confirms && !s.answered && s.SetReadDeadline(time.Now().Add(directTimeout)) == nil {
		_, _ = io.Copy(io.Discard, s.Conn) // memberlist closes its end after NotifyMsg; a node that is slower learns of the exit by gossip
	}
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
